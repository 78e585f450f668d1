//! Whether a protocol does the same again under the same seed. One that does not can be neither replayed nor
//! counted, and its author has to know that before anything else.

use protocol_core::simulation::Trace;
use protocol_core::{Protocol, Settings};

use super::run::{ExploreError, run_traced};
use super::schedule::{Plan, Schedule};

/// Schedules that are run twice before counting: a few kinds of faults, in milliseconds.
const SCHEDULES: u64 = 3;
/// How a [`Trace`] begins to say that two runs differ.
pub(super) const VARIES: &str = "this replica is not deterministic";

/// Runs a schedule twice. Says that the protocol is not deterministic, with the first event that differs;
/// nothing when both runs are the same.
pub fn differs_again(
    protocol: &dyn Protocol,
    settings: &Settings,
    schedule: &Schedule,
) -> Result<Option<String>, ExploreError> {
    let traces = [Trace::default(), Trace::default()];
    for trace in &traces {
        run_traced(protocol, settings, schedule, Some(trace))?;
    }
    Ok(traces[0].difference(&traces[1]))
}

/// The same under a few schedules of the smallest usual cluster. What can't be run here says so where it is
/// counted.
pub fn not_deterministic(protocol: &dyn Protocol, settings: &Settings) -> Option<String> {
    let descriptor = protocol.descriptor();
    let plan = Plan { replicas: descriptor.size_for(Plan::default().replicas), ..Plan::default() };
    (0..SCHEDULES).find_map(|seed| {
        let schedule = Schedule::of(protocol, settings, &plan, seed);
        differs_again(protocol, settings, &schedule).ok().flatten()
    })
}
