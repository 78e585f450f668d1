//! Tests which processes' CPU time a block counts when the replicas are processes.

use std::sync::Arc;
use std::time::Duration;

use consensus_bench_advise::trial::{Goal, SettingValues, Trial};
use consensus_bench_data::scenario::Scenario;
use consensus_bench_profile::ProfiledLoad;
use consensus_bench_profile::run_load;
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;

use crate::toys::{CPU_NS_OF_PROCESS, Conduct, Toy};

const LENGTH: Duration = Duration::from_millis(20);

fn job() -> Job {
    Job {
        name: "toy".into(),
        protocol: Arc::new(Toy::new(Conduct::InProcess)),
        scenario: Scenario::named("s"),
        settings: SettingValues::new(),
        limits: Limits::default(),
        variant: Vec::new(),
        may_spin: false,
    }
}

#[test]
fn a_trial_counts_the_processes_of_replicas() {
    let sample = Trial::of(job(), Goal::MinCost).block(&SettingValues::new(), LENGTH, 1).unwrap();
    assert_eq!(sample.cpu_ns_per_commit, Some(CPU_NS_OF_PROCESS as f64));
}

#[test]
fn profiling_is_refused_for_replicas_in_other_processes() {
    let folder = tempfile::tempdir().unwrap();
    for load in [ProfiledLoad::Closed { clients: 1 }, ProfiledLoad::Open { rate_per_s: 100.0 }] {
        let error = run_load(&job(), load, LENGTH, folder.path(), || Ok(()), Ok).unwrap_err();
        assert!(error.to_string().contains("samples this process only"), "{error}");
    }
}
