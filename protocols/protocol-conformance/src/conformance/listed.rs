//! The checks of [`crash_tolerant_log`](crate::crash_tolerant_log) as a list, for protocols that have no Rust tests.

use protocol_core::Protocol;

pub use super::failure::Verdict;
use super::{blocking, checks, failure, is_tried, tunables};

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
        all.extend(checks!(cut_off_leader, list, ()));
        all.push(Check::new("partitions", "a_busy_leader_that_hears_no_one", |protocol| {
            blocking::a_busy_leader_that_hears_no_one(protocol, true);
        }));
    } else {
        all.extend(checks!(leader_stays, list, ()));
    }
    all.push(Check::new("tunables", "every_setting_takes_effect", |protocol| {
        let is_checked = |name: &str| !quiet.contains(&name);
        tunables::settings_take_effect(protocol, is_checked);
    }));
    all
}
