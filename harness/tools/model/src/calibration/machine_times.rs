//! Measures the delays that this machine adds for every protocol: thread wake-ups, late delivery on links, and disk
//! flushes. The measurements use the same components as real runs.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use consensus_bench_data::machine::{ThreadOwner, keep_to_cores_of};
use consensus_bench_data::scenario::Arrivals;
use consensus_bench_load::command_maker::CommandMaker;
use consensus_bench_load::generator::{ArrivalSchedule, Pacer};
use consensus_bench_owned::Temporary;
use consensus_bench_run::runner::RunError;
use consensus_bench_stats::Spread;
use protocol_core::{
    Command, CommandId, LinkSpec, Message, Network, NetworkSpec, ReplicaId, Wal, Wire, WireError,
};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::MachineTimes;

/// The rate of probes, low enough that the cluster's thread sleeps between them.
const PROBES_PER_S: f64 = 1_000.0;
/// One-way delays of the links that are timed.
const LINK_DELAYS: [Duration; 3] =
    [Duration::from_micros(250), Duration::from_millis(1), Duration::from_millis(5)];
/// The number of logs that are flushed concurrently, as in a cluster of three replicas.
const CONCURRENT_LOGS: usize = 3;
/// The number of probes per round of flushes. There are fewer flushes because each takes milliseconds on a disk.
const PROBES_PER_FLUSH: usize = 8;
/// The number of initial rounds that are ignored, because the first flushes of a new file take longer.
const WARM_UP_ROUNDS: usize = 10;
/// The payload size of the commands that are sent and logged.
const PAYLOAD_BYTES: usize = 128;

/// Measures the machine with this many probes of each kind, with temporary logs in `folder`. Takes about four
/// milliseconds per probe.
pub fn measure_machine(folder: &Path, probes: usize) -> Result<MachineTimes, RunError> {
    let (resume, hand_over) = on_pinned_thread(ThreadOwner::Generator, move || time_hand_overs(probes))?;
    let link_lateness = on_pinned_thread(ThreadOwner::Cluster, move || time_links(probes))?;
    let resume = Spread::of(resume);
    let woken_ns = resume.median();
    Ok(MachineTimes {
        hand_over: Spread::of(hand_over).less(woken_ns),
        link_lateness: Spread::of(link_lateness).less(woken_ns),
        flush: measure_flushes(folder, probes.div_ceil(PROBES_PER_FLUSH), woken_ns)?,
        resume,
    })
}

/// Times flushes in `folder`. This is repeated after a calibration, because a disk's speed varies from minute to
/// minute. The median wake-up time `resume_ns` is subtracted, as in a calibration.
pub(crate) fn measure_flushes(folder: &Path, rounds: usize, resume_ns: f64) -> Result<Spread, RunError> {
    measure_rare_flushes(folder, rounds, resume_ns, Duration::ZERO)
}

/// Times flushes with a pause before each round. After a few idle milliseconds, a disk and its writer threads take up
/// to twice as long.
pub(crate) fn measure_rare_flushes(
    folder: &Path,
    rounds: usize,
    resume_ns: f64,
    pause: Duration,
) -> Result<Spread, RunError> {
    let logs = Temporary::folder_in(folder).map_err(io_error("folder for logs in", folder))?;
    let path = logs.path().to_path_buf();
    let times = on_pinned_thread(ThreadOwner::Cluster, move || time_flushes(&path, rounds, pause))?;
    Ok(Spread::of(times).less(resume_ns))
}

/// Runs a measurement on a new thread that is pinned to the cores of `side`.
fn on_pinned_thread<T: Send>(
    side: ThreadOwner,
    measure: impl FnOnce() -> Result<T, RunError> + Send,
) -> Result<T, RunError> {
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            keep_to_cores_of(side);
            measure()
        });
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Sends requests to a sleeping cluster thread at random times. Returns the delays until its task receives them: from
/// the sending, and from when they were due.
fn time_hand_overs(probes: usize) -> Result<(Vec<u64>, Vec<u64>), RunError> {
    let (sender, mut receiver) = unbounded_channel::<(u64, u64)>();
    let pacer = Pacer::start();
    let epoch = pacer.epoch();
    std::thread::scope(|scope| {
        let cluster = scope.spawn(move || {
            keep_to_cores_of(ThreadOwner::Cluster);
            new_runtime()?.block_on(async move {
                let mut from_sent = Vec::new();
                let mut from_due = Vec::new();
                while let Some((due, sent)) = receiver.recv().await {
                    let now = elapsed_ns(epoch);
                    from_sent.push(now.saturating_sub(sent));
                    from_due.push(now.saturating_sub(due));
                }
                Ok((from_sent, from_due))
            })
        });
        let start = pacer.now_ns();
        let schedule = ArrivalSchedule::new(Arrivals::Poisson, PROBES_PER_S, f64::MAX, 1);
        for offset in schedule.take(probes) {
            let due = start + offset;
            pacer.sleep_until(due);
            sender.send((due, pacer.now_ns())).ok();
        }
        drop(sender);
        cluster.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Sends messages over delayed links, one at a time. Returns the time by which each exceeds its link's delay.
fn time_links(probes: usize) -> Result<Vec<u64>, RunError> {
    new_runtime()?.block_on(async move {
        let mut late = Vec::new();
        for delay in LINK_DELAYS {
            let (arrived, mut arrivals) = unbounded_channel::<()>();
            let link = LinkSpec { delay, fifo: true, ..LinkSpec::default() };
            let inboxes: Vec<protocol_core::Inbox<Probe>> = vec![
                Box::new(|_, _| {}),
                Box::new(move |_, _| {
                    arrived.send(()).ok();
                }),
            ];
            let counters = vec![Arc::default(), Arc::default()];
            let spec = NetworkSpec { link, ..NetworkSpec::channel() };
            let network = Network::open(&spec, inboxes, counters, 1).await?;
            let maker = CommandMaker::plain(PAYLOAD_BYTES);
            for id in 0..probes.div_ceil(LINK_DELAYS.len()) as u64 {
                let sent = Instant::now();
                network.send(ReplicaId(0), ReplicaId(1), Probe(maker.command(CommandId(id))));
                arrivals.recv().await;
                late.push(elapsed_ns(sent).saturating_sub(delay.as_nanos() as u64));
            }
            network.close();
        }
        Ok(late)
    })
}

/// Appends to several logs and flushes them concurrently, with a pause before each round. Returns the time until each
/// flush's completion reaches a task.
fn time_flushes(folder: &Path, rounds: usize, pause: Duration) -> Result<Vec<u64>, RunError> {
    let open = |index: usize| Wal::open::<Command>(&folder.join(format!("log-{index}")));
    let logs: Vec<Wal> = (0..CONCURRENT_LOGS)
        .map(|index| Ok(open(index)?.0))
        .collect::<std::io::Result<_>>()
        .map_err(io_error("log in", folder))?;
    new_runtime()?.block_on(async move {
        let (flushed, mut flushes): (_, UnboundedReceiver<std::io::Result<()>>) = unbounded_channel();
        let mut times = Vec::new();
        let maker = CommandMaker::plain(PAYLOAD_BYTES);
        for round in 0..(WARM_UP_ROUNDS + rounds) as u64 {
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
            let started = Instant::now();
            for log in &logs {
                log.append(&[maker.command(CommandId(round))]);
                let flushed = flushed.clone();
                log.sync(move |outcome| drop(flushed.send(outcome)));
            }
            for _ in &logs {
                if let Some(outcome) = flushes.recv().await {
                    outcome.map_err(io_error("flush in", folder))?;
                    times.extend((round >= WARM_UP_ROUNDS as u64).then(|| elapsed_ns(started)));
                }
            }
        }
        Ok(times)
    })
}

/// A message that belongs to no protocol.
#[derive(Clone)]
struct Probe(Command);

impl Wire for Probe {
    fn encode(&self, buffer: &mut Vec<u8>) {
        self.0.encode(buffer);
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        Command::decode(bytes).map(Probe)
    }

    fn encoded_len(&self) -> usize {
        self.0.encoded_len()
    }
}

impl Message for Probe {}

fn new_runtime() -> Result<tokio::runtime::Runtime, RunError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| RunError::Host(error.into()))
}

fn elapsed_ns(since: Instant) -> u64 {
    since.elapsed().as_nanos() as u64
}

fn io_error(what: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> RunError {
    let path = path.to_path_buf();
    move |source| RunError::Io { what, path, source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_delayed_links_get_the_measured_lateness() {
        let lateness =
            Spread { n: 2, quantiles_ns: vec![(0.0, 0.0), (0.1, 10.0), (0.5, 40.0), (1.0, 9_000.0)] };
        let times = MachineTimes { link_lateness: lateness, ..MachineTimes::default() };
        let nominal = LinkSpec { delay: Duration::from_micros(1), fifo: true, ..LinkSpec::default() };
        let real = times.link(nominal);
        assert_eq!((real.delay.as_nanos(), real.jitter.as_nanos()), (1_010, 60));
        let perfect = LinkSpec { fifo: true, ..LinkSpec::default() };
        assert_eq!(times.link(perfect), perfect);
    }

    #[test]
    fn every_kind_of_time_is_measured() {
        let folder = tempfile::tempdir().unwrap();
        let times = measure_machine(folder.path(), 24).unwrap();
        assert_eq!(times.spreads().map(|(_, spread)| spread.n), [24, 24, 24, 9]);
        assert!(times.spreads().iter().all(|(_, spread)| spread.is_valid()), "{times:?}");
        assert!(times.resume.median() > 0.0);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "logs were left behind");
    }
}
