//! Counts the sequential flushes that a write waits for. A real disk is too noisy to reveal one extra flush. In virtual
//! time, each flush slows a write by exactly the time that is added to a flush.

use std::time::Duration;

use consensus_bench_data::metric;
use consensus_bench_data::results::{Metric, Safety};
use consensus_bench_stats::nearest_rank;
use protocol_core::{Costs, LaunchError, SimulationSpec};

use super::clients::VirtualClients;
use super::simulated::spec;
use crate::job::Job;
use crate::real_time::block::require_safe;
use crate::runner::RunError;

/// The shorter of two flush times. It exceeds a round trip on a local network, so that no message hides a flush.
const SHORTER_FLUSH: Duration = Duration::from_millis(2);
/// The limits of the time that is added. It is long, because a shorter flush can hide in the wait for a timer.
const LEAST_ADDED: Duration = Duration::from_millis(1);
const MOST_ADDED: Duration = Duration::from_millis(20);
/// The election time-out holds this many added times, so that slow flushes cause no election.
const ADDED_PER_TIME_OUT: u32 = 15;
const COMMANDS: usize = 40;
/// The shortest time between two writes. It is long enough for all flushes of the first write to finish.
const WRITE_INTERVAL: Duration = Duration::from_millis(200);
/// The intervals are spread evenly over this much more. An answer that waited for a timer would otherwise give every next
/// write the same place between two of its ticks.
const INTERVAL_SPREAD: Duration = Duration::from_millis(100);
/// The fraction of the golden ratio, whose multiples are spread most evenly.
const GOLDEN: f64 = 0.618_033_988_75;
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the number of sequential flushes in the job's cluster on a local network, and checks its safety.
pub fn count_flushes(job: &Job) -> Result<Option<f64>, RunError> {
    let spec = spec(job, "lan", job.scenario.replicas, job.scenario.seed)?;
    let mut safety = Safety::default();
    let counted = flushes_in_sequence(job, &spec, &mut safety)?;
    require_safe(&safety).map(|()| counted.map(|metric| metric.value))
}

/// Returns the metric, or `None` if the protocol keeps no log in virtual time.
pub(super) fn flushes_in_sequence(
    job: &Job,
    spec: &SimulationSpec,
    safety: &mut Safety,
) -> Result<Option<Metric>, RunError> {
    let added =
        (spec.timing.set_by(&spec.settings).election_min / ADDED_PER_TIME_OUT).clamp(LEAST_ADDED, MOST_ADDED);
    let mut medians_ns = Vec::new();
    for flush in [SHORTER_FLUSH, SHORTER_FLUSH + added] {
        let costs = Costs { fsync_ns: flush.as_nanos() as f64, ..Costs::default() };
        let spec = SimulationSpec { durable: true, costs, cores: None, ..spec.clone() };
        let mut clients = match VirtualClients::start(&*job.protocol, &spec, job.scenario.payload_bytes) {
            Err(LaunchError::NotSimulated { .. }) => return Ok(None),
            clients => clients?,
        };
        medians_ns.extend(median_write_ns(&mut clients)?.map(|ns| ns as f64));
        safety.include(clients.check()?);
    }
    let [shorter, longer] = medians_ns[..] else { return Ok(None) };
    let flushes = (longer - shorter) / added.as_nanos() as f64;
    Ok(Some(Metric::exact(metric::FLUSHES_IN_SEQUENCE, flushes.round().max(0.0))))
}

fn median_write_ns(clients: &mut VirtualClients) -> Result<Option<u64>, RunError> {
    let mut times = Vec::new();
    for index in 0..COMMANDS {
        let sent = clients.now() + WRITE_INTERVAL + INTERVAL_SPREAD.mul_f64((index as f64 * GOLDEN).fract());
        let is_write = !clients.next_is_read();
        clients.send(sent, sent + CLIENT_TIMEOUT);
        let committed = clients.wait_for_last()?.filter(|answer| is_write && answer.outcome.is_ok());
        times.extend(committed.map(|answer| answer.answered.0 - sent.0));
    }
    times.sort_unstable();
    Ok(nearest_rank(&times, 0.5))
}
