//! Measures the overhead of an adapter and the harness, by comparing a library's closed loop with the same library in a
//! bare program.
//!
//! The two sides are interleaved in short blocks, because measuring one after the other would also compare the
//! machine's noise in two periods. Adjacent blocks form a pair, and the result is computed from the ratios of the
//! pairs.

use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use consensus_bench_compare::benchmark::commit;
use consensus_bench_data::machine::file_system::log_folder;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_load::progress::{Step, Steps};
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK, EXIT_TOOL, with_final_code};
use consensus_bench_process::output::say;
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_stats::{PairedShift, Round, hodges_lehmann, hodges_lehmann_interval};
use consensus_bench_table::Table;
use consensus_bench_table::quantity::{self, NOTHING};
use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, SamplingMode, Throughput};
use protocol_core::notices::keep_streams;

use super::agenda::ANALYSIS_S;
use super::args::BenchArgs;
use super::closed::{
    begin_step, checked_round, clients_parameter, configured_criterion, is_measuring, launch_checked,
    run_captured, shows_output, time_rounds,
};
use super::samples::{SampleStore, TimeEstimate};
use super::target::report_error;
use super::times::{LoopTiming, format_timing};

/// The number of blocks that Criterion requests for each side, and their total duration. Blocks are short enough that
/// the machine's noise affects both sides of a pair.
const BLOCKS: usize = 30;
const MEASUREMENT_TIME: Duration = Duration::from_millis(500);
const WARM_UP_TIME: Duration = Duration::from_millis(150);
/// The seed that determines which side runs first in each pair.
const SEED: u64 = 1;

/// A function that commits the given number of commands in a closed loop and returns the elapsed time.
pub type Commit = Box<dyn FnMut(u64) -> Duration>;

/// A library in a bare program, to be compared with its adapter.
pub struct Bare<'a> {
    /// The name of the adapter's protocol.
    pub protocol: &'a str,
    /// The function that starts the bare cluster with its clients.
    pub launch: &'a dyn Fn() -> Commit,
}

/// Runs the target `overhead`, which times each bare program and its adapter with `clients` clients and prints their
/// ratio.
///
/// ```no_run
/// use consensus_bench::bench::{Bare, Commit, overhead};
/// # let suite = consensus_bench::suite::Suite::default();
/// # fn launch_without_adapter() -> Commit { Box::new(|_| Default::default()) }
///
/// let code = overhead(&suite, 64, &[Bare { protocol: "my-raft", launch: &launch_without_adapter }]);
/// ```
pub fn overhead(suite: &Suite, clients: usize, bare: &[Bare]) -> ExitCode {
    with_final_code(|| measure_overhead(suite, clients, bare))
}

fn measure_overhead(suite: &Suite, clients: usize, bare: &[Bare]) -> u8 {
    const GROUP: &str = "overhead";
    let criterion = configured_criterion(|criterion| {
        criterion.sample_size(BLOCKS).measurement_time(MEASUREMENT_TIME).warm_up_time(WARM_UP_TIME)
    });
    let args = BenchArgs::from_env();
    let scenario = Scenario { name: GROUP.into(), ..commit() };
    let samples = SampleStore::new(&args);
    let mut needed = args.baseline.iter().filter(|_| !args.lenient).chain(&args.load_baseline);
    if let Some(name) = needed.find(|name| !samples.has_baseline(GROUP, name)) {
        let missing =
            format!("Criterion has no baseline `{name}` for `{GROUP}`; `--save-baseline` saves one");
        return report_error(&missing, EXIT_BASELINE);
    }
    let shows_output = shows_output(&args);
    let mut criterion = samples.configure(criterion);
    let mut group = criterion.benchmark_group(GROUP);
    // All blocks have the same length, so that their ratios have equal weight.
    group.throughput(Throughput::Elements(1)).sampling_mode(SamplingMode::Flat);
    let is_wanted = |name: &str| args.wants(&format!("{GROUP}/{name}/{}", clients_parameter(clients)));
    let step = |bare: &Bare| {
        let sides = f64::from(
            u8::from(is_wanted(bare.protocol)) + u8::from(is_wanted(&format!("bare-{}", bare.protocol))),
        );
        // Each side also runs while the other is timed.
        let side_s = sides * args.sampling_s(WARM_UP_TIME, MEASUREMENT_TIME) + ANALYSIS_S;
        (sides > 0.0 && !args.test).then(|| Step::new(bare.protocol, sides * side_s))
    };
    // Progress has to pass Criterion's hidden output.
    keep_streams().ok();
    let steps = Steps::estimated(bare.iter().filter_map(step).collect(), args.verbosity()).announced(GROUP);
    let mut rows = Vec::new();
    let mut code = EXIT_OK;
    for bare in bare {
        let line = step(bare).map(|step| begin_step(&steps, &step.name, shows_output));
        let row = suite.get(bare.protocol).map_err(|error| error.to_string()).and_then(|protocol| {
            OverheadBench { protocol, clients, bare, scenario: &scenario, args: &args }.run(
                &mut group,
                &samples,
                shows_output,
            )
        });
        drop(line);
        match row {
            // The filter may exclude both benchmarks of a library.
            Ok(row) if row.bare.is_none() && row.adapter.is_none() => {}
            Ok(row) => rows.push(row),
            Err(reason) => code = report_error(&format!("{GROUP}/{}: {reason}", bare.protocol), EXIT_TOOL),
        }
    }
    run_captured(shows_output, || group.finish());
    run_captured(shows_output, || criterion.final_summary());
    if !rows.is_empty() {
        say!("\n{}", format_table(&rows, clients));
    }
    code
}

/// A bare program and its adapter, which are measured together.
struct OverheadBench<'a> {
    protocol: &'a Registration,
    clients: usize,
    bare: &'a Bare<'a>,
    scenario: &'a Scenario,
    args: &'a BenchArgs,
}

/// The results for one library.
struct OverheadRow {
    protocol: String,
    bare: Option<LoopTiming>,
    adapter: Option<LoopTiming>,
    /// The times per commit of each pair of blocks: the bare program's, then the adapter's.
    pairs: Vec<(f64, f64)>,
}

impl OverheadBench<'_> {
    fn run(
        &self,
        group: &mut BenchmarkGroup<'_, WallTime>,
        samples: &SampleStore,
        shows_output: bool,
    ) -> Result<OverheadRow, String> {
        let job = job_of(self.protocol, self.scenario, Limits::default());
        let names = [format!("bare-{}", job.name), job.name.clone()];
        let parameter = clients_parameter(self.clients);
        let ids = names.each_ref().map(|name| [self.scenario.name.as_str(), name, &parameter]);
        let wanted = ids.map(|id| !self.args.list && self.args.wants(&id.join("/")));
        // Do not interleave when profiling, or when the filter selects only one side.
        let in_turns = wanted == [true; 2] && is_measuring(self.args);
        let mut pairs = Vec::new();
        let mut times = [None, None];
        for (side, id) in ids.iter().enumerate() {
            let started = SystemTime::now();
            let sides = [in_turns || side == 0, in_turns || side == 1].map(|runs| runs && wanted[side]);
            pairs.extend(self.benchmark(group, &job, &names[side], side, sides, shows_output)?);
            if !(wanted[side] && is_measuring(self.args)) {
                continue;
            }
            let time = samples.measured_time(*id, started).ok_or_else(|| samples.no_result_reason())?;
            samples.save(*id)?;
            let stored = samples.shown_baseline.as_ref().and_then(|name| samples.stored_time(*id, name));
            times[side] =
                Some(LoopTiming { protocol: job.name.clone(), clients: self.clients, time, stored });
        }
        let [mut bare, mut adapter] = times;
        // Criterion measured one side after the other, so its times would contradict the ratio.
        estimate_from_blocks(&mut bare, pairs.iter().map(|pair| pair.0));
        estimate_from_blocks(&mut adapter, pairs.iter().map(|pair| pair.1));
        Ok(OverheadRow { protocol: job.name, bare, adapter, pairs })
    }

    /// Lets Criterion time one side while the other side is interleaved with it. Returns the times of the pairs of
    /// blocks.
    fn benchmark(
        &self,
        group: &mut BenchmarkGroup<'_, WallTime>,
        job: &Job,
        name: &str,
        side: usize,
        runs: [bool; 2],
        shows_output: bool,
    ) -> Result<Vec<(f64, f64)>, String> {
        let logs = log_folder().map_err(|error| format!("folder for logs: {error}"))?;
        let mut bare = runs[0].then(|| (self.bare.launch)());
        let adapter = if runs[1] { Some(launch_checked(job, logs.path())?) } else { None };
        let mut blocks: Vec<(u64, [f64; 2])> = Vec::new();
        time_rounds(group, name, self.clients, shows_output, |commands| {
            let round = Round { sides: 2, number: blocks.len() as u64, seed: SEED };
            let took = round.run(|turn| match (turn, &mut bare, &adapter) {
                (0, Some(commit), _) => Ok(commit(commands)),
                (1, _, Some(stage)) => checked_round(stage, self.clients, commands).map(|(took, _)| took),
                _ => Ok(Duration::ZERO),
            })?;

            blocks.push((commands, [took[0], took[1]].map(|took| took.as_nanos() as f64 / commands as f64)));
            Ok(took[side])
        })?;
        // Blocks whose length differs from the last block's belong to the warm-up.
        let length = blocks.last().map(|block| block.0);
        let measured = blocks.into_iter().filter(|block| Some(block.0) == length && runs == [true; 2]);
        Ok(measured.map(|(_, [bare, adapter])| (bare, adapter)).collect())
    }
}

/// Replaces a side's time with an estimate from its blocks, if there are enough of them.
fn estimate_from_blocks(timed: &mut Option<LoopTiming>, blocks: impl Iterator<Item = f64>) {
    let blocks: Vec<f64> = blocks.collect();
    let found = hodges_lehmann(&blocks).zip(hodges_lehmann_interval(&blocks));
    if let (Some(timed), Some((ns, (lower, upper)))) = (timed, found) {
        timed.time = TimeEstimate { ns, lower, upper };
    }
}

fn format_table(rows: &[OverheadRow], clients: usize) -> String {
    let mut table = Table::new(&["library", "bare", "through its adapter", "adapter ÷ bare"]);
    for row in rows {
        let time = |timed: &Option<LoopTiming>| timed.as_ref().map_or_else(|| NOTHING.into(), format_timing);
        let ratio = format_ratio(&row.pairs).unwrap_or_else(|| NOTHING.into());
        table.add_row([row.protocol.clone(), time(&row.bare), time(&row.adapter), ratio]);
    }
    let shown = format!(
        "overhead: time per commit in a closed loop with {clients} clients, interleaved\n{}",
        table.terminal()
    );
    match rows.iter().map(|row| row.pairs.len()).max() {
        None | Some(0) => shown,
        Some(pairs) => {
            format!("{shown}\nRatios with their 95 % interval, of up to {pairs} pairs of interleaved blocks.")
        }
    }
}

/// Formats the ratio of the adapter's time to the bare program's, with the confidence interval of the signed-rank test.
fn format_ratio(pairs: &[(f64, f64)]) -> Option<String> {
    let [ratio, lower, upper] = PairedShift::new(pairs)?.ratio()?.map(quantity::count);
    Some(format!("{ratio} [{lower} to {upper}]"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overhead_ratio_is_robust_to_drift_and_outliers() {
        // The machine gradually becomes four times as slow, and one block of the adapter stalls.
        let mut pairs: Vec<(f64, f64)> =
            (0..40).map(|job| f64::from(1 + job / 10)).map(|slow| (100.0 * slow, 125.0 * slow)).collect();
        pairs[7].1 *= 50.0;
        assert_eq!(format_ratio(&pairs).unwrap(), "1.25 [1.25 to 1.25]");
        assert_eq!(format_ratio(&pairs[..3]), None, "too few for an interval");
    }
}
