//! The lists of checks for each guarantee, and the rules by which a check applies to a protocol.

use std::pin::{Pin, pin};
use std::time::Duration;

use protocol_core::{FaultModel, LaunchError, Order, Protocol, SimulationSpec};

pub use super::failure::Verdict;
use super::failure::{self, not_tried};
use super::{bears_faults, dissemination, partitions, size, tunables};

type CheckFn<'a> = dyn Fn(&dyn Protocol) + Sync + 'a;

/// One check.
pub struct Check<'a> {
    /// The name of the check's test.
    pub name: &'static str,
    file: &'static str,
    run: Box<CheckFn<'a>>,
}

impl<'a> Check<'a> {
    fn new(file: &'static str, name: &'static str, run: impl Fn(&dyn Protocol) + Sync + 'a) -> Self {
        Check { name, file, run: Box::new(run) }
    }

    fn virtually(file: &'static str, name: &'static str, run: impl Fn(&dyn Protocol) + Sync + 'a) -> Self {
        Check::new(file, name, move |protocol| {
            if has_virtual_time(protocol, name) {
                failure::forget_launch();
                run(protocol);
            }
        })
    }

    /// Runs the check, if it applies to the protocol. The text says how long it waited for something that must not
    /// happen, if it did.
    pub fn run(&self, protocol: &dyn Protocol) -> (Verdict, Option<String>) {
        failure::run(protocol, self.name, |protocol| {
            if is_tried(protocol, self.file, self.name) {
                (self.run)(protocol);
            }
        })
    }
}

/// What the checks need to know beyond the descriptor. The methods of [`Checks`](crate::Checks) explain the fields.
#[derive(Clone, Copy)]
pub(crate) struct Options {
    pub(crate) leader_steps_down: bool,
    pub(crate) quiet_settings: &'static [&'static str],
    pub(crate) values_tried: &'static [f64],
    pub(crate) updates_sent: u64,
    pub(crate) updates_arriving: usize,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            leader_steps_down: false,
            quiet_settings: &[],
            values_tried: &tunables::TRIED,
            updates_sent: 500,
            updates_arriving: 500,
        }
    }
}

/// Builds a list of checks. Those under `real` run in real time, and those under `virtually` in virtual time.
macro_rules! list {
    (
        real { $($file:ident::{$($check:ident),+ $(,)?})* }
        virtually { $($virtual_file:ident::{$($virtual_check:ident),+ $(,)?})* }
    ) => {
        vec![
            $($(Check::new(stringify!($file), stringify!($check), |protocol| {
                block_on(pin!(super::$file::$check(protocol)));
            }),)+)*
            $($(Check::virtually(
                stringify!($virtual_file), stringify!($virtual_check), super::$virtual_file::$virtual_check,
            ),)+)*
        ]
    };
}

/// Returns the checks for a replica program, which agrees on a total order despite crashes. `quiet` lists the tunables
/// that need not have an effect.
pub fn of_program<'a>(leader_steps_down: bool, quiet: &'a [&'a str]) -> Vec<Check<'a>> {
    let mut all = of_log_with_crashes(leader_steps_down);
    all.push(of_settings(|protocol| tunables::other_settings_take_effect(protocol, quiet)));
    all
}

/// Returns the checks for an adapter with this guarantee.
pub(crate) fn of_adapter(order: Order, fault_model: FaultModel, options: Options) -> Vec<Check<'static>> {
    let mut all = match (order, fault_model) {
        (Order::Total, FaultModel::Crash) => of_log_with_crashes(options.leader_steps_down),
        (Order::Total, FaultModel::Byzantine) => of_byzantine_log(),
        (Order::Reads | Order::Eventual, _) => of_registers(),
        (Order::Set, _) => return of_broadcast(options),
    };
    all.push(of_settings(move |protocol| {
        tunables::every_setting_takes_effect(protocol, options.quiet_settings, options.values_tried);
    }));
    all
}

/// Returns the checks for a totally ordered log, for any fault model.
fn of_log<'a>() -> Vec<Check<'a>> {
    list! {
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
}

fn of_log_with_crashes<'a>(leader_steps_down: bool) -> Vec<Check<'a>> {
    let mut all = of_log();
    all.extend(list! {
        real {}
        virtually { disks::{what_was_acknowledged_outlasts_a_failed_flush} }
    });
    if leader_steps_down {
        all.extend(list! {
            real { partitions::{an_idle_leader_that_hears_no_one_gives_way, only_the_hub_can_lead} }
            virtually {}
        });
        all.extend(of_leader_without_quorum());
    } else {
        all.extend(list! {
            real { partitions::{a_leader_that_hears_no_one_loses_nothing} }
            virtually {}
        });
    }
    all
}

/// Returns the checks for a log with Byzantine replicas. Those that reach each other only through a third one never form
/// a quorum, so there is no check of a hub.
fn of_byzantine_log<'a>() -> Vec<Check<'a>> {
    let mut all = of_log();
    all.extend(list! {
        real {}
        virtually { proofs::{votes_without_valid_proofs_do_not_count, forged_commands_are_never_applied} }
    });
    all.extend(of_leader_without_quorum());
    all
}

fn of_leader_without_quorum<'a>() -> Vec<Check<'a>> {
    let mut all = list! {
        real { partitions::{a_leader_that_is_cut_off_gives_commands_back} }
        virtually {}
    };
    all.push(Check::new("partitions", "a_busy_leader_that_hears_no_one", |protocol| {
        block_on(pin!(partitions::a_busy_leader_that_hears_no_one(protocol, true)));
    }));
    all
}

/// Returns the checks for registers, which have no leader and whose logs need not agree. None demands that commits wait
/// for the log, because the phases of an ABD write do not show it.
fn of_registers<'a>() -> Vec<Check<'a>> {
    list! {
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
}

fn of_broadcast<'a>(options: Options) -> Vec<Check<'a>> {
    let mut all = vec![Check::new("dissemination", "every_replica_gets_updates", move |protocol| {
        let Options { updates_sent, updates_arriving, .. } = options;
        block_on(pin!(dissemination::every_replica_gets_updates(protocol, updates_sent, updates_arriving)));
    })];
    all.extend(list! {
        real { dissemination::{a_replica_comes_back_empty, updates_reach_all_again_after_faults} }
        virtually {
            dissemination::{
                the_same_seed_gives_the_same_run, a_replica_that_came_back_gets_what_is_new,
                a_replica_cut_off_is_waited_for_in_vain, bad_links_leave_no_split,
                an_origin_that_dies_leaves_one_update_or_none,
            }
        }
    });
    all
}

fn of_settings<'a>(run: impl Fn(&dyn Protocol) + Sync + 'a) -> Check<'a> {
    Check::virtually("tunables", "every_setting_takes_effect", run)
}

/// Runs a check in real time. It is not generic, so that the runtime is compiled once rather than for each check.
fn block_on(check: Pin<&mut dyn Future<Output = ()>>) {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(check);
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
fn is_tried(protocol: &dyn Protocol, file: &str, check: &str) -> bool {
    let injects_faults = MODULES_WITH_FAULTS.contains(&file) || OTHER_CHECKS_WITH_FAULTS.contains(&check);
    let needs_disks = MODULES_WITH_DISKS.contains(&file) || check == "a_log_on_disk_is_waited_for";
    let reasons = [
        (injects_faults && !bears_faults(protocol), "it tolerates no fault in a cluster of any size"),
        (needs_disks && !protocol.survives_power_failure(), "it guarantees nothing about power failures"),
    ];
    let reason = reasons.iter().find(|(applies, _)| *applies);
    reason.inspect(|(_, why)| not_tried(check, why)).is_none()
}

/// Returns whether the protocol can be simulated, and reports the check as skipped if not.
fn has_virtual_time(protocol: &dyn Protocol, check: &str) -> bool {
    let spec = SimulationSpec::uniform(size(protocol), Duration::from_millis(1), 1);
    match protocol.simulate(&spec) {
        Err(refused @ LaunchError::NotSimulated { .. }) => {
            not_tried(check, &format!("the check needs virtual time, but {refused}"));
            false
        }
        // The check itself reports any other failure.
        _ => true,
    }
}
