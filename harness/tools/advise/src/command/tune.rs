//! `consensus-bench tune`: searches for better settings, confirms them, and writes them to a file.

use std::path::PathBuf;
use std::time::Duration;

use crate::trial::{Goal, LoadKind, Trial, measured_rates};
use crate::tune::{
    JudgedTuning, LiveOptions, SearchClock, TargetVerdict, TuneError, TuneOptions, adapt, adaptation_s,
    conditions, job_of_adaptation, judge, longest_time, rates_of_phases, simulated, this_program, tune,
};
use clap::Args;
use consensus_bench_data::machine;
use consensus_bench_data::scenario::{Scenario, Work};
use consensus_bench_history::{History, HistoryError};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::{Step, Steps, Verbosity};
use consensus_bench_model::calibration::{self, CalibrationError, check_costs};
use consensus_bench_process::exit::{EXIT_OK, unless_interrupted};
use consensus_bench_process::output::{note, report_error, say};
use consensus_bench_run::suite::Suite;

use consensus_bench_command::admit::{admit, single_job};
use consensus_bench_command::failure::Failure;
use consensus_bench_command::overrides::{ClusterOverrides, Overrides};
use consensus_bench_command::{Format, Source, help, settings, store, values};

/// The usual number of intervals in a phase. A constant load counts as two phases.
const INTERVALS_OF_PHASE: usize = 30;
/// The least length of an interval, as a multiple of the target. The controller decides at an interval's end, when only the
/// requests of its first part have had the time to miss the target.
const MIN_TARGETS_PER_INTERVAL: f64 = 2.0;

/// The arguments of `tune`.
#[derive(Args)]
pub struct Tune {
    /// Protocol to tune, by name
    pub protocol: String,
    /// Scenario to tune it for, by name
    #[arg(long, help_heading = help::SELECTION)]
    scenario: String,
    #[command(flatten)]
    source: Source,
    #[command(flatten)]
    cluster: ClusterOverrides,
    /// Metric to optimise
    #[arg(long, value_enum, required_unless_present = "adapt", help_heading = help::SEARCH)]
    goal: Option<Goal>,
    /// Latency target that must also be met, as in p99<100ms
    #[arg(long, value_name = "p99<TIME", help_heading = help::SEARCH)]
    target: Option<String>,
    /// Approximate total time, as in 90s or 5m
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = values::positive_time, help_heading = help::SEARCH)]
    budget: Duration,
    /// Maximum number of measurement blocks in the search
    #[arg(long, default_value_t = 80, value_parser = clap::value_parser!(u32).range(4..=10_000), help_heading = help::SEARCH)]
    blocks: u32,
    /// Topology to use, if a virtual-time scenario lists several; `--replicas` chooses the size
    #[arg(long, value_name = "NAME", help_heading = help::OVERRIDES)]
    topology: Option<String>,
    /// Uses a closed loop with this many clients, instead of the load that scenario and goal imply
    #[arg(long, help_heading = help::OVERRIDES)]
    clients: Option<usize>,
    /// Uses an open loop at this rate, instead of the load that scenario and goal imply
    #[arg(long, value_name = "PER_S", value_parser = values::rate, help_heading = help::OVERRIDES)]
    rate: Option<f64>,
    /// Percentage of requests that are reads
    #[arg(long, value_name = "PERCENT", value_parser = values::percent_up_to(100.0), help_heading = help::OVERRIDES)]
    reads: Option<f64>,
    /// Tunable to search; by default all that have no hidden trade-off. May be repeated, except with --adapt
    #[arg(long, value_name = "NAME", help_heading = help::SEARCH)]
    tunable: Vec<String>,
    /// Holds a tunable at a value, as NAME=VALUE; may be repeated
    #[arg(long = "set", value_name = "NAME=VALUE", help_heading = help::SETTINGS)]
    settings: Vec<String>,
    /// Reads tunables from a file that `tune --output` wrote; `--set` overrides them
    #[arg(long = "settings", value_name = "TOML", help_heading = help::SETTINGS)]
    settings_file: Option<PathBuf>,
    /// Clock of the search: virtual time first, or the scenario's own clock
    #[arg(long, value_enum, default_value_t = SearchClock::Simulated, help_heading = help::SEARCH)]
    search: SearchClock,
    /// Length of a block in real time; by default 600ms
    #[arg(long, value_name = "TIME", value_parser = values::time_within("20ms", "10m"), help_heading = help::SEARCH)]
    block_duration: Option<Duration>,
    /// Writes the best settings to a file for `run --settings`; other protocols' settings in it are kept
    #[arg(long, value_name = "TOML", help_heading = help::OUTPUT)]
    output: Option<PathBuf>,
    /// Adapts one tunable to `--target` while the cluster goes through the scenario's rates, and compares it with fixed values
    #[arg(long, requires = "target", conflicts_with_all = ["goal", "budget", "blocks", "search", "output"], help_heading = help::ADAPTATION)]
    adapt: bool,
    /// With --adapt: number of intervals, after each of which the value may change; by default 60, or 30 for each phase
    #[arg(long, requires = "adapt", value_parser = clap::value_parser!(u32).range(6..=10_000), help_heading = help::ADAPTATION)]
    intervals: Option<u32>,
    /// With --adapt: length of an interval. It lasts at least twice the target, so that a miss shows within it
    #[arg(long, value_name = "TIME", default_value = "250ms", requires = "adapt", value_parser = values::time_within("10ms", "10m"), help_heading = help::ADAPTATION)]
    interval_duration: Duration,
    /// Does not reuse earlier trials or store new ones
    #[arg(long, help_heading = help::SEARCH)]
    no_history: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text, help_heading = help::OUTPUT)]
    format: Format,
}

impl Tune {
    /// Runs the command and returns its exit code.
    pub fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let mut trial = self.build_trial(suite)?;
        trial.target = self.target.as_deref().map(str::parse).transpose()?;
        for (flag, reason) in self.ineffective_flags(&trial) {
            note!("`--{flag}` has no effect, because {reason}");
        }
        if self.adapt {
            return self.run_adaptive(&trial);
        }
        let options = self.options();
        admit(vec![trial.job_of_block(options.block)])?;
        // Report an unusable output file before the search rather than after it.
        self.output.as_deref().map(settings::kept).transpose()?;
        let calibration = load_calibration()?;
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose the search: {error}");
        }
        let fingerprint = machine::describe().fingerprint;
        let arena = simulated(&trial, &options, calibration.as_ref());
        let conditions = conditions(arena.as_ref().unwrap_or(&trial), &this_program(), &fingerprint);
        let mut history = if self.no_history { None } else { Some(self.open_history()?) };
        let known = match &history {
            Some(history) => history.known_trials(&conditions)?,
            None => Vec::new(),
        };
        let lower_rates = self.lower_rates(&trial);
        let line = Steps::limited(&trial.job.id(), longest_time(&trial, &options, &lower_rates))
            .announced_if_long("the search")
            .begin(&trial.job.id());
        let mut tried = 0;
        let mut unwritten = None::<HistoryError>;
        let tuning = tune(&trial, &options, calibration.as_ref(), &known, |one| {
            tried += 1;
            line.set_message(format!("{tried} trials"));
            // A pruned trial has fewer blocks than the others, so it is not stored.
            let (Some(history), false) = (&mut history, one.pruned) else { return };
            let found = one.sample.as_ref().ok_or_else(|| one.failure.as_deref().unwrap_or("no sample"));
            let error = history.record_trial(&conditions, trial.goal, &one.settings, found).err();
            unwritten = unwritten.take().or(error);
        });
        let judged = judge(&trial, &lower_rates, &options, tuning?)?;
        drop(line);
        if let Some(error) = unwritten {
            report_error(format_args!("these trials were not saved for later tunings: {error}"));
        }
        self.print_and_save(&judged, &trial)?;
        Ok(judged.target_verdict.map_or(EXIT_OK, TargetVerdict::exit_code))
    }

    /// Returns the scenario's rates below that of the search, unless a flag or the goal has chosen another load.
    fn lower_rates(&self, trial: &Trial) -> Vec<f64> {
        if self.rate.is_some() || matches!(trial.load, LoadKind::Closed { .. }) {
            return Vec::new();
        }
        measured_rates(&trial.job.scenario).into_iter().skip(1).filter(|&rate| rate > 0.0).collect()
    }

    fn open_history(&self) -> Result<History, Failure> {
        Ok(History::open(&store().history_path())?)
    }

    fn build_trial(&self, suite: &Suite) -> Result<Trial, Failure> {
        let name = std::slice::from_ref(&self.protocol);
        let set = settings::with_reads(&self.settings, self.reads)?;
        let suite = settings::applied(suite, name, self.settings_file.as_deref(), &set)?;
        let mut scenario =
            consensus_bench_command::chosen_scenarios(&self.source.scenarios()?, &[&self.scenario])?
                .remove(0);
        self.cluster.apply(&mut scenario);
        scenario.read_percent = scenario.read_percent.map(|own| self.reads.unwrap_or(own));
        self.choose_topology(&mut scenario)?;
        let job = single_job(&suite, scenario)?;
        self.cluster.check([&job])?;
        check_costs(std::slice::from_ref(&job))?;
        // `--adapt` has no goal. It tracks the response time under an offered rate, as `MinP99` does.
        let mut trial = Trial::of(job, self.goal.unwrap_or(Goal::MinP99));
        match (self.clients, self.rate) {
            (Some(clients), _) => trial.load = LoadKind::Closed { clients },
            (None, Some(rate_per_s)) => trial.load = LoadKind::Open { rate_per_s },
            (None, None) => {}
        }
        trial.check()?;
        Ok(trial)
    }

    /// Returns the given flags that have no effect on this trial, each with the reason.
    fn ineffective_flags(&self, trial: &Trial) -> impl Iterator<Item = (&'static str, &'static str)> {
        let has_block = self.block_duration.is_some();
        let flags = [
            ("rate", self.rate.is_some() && self.clients.is_some(), "`--clients` chooses a closed loop"),
            ("block-duration", has_block && self.adapt, "`--adapt` measures intervals instead of blocks"),
            (
                "block-duration",
                has_block && !self.adapt && trial.is_virtual(),
                "a block in virtual time runs the scenario's number of commands",
            ),
            ("no-history", self.no_history && self.adapt, "`--adapt` stores no trials"),
        ];
        flags
            .into_iter()
            .filter_map(|(flag, is_ineffective, reason)| is_ineffective.then_some((flag, reason)))
    }

    fn choose_topology(&self, chosen: &mut Scenario) -> Result<(), Failure> {
        let Some(topology) = &self.topology else { return Ok(()) };
        let name = &chosen.name;
        match chosen.work.clone() {
            Work::Exact(mut plan) => {
                plan.topologies = vec![topology.clone()];
                chosen.work = Work::Exact(plan);
            }
            _ => {
                return Err(Failure::usage(format!(
                    "{name}: `--topology` is for loads in virtual time; `--delay` sets the link delay for other loads"
                )));
            }
        }
        Ok(())
    }

    fn run_adaptive(&self, trial: &Trial) -> Result<u8, Failure> {
        let Some(target) = trial.target else {
            return Err(TuneError::NothingToCompareWith("no target".into()).into());
        };
        if self.tunable.len() > 1 {
            return Err(Failure::usage("`--adapt` adapts one tunable; name one with `--tunable`"));
        }
        let rates = if self.rate.is_some() { Vec::new() } else { rates_of_phases(&trial.job.scenario) };
        let options = LiveOptions {
            tunable: self.tunable.first().cloned(),
            target,
            intervals: self
                .intervals
                .map_or(INTERVALS_OF_PHASE * rates.len().max(2), |intervals| intervals as usize),
            interval_s: self
                .interval_duration
                .as_secs_f64()
                .max(MIN_TARGETS_PER_INTERVAL * target.below_ns / 1e9),
        };
        let job = job_of_adaptation(trial, &options, &rates);
        admit(vec![job.clone()])?;
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose the run: {error}");
        }
        let step = Step::new(trial.job.id(), adaptation_s(&job, &options));
        let line =
            Steps::estimated(vec![step], Verbosity::Normal).announced_if_long("tune").begin(&trial.job.id());
        let adaptation = adapt(trial, &options, &rates, &|run| line.set_message(run))?;
        drop(line);
        match self.format {
            Format::Json => say!("{}", serde_json::to_string_pretty(&adaptation)?),
            Format::Text => say!("{}", adaptation.to_string().trim_end()),
        }
        Ok(unless_interrupted(adaptation.verdict().exit_code()))
    }

    fn options(&self) -> TuneOptions {
        let usual = TuneOptions::default();
        TuneOptions {
            budget: self.budget,
            most_blocks: self.blocks as usize,
            tunables: self.tunable.clone(),
            clock: self.search,
            seed: self.cluster.seed.unwrap_or(usual.seed),
            block: self.block_duration.unwrap_or(usual.block),
        }
    }

    /// Formats the flags with which `run` measures the tuned scenario. It can change only the rate of phases.
    fn run_flags(&self, trial: &Trial) -> String {
        let rate = self.rate.filter(|_| !trial.job.scenario.phases.is_empty());
        let overrides = Overrides { cluster: self.cluster, rate, ..Overrides::default() };
        self.source.flags() + &overrides.flags()
    }

    fn print_and_save(&self, judged: &JudgedTuning, trial: &Trial) -> Result<(), Failure> {
        let tuning = &judged.tuning;
        match self.format {
            Format::Json => say!("{}", serde_json::to_string_pretty(judged)?),
            Format::Text => {
                say!("{}", judged.to_string().trim_end());
                if let Some(best) = &tuning.best {
                    say!("  {}{}", tuning.command(best), self.run_flags(trial));
                }
            }
        }
        let Some(path) = &self.output else { return Ok(()) };
        // If nothing better was found, leave the settings in the file unchanged.
        let written = match &tuning.best {
            Some(best) => {
                settings::write(path, &tuning.protocol, &tuning.settings_with(best))?;
                format!("  written to {}", path.display())
            }
            None => format!("  nothing to write to {}", path.display()),
        };
        if self.format == Format::Text {
            say!("{written}");
        }
        Ok(())
    }
}

/// Returns this machine's calibrated costs, or `None` if they were not measured.
fn load_calibration() -> Result<Option<calibration::Calibration>, Failure> {
    match calibration::of_this_machine() {
        Ok(costs) => Ok(Some(costs)),
        Err(CalibrationError::Missing { .. } | CalibrationError::OtherMachine { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}
