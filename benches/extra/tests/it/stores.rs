//! A log in somebody else's store, in the suite and by itself.

use consensus_bench::progress::Progress;
use consensus_bench::results::Outcome;
use consensus_bench::run::Limits;
use consensus_bench::scenario;
use consensus_bench_extra::Redb;
use protocol_conformance::conformance::stores;

#[test]
fn what_was_flushed_to_redb_outlasts_a_crash() {
    stores::what_was_flushed_outlasts_a_crash(&Redb);
}

#[test]
fn a_leader_with_its_log_in_redb_is_killed_and_comes_back() {
    let scenarios = scenario::parse(
        "test",
        "[[scenario]]\nname = \"killed\"\nstorage = \"wal\"\n[scenario.measure]\nkind = \"fault_tolerance\"\n\
         rate_per_s = 200\nbefore_s = 0.5\nfor_s = 1\nafter_s = 0.5\ncycles = 2\n\
         [[scenario.measure.fault]]\nkind = \"crash\"\ntarget = \"leader\"\n",
    )
    .unwrap();
    let suite = consensus_bench_extra::suite().select(&["raft-rs-redb".into()]).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let pair = &suite.pairs(&scenarios, Limits::default()).unwrap()[0];
    let result = pair.run(folder.path(), &Progress::default());
    assert_eq!(result.outcome, Outcome::Completed, "{:?}", result.safety);
    assert!(result.safety.checked && result.faults[0].not_measured.is_none(), "{:?}", result.faults);
}
