//! Tests running a suite of protocols under several scenarios, when some of the protocols misbehave.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use consensus_bench::scenario;
use consensus_bench::suite::Suite;
use consensus_bench_data::results::Outcome;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::admission::jobs_of;
use consensus_bench_run::job::Limits;

use crate::primary_backup::{Slip, WithSlip};
use crate::toys::{Conduct, Toy};

fn scenarios() -> Vec<Scenario> {
    let one = |name: &str| {
        format!(
            "[[scenario]]\nname = \"{name}\"\ntimeout_ms = 2000\n[[scenario.phase]]\nkind = \"steady\"\n\
             duration_s = 0.3\nrate_per_s = 1000\n"
        )
    };
    scenario::parse("test", &(one("first") + &one("second"))).unwrap()
}

#[test]
fn a_pair_that_fails_is_cleaned_up_and_the_next_goes_on() {
    let conducts =
        [("blocks", Conduct::Blocking), ("panics", Conduct::PanicsWhenObserved), ("good", Conduct::Good)];
    let mut suite = Suite::default();
    let mut stops = BTreeMap::new();
    for (name, conduct) in conducts {
        let toy = Toy::new(conduct);
        stops.insert(name, toy.stopped.clone());
        suite.register(name, Arc::new(toy), BTreeMap::new()).unwrap();
    }
    let mut jobs = jobs_of(&suite, &scenarios(), Limits::default()).unwrap();
    let ids: Vec<String> = jobs.iter().map(|job| job.id()).collect();
    assert_eq!(ids[..4], ["first/blocks", "first/panics", "first/good", "second/blocks"]);
    let folder = tempfile::tempdir().unwrap();
    for (job, (_, conduct)) in jobs.iter_mut().zip(conducts) {
        job.limits = conduct.limits();
        let result = job.run_sleeping(folder.path(), &Progress::default());
        assert_eq!(result.outcome == Outcome::Completed, job.name == "good", "{:?}", result.outcome);
        assert_eq!(result.protocol, job.name);
    }
    for (name, stopped) in stops {
        assert_eq!(stopped.load(SeqCst), 1, "{name} is stopped after its scenario");
    }
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().filter(is_folder).count(), 0, "logs are removed");
}

fn is_folder(entry: &std::io::Result<std::fs::DirEntry>) -> bool {
    entry.as_ref().unwrap().path().is_dir()
}

#[test]
fn names_and_settings_are_checked_before_anything_runs() {
    let mut suite = Suite::of([Arc::new(Toy::new(Conduct::Good)) as Arc<_>]).unwrap();
    let toy = || Arc::new(Toy::new(Conduct::Good));
    suite.register("toy-2", toy(), BTreeMap::new()).unwrap();
    let taken = suite.register("toy", toy(), BTreeMap::new()).err().unwrap();
    assert!(taken.to_string().contains("`toy` is registered already"));
    let unknown = suite.select(&["etcd".into()]).err().unwrap();
    assert_eq!(unknown.to_string(), "no protocol `etcd`; available: toy, toy-2");
    let no_setting = suite.register("toy-3", toy(), [("batch".into(), 1.0)].into()).err().unwrap();
    assert!(no_setting.to_string().contains("has no setting `batch`"), "{no_setting}");
    let mut large = scenarios();
    large[0].replicas = 5;
    let size = jobs_of(&suite, &large, Limits::default()).err().unwrap();
    assert!(size.to_string().contains("toy can't run 5 replicas: it supports 3 to 3"), "{size}");
}

/// A replica of this protocol loses its state in a crash, so the cluster never catches up.
#[test]
fn failed_fault_keeps_numbers_of_other_faults() {
    let fault =
        |kind: &str| format!("[[scenario.measure.fault]]\nkind = \"{kind}\"\ntarget = \"follower\"\n");
    let text = "[[scenario]]\nname = \"faults\"\nstorage = \"wal\"\n[scenario.measure]\n\
                kind = \"virtual_fault_tolerance\"\nseeds = 2\nrate_per_s = 200\n";
    let text =
        ["slow", "crash", "pause"].map(fault).iter().fold(text.to_string(), |text, fault| text + fault);
    let scenarios = scenario::parse("test", &text).unwrap();
    let suite = Suite::of([Arc::new(WithSlip(Slip::PromisesTooMuch)) as Arc<_>]).unwrap();
    let jobs = jobs_of(&suite, &scenarios, Limits::default()).unwrap();
    let result = jobs[0].run_sleeping(std::path::Path::new("unused"), &Progress::default());
    let Outcome::Failed { reason } = &result.outcome else { panic!("{:?}", result.outcome) };
    assert!(reason.starts_with("crash_follower: ") && !reason.contains("slow"), "{reason}");
    let measured =
        result.faults.iter().map(|fault| (fault.not_measured.is_none(), !fault.metrics.is_empty()));
    assert_eq!(measured.collect::<Vec<_>>(), [(true, true), (false, false), (true, true)]);
    let table = consensus_bench_table::full_tables(&[result]);
    let has_times =
        |name: &str| table.lines().any(|line| line.starts_with(name) && line.matches(" ms").count() > 1);
    assert!(has_times(" slow follower") && !has_times(" crash follower"), "{table}");
}
