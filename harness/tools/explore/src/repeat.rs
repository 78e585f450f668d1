//! Checks that a protocol is deterministic for a given seed. A protocol that is not can be neither replayed nor
//! counted, so its author needs to know this first.

use protocol_core::simulation::Trace;
use protocol_core::{Descriptor, Protocol, Settings};

use super::outcome::ExploreError;
use super::run::run_schedule;
use super::schedule::{Schedule, ScheduleParameters};

/// The number of schedules that are run twice before counting. They cover a few kinds of faults, and take milliseconds.
pub(super) const REPEATED_SCHEDULES: u64 = 3;
/// The prefix of the message with which a [`Trace`] reports that two runs differ.
pub(super) const NOT_DETERMINISTIC_PREFIX: &str = "this replica is not deterministic";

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

pub(super) fn default_plan(protocol: &Descriptor) -> ScheduleParameters {
    ScheduleParameters {
        replicas: protocol.size_for(ScheduleParameters::default().replicas),
        ..ScheduleParameters::default()
    }
}
