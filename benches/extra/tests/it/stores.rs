//! Tests of a log in a third-party store, both alone and in the suite.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc::channel;

use consensus_bench::scenario;
use consensus_bench_data::results::Outcome;
use consensus_bench_extra::Redb;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::admission::jobs_of;
use consensus_bench_run::job::Limits;
use protocol_conformance::conformance::stores;
use protocol_core::{Command, CommandId, FaultyDisk, Wal};

#[test]
fn what_was_flushed_to_redb_outlasts_a_crash() {
    stores::what_was_flushed_outlasts_a_crash(&Redb);
}

/// Returns whether redb repairs a copy of this file on opening it.
fn needs_repair(path: &Path) -> bool {
    let copy = path.with_extension("copy");
    let repaired = Arc::new(AtomicBool::new(false));
    std::fs::copy(path, &copy).unwrap();
    let seen = repaired.clone();
    redb::Database::builder().set_repair_callback(move |_| seen.store(true, SeqCst)).open(copy).unwrap();
    repaired.load(SeqCst)
}

#[test]
fn a_crash_leaves_redb_as_a_killed_process_does() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("replica-0.wal");
    let open = || Wal::open_in::<Command>(&Redb, &FaultyDisk::default(), &path).unwrap();
    let records: Vec<_> = (0..10).map(|id| Command::new(CommandId(id), b"record")).collect();
    let (log, _) = open();
    let (sender, flushed) = channel();
    log.append(&records);
    log.sync(move |result| sender.send(result).unwrap());
    flushed.recv().unwrap().unwrap();
    let while_open = std::fs::read(&path).unwrap();
    drop(log);
    assert!(std::fs::read(&path).unwrap() == while_open, "the file changed while the log was dropped");
    assert!(needs_repair(&path));
    assert_eq!(open().1.records, records);
    drop(redb::Database::open(&path).unwrap());
    assert!(!needs_repair(&path), "the control: a clean shutdown");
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
    let job = &jobs_of(&suite, &scenarios, Limits::default()).unwrap()[0];
    let result = job.run_sleeping(folder.path(), &Progress::default());
    assert_eq!(result.outcome, Outcome::Completed, "{:?}", result.safety);
    assert!(result.safety.checked && result.faults[0].not_measured.is_none(), "{:?}", result.faults);
}
