//! Checks that a protocol is deterministic for a given seed. A protocol that is not can be neither replayed nor
//! counted, so its author needs to know this first.
//!
//! Only a few schedules are repeated, so a difference that only rare ones show can pass.

use consensus_bench_common::named::NamedProtocol;
use protocol_core::simulation::Trace;
use protocol_core::{Protocol, Settings};

use super::case::Case;
use super::outcome::ExploreError;
use super::run::run_schedule;
use super::schedule::{Schedule, ScheduleParameters};

/// The number of schedules that are run twice before counting. They cover a few kinds of faults, and take milliseconds.
pub const REPEATED_SCHEDULES: u64 = 3;
/// The prefix of the message with which a [`Trace`] reports that two runs differ.
pub const NOT_DETERMINISTIC_PREFIX: &str = "this replica is not deterministic";

/// Runs a schedule twice. Returns a message with the first event that differs, or `None` if both runs are the same.
pub(super) fn first_difference(
    protocol: &dyn Protocol,
    settings: &Settings,
    schedule: &Schedule,
) -> Result<Option<String>, ExploreError> {
    let traces = [Trace::default(), Trace::default()];
    for trace in &traces {
        run_schedule(protocol, settings, schedule, Some(trace))?;
    }
    Ok(traces[0].difference(&traces[1]))
}

/// Returns the cases that are repeated to check that a protocol is deterministic, on a cluster of the default size.
pub fn cases_to_repeat(on: NamedProtocol<'_>) -> Result<Vec<Case>, ExploreError> {
    let descriptor = on.protocol.descriptor();
    let settings = Settings::checked(on.settings.clone(), &descriptor)?;
    let usual = ScheduleParameters::default();
    let plan = ScheduleParameters { replicas: descriptor.size_for(usual.replicas), ..usual };
    let case_of = |seed| {
        Case::new(
            on.name,
            &descriptor,
            &settings,
            Schedule::for_protocol(on.protocol, &settings, &plan, seed),
        )
    };
    Ok((0..REPEATED_SCHEDULES).map(case_of).collect())
}

impl Case {
    /// Runs the case twice in this process. Describes the first event that differs, if any.
    pub fn first_difference(&self, on: NamedProtocol<'_>) -> Result<Option<String>, ExploreError> {
        Ok(self.trace(on)?.difference(&self.trace(on)?))
    }
}
