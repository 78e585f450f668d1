//! Tests of the exit codes for stored rows whose programs are gone.

use std::sync::Arc;

use consensus_bench_callgrind::Executed;
use consensus_bench_data::files::sample_run;
use consensus_bench_data::results::{Class, RunResults};
use consensus_bench_data::scenario::Work;
use consensus_bench_run::workloads::Workload;
use consensus_bench_store::{NamedRuns, Store};

use super::*;
use crate::observer::{CountedRuns, Division, Profiler, Regression};
use crate::pairing::Pairing;
use crate::policy::Policy;
use crate::verdict::Explanation;

struct NoProfiles;

impl Profiler for NoProfiles {
    fn explain(&self, _: &Pairing, _: Regression<'_>) -> Explanation {
        Explanation::default()
    }

    fn library_share(&self, _: &Pairing, _: &[Workload]) -> Option<f64> {
        None
    }

    fn divide(&self, _: &Pairing, _: &[CountedRuns]) -> Vec<Division> {
        Vec::new()
    }

    fn note_on_unmeasured(&self, _: &Pairing, _: &[Arc<Executed>]) -> Option<String> {
        None
    }
}

/// Returns a run whose rows are all in virtual time, after an edit.
fn counted(edit: impl Fn(&mut RunResults)) -> RunResults {
    let mut run = sample_run();
    for row in &mut run.results {
        row.scenario.work = Work::Exact(Default::default());
        row.metrics.iter_mut().for_each(|metric| metric.class = Class::Exact);
    }
    edit(&mut run);
    run
}

/// Returns the exit codes without and with `--fail-on-regression`.
fn codes(base: RunResults, head: RunResults) -> [u8; 2] {
    let home = tempfile::tempdir().unwrap();
    let store = Store { home: home.path().into(), committed: None, ..consensus_bench_command::store() };
    let options = RerunOptions {
        store: &store,
        policy: &Policy::shipped().unwrap(),
        protocols: &[],
        known: &|_| None,
        change: &|_, _| Default::default(),
        budget: USUAL_BUDGET,
        planted: None,
        overrides: Default::default(),
        profiler: &NoProfiles,
    };
    let recorded =
        [("a", base), ("b", head)].map(|(name, run)| NamedRuns { name: name.into(), runs: vec![run] });
    let sides =
        recorded.each_ref().map(|recorded| RecordedSide { recorded, reference: Some(&recorded.name) });
    [false, true].map(|fails| {
        let selection = Selection { has_row: &|_| true, wanted: Vec::new(), named: &[], needs_all: fails };
        let mut report = compare_recorded(sides, &selection, &options, |_| (), |_| ()).unwrap().report;
        report.demands.fails_on_regression = fails;
        report.decision().exit_code
    })
}

#[test]
fn a_side_may_have_fewer_rows_unless_every_row_of_the_head_needs_a_verdict() {
    let fewer = || counted(|run| run.results.truncate(1));
    assert_eq!(codes(counted(|_| ()), counted(|_| ())), [0, 0]);
    assert_eq!(codes(counted(|_| ()), fewer()), [0, 0]);
    assert_eq!(codes(fewer(), counted(|_| ())), [0, 5]);
}

#[test]
fn a_row_that_could_not_be_compared_is_no_pass() {
    let timed = || counted(|run| run.results[1] = sample_run().results.remove(1));
    assert_eq!(codes(timed(), timed()), [5, 5], "its programs are gone");
    assert_eq!(
        codes(counted(|_| ()), counted(|run| run.results[1].scenario.payload_bytes += 1)),
        [5, 5],
        "its work differs"
    );
}

#[test]
fn a_row_of_the_head_that_has_failed_fails_the_comparison() {
    let with = |outcome: results::Outcome| counted(|run| run.results[1].outcome = outcome.clone());
    let failed = || with(results::Outcome::Failed { reason: "why".into() });
    assert_eq!(codes(counted(|_| ()), failed()), [1, 1]);
    assert_eq!(codes(counted(|_| ()), with(results::Outcome::Unsafe)), [6, 6]);
    assert_eq!(codes(failed(), counted(|_| ())), [0, 0], "a repair passes");
}
