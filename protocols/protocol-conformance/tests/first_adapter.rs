//! Tests of the suite from the view of a first-time adapter author: it terminates, it requires no more than the
//! descriptor guarantees, and it explains failures.
#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

mod toy;

use protocol_conformance::conformance::{failure, is_tried, is_tried_virtually, replay, size, tolerance};
use toy::{InRealTimeOnly, Slip, WithSlip};

protocol_conformance::crash_tolerant_log!(WithSlip(Slip::None));

mod in_real_time_only {
    use super::*;

    protocol_conformance::crash_tolerant_log!(InRealTimeOnly(WithSlip(Slip::None)));
}

/// A log also passes the checks for registers.
mod registers_in_real_time_only {
    use super::*;

    protocol_conformance::registers!(InRealTimeOnly(WithSlip(Slip::None)));
}

#[test]
fn without_virtual_time_only_simulated_checks_are_skipped() {
    let toy = || WithSlip(Slip::None);
    let check = ("counts", "what_replicas_count_adds_up");
    assert!(is_tried_virtually(&toy(), check.0, check.1));
    assert!(!is_tried_virtually(&InRealTimeOnly(toy()), check.0, check.1));
    assert!(is_tried(&InRealTimeOnly(toy()), check.0, check.1));
}

#[test]
#[ignore = "it fails, and the next test looks at what it says"]
fn a_check_that_fails() {
    let protocol = WithSlip(Slip::PromisesTooMuch);
    failure::run(
        &protocol,
        "the_tolerated_crashes_stop_no_one",
        tolerance::the_tolerated_crashes_stop_no_one,
    );
}

#[test]
fn failure_report_has_cause_cluster_and_command_to_repeat() {
    let program = std::env::current_exe().unwrap();
    let mut test = std::process::Command::new(program);
    test.args(["--exact", "a_check_that_fails", "--ignored", "--nocapture"]).env("RUST_BACKTRACE", "1");
    let told = String::from_utf8(test.output().unwrap().stderr).unwrap();
    let lines: Vec<&str> =
        told.lines().filter(|line| !line.is_empty() && !line.contains("not tried")).collect();
    assert_eq!(lines.len(), 3, "{told}");
    assert!(
        lines[0].starts_with("primary-backup: With as many replicas crashed as the descriptor tolerates")
            && lines[0].contains(". Seen: command 10 got no answer: replica 0 leads")
            && lines[0].contains("is down"),
        "{told}"
    );
    assert!(lines[1].contains("3 replicas in virtual time, seed 1"), "{told}");
    assert_eq!(lines[2], "To repeat it: cargo test the_tolerated_crashes_stop_no_one");
}

/// Most protocols need three replicas. A protocol that needs more to tolerate a fault gets more.
#[test]
fn checks_use_enough_replicas_to_tolerate_a_fault() {
    assert_eq!(size(&WithSlip(Slip::None)), 3);
    assert_eq!(size(&InRealTimeOnly(WithSlip(Slip::BearsFaultsFrom5))), 5);
}

/// Returns the message with which a check panics.
fn cause(check: impl FnOnce() + std::panic::UnwindSafe) -> String {
    let panic = std::panic::catch_unwind(check).unwrap_err();
    *panic.downcast::<String>().unwrap()
}

#[test]
fn nondeterminism_is_reported_with_the_first_differing_event() {
    let check =
        || replay::the_same_seed_gives_the_same_run_and_another_seed_another(&WithSlip(Slip::RandomOrder));
    let failure = cause(check);
    let expected =
        ["this replica is not deterministic", "replica 0, given clients' commands", "the second time"];
    assert!(expected.iter().all(|part| failure.contains(part)), "{failure}");
}
