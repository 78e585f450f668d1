//! The checks that every adapter must pass. An adapter's `tests/conformance.rs` calls the macro for its kind of
//! protocol, which generates one test for each check:
//!
//! | macro | for |
//! |---|---|
//! | [`crash_tolerant_log`] | one order of all commands, while replicas crash |
//! | [`byzantine_log`] | one order of all commands, with Byzantine replicas; see also `tests/byzantine.rs` of the adapters |
//! | [`registers`] | reads and writes of registers, without an order |
//!
//! Cluster sizes, tolerated faults, tunables and floors come from the protocol's descriptor. A check is skipped if the
//! descriptor rules it out, or if it needs virtual time and the protocol has none; a line on standard error reports
//! this. Broadcast protocols have their own suite in `dissemination.rs`.
//!
//! `checks.md` has a row for each check. The row states the requirement, with which the check's failure message begins.
#![allow(
    dead_code,
    missing_docs,
    unused_macros,
    unused_imports,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::disallowed_methods,
    reason = "tests fail by panicking, some look at the real clock, and each kind of protocol takes its own checks"
)]

pub mod bench;
#[doc(hidden)]
pub mod blocking;
pub mod changes;
pub mod commits;
pub mod counts;
mod demands;
pub mod disks;
pub mod exactly_once;
pub mod failure;
pub mod faults;
pub mod flushes;
pub mod listed;
pub mod partitions;
pub mod phases;
pub mod power;
pub mod proofs;
pub mod reads;
pub mod recovery;
pub mod refusals;
pub mod replay;
pub mod sizes;
pub mod soak;
pub mod stores;
pub mod tolerance;
pub mod tunables;
pub mod virtual_time;

use std::io::Write;
use std::pin::{Pin, pin};
use std::time::Duration;

use protocol_core::{FaultModel, LaunchError, LaunchSpec, Protocol, Settings, Simulation, SimulationSpec};

/// The largest cluster size that is considered when searching for one that tolerates faults.
const MAX_CLUSTER_SIZE: usize = 1_000;

/// Returns the cluster size for most checks: the smallest size of at least three that tolerates a fault, or the
/// smallest valid size of at least three if none does.
pub fn size(protocol: &dyn Protocol) -> usize {
    let least = protocol.descriptor().size_for(protocol.descriptor().cluster_sizes.0.max(3));
    size_that_bears_more(protocol, least, 0).unwrap_or(least)
}

/// Returns the spec of an in-memory cluster of the size that most checks use.
pub fn spec(protocol: &dyn Protocol) -> LaunchSpec {
    LaunchSpec::in_memory(size(protocol))
}

/// Returns whether a leader stays in place until it fails. If leaders rotate with each decision, the identity of the
/// leader proves nothing.
pub fn keeps_its_leader(protocol: &dyn Protocol) -> bool {
    protocol.descriptor().fault_model == FaultModel::Crash
}

/// Returns whether the protocol removes duplicate commands itself. Byzantine protocols do, because clients send to
/// every replica, so each command reaches a leader several times.
pub fn deduplicates(protocol: &dyn Protocol) -> bool {
    protocol.descriptor().fault_model == FaultModel::Byzantine
}

/// Returns the smallest cluster size of at least `least` that tolerates more than `borne` faults, or `None` if there is
/// none.
pub fn size_that_bears_more(protocol: &dyn Protocol, least: usize, borne: usize) -> Option<usize> {
    let descriptor = protocol.descriptor();
    let bears = |&size: &usize| (descriptor.tolerates)(size, &Settings::default()) > borne;
    (least..=descriptor.cluster_sizes.1.min(MAX_CLUSTER_SIZE))
        .filter(|&size| descriptor.fits(size))
        .find(bears)
}

/// Returns whether some cluster size tolerates a fault. Otherwise the protocol guarantees nothing about crashes and
/// cuts, and needs no log.
pub fn bears_faults(protocol: &dyn Protocol) -> bool {
    size_that_bears_more(protocol, protocol.descriptor().cluster_sizes.0, 0).is_some()
}

/// The modules in which every check injects faults. `OTHER_CHECKS_WITH_FAULTS` lists further such checks.
const MODULES_WITH_FAULTS: [&str; 10] = [
    "disks",
    "exactly_once",
    "faults",
    "flushes",
    "partitions",
    "power",
    "proofs",
    "recovery",
    "soak",
    "tolerance",
];
/// The modules whose checks require that answers wait for disks.
const MODULES_WITH_DISKS: [&str; 3] = ["disks", "flushes", "power"];
const OTHER_CHECKS_WITH_FAULTS: [&str; 3] = [
    "a_log_on_disk_is_waited_for",
    "a_leader_that_was_replaced_answers_no_read",
    "replicas_agree_after_a_crash_a_pause_and_a_cut",
];

/// Returns whether a check applies to this protocol, and reports it as skipped if not.
pub fn is_tried(protocol: &dyn Protocol, file: &str, check: &str) -> bool {
    let injects_faults = MODULES_WITH_FAULTS.contains(&file) || OTHER_CHECKS_WITH_FAULTS.contains(&check);
    let needs_disks = MODULES_WITH_DISKS.contains(&file) || check == "a_log_on_disk_is_waited_for";
    let reasons = [
        (injects_faults && !bears_faults(protocol), "it tolerates no fault in a cluster of any size"),
        (needs_disks && !protocol.survives_power_failure(), "it guarantees nothing about power failures"),
    ];
    let reason = reasons.iter().find(|(applies, _)| *applies);
    reason.inspect(|(_, why)| not_tried(protocol, check, why)).is_none()
}

/// Returns whether a check in virtual time applies. In addition to [`is_tried`], the protocol must support
/// [`Protocol::simulate`].
pub fn is_tried_virtually(protocol: &dyn Protocol, file: &str, check: &str) -> bool {
    is_tried(protocol, file, check) && has_virtual_time(protocol, check)
}

/// Returns whether the protocol can be simulated, and reports the check as skipped if not.
pub fn has_virtual_time(protocol: &dyn Protocol, check: &str) -> bool {
    let spec = SimulationSpec::uniform(size(protocol), Duration::from_millis(1), 1);
    match protocol.simulate(&spec) {
        Err(refused @ LaunchError::NotSimulated { .. }) => {
            not_tried(protocol, check, &format!("the check needs virtual time, but {refused}"));
            false
        }
        // The check itself reports any other failure.
        _ => true,
    }
}

/// Reports a skipped check with the reason. It avoids `eprintln!`, whose output is hidden for a passing test.
pub fn not_tried(protocol: &dyn Protocol, what: &str, why: &str) {
    if failure::record_skip(what, why) {
        return;
    }
    let line = format!("{}: not tried: {what}: {why}\n", protocol.descriptor().name);
    std::io::stderr().write_all(line.as_bytes()).ok();
}

/// Runs a check in real time, so that callers of the macros need no runtime of their own.
pub fn block_on(check: impl Future<Output = ()>) {
    // The inner function is not generic, so the runtime is compiled once rather than for each check.
    fn run(check: Pin<&mut dyn Future<Output = ()>>) {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(check);
    }
    run(pin!(check));
}

/// Runs a simulation until its replicas agree, and asserts that `live` replicas have applied the same `commands`
/// commands, each once.
pub fn agree(protocol: &dyn Protocol, simulation: &mut dyn Simulation, live: usize, commands: u64) {
    virtual_time::settle(simulation, commands);
    if deduplicates(protocol) {
        virtual_time::assert_agree_once(simulation, live, commands);
    } else {
        virtual_time::assert_agree(simulation, live, commands);
    }
}

/// Generates one test for each check. The checks under `real` run in real time, and those under `virtually` in virtual
/// time.
#[doc(hidden)]
#[macro_export]
macro_rules! tests {
    (
        $protocol:expr;
        real { $($file:ident::{$($check:ident),+ $(,)?})* }
        virtually { $($virtual_file:ident::{$($virtual_check:ident),+ $(,)?})* }
    ) => {
        $($(
            #[test]
            fn $check() {
                let file = stringify!($file);
                let check = stringify!($check);
                if $crate::conformance::is_tried(&$protocol, file, check) {
                    $crate::conformance::failure::run(&$protocol, check, |protocol| {
                        $crate::conformance::blocking::$file::$check(protocol);
                    });
                }
            }
        )+)*
        $($(
            #[test]
            fn $virtual_check() {
                let file = stringify!($virtual_file);
                let check = stringify!($virtual_check);
                if $crate::conformance::is_tried_virtually(&$protocol, file, check) {
                    $crate::conformance::failure::run(&$protocol, check, |protocol| {
                        $crate::conformance::$virtual_file::$virtual_check(protocol);
                    });
                }
            }
        )+)*
    };
}
pub use tests;

/// Passes a group of checks to the macro `$each`, which generates either tests or a list.
#[doc(hidden)]
#[macro_export]
macro_rules! checks {
    (log, $each:ident, $protocol:expr) => {
        $crate::conformance::$each! {
            $protocol;
            real {
                commits::{
                    commands_commit_once_on_every_network_and_storage, a_closed_loop_takes_the_delays_of_the_floor,
                }
                phases::{
                    without_a_disk_nothing_is_flushed, a_log_on_disk_is_waited_for, a_quorum_takes_a_round_trip,
                    the_smallest_cluster_has_phases_too,
                }
                faults::{
                    degraded_links_of_a_follower_hold_no_one_up, a_paused_leader_is_replaced_and_rejoins,
                    requests_that_became_late_at_a_paused_replica_end, a_paused_follower_catches_up,
                    a_paused_replica_crashes_and_stops_like_any_other, pauses_that_make_no_sense_say_so,
                    without_a_majority_nothing_is_acknowledged,
                }
                disks::{a_follower_comes_back_from_every_fault_of_its_disk}
                flushes::{every_command_is_flushed_before_its_answer}
                partitions::{
                    a_leader_that_is_cut_off_is_replaced_and_rejoins, a_leader_that_no_one_hears_is_replaced,
                }
                recovery::{
                    a_crashed_leader_is_replaced_and_comes_back_from_its_log,
                    the_whole_cluster_restarts_with_everything_it_acknowledged,
                }
                refusals::{what_can_not_be_done_is_said}
                soak::{leaders_crash_and_restart_under_load}
            }
            virtually {
                changes::{
                    a_removed_member_is_not_needed_and_can_be_added_again, the_leader_moves,
                    a_replica_behind_a_compaction_gets_the_whole_state,
                }
                commits::{answers_tell_what_every_replica_applied}
                counts::{what_replicas_count_adds_up}
                disks::{nothing_is_acknowledged_while_too_many_disks_stall}
                exactly_once::{a_leader_that_crashes_at_any_moment_leaves_each_command_once}
                power::{promises_outlast_power_failures}
                reads::{a_read_sees_the_last_write, a_leader_that_was_replaced_answers_no_read}
                recovery::{a_crash_of_all_at_any_moment_loses_nothing_acknowledged}
                replay::{
                    the_same_seed_gives_the_same_run_and_another_seed_another,
                    replicas_agree_after_a_crash_a_pause_and_a_cut,
                }
                sizes::{clusters_of_every_size_commit_or_are_refused}
                tolerance::{the_tolerated_crashes_stop_no_one, one_crash_more_stops_all_commits}
            }
        }
    };
    (proofs, $each:ident, $protocol:expr) => {
        $crate::conformance::$each! {
            $protocol;
            real {}
            virtually { proofs::{votes_without_valid_proofs_do_not_count, forged_commands_are_never_applied} }
        }
    };
    (registers, $each:ident, $protocol:expr) => {
        $crate::conformance::$each! {
            $protocol;
            real {
                phases::{
                    without_a_disk_nothing_is_flushed, the_smallest_cluster_has_phases_too,
                    a_quorum_takes_a_round_trip,
                }
                faults::{
                    degraded_links_of_a_follower_hold_no_one_up, a_paused_leader_is_replaced_and_rejoins,
                    requests_that_became_late_at_a_paused_replica_end,
                    a_paused_replica_crashes_and_stops_like_any_other, pauses_that_make_no_sense_say_so,
                    without_a_majority_nothing_is_acknowledged,
                }
                refusals::{what_can_not_be_done_is_said}
                soak::{leaders_crash_and_restart_under_load}
            }
            virtually {
                replay::{the_same_seed_gives_the_same_run_and_another_seed_another}
            }
        }
    };
    (crashes, $each:ident, $protocol:expr) => {
        $crate::conformance::$each! {
            $protocol;
            real {}
            virtually { disks::{what_was_acknowledged_outlasts_a_failed_flush} }
        }
    };
    (leader_stays, $each:ident, $protocol:expr) => {
        $crate::conformance::$each! {
            $protocol;
            real { partitions::{a_leader_that_hears_no_one_loses_nothing} }
            virtually {}
        }
    };
    (leader_steps_down, $each:ident, $protocol:expr) => {
        $crate::conformance::$each! {
            $protocol;
            real { partitions::{an_idle_leader_that_hears_no_one_gives_way, only_the_hub_can_lead} }
            virtually {}
        }
    };
    (cut_off_leader, $each:ident, $protocol:expr) => {
        $crate::conformance::$each! {
            $protocol;
            real { partitions::{a_leader_that_is_cut_off_gives_commands_back} }
            virtually {}
        }
    };
}
pub use checks;

/// Builds a list with one [`Check`](listed::Check) for each check, for callers that are not tests.
macro_rules! list {
    (
        $unused:expr;
        real { $($file:ident::{$($check:ident),+ $(,)?})* }
        virtually { $($virtual_file:ident::{$($virtual_check:ident),+ $(,)?})* }
    ) => {
        vec![
            $($(Check::new(stringify!($file), stringify!($check), $crate::conformance::blocking::$file::$check),)+)*
            $($(Check::virtually(stringify!($virtual_file), stringify!($virtual_check), $crate::conformance::$virtual_file::$virtual_check),)+)*
        ]
    };
}
use list;

/// Generates the tests for a totally ordered log, for any fault model.
#[doc(hidden)]
#[macro_export]
macro_rules! log {
    (
        $protocol:expr, quiet_settings: $quiet:expr, values_tried: $tried:expr,
        busy_leader_gives_way: $gives_way:expr
    ) => {
        $crate::conformance::log!($protocol, quiet_settings: $quiet, values_tried: $tried);
        $crate::conformance::checks!(cut_off_leader, tests, $protocol);

        #[test]
        fn a_busy_leader_that_hears_no_one() {
            let check = "a_busy_leader_that_hears_no_one";
            if $crate::conformance::is_tried(&$protocol, "partitions", check) {
                $crate::conformance::failure::run(&$protocol, check, |protocol| {
                    $crate::conformance::blocking::a_busy_leader_that_hears_no_one(protocol, $gives_way);
                });
            }
        }
    };
    ($protocol:expr, quiet_settings: $quiet:expr, values_tried: $tried:expr) => {
        $crate::conformance::checks!(log, tests, $protocol);

        #[test]
        fn every_setting_takes_effect() {
            let check = "every_setting_takes_effect";
            if $crate::conformance::has_virtual_time(&$protocol, check) {
                $crate::conformance::failure::run(&$protocol, check, |protocol| {
                    $crate::conformance::tunables::every_setting_takes_effect(protocol, &$quiet, &$tried);
                });
            }
        }
    };
}
pub use log;

/// Generates the conformance tests for a protocol that agrees on a total order of commands despite crashes.
///
/// Given only the protocol, the macro checks the guarantees in its descriptor. `leader_steps_down` adds the checks for
/// a library whose leader steps down when it loses contact with a majority (Raft's CheckQuorum and PreVote).
/// `busy_leader_gives_way` adds the same checks; set it to `false` if the leader stays while it has entries to send.
///
/// `quiet_settings` lists the tunables that have no effect in any run of [`tunables::every_setting_takes_effect`].
/// `values_tried` lists the values that this check tries, in addition to the ends of each range and the size of the
/// cluster.
#[macro_export]
macro_rules! crash_tolerant_log {
    ($protocol:expr) => {
        $crate::conformance::crash_tolerant_log!(
            $protocol, quiet_settings: [], values_tried: $crate::conformance::tunables::TRIED
        );
    };
    ($protocol:expr, leader_steps_down) => {
        $crate::conformance::crash_tolerant_log!(
            $protocol, quiet_settings: [], values_tried: $crate::conformance::tunables::TRIED,
            busy_leader_gives_way: true
        );
    };
    ($protocol:expr, quiet_settings: $quiet:expr, values_tried: $tried:expr) => {
        $crate::conformance::log!($protocol, quiet_settings: $quiet, values_tried: $tried);
        $crate::conformance::checks!(crashes, tests, $protocol);
        $crate::conformance::checks!(leader_stays, tests, $protocol);
    };
    (
        $protocol:expr, quiet_settings: $quiet:expr, values_tried: $tried:expr,
        busy_leader_gives_way: $gives_way:expr
    ) => {
        $crate::conformance::log!(
            $protocol, quiet_settings: $quiet, values_tried: $tried, busy_leader_gives_way: $gives_way
        );
        $crate::conformance::checks!(crashes, tests, $protocol);
        $crate::conformance::checks!(leader_steps_down, tests, $protocol);
    };
}
pub use crash_tolerant_log;

/// Generates the conformance tests for a protocol that agrees on a total order of commands despite Byzantine replicas.
/// Such a protocol has no cluster of one replica, and replicas that reach each other only through a third one never
/// form a quorum.
#[macro_export]
macro_rules! byzantine_log {
    ($protocol:expr) => {
        $crate::conformance::log!(
            $protocol, quiet_settings: [], values_tried: $crate::conformance::tunables::TRIED,
            busy_leader_gives_way: true
        );
        $crate::conformance::checks!(proofs, tests, $protocol);
    };
}
pub use byzantine_log;

/// Generates the conformance tests for a protocol that broadcasts updates in no particular order. If the protocol does
/// not guarantee that all updates of a burst arrive, state how many must, as in `arriving: 10 of 30`.
#[macro_export]
macro_rules! broadcast {
    ($protocol:expr) => {
        $crate::broadcast!($protocol, arriving: 500 of 500);
    };
    ($protocol:expr, arriving: $least:literal of $sent:literal) => {
        #[test]
        fn every_replica_gets_updates() {
            $crate::conformance::failure::run(&$protocol, "every_replica_gets_updates", |protocol| {
                let check = $crate::dissemination::every_replica_gets_updates(protocol, $sent, $least);
                $crate::conformance::block_on(check);
            });
        }

        $crate::broadcast! {
            $protocol;
            real { a_replica_comes_back_empty, updates_reach_all_again_after_faults }
            virtually {
                the_same_seed_gives_the_same_run, a_replica_that_came_back_gets_what_is_new,
                a_replica_cut_off_is_waited_for_in_vain, bad_links_leave_no_split,
                an_origin_that_dies_leaves_one_update_or_none
            }
        }
    };
    ($protocol:expr; real { $($check:ident),+ } virtually { $($virtual_check:ident),+ }) => {
        $(
            #[test]
            fn $check() {
                $crate::conformance::failure::run(&$protocol, stringify!($check), |protocol| {
                    $crate::conformance::block_on($crate::dissemination::$check(protocol));
                });
            }
        )+
        $(
            #[test]
            fn $virtual_check() {
                $crate::conformance::failure::run(&$protocol, stringify!($virtual_check), |protocol| {
                    $crate::dissemination::$virtual_check(protocol);
                });
            }
        )+
    };
}

/// Generates the conformance tests for a register protocol, which has no leader and whose logs need not agree. The
/// tests do not check that commits wait for the log, because the phases of an ABD write do not show it.
#[macro_export]
macro_rules! registers {
    ($protocol:expr) => {
        $crate::conformance::checks!(registers, tests, $protocol);

        #[test]
        fn every_setting_takes_effect() {
            let check = "every_setting_takes_effect";
            if $crate::conformance::has_virtual_time(&$protocol, check) {
                $crate::conformance::failure::run(&$protocol, check, |protocol| {
                    let tried = $crate::conformance::tunables::TRIED;
                    $crate::conformance::tunables::every_setting_takes_effect(protocol, &[], &tried);
                });
            }
        }
    };
}
pub use registers;
