//! Tests that the standard checks detect a faulty server, and that a run reports a server that exits.

use std::sync::Arc;

use consensus_bench::scenario;
use consensus_bench::suite::Suite;
use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_data::scenario::Scenarios;
use consensus_bench_load::progress::Progress;
use consensus_bench_run::admission::jobs_of;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use protocol_core::Protocol;
use protocol_live::Server;

use crate::mock::{DISCARDED, Mock, Slip};

fn load(rate: u32, seconds: f64) -> String {
    format!(
        "[[scenario]]\nname = \"load\"\nstorage = \"wal\"\npayload_bytes = 16\nnetwork = {{ kind = \"tcp\" }}\n\
         [[scenario.phase]]\nkind = \"steady\"\nduration_s = {seconds}\nrate_per_s = {rate}\n"
    )
}

fn run(server: Server, scenario: &str) -> ScenarioResult {
    run_with(server, &[], scenario)
}

fn run_with(server: Server, settings: &[(&str, f64)], scenario: &str) -> ScenarioResult {
    let scenarios = scenario::parse("test", scenario).unwrap();
    let settings = settings.iter().map(|(name, value)| (name.to_string(), *value)).collect();
    let suite = Suite::of([Arc::new(server) as Arc<_>]).unwrap().with_settings(&settings).unwrap();
    let folder = tempfile::tempdir().unwrap();
    jobs_of(&suite, &scenarios, Limits::default()).unwrap()[0]
        .run_sleeping(folder.path(), &Progress::default())
}

#[test]
fn correct_server_is_measured() {
    for server in [Mock::ordering(Slip::None), Mock::registers(Slip::None)] {
        let result = run(server, &load(1_000, 1.0));
        assert_eq!(result.outcome, Outcome::Completed, "{:?}", result.safety);
        assert!(result.safety.checked && result.metric("throughput_per_s").unwrap().value > 0.0);
        let known: Vec<&str> = result.metrics.iter().map(|metric| metric.key.name()).collect();
        assert!(!known.contains(&"messages_per_commit"), "a server does not tell: {known:?}");
    }
}

#[test]
fn a_server_that_drops_a_request_at_its_start_is_asked_again() {
    assert_eq!(run(Mock::ordering(Slip::IgnoresAtStart), &load(100, 0.3)).outcome, Outcome::Completed);
}

#[test]
fn one_lost_command_in_ten_thousand_is_found() {
    let result = run(Mock::ordering(Slip::LosesOneIn10000), &load(4_000, 3.0));
    assert_eq!(result.outcome, Outcome::Unsafe);
    let [violation, ..] = &result.safety.violations[..] else { panic!("{:?}", result.safety) };
    assert!(violation.contains("5000"), "the command is named: {violation}");
    assert!(result.metrics.is_empty(), "numbers of an unsafe run are withheld");
}

/// So few keys that each is soon read after a write, even if a busy machine sends few commands.
const FEW_KEYS: [(&str, f64); 1] = [("keys", 20.0)];

#[test]
fn a_command_that_a_node_applies_late_is_not_lost() {
    let result = run(Mock::ordering(Slip::AppliesLate), &load(50, 1.0));
    assert_eq!((result.outcome, result.safety.lost), (Outcome::Completed, 0));
}

#[test]
fn a_stale_read_is_found() {
    let result = run_with(Mock::registers(Slip::ReadsStale), &FEW_KEYS, &load(2_000, 1.5));
    assert_eq!(result.outcome, Outcome::Unsafe, "{:?}", result.safety);
}

#[test]
fn skewed_keys_reach_a_server() {
    let keys_used = |skew| {
        let result =
            run_with(Mock::registers(Slip::None), &[("keys", 1e6), ("keys_skew", skew)], &load(200, 1.0));
        assert_eq!(result.outcome, Outcome::Completed, "{:?}", result.safety);
        let registers = result.safety.registers.unwrap();
        registers.keys as f64 / registers.operations as f64
    };
    assert!(keys_used(0.0) > 0.9 && keys_used(3.0) < 0.5);
}

#[test]
fn register_guarantee_depends_on_acknowledgement_durability() {
    let more = Mock::registers(Slip::ReadsStale);
    let less = Mock::registers(Slip::PromisesLittle);
    assert_ne!(more.promise(), less.promise(), "they would be ranked together");
    let result = run_with(less, &FEW_KEYS, &load(2_000, 1.5));
    assert_eq!(result.outcome, Outcome::Completed, "{:?}", result.safety);
    assert!(result.safety.registers.unwrap().stale_reads > 0, "{:?}", result.safety);
}

pub const LEADER_KILLED: &str = "[[scenario]]\nname = \"faults\"\nstorage = \"wal\"\nnetwork = { kind = \"tcp\" }\n\
    [scenario.measure]\nkind = \"fault_tolerance\"\nrate_per_s = 200\nbefore_s = 0.5\nfor_s = 1\n\
    after_s = 0.5\ncycles = 1\n[[scenario.measure.fault]]\nkind = \"crash\"\ntarget = \"leader\"\n";

#[test]
fn writes_that_are_lost_later_are_no_service() {
    let scenario = "[[scenario]]\nname = 'faults'\nstorage = 'wal'\narrivals = 'constant'\ntimeout_ms = 8000\n\
        network = { kind = 'tcp' }\nmeasure = { kind = 'fault_tolerance', rate_per_s = 100, before_s = 0.5, for_s = 6, \
        after_s = 0.5, cycles = 1, fault = [{ kind = 'crash', target = 'follower' }] }";
    let result = run(Mock::ordering(Slip::Discards), scenario);
    assert_eq!(result.outcome, Outcome::Completed, "{:?}", result.safety);
    let value = |name: &str| result.metric(format!("crash_follower_{name}")).unwrap().value;

    // The discarded commands are those of two of the fault's six seconds.
    assert_eq!(value("commands_lost"), DISCARDED.count() as f64);
    assert!(value("unavailability_ns") > 1e9, "{}", value("unavailability_ns"));
    assert!(value("availability_ratio") < 0.75, "{}", value("availability_ratio"));
}

#[test]
fn a_killed_leader_is_replaced_without_a_loss() {
    // With few keys all registers are soon written, so the number that nodes hold stops growing.
    let registers = (Mock::registers(Slip::None), &[("keys", 5.0)][..]);
    for (server, settings) in [(Mock::ordering(Slip::None), &[][..]), registers] {
        let result = run_with(server, settings, LEADER_KILLED);
        assert_eq!(result.outcome, Outcome::Completed, "{:?}", result.safety);
        let [fault] = &result.faults[..] else { panic!("{:?}", result.faults) };
        assert!(fault.not_measured.is_none(), "{fault:?}");
        let names: Vec<&str> = fault.metrics.iter().map(|metric| metric.key.name()).collect();
        assert!(names.contains(&"new_leader_ns"), "it was not the leader that was hit: {names:?}");
        assert_eq!(names.contains(&"reads_unavailability_ns"), !settings.is_empty(), "{names:?}");
    }
}

#[test]
fn loss_that_only_the_final_restart_reveals_names_that_restart() {
    skip::unless!(skip::has_strace());
    let text = "[[scenario]]\nname = 's'\nstorage = 'wal'\nnetwork.kind = 'tcp'\n[scenario.measure]\n\
        kind = 'fault_tolerance'\nrate_per_s = 100\nbefore_s = 0.2\nfor_s = 2\nafter_s = 0.2\ncycles = 1\n\
        fault = [{ kind = 'flush_error', target = 'leader' }]";
    let suite = Suite::of([Arc::new(Mock::ordering(Slip::FlushesInVain)) as Arc<_>]).unwrap();
    let job = job_of(&suite.all()[0], &Scenarios::parse("test", text).unwrap().all[0], Limits::default());
    let row = job.run_sleeping(tempfile::tempdir().unwrap().path(), &Progress::default());
    assert_eq!(row.outcome, Outcome::Unsafe);
    let first = &row.safety.violations[0];
    assert!(
        first.contains("did not apply") && first.ends_with("(after a restart of all replicas)"),
        "{first}"
    );
}

#[test]
fn leader_is_replaced_on_disk_errors_but_not_on_stalls() {
    skip::unless!(skip::has_strace());
    let scenario = "[[scenario]]\nname = \"disks\"\nstorage = \"wal\"\nnetwork = { kind = \"tcp\" }\n\
        [scenario.measure]\nkind = \"disks\"\nrate_per_s = 100\nbefore_s = 0.2\nfor_s = 2\nafter_s = 0.2\ncycles = 1\n";
    let result = run(Mock::ordering(Slip::Flushes), scenario);
    assert_eq!(result.outcome, Outcome::Completed, "{:?}", result.safety);
    let fault = |name: &str| result.faults.iter().find(|fault| fault.fault == name).unwrap();
    let metric = |of: &str, name: &str| {
        let metrics = &fault(of).metrics;
        metrics
            .iter()
            .find(|metric| metric.key.name() == name)
            .unwrap_or_else(|| panic!("{:?}", fault(of)))
            .value
    };
    let stalled = "disk_stall_leader";
    assert!(metric(stalled, "unavailability_ns") > 1.5e9 && metric(stalled, "flushes_held") >= 1.0);
    assert_eq!((metric(stalled, "replaced_share"), metric(stalled, "stopped_share")), (0.0, 0.0));
    assert_eq!([stalled, "control_leader"].map(|of| metric(of, "reads_answered_share")), [0.0, 1.0]);
    for failed in ["flush_error_once_leader", "flush_error_leader"] {
        assert_eq!((metric(failed, "replaced_share"), metric(failed, "stopped_share")), (1.0, 1.0));
    }
    let why = |name: &str| fault(name).not_measured.clone().unwrap();
    assert!(why("flush_error_follower").contains("nothing was flushed"), "its followers have no disk");
    assert!(why("power_failure_leader").contains("page cache"));
}

#[test]
fn acknowledging_without_a_quorum_is_detected_when_faults_overlap() {
    let outcome = |second_at_s: f64| {
        let pause = "kind = 'pause', target = 'follower', for_s = 1";
        let text = format!(
            "[[scenario]]\nname = 's'\nstorage = 'wal'\nnetwork.kind = 'tcp'\n[scenario.measure]\nkind = 'fault_tolerance'\n\
             rate_per_s = 100\nbefore_s = 0.2\nafter_s = 0.2\ncycles = 1\nevent = [{{ {pause} }}, {{ {pause}, at_s = {second_at_s} }}]"
        );
        // The mock's nodes share one log, so the leader waits for no follower.
        let suite = Suite::of([Arc::new(Mock::ordering(Slip::None)) as Arc<_>]).unwrap();
        let job =
            job_of(&suite.all()[0], &Scenarios::parse("test", &text).unwrap().all[0], Limits::default());
        job.run_sleeping(tempfile::tempdir().unwrap().path(), &Progress::default()).outcome
    };
    assert_eq!([outcome(0.3), outcome(1.0)], [Outcome::Unsafe, Outcome::Completed]);
}

#[test]
fn full_server_fails_the_run_with_its_own_error() {
    let result = run(Mock::ordering(Slip::GetsFull), &load(200, 600.0));
    let Outcome::Failed { reason } = &result.outcome else { panic!("{:?}", result.outcome) };
    assert_eq!(reason, "write: no space left on device");
    assert!(result.metrics.is_empty());
}

#[test]
fn exiting_server_fails_the_run_with_its_own_error() {
    for (slip, words) in
        [(Slip::EndsAtStart, "address already in use"), (Slip::EndsOnTheWay, "no space left on device")]
    {
        let result = run(Mock::ordering(slip), &load(500, 1.0));
        let Outcome::Failed { reason } = &result.outcome else { panic!("{slip:?}: {:?}", result.outcome) };
        assert!(reason.contains(words) && !reason.contains('\n'), "{reason}");
    }
}
