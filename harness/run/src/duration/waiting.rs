//! The time for which a cluster in real time waits: for its links, its flushes and its own timers. A simulation of the same
//! cluster, in which computing takes no time, shows their effect together with that of the protocol's settings.

use std::time::Duration;

use consensus_bench_data::machine::calibrate_fsync;
use consensus_bench_data::machine::file_system::log_folder;

use crate::job::Job;
use crate::pilot;
use crate::runner::RunError;
use crate::virtual_time::VirtualClients;

/// The most clients of a pilot. More are taken to wait as long for their answers.
const MAX_CLIENTS: usize = 512;
/// The most bytes of payload that a pilot has in flight.
const MAX_BYTES_IN_FLIGHT: usize = 4 << 20;
/// The number of answers that each client awaits.
const ROUNDS: usize = 4;
/// The time after which the protocol's floor stands in for a pilot.
const TIME_LIMIT: Duration = Duration::from_millis(300);
/// The flushes that a commit usually waits for: the leader's and a follower's.
const FLUSHES_PER_COMMIT: f64 = 2.0;

/// The waiting of a closed loop, in seconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Waiting {
    /// The time from the launch to the first commit.
    pub(super) start_s: f64,
    /// The mean time from one commit to the next.
    pub(super) commit_s: f64,
}

impl Waiting {
    /// Estimates the waiting of this many clients, if a flush takes `flush_s`.
    pub(super) fn of(job: &Job, clients: usize, flush_s: f64) -> Waiting {
        let fitting = MAX_BYTES_IN_FLIGHT / job.scenario.payload_bytes.max(1);
        let simulated = clients.min(MAX_CLIENTS).min(fitting).max(1);
        let response_s = pilot::least_response_s(job) + FLUSHES_PER_COMMIT * flush_s;
        let found = pilot::run(job, TIME_LIMIT, || Waiting::simulate(job, simulated, flush_s));
        let found = found.unwrap_or(Waiting { start_s: response_s, commit_s: response_s / simulated as f64 });
        let commit_s = found.commit_s * simulated as f64 / clients.max(1) as f64;
        Waiting { commit_s: commit_s.max(pilot::transfer_s(&job.scenario)), ..found }
    }

    fn simulate(job: &Job, at_once: usize, flush_s: f64) -> Result<Waiting, RunError> {
        let mut spec = job.twin_spec(&job.scenario, job.scenario.seed)?;
        spec.costs.fsync_ns = flush_s * 1e9;
        let mut clients = VirtualClients::start(&*job.protocol, &spec, job.scenario.payload_bytes)?;
        pilot::commit(&mut clients, 1)?;
        let started = clients.now();
        let timeout = job.scenario.timeout();
        (0..at_once).for_each(|_| clients.send(started, started + timeout));
        let mut ended = 0;
        while ended < ROUNDS * at_once {
            for answer in clients.wait()? {
                ended += 1;
                clients.send(answer.answered, answer.answered + timeout);
            }
        }
        let seconds = (clients.now().0 - started.0) as f64 / 1e9;
        Ok(Waiting { start_s: started.0 as f64 / 1e9, commit_s: seconds / ended as f64 })
    }
}

/// Measures the seconds of a flush on this machine. They are 0 if no log can be written, which the run then reports.
pub(super) fn measure_flush_s() -> f64 {
    let measured = log_folder().and_then(|folder| calibrate_fsync(folder.path()));
    measured.map_or(0.0, |flush| flush.p50_ns as f64 / 1e9)
}
