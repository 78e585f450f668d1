//! Tests of the suite from the view of a first-time adapter author: it terminates, it requires no more than the
//! descriptor guarantees, and it explains failures.
#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

mod toy;

use protocol_conformance::conformance::listed::{Verdict, of_program};
use protocol_conformance::conformance::{reads, replay, size, stores};
use protocol_core::{OnStore, Protocol, Store};
use toy::{InRealTimeOnly, Slip, WithSlip};

/// Names the paths that the manual shows.
#[expect(dead_code, reason = "compiling it is the test")]
fn documented(protocol: impl Protocol + 'static, store: impl Store) {
    stores::what_was_flushed_outlasts_a_crash(&store);
    stores::flushes_reach_the_disk(&store).unwrap();
    protocol_conformance::run([
        protocol_conformance::Checks::of(OnStore::new(protocol, store)).leader_steps_down()
    ]);
}

fn verdict(protocol: &dyn Protocol, name: &str) -> Verdict {
    of_program(false, &[]).iter().find(|check| check.name == name).unwrap().run(protocol).0
}

#[test]
fn without_virtual_time_only_simulated_checks_are_skipped() {
    let toy = || WithSlip(Slip::None);
    let simulated = "what_replicas_count_adds_up";
    assert_eq!(verdict(&toy(), simulated), Verdict::Passed);
    let skipped = verdict(&InRealTimeOnly(toy()), simulated);
    assert!(matches!(&skipped, Verdict::Skipped(why) if why.contains("needs virtual time")), "{skipped:?}");
    assert_eq!(verdict(&InRealTimeOnly(toy()), "without_a_disk_nothing_is_flushed"), Verdict::Passed);
}

#[test]
fn a_check_that_was_not_tried_never_passes() {
    let toy = WithSlip(Slip::None);
    for name in ["the_tolerated_crashes_stop_no_one", "a_read_sees_the_last_write", "the_leader_moves"] {
        assert!(matches!(verdict(&toy, name), Verdict::Skipped(_)), "{name}");
    }
    let in_ordinary_test = cause(|| reads::a_leader_that_was_replaced_answers_no_read(&toy));
    assert!(in_ordinary_test.starts_with("not tried: "), "{in_ordinary_test}");
}

#[test]
fn failure_has_requirement_cause_and_cluster_on_one_line() {
    let verdict = verdict(&WithSlip(Slip::PromisesTooMuch), "the_tolerated_crashes_stop_no_one");
    let Verdict::Failed(told) = verdict else { panic!("{verdict:?}") };
    assert_eq!(told.lines().count(), 1, "{told}");
    assert!(
        told.starts_with("With as many replicas crashed as the descriptor tolerates")
            && told.contains(". Seen: command 10 got no answer: replica 0 leads")
            && told.contains("is down")
            && told.contains("3 replicas in virtual time, seed 1"),
        "{told}"
    );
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
