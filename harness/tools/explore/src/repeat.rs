//! Whether a protocol does the same again under the same seed. One that does not can be neither replayed nor
//! counted, and its author has to know that before anything else.

use protocol_core::simulation::Trace;
use protocol_core::{Descriptor, Protocol, Settings};

use super::outcome::ExploreError;
use super::run::run_timeline;
use super::timeline::{Plan, Timeline};

/// Schedules that are run twice before counting: a few kinds of faults, in milliseconds.
pub(super) const SCHEDULES: u64 = 3;
/// How a [`Trace`] begins to say that two runs differ.
pub(super) const VARIES: &str = "this replica is not deterministic";

/// Runs a schedule twice. Says that the protocol is not deterministic, with the first event that differs;
/// nothing when both runs are the same.
pub(super) fn first_difference(
    protocol: &dyn Protocol,
    settings: &Settings,
    schedule: &Timeline,
) -> Result<Option<String>, ExploreError> {
    let traces = [Trace::default(), Trace::default()];
    for trace in &traces {
        run_timeline(protocol, settings, schedule, Some(trace))?;
    }
    Ok(traces[0].difference(&traces[1]))
}

/// As [`differs_again`](super::differs_again), for the varied schedule of the plan's seed.
pub fn varied_differs_again(
    protocol: &dyn Protocol,
    settings: &Settings,
    plan: &Plan,
    replicas: Option<usize>,
) -> Result<Option<String>, ExploreError> {
    first_difference(
        protocol,
        settings,
        &Timeline::varied(protocol, settings, (replicas, plan.fifo), plan.seed),
    )
}

/// Runs a few schedules of the smallest usual cluster twice, and names the first event that differs.
/// What can't be run here says so where it is
/// counted.
pub fn not_deterministic(protocol: &dyn Protocol, settings: &Settings) -> Option<String> {
    let plan = usual_plan(&protocol.descriptor());
    (0..SCHEDULES).find_map(|seed| {
        let schedule = Timeline::of(protocol, settings, &plan, seed);
        first_difference(protocol, settings, &schedule).ok().flatten()
    })
}

pub(super) fn usual_plan(protocol: &Descriptor) -> Plan {
    Plan { replicas: protocol.size_for(Plan::default().replicas), ..Plan::default() }
}
