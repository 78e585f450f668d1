//! Blocking wrappers for the checks in real time. An `async fn` is compiled where it is called, which would be in every
//! adapter's tests.

macro_rules! blocking {
    ($($file:ident::{$($check:ident),+})*) => {$(
        pub mod $file {$(
            pub fn $check(protocol: &dyn protocol_core::Protocol) {
                super::super::block_on(super::super::$file::$check(protocol));
            }
        )+}
    )*};
}

blocking! {
    commits::{commands_commit_once_on_every_network_and_storage, a_closed_loop_takes_the_delays_of_the_floor}
    disks::{a_follower_comes_back_from_every_fault_of_its_disk}
    faults::{
        degraded_links_of_a_follower_hold_no_one_up, a_paused_leader_is_replaced_and_rejoins,
        requests_that_became_late_at_a_paused_replica_end, a_paused_follower_catches_up,
        a_paused_replica_crashes_and_stops_like_any_other, pauses_that_make_no_sense_say_so,
        without_a_majority_nothing_is_acknowledged
    }
    flushes::{every_command_is_flushed_before_its_answer}
    partitions::{
        a_leader_that_is_cut_off_is_replaced_and_rejoins, a_leader_that_no_one_hears_is_replaced,
        a_leader_that_is_cut_off_gives_commands_back, a_leader_that_hears_no_one_loses_nothing,
        an_idle_leader_that_hears_no_one_gives_way, only_the_hub_can_lead
    }
    phases::{
        without_a_disk_nothing_is_flushed, a_log_on_disk_is_waited_for, the_smallest_cluster_has_phases_too,
        a_quorum_takes_a_round_trip
    }
    recovery::{
        a_crashed_leader_is_replaced_and_comes_back_from_its_log,
        the_whole_cluster_restarts_with_everything_it_acknowledged
    }
    refusals::{what_can_not_be_done_is_said}
    soak::{leaders_crash_and_restart_under_load}
}

pub fn a_busy_leader_that_hears_no_one(protocol: &dyn protocol_core::Protocol, gives_way: bool) {
    super::block_on(super::partitions::a_busy_leader_that_hears_no_one(protocol, gives_way));
}
