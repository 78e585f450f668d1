//! Names every Rust path that the manual shows, so that a lost one breaks the build, and reads files as a program does. The templates
//! of `new` and the paths of the conformance suite are compiled by their own tests.

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use consensus_bench::results::{self, Number, NumberKind, RunResults, ScenarioResult, Verdict};
use consensus_bench::scenario::{self, Scenario, ScenarioError, Work};
use consensus_bench::suite::{Suite, SuiteError};
use consensus_bench::{bench, cli, resources};
use protocol_core::simulation::{Sent, Witness};
use protocol_core::{Application, Change, Cluster, Fault, Operation, Protocol, Replica};
use protocol_raft_rs::RaftRs;
use protocol_tokio::{Library, Port};
use serde_json::{Value, json};

use crate::place::Place;

#[expect(unused_imports, reason = "naming them is the test")]
mod types {
    use protocol_core::{
        Behaviour::CorruptSignatures, CounterCell, LaunchError::NotSimulated, LaunchSpec, Mempool,
        Milestones, Network, OnStore, OpenLog, Poller, Reply, SharedClient, StorageSpec, Store, Wal,
    };
    use protocol_live::{Client, Listener, Service};
}

#[expect(dead_code, reason = "compiling it is the test")]
fn harness() {
    let _: [fn(&[&str], &Suite) -> ExitCode; 3] = [bench::scenarios, bench::overview_of, bench::paths_of];
    let _: fn(&Suite) -> ExitCode = cli::main;
    let _: fn() -> Suite = consensus_bench_suite::suite;
    let _: Result<Suite, SuiteError> =
        Suite::of([Arc::new(RaftRs) as _]).map(|suite| suite.knowing("mine", RaftRs));
    let _: [&dyn std::alloc::GlobalAlloc; 2] =
        [&resources::CountingAllocator, &resources::Counting(std::alloc::System)];
    let _: fn(&Path) -> Result<Vec<Scenario>, ScenarioError> = scenario::read;
    let _: fn(&ScenarioResult, &str) -> Option<Number> = |row, name| row.number(name);
}

#[expect(dead_code, reason = "compiling it is the test")]
fn contract<P: Protocol, R: Replica, C: Cluster>() {
    let _ = (P::descriptor, P::replicas, P::launch, P::simulate, P::supports);
    let _ = (P::survives_power_failure, P::recovers_when_idle, P::rare_settings);
    let _ = (R::FIFO, R::step, R::flush, R::read, R::change, R::show_state, R::wake_with, R::flush_failed);
    let _ = (C::inject, C::change, C::standing, Fault::Pause, Fault::Resume);
    let _ = |change| {
        matches!(
            change,
            Change::Members { .. } | Change::Leader { .. } | Change::Compact { .. } | Change::Leave
        )
    };
    let _ = [Operation::READ_PERCENT_OF_LOG, Operation::LOG_READS, Operation::LEASE_READS];
    let _ = (Application::snapshot, Application::note_members, Application::note_compaction);
    let _ = (protocol_core::Reply::answer, protocol_core::Reply::acknowledge);
    let _ = (Witness::log, Witness::see_state, Sent::count_to_down);
}

#[expect(dead_code, reason = "compiling it is the test")]
fn tokio_host<L: Library>() {
    let _ = (L::FIFO, L::MAKES_CALLS, L::propose, L::receive, L::serve, L::read, L::change, L::show_state);
    let _ = (Port::<L>::send, Port::<L>::call, Port::<L>::sync);
    let _ = |port: Port<L>, record, records| {
        (port.persist(|| record), port.checkpoint(|| records), port.on_sync(|| ()))
    };
    let _ =
        (Port::<L>::deliver, Port::<L>::snapshot, Port::<L>::restore, Port::<L>::proposed, Port::<L>::reject);
    let _ = (Port::<L>::answer_read, Port::<L>::new_view, Port::<L>::suspect);
}

#[test]
fn a_program_reads_every_scenario() {
    for preset in ["quick", "full", "calibrated", "servers"] {
        let path =
            Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../harness/data/scenarios/{preset}.toml"));
        let tables = std::fs::read_to_string(&path).unwrap().matches("\n[[scenario]]").count();
        assert_eq!(scenario::read(&path).unwrap().len(), tables, "{preset}");
    }
    let text = "[[scenario]]\nname = 's'\nstorage = 'wal'\nread_percent = 90\nmeasure.kind = 'virtual_fault_tolerance'\n\
                measure.event = [{ kind = 'crash', target = 'leader', at_s = 0.5 }]";
    let read = scenario::parse("s.toml", text).unwrap().remove(0);
    assert!(matches!(&read.work, Work::Events { timeline, .. } if timeline.len() == 1), "{read:?}");
    assert_eq!(read.read_percent, Some(90.0));
}

/// The limit of a pause is stored beside its row.
#[test]
fn a_program_gets_the_number_of_the_table() {
    let place = Place::new();
    let mut stored: Value = serde_json::from_slice(consensus_bench_data::files::SAMPLE).unwrap();
    let row = &mut stored["results"][0];
    row["metrics"] = json!([{ "name": "longest_pause_ns", "value": 897e3, "lower": null, "upper": null, "unit": "ns",
        "better": "lower", "class": "wall", "n": 1 }]);
    let mut run: RunResults = serde_json::from_value(stored).unwrap();
    run.results[0].record.pause_below_ns = Some(1_250_000);
    let path = place.path().join("results.json");
    std::fs::write(&path, serde_json::to_string(&run).unwrap()).unwrap();

    let row = results::read(&path).unwrap().results.remove(0);
    let pause = row.number("longest_pause_ns").unwrap();
    assert_eq!((pause.kind, pause.to_string().as_str()), (NumberKind::BelowResolution, "< 1.25 ms"));
    assert_eq!(row.number("no_such_metric"), None);
    assert!(matches!(results::verdict_of(&row), Verdict::Kept { .. }));
}
