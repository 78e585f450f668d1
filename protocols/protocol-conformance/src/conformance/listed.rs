//! The checks as lists, for callers that run them without the standard test runner.

use protocol_core::{FaultModel, Order, Protocol};

pub use super::failure::Verdict;
use super::{block_on, blocking, checks, failure, has_virtual_time, is_tried, tunables};
use crate::dissemination;

/// The number of updates in a burst, all of which must reach every replica.
const BURST: usize = 500;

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

    /// Runs the check, if it applies to the protocol.
    pub fn run(&self, protocol: &dyn Protocol) -> Verdict {
        self.run_timed(protocol).0
    }

    /// Runs the check, and also says how long it waited for something that must not happen, if it did.
    #[doc(hidden)]
    pub fn run_timed(&self, protocol: &dyn Protocol) -> (Verdict, Option<String>) {
        failure::run_for_verdict(protocol, self.name, |protocol| {
            if is_tried(protocol, self.file, self.name) {
                (self.run)(protocol);
            }
        })
    }
}

/// Returns the checks for a protocol that supports virtual time and agrees on a total order despite crashes. `quiet`
/// lists the tunables that need not have an effect.
pub fn of_crash_tolerant_log<'a>(leader_steps_down: bool, quiet: &'a [&'a str]) -> Vec<Check<'a>> {
    let mut all = checks!(log, list, ());
    all.extend(checks!(crashes, list, ()));
    if leader_steps_down {
        all.extend(checks!(leader_steps_down, list, ()));
        all.extend(of_leader_without_quorum());
    } else {
        all.extend(checks!(leader_stays, list, ()));
    }
    all.push(of_settings(quiet));
    all
}

/// Returns the checks for the guarantee in a protocol's descriptor.
pub(crate) fn of_guarantee<'a>(
    protocol: &dyn Protocol,
    leader_steps_down: bool,
    quiet: &'a [&'a str],
) -> Vec<Check<'a>> {
    let descriptor = protocol.descriptor();
    let groups = match (descriptor.order, descriptor.fault_model) {
        (Order::Total, FaultModel::Crash) => return of_crash_tolerant_log(leader_steps_down, quiet),
        (Order::Set, _) => return of_broadcast(),
        (Order::Total, FaultModel::Byzantine) => {
            vec![checks!(log, list, ()), checks!(proofs, list, ()), of_leader_without_quorum()]
        }
        (Order::Reads | Order::Eventual, _) => vec![checks!(registers, list, ())],
    };
    groups.into_iter().flatten().chain([of_settings(quiet)]).collect()
}

fn of_leader_without_quorum<'a>() -> Vec<Check<'a>> {
    let mut all = checks!(cut_off_leader, list, ());
    all.push(Check::new("partitions", "a_busy_leader_that_hears_no_one", |protocol| {
        blocking::a_busy_leader_that_hears_no_one(protocol, true);
    }));
    all
}

fn of_settings<'a>(quiet: &'a [&'a str]) -> Check<'a> {
    Check::virtually("tunables", "every_setting_takes_effect", |protocol| {
        tunables::settings_take_effect(protocol, |name| !quiet.contains(&name));
    })
}

fn of_broadcast<'a>() -> Vec<Check<'a>> {
    const FILE: &str = "dissemination";
    macro_rules! listed {
        (real { $($check:ident $(($($argument:expr),+))?),+ } virtually { $($virtual_check:ident),+ }) => {
            vec![
                $(Check::new(FILE, stringify!($check), |protocol| block_on(dissemination::$check(protocol $($(, $argument)+)?))),)+
                $(Check::virtually(FILE, stringify!($virtual_check), dissemination::$virtual_check),)+
            ]
        };
    }
    listed! {
        real {
            every_replica_gets_updates(BURST as u64, BURST), a_replica_comes_back_empty, updates_reach_all_again_after_faults
        }
        virtually {
            the_same_seed_gives_the_same_run, a_replica_that_came_back_gets_what_is_new,
            a_replica_cut_off_is_waited_for_in_vain, bad_links_leave_no_split, an_origin_that_dies_leaves_one_update_or_none
        }
    }
}
