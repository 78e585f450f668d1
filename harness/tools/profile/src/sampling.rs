//! Samples the stack of whichever thread is running, at a fixed rate per second of CPU time.
//!
//! A timer on the process's CPU time interrupts one of its threads. The kernel checks this timer only at its own clock
//! tick, often 250 times a second, whatever rate is requested. Each sample therefore represents an equal part of the
//! CPU time that the kernel counted.

mod causes;
mod encoding;
mod pprof_ticks;
mod tick;
mod ticks;

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use thiserror::Error;

pub use causes::CountedEvent;
pub(crate) use causes::ShortLived;
pub(crate) use causes::{Causes, SeenCauses};
use consensus_bench_data::machine::{CpuTimes, run_delay_ns};
use consensus_bench_data::threshold::run_delay_warning;
use consensus_bench_run::measured_part;
use tick::Tick;
pub(crate) use tick::samples_taken;
pub(crate) use ticks::tick_this_thread;
use ticks::{THREAD_TICKS_PER_S, Ticks};

use super::lines::SourceCache;
use super::{Frame, Origin, SampledLines, Stack};

/// The requested samples per CPU second. The number is prime, so that sampling does not synchronise with periodic work.
const REQUESTED_SAMPLES_PER_S: i32 = 997;
/// The crates that implement the signal handler, apart from this module.
const PROFILER_CRATES: [&str; 2] = ["backtrace", "pprof"];
/// The warning in the profile of a program without line tables.
pub const NO_LINE_TABLES: &str = "this program was built without line tables, so inlined functions and the owners of costs are \
                                  missing: set `debug = \"line-tables-only\"` and `strip = false` in [profile.release] of its workspace";
/// The name under which a profile shows the samples that have no stack.
const LOST: &str = "(samples that pprof lost in the C library)";

/// An error while sampling.
#[derive(Debug, Error)]
pub enum SamplingError {
    /// The profiler failed to start or stop.
    #[error("no profile: {0}")]
    Profiler(#[from] pprof::Error),
}

/// Stack sampling that runs until it is stopped or dropped. A process can have only one at a time. If a benchmark marks
/// its measured work meanwhile, the samples outside that work are left out.
pub struct Sampling {
    ticks: Ticks,
    asked_per_s: i32,
    /// The number of measured parts before the start.
    earlier_parts: u64,
    started: Instant,
    started_at: SystemTime,
    cpu: Option<CpuTimes>,
    run_delay_ns: Option<u64>,
}

/// The result of sampling.
#[derive(Clone, Debug, Default)]
pub struct Samples {
    /// The stacks of each thread. Those that differ in a line are kept apart.
    pub stacks: Vec<Stack>,
    /// The requested samples per CPU second.
    pub asked_per_s: f64,
    /// The CPU time of the process during sampling in seconds, or `None` if the system does not report it.
    pub cpu_s: Option<f64>,
    /// The elapsed time, in seconds.
    pub wall_s: f64,
    /// The reasons why the profile is unreliable, if any.
    pub disturbed: Vec<String>,
    /// The samples in pprof's encoding, with source lines.
    pub encoded: Vec<u8>,
}

/// The samples, with the details needed to locate functions in their sources and to detect growing costs.
#[derive(Clone, Debug, Default)]
pub struct LocatableSamples {
    /// The samples.
    pub samples: Samples,
    /// Lines of the functions on each stack.
    pub lines: SampledLines,
    /// For each stack, the number of its samples that fall into the second half of the profile.
    pub late: Vec<u64>,
}

impl Sampling {
    /// Starts sampling.
    pub fn start() -> Result<Sampling, SamplingError> {
        Ok(Sampling::with(Ticks::start(REQUESTED_SAMPLES_PER_S)?))
    }

    /// Starts sampling with pprof, as `start` does on systems other than Linux.
    #[cfg(test)]
    fn start_pprof() -> Result<Sampling, SamplingError> {
        Ok(Sampling::with(Ticks::start_pprof(REQUESTED_SAMPLES_PER_S)?))
    }

    /// Starts sampling those threads that call [`tick_this_thread`].
    pub(crate) fn start_for_threads() -> Result<Sampling, SamplingError> {
        Ok(Sampling { asked_per_s: THREAD_TICKS_PER_S, ..Sampling::with(Ticks::start_for_threads()?) })
    }

    fn with(ticks: Ticks) -> Sampling {
        Sampling {
            ticks,
            asked_per_s: REQUESTED_SAMPLES_PER_S,
            earlier_parts: measured_part::count(),
            started: Instant::now(),
            started_at: SystemTime::now(),
            cpu: CpuTimes::now(),
            run_delay_ns: run_delay_ns(),
        }
    }

    /// Stops sampling and resolves the function names.
    pub fn stop(self) -> Result<Samples, SamplingError> {
        Ok(self.stop_with_details()?.samples)
    }

    /// Stops sampling like `stop`, and also returns the sampled lines and the counts of the second half.
    pub fn stop_with_details(self) -> Result<LocatableSamples, SamplingError> {
        let cpu = CpuTimes::now().zip(self.cpu).map(|(now, before)| now - before);
        let length = self.started.elapsed();
        let wall_s = length.as_secs_f64();
        let waited =
            run_delay_ns().zip(self.run_delay_ns).map(|(after, before)| after.saturating_sub(before));
        let is_pprof = matches!(self.ticks, Ticks::Pprof(_));
        let has_parts = measured_part::count() > self.earlier_parts;
        let all = self.ticks.stop()?;
        let taken = all.len();
        let ticks: Vec<(Tick, u64)> =
            all.into_iter().filter(|tick| !(has_parts && tick.is_unmeasured)).map(|tick| (tick, 1)).collect();
        let measured_share = if ticks.len() < taken { ticks.len() as f64 / taken as f64 } else { 1.0 };
        let mut symbolizer = Symbolizer::default();
        // pprof does not keep the order of its samples.
        let is_late = |index: usize| if is_pprof { index % 2 == 1 } else { index >= ticks.len() / 2 };
        let late = ticks.iter().enumerate().filter(|(index, _)| is_late(*index));
        let of_second_half = symbolizer.stacks_by_line(late.map(|(_, tick)| tick.clone()));
        let by_line = symbolizer.stacks_by_line(ticks);
        // Both lists are sorted in the same order.
        let mut of_second_half = of_second_half.into_iter().peekable();
        let late = by_line.iter().map(|(stack, lines)| {
            let same = of_second_half.next_if(|(late, its_lines)| {
                (&late.thread, &late.frames, its_lines) == (&stack.thread, &stack.frames, lines)
            });
            same.map_or(0, |(late, _)| late.samples)
        });
        let late = late.collect();
        let (stacks, lines): (Vec<Stack>, _) = by_line.into_iter().unzip();
        let lines = SampledLines::of(lines);
        // A process that waits for cores shares their caches too, which distorts its costs.
        let disturbed = waited.and_then(|waited| run_delay_warning(waited as f64 / 1e9 / wall_s));
        let process = cpu.map(|cpu| Duration::from_nanos(cpu.process_ns).mul_f64(measured_share));
        let samples = Samples {
            disturbed: disturbed
                .into_iter()
                .chain(line_tables_warning(&stacks))
                .chain(loss_warning(&stacks))
                .collect(),
            encoded: encoding::encode_pprof(&stacks, &lines, process, self.started_at, length),
            stacks,
            asked_per_s: f64::from(self.asked_per_s),
            cpu_s: process.map(|cpu| cpu.as_secs_f64()),
            wall_s,
        };
        Ok(LocatableSamples { late, lines, samples })
    }
}

/// Wall-clock sampling of the calling thread. It can identify the function behind a single pause, even if that function
/// sleeps.
pub(crate) struct ThreadSampling(Ticks);

impl ThreadSampling {
    /// The samples that are taken in a second.
    pub(crate) const PER_S: i32 = 4_001;

    /// Starts sampling.
    pub fn start() -> Result<ThreadSampling, SamplingError> {
        Ok(ThreadSampling(Ticks::start_on_this_thread(Self::PER_S)?))
    }

    /// Stops, and returns the stacks with the names of their functions.
    pub fn stop(self) -> Result<Vec<Stack>, SamplingError> {
        Ok(Symbolizer::default().stacks(self.0.stop()?.into_iter().map(|tick| (tick, 1))).0)
    }
}

/// A function with its sampled line.
type FrameLine = (Frame, u32);

/// A cache of function names by address.
#[derive(Default)]
struct Symbolizer {
    by_address: BTreeMap<usize, Vec<FrameLine>>,
    sources: SourceCache,
}

impl Symbolizer {
    fn resolve(&mut self, address: usize) -> Vec<FrameLine> {
        let with_name = |(frame, line): FrameLine| (self.sources.name_frame(frame, line), line);
        self.by_address
            .entry(address)
            .or_insert_with(|| resolve_address(address).into_iter().map(with_name).collect())
            .clone()
    }

    /// Resolves weighted samples into stacks of functions, and returns those with their lines.
    fn stacks(&mut self, ticks: impl IntoIterator<Item = (Tick, u64)>) -> (Vec<Stack>, SampledLines) {
        let (stacks, lines) = self.stacks_by_line(ticks).into_iter().unzip();
        (stacks, SampledLines::of(lines))
    }

    /// Resolves weighted samples into a stack for each combination of lines, sorted by thread and functions.
    fn stacks_by_line(&mut self, ticks: impl IntoIterator<Item = (Tick, u64)>) -> Vec<(Stack, Vec<u32>)> {
        let mut weights: BTreeMap<(String, Vec<Frame>, Vec<u32>), u64> = BTreeMap::new();
        for (tick, weight) in ticks {
            let addresses = tick.addresses.iter().enumerate().map(|(index, address)| {
                // Symbol lookup expects a return address and uses the instruction before it, so add 1 to the
                // interrupted address.
                address + usize::from(index == 0 && tick.starts_at_interrupt)
            });
            let mut calls: Vec<Vec<FrameLine>> = addresses.map(|address| self.resolve(address)).collect();
            if !tick.starts_at_interrupt {
                strip_profiler_frames(&mut calls);
            }
            if tick.addresses.is_empty() {
                calls.push(vec![(Frame { function: LOST.into(), file: String::new() }, 0)]);
            }
            let (frames, lines): (Vec<Frame>, Vec<u32>) = calls.into_iter().flatten().unzip();
            *weights.entry((tick.thread, frames, lines)).or_default() += weight;
        }
        let stack = |((thread, frames, lines), samples)| (Stack { thread, frames, samples }, lines);
        weights.into_iter().map(stack).collect()
    }
}

/// Returns the functions at an address of this process, innermost first. Each inlined function gets its own frame.
pub(super) fn resolve_address(address: usize) -> Vec<FrameLine> {
    let mut places = Vec::new();
    backtrace::resolve(address as *mut _, |symbol| {
        let file = symbol.filename().map(|path| path.display().to_string()).unwrap_or_default();
        let function = symbol.name().map(|name| format!("{name:#}")).unwrap_or_default();
        places.push((Frame { function, file }, symbol.lineno().unwrap_or_default()));
    });
    places
}

fn is_profiler(frame: &Frame) -> bool {
    PROFILER_CRATES.contains(&Origin::of(frame).krate)
        || ["ticks", "pprof_ticks", "causes"].iter().any(|own| {
            frame.file.ends_with(&format!("/sampling/{own}.rs"))
                || frame.function.contains(&format!("::sampling::{own}::"))
        })
}

/// Reports the share of the samples that have no stack, if it is at least 1 %.
fn loss_warning(stacks: &[Stack]) -> Option<String> {
    let all: u64 = stacks.iter().map(|stack| stack.samples).sum();
    let lost = stacks.iter().find(|stack| is_lost(stack))?;
    let percent = 100 * lost.samples / all;
    (percent > 0).then(|| format!("pprof lost {percent} % of the samples, in copies, allocations and system calls whose callers are unknown; the owners' shares are those of the other samples"))
}

/// Returns whether a stack stands for the samples that pprof has lost.
pub(crate) fn is_lost(stack: &Stack) -> bool {
    stack.frames.first().is_some_and(|frame| frame.function == LOST)
}

/// Reports a build without line tables. Inlined functions then have no names, and their work is attributed to their
/// callers.
pub(crate) fn line_tables_warning(stacks: &[Stack]) -> Option<String> {
    let is_known = |frame: &Frame| Origin::of(frame).is_local;
    let is_seen = !stacks.is_empty() && !stacks.iter().flat_map(|stack| &stack.frames).any(is_known);
    is_seen.then(|| NO_LINE_TABLES.into())
}

/// Removes the profiler's own frames. They are at the top of a stack whose interrupted address is unknown.
fn strip_profiler_frames(calls: &mut Vec<Vec<FrameLine>>) {
    let is_shared_code =
        |frame: &Frame| Origin::of(frame).is_standard() || Origin::of(frame).krate.is_empty();
    let inner = calls
        .iter()
        .take_while(|call| call.iter().all(|(frame, _)| is_profiler(frame) || is_shared_code(frame)));
    let inner: Vec<bool> = inner.map(|call| call.iter().any(|(frame, _)| is_profiler(frame))).collect();
    if let Some(last) = inner.iter().rposition(|is_profiler| *is_profiler) {
        calls.drain(..=last);
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::hash::{BuildHasher, RandomState};
    use std::hint::black_box;
    use std::process::Command;

    use pprof::protos::{Message, Profile};

    use super::*;

    /// The function that the profiler has to find. It spins until its thread has used this much CPU time.
    #[inline(never)]
    fn spin_for_the_profiler(cpu_ns: u64) -> u64 {
        let mut sum = 0_u64;
        while CpuTimes::now().is_some_and(|times| times.thread_ns < cpu_ns) {
            // Read the clock rarely: doing so lets the scheduler switch threads between ticks, and only ticks take
            // samples.
            sum = (0..4_000_000_u64).fold(sum, |sum, step| black_box(sum.wrapping_mul(31) ^ step));
        }
        sum
    }

    /// The system delivers each tick to an arbitrary thread, so the test re-executes itself in a process without other
    /// tests.
    #[test]
    fn a_busy_function_is_found_with_its_file_its_thread_and_its_cpu_time() {
        const ALONE: &str = "CONSENSUS_BENCH_TEST_ALONE";
        const NAME: &str =
            "sampling::tests::a_busy_function_is_found_with_its_file_its_thread_and_its_cpu_time";
        if std::env::var_os(ALONE).is_none() {
            let mut alone = Command::new(std::env::current_exe().unwrap());
            let output = alone.args(["--exact", NAME]).env(ALONE, "1").output().unwrap();
            let reported = String::from_utf8_lossy(&output.stdout);
            assert!(output.status.success() && reported.contains("1 passed"), "{reported}");
            return;
        }
        [Sampling::start, Sampling::start_pprof].into_iter().for_each(finds_the_busy_function);
        finds_planted_shares(Sampling::start, || (), "planted_copy");
        finds_planted_shares(Sampling::start_pprof, || (), LOST);
        finds_planted_shares(Sampling::start_for_threads, tick_this_thread, "planted_copy");
    }

    #[inline(never)]
    fn planted_copy(bytes: &mut [u8]) {
        (0..64).for_each(|_| black_box(&mut *bytes).copy_within(64.., 0));
    }

    #[inline(never)]
    fn planted_hash(bytes: &mut [u8]) {
        black_box(RandomState::new().hash_one(bytes));
    }

    #[inline(never)]
    fn planted_sum(bytes: &mut [u8]) {
        black_box(bytes.iter().fold(0_u64, |sum, &byte| sum.wrapping_mul(31) ^ u64::from(byte)));
    }

    /// Calls `work` so many times, and returns the CPU time in nanoseconds. The clock is not read in between.
    fn repeat(times: u64, work: fn(&mut [u8])) -> u64 {
        let mut bytes = vec![1; 256 << 10];
        let started_ns = CpuTimes::now().unwrap().thread_ns;
        (0..times).for_each(|_| work(&mut bytes));
        CpuTimes::now().unwrap().thread_ns - started_ns
    }

    fn finds_planted_shares<T>(
        start: fn() -> Result<Sampling, SamplingError>,
        tick: fn() -> T,
        of_copies: &str,
    ) {
        const TURNS_NS: [u64; 3] = [150_000_000, 90_000_000, 60_000_000];
        let works: [fn(&mut [u8]); 3] = [planted_copy, planted_hash, planted_sum];
        let times = [0, 1, 2].map(|kind| 1 + 16 * TURNS_NS[kind] / repeat(16, works[kind]).max(1));
        let sampling = start().unwrap();
        let ticking = tick();
        let mut spent_ns = [0.0; 3];
        // The kinds take turns, so that a change of the machine's load meets all alike.
        for kind in (0..3).cycle().take(30) {
            spent_ns[kind] += measured_part::measured_part(|| repeat(times[kind], works[kind])) as f64;
        }
        // This stands for a benchmark's check.
        repeat(15 * times[2], planted_sum);
        drop(ticking);
        let Samples { stacks, disturbed, .. } = sampling.stop().unwrap();
        // On a shared core, the kernel's ticks meet a thread less evenly.
        let tolerance = if disturbed.iter().any(|reason| reason.contains("waited")) { 0.12 } else { 0.05 };
        assert_eq!(disturbed.iter().any(|reason| reason.contains("pprof lost")), of_copies == LOST);
        let samples_in = |name: &str| {
            let within =
                stacks.iter().filter(|stack| stack.frames.iter().any(|frame| frame.function.contains(name)));
            within.map(|stack| stack.samples as f64).sum::<f64>()
        };
        let all_ns: f64 = spent_ns.iter().sum();
        for (name, ns) in [of_copies, "planted_hash", "planted_sum"].into_iter().zip(spent_ns) {
            let share = samples_in(name) / samples_in("");
            assert!((share - ns / all_ns).abs() < tolerance, "{name}: {share} instead of {}", ns / all_ns);
        }
    }

    fn finds_the_busy_function(start: fn() -> Result<Sampling, SamplingError>) {
        let sampling = start().unwrap();
        assert!(start().is_err(), "two samplings at once");
        let busy = std::thread::Builder::new().name("busy".into());
        black_box(busy.spawn(|| spin_for_the_profiler(400_000_000)).unwrap().join().unwrap());
        let samples = sampling.stop().unwrap();
        let of_busy: Vec<_> = samples.stacks.iter().filter(|stack| stack.thread == "busy").cloned().collect();
        let count = |stacks: &[Stack]| stacks.iter().map(|stack| stack.samples).sum::<u64>();
        let all = count(&of_busy);
        // The slowest tick, of 100 Hz, gives 40 samples.
        assert!(all >= 20, "{all} samples");
        let is_it = |frame: &Frame| {
            frame.function.ends_with("spin_for_the_profiler")
                && frame.file.ends_with("profile/src/sampling.rs")
        };
        let found: u64 =
            of_busy.iter().filter(|stack| stack.frames.iter().any(is_it)).map(|stack| stack.samples).sum();
        let begins_there = |stack: &&Stack| stack.frames.first().is_some_and(|inner| !is_profiler(inner));
        assert_eq!(of_busy.iter().filter(begins_there).count(), of_busy.len(), "{of_busy:?}");
        // The thread's start-up takes almost no time.
        assert!(found * 10 >= all * 9, "{found} of {all}: {of_busy:?}");
        assert!(samples.cpu_s.unwrap() >= 0.4 && samples.wall_s > 0.0);
        let decoded = Profile::decode(&samples.encoded[..]).unwrap();
        let counted: i64 = decoded.sample.iter().map(|sample| sample.value[0]).sum();
        assert_eq!(counted as u64, count(&samples.stacks));
        let time_ns: i64 = decoded.sample.iter().map(|sample| sample.value[1]).sum();
        let ratio = time_ns as f64 / 1e9 / samples.cpu_s.unwrap();
        assert!((ratio - 1.0).abs() < 1e-6, "{ratio}: other tools show the CPU time that was counted");
        // A later sampling starts without the earlier samples.
        let none = start().unwrap().stop().unwrap();
        assert!(none.stacks.iter().all(|stack| stack.thread != "busy"));
    }
}
