//! The memory that a cluster keeps of its commands. A pilot shows the bytes of a command, and the protocol's settings or a
//! longer pilot show how many it keeps.

use std::time::{Duration, Instant};

use consensus_bench_data::machine::free_memory_bytes;
use consensus_bench_data::scenario::TransportKind;
use consensus_bench_load::resources::thread_live_bytes;
use protocol_core::{Operation, Order, SimulationSpec};

use super::BYTES_PER_REQUEST;
use crate::job::Job;
use crate::life::log_limits;
use crate::pilot;
use crate::pilot::BYTES_PER_ROUND;
use crate::place::is_external;
use crate::runner::RunError;
use crate::virtual_time::VirtualClients;

/// Logs that can't exceed this size are not worth a pilot.
const NEGLIGIBLE_BYTES: f64 = 16e6;
/// A pilot's payload is at least this large, so that the steps in which buffers grow do not hide it.
const MIN_PAYLOAD_BYTES: usize = 1_024;
/// A pilot has this many rounds, each with this many commands at most. A slow protocol gets the fewest.
const ROUNDS: (usize, usize) = (4, 16);
const COMMANDS_PER_ROUND: usize = 64;
const USUAL_TIME: Duration = Duration::from_millis(20);
/// The share of the free memory from which a limit that no setting shows is searched for thoroughly.
const DOUBTED_SHARE: f64 = 0.25;
/// The time of a usual and of a thorough search, and the most heap of a usual one.
const SEARCH_TIMES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(4));
const SEARCH_BYTES: f64 = 64e6;
/// The most commands in a round of a search.
const MAX_SEARCH_ROUND: usize = 1_024;
/// The payload with which a search reaches a large number of commands.
const SMALL_PAYLOAD_BYTES: usize = 64;
/// A heap has stopped growing once the commands have multiplied by this factor, which exceeds that of a growing vector, while
/// it grew by less than `GROWTH_FACTOR`.
const LEVEL_FACTOR: f64 = 2.5;
const GROWTH_FACTOR: f64 = 1.1;
/// The fewest commands that show a level heap, unless they have `NEGLIGIBLE_BYTES` of payload.
const MIN_LEVEL_COMMANDS: f64 = 4_096.0;
/// The time of a commit by replicas behind a socket or a pipe.
const PROCESSES_COMMIT_S: f64 = 5e-5;

/// The commands that one cluster gets.
#[derive(Clone, Copy, Debug)]
pub(super) struct Commands {
    pub(super) replicas: usize,
    /// The number of commands, if the cluster is fast enough.
    pub(super) count: f64,
    /// The real time after which no more are sent.
    pub(super) limit_s: f64,
    /// The number of commands that arrive together.
    pub(super) at_once: usize,
}

/// The logs of a job's clusters.
pub(super) struct Logs<'a> {
    job: &'a Job,
    /// The share of the free memory from which the job may be refused for its logs.
    doubted_share: f64,
    /// The result of the pilot, once it was needed.
    cost: Option<CommandCost>,
}

/// The cost of one command in the protocol's smallest cluster.
#[derive(Clone, Copy, Debug)]
struct CommandCost {
    kept_bytes: f64,
    seconds: f64,
}

impl<'a> Logs<'a> {
    /// Creates the logs of one of `rows` jobs whose clusters exist at once.
    pub(super) fn of(job: &'a Job, rows: usize) -> Logs<'a> {
        Logs { job, doubted_share: DOUBTED_SHARE.min(1.0 / rows as f64), cost: None }
    }

    /// Returns the commits per second of the pilot, or `None` if none was needed so far.
    pub(super) fn capacity_per_s(&self) -> Option<f64> {
        self.cost.map(|cost| 1.0 / cost.seconds)
    }

    /// Returns the most memory that a cluster keeps of these commands.
    pub(super) fn bytes(&mut self, commands: Commands) -> f64 {
        let job = self.job;
        let payload = job.scenario.payload_bytes as f64;
        let is_elsewhere = job.scenario.placement.hosts.is_some() || is_external(&*job.protocol);
        if is_elsewhere
            || commands.count * commands.replicas as f64 * (payload + BYTES_PER_REQUEST) < NEGLIGIBLE_BYTES
        {
            return 0.0;
        }
        let cost = *self.cost.get_or_insert_with(|| CommandCost::of(job));
        let copies = if shares_payloads(job) { 1.0 } else { commands.replicas as f64 };
        let of_payload = cost.kept_bytes.min(payload);
        let each = of_payload * copies
            + (cost.kept_bytes - of_payload) * commands.replicas as f64 / smallest(job) as f64;
        let count = commands.count.min(commands.limit_s / cost.seconds);
        let kept = kept_by_settings(job, commands.at_once).or_else(|| {
            search_for_limit(job, Commands { count, ..commands }, count * each, self.doubted_share)
        });
        count.min(kept.unwrap_or(count)) * each
    }
}

impl CommandCost {
    /// Runs a pilot. Without one, each replica is taken to keep the payloads if a setting limits its log, and otherwise nothing
    /// is known.
    fn of(job: &Job) -> CommandCost {
        pilot::run(job, pilot::TIME_LIMIT, || CommandCost::measure(job)).flatten().unwrap_or_else(|| {
            let kept_bytes = kept_by_settings(job, 1).map_or(0.0, |_| job.scenario.payload_bytes as f64);
            CommandCost { kept_bytes, seconds: PROCESSES_COMMIT_S }
        })
    }

    /// Returns the growth of the heap in the second half of a pilot, or `None` if the program does not count its heap.
    fn measure(job: &Job) -> Result<Option<CommandCost>, RunError> {
        let largest = job.protocol.descriptor().particulars.largest_payload_bytes.unwrap_or(usize::MAX);
        let payload = job.scenario.payload_bytes.max(MIN_PAYLOAD_BYTES).min(largest);
        let at_once = (BYTES_PER_ROUND / payload).clamp(1, COMMANDS_PER_ROUND);
        let mut clients = start(job, payload)?;
        let started = Instant::now();
        let mut fastest = Duration::MAX;
        let mut heaps = Vec::new();
        for round in 0..ROUNDS.1 {
            if round >= ROUNDS.0 && started.elapsed() > USUAL_TIME {
                break;
            }
            let began = Instant::now();
            pilot::commit(&mut clients, at_once)?;
            fastest = fastest.min(began.elapsed());
            heaps.extend(thread_live_bytes());
        }
        let [first, .., last] = heaps[(heaps.len() / 2).saturating_sub(1)..] else { return Ok(None) };
        let commands = ((heaps.len() - heaps.len() / 2) * at_once) as f64;
        let share =
            (job.scenario.payload_bytes as f64 + BYTES_PER_REQUEST) / (payload as f64 + BYTES_PER_REQUEST);
        let kept_bytes = (last - first).max(0) as f64 / commands * share;
        Ok(Some(CommandCost { kept_bytes, seconds: fastest.as_secs_f64() / at_once as f64 }))
    }
}

/// Returns the number of commands that the protocol's settings keep in a log, or `None` if it has no such setting.
fn kept_by_settings(job: &Job, at_once: usize) -> Option<f64> {
    let settings = job.checked_settings().ok()?;
    let descriptor = job.protocol.descriptor();
    if matches!(descriptor.order, Order::Reads | Order::Eventual) {
        // There is no log, and each write replaces the one before it.
        return Some(settings.get(&Operation::KEYS));
    }
    let commands = log_limits(&descriptor).map(|limit| {
        settings.get(limit) * if limit.name.ends_with("_batches") { at_once as f64 } else { 1.0 }
    });
    commands.reduce(|sum, more| sum + more)
}

/// Returns the number of commands that a protocol without such a setting is seen to keep. `unlimited_bytes` is the memory
/// of all commands.
fn search_for_limit(job: &Job, commands: Commands, unlimited_bytes: f64, doubted_share: f64) -> Option<f64> {
    let free_bytes = free_memory_bytes() as f64;
    let search = |payload_bytes, time, most_bytes| {
        let level = || commands_until_level(job, commands, payload_bytes, time, most_bytes);
        pilot::run(job, time + pilot::TIME_LIMIT, level).flatten()
    };
    let own = job.scenario.payload_bytes;
    if unlimited_bytes > doubted_share * free_bytes {
        // A limit of bytes shows soonest with large payloads, and a limit of commands with small ones.
        let most_bytes = DOUBTED_SHARE * DOUBTED_SHARE * free_bytes;
        search(own, SEARCH_TIMES.1, most_bytes)
            .or_else(|| search(own.min(SMALL_PAYLOAD_BYTES), SEARCH_TIMES.1, most_bytes))
    } else if unlimited_bytes > SEARCH_BYTES {
        search(own, SEARCH_TIMES.0, SEARCH_BYTES)
    } else {
        None
    }
}

/// Returns the number of commands after which the heap stops growing, or `None` if it does not within the time and the bytes.
fn commands_until_level(
    job: &Job,
    commands: Commands,
    payload_bytes: usize,
    time: Duration,
    most_bytes: f64,
) -> Result<Option<f64>, RunError> {
    let at_once =
        commands.at_once.min(MAX_SEARCH_ROUND).min(4 * BYTES_PER_ROUND / payload_bytes.max(1)).max(1);
    // Some protocols forget a command after a time.
    let round =
        Duration::try_from_secs_f64(commands.limit_s * at_once as f64 / commands.count).unwrap_or_default();
    let fewest = MIN_LEVEL_COMMANDS.min(NEGLIGIBLE_BYTES / payload_bytes as f64);
    let mut clients = start(job, payload_bytes)?;
    let before = thread_live_bytes().unwrap_or(0);
    let started = Instant::now();
    let (mut sent, mut grown_at, mut peak) = (0.0, 0.0, 0.0);
    while sent < commands.count && peak < most_bytes && started.elapsed() < time {
        let next = clients.now() + round;
        pilot::commit(&mut clients, at_once)?;
        clients.simulation.run_until(next.max(clients.now()));
        sent += at_once as f64;
        let heap = (thread_live_bytes().unwrap_or(0) - before) as f64;
        if heap > GROWTH_FACTOR * peak {
            (grown_at, peak) = (sent, heap);
        } else if sent > fewest.max(LEVEL_FACTOR * grown_at) {
            return Ok(Some(grown_at));
        }
    }
    Ok(None)
}

/// Starts the smallest cluster, and waits for its first commit.
fn start(job: &Job, payload_bytes: usize) -> Result<VirtualClients, RunError> {
    let usual = SimulationSpec::uniform(smallest(job), Duration::from_micros(50), job.scenario.seed);
    let (settings, timing) = job.settings_in_force(usual.replicas, usual.timing)?;
    let spec = SimulationSpec { settings, timing, ..usual };
    let mut clients = VirtualClients::start(&*job.protocol, &spec, payload_bytes)?;
    pilot::commit(&mut clients, 1)?;
    Ok(clients)
}

fn smallest(job: &Job) -> usize {
    job.scenario
        .sizes()
        .into_iter()
        .min()
        .unwrap_or(job.scenario.replicas)
        .min(job.protocol.descriptor().size_for(3))
}

/// Returns whether replicas can share a payload, because no message is encoded.
fn shares_payloads(job: &Job) -> bool {
    job.is_in_this_process()
        && (job.scenario.work.is_virtual() || job.scenario.network.kind == TransportKind::Channel)
}
