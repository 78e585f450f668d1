//! `consensus-bench explore`: seeded schedules of faults in virtual time.

use std::collections::BTreeMap;
use std::io::IsTerminal;

use crate::{
    ExploreError, Plan, Schedule, Survey, Sweep, SweepReport, Violation, differs_again, survey,
    survey_varied, varied_differs_again,
};
use clap::Args;
use clap::builder::StringValueParser;
use consensus_bench_data::exit::{EXIT_OK, EXIT_TOOL, EXIT_UNCHECKED, EXIT_UNSAFE};
use consensus_bench_data::output::{say, with_own_command};
use consensus_bench_load::interrupt::{self, EXIT_INTERRUPTED};
use consensus_bench_run::run::stoppable;
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_table::quantity;
use indicatif::{ProgressBar, ProgressStyle};
use protocol_core::{Descriptor, FaultModel, LaunchError, Protocol, Settings};
use serde::Serialize;

use consensus_bench_command::failure::{Failure, NOT_SIMULATED};
use consensus_bench_command::lists::Trimmed;
use consensus_bench_command::{Format, exit_codes, help, settings};

/// Runs that shrinking one schedule may take: seconds.
const SHRINK_BUDGET: usize = 1_500;
/// Failing seeds that are named when they are not shown in full.
const NAMED_SEEDS: usize = 10;

/// The arguments of `explore`.
#[derive(Args)]
pub struct Explore {
    /// Protocols to explore, by name; by default all that can be simulated
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()), help_heading = help::SELECTION)]
    pub protocol: Vec<String>,
    /// Schedules to run per protocol
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..), help_heading = help::SCHEDULES)]
    seeds: u64,
    /// Seed of the first schedule; later schedules count up from it
    #[arg(long, default_value_t = 0, help_heading = help::SCHEDULES)]
    first_seed: u64,
    /// Also randomises cluster size, settings and load, and times faults to hit elections, fsyncs and commits
    #[arg(long, conflicts_with_all = ["byzantine", "commands", "horizon_ms"], help_heading = help::SCHEDULES)]
    varied: bool,
    /// Size of the cluster; by default 3, or the smallest that the protocol supports
    #[arg(long, help_heading = help::SELECTION)]
    replicas: Option<usize>,
    /// Number of Byzantine replicas, for protocols that tolerate some
    #[arg(long = "byzantine", alias = "liars", default_value_t = 0, help_heading = help::SCHEDULES)]
    byzantine: usize,
    /// Commands that clients send per schedule
    #[arg(long, default_value_t = Plan::default().commands, help_heading = help::SCHEDULES)]
    commands: usize,
    /// Length of the period with faults, in milliseconds of virtual time
    #[arg(long, default_value_t = Plan::default().horizon_ms, value_parser = clap::value_parser!(u64).range(1..=86_400_000), help_heading = help::SCHEDULES)]
    horizon_ms: u64,
    /// Makes links deliver messages in order, as TCP does
    #[arg(long, help_heading = help::SCHEDULES)]
    fifo: bool,
    /// Sets a protocol's tunable; `list` shows them
    #[arg(long = "set", value_name = "NAME=VALUE", help_heading = help::SETTINGS)]
    settings: Vec<String>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text, help_heading = help::OUTPUT)]
    format: Format,
}

/// One protocol's part of the report.
#[derive(Default, Serialize)]
struct Explored {
    protocol: String,
    /// Why there is no report.
    #[serde(skip_serializing_if = "Option::is_none")]
    not_simulated: Option<String>,
    /// The first event that differs when a seed is run again; none when it goes the same way.
    #[serde(skip_serializing_if = "Option::is_none")]
    not_deterministic: Option<String>,
    #[serde(flatten)]
    report: Option<SweepReport>,
    /// Whether the schedules were varied: then `plan` says only their first seed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    varied: bool,
    /// By seed, a smaller varied schedule and what it breaks.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    shrunk_varied: BTreeMap<u64, (String, Vec<Violation>)>,
    /// The command that runs each finding again, in their order.
    replay: Vec<String>,
    /// Seeds that were cut off at the limit of events, and so have no verdict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    undecided: Vec<u64>,
    /// Whether Ctrl-C ended it before all seeds were run and all findings were shrunk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    interrupted: bool,
}

impl Explore {
    /// Runs the command, and gives its exit code.
    pub fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let suite = suite.select(&self.protocol)?.with_settings(&settings::parse(&self.settings)?)?;
        if let Err(error) = interrupt::listen() {
            eprintln!("Ctrl-C will lose the findings: {error}");
        }
        let mut all = Vec::new();
        for registration in suite.all().iter().take_while(|_| !interrupt::requested()) {
            let explored = self.explore(registration)?;
            if self.format == Format::Text {
                self.print(&explored);
            }
            all.push(explored);
        }
        if self.format == Format::Json {
            say!("{}", serde_json::to_string_pretty(&all)?);
        }
        if interrupt::requested() {
            return Ok(EXIT_INTERRUPTED);
        }
        if all.iter().all(|explored| explored.report.is_none()) {
            return Err(Failure::usage(NOT_SIMULATED));
        }
        if all.iter().any(|explored| !explored.replay.is_empty()) {
            return Ok(EXIT_UNSAFE);
        }
        if all.iter().any(|explored| explored.not_deterministic.is_some()) {
            return Ok(EXIT_TOOL);
        }
        Ok(if all.iter().all(|explored| explored.undecided.is_empty()) { EXIT_OK } else { EXIT_UNCHECKED })
    }

    fn explore(&self, registration: &Registration) -> Result<Explored, Failure> {
        let name = registration.name.clone();
        let failed = |error| Failure::of(&registration.name, error);
        let protocol = &*registration.protocol;
        let settings = Settings::checked(registration.settings.clone(), &protocol.descriptor())
            .map_err(|error| failed(error.into()))?;
        let plan = self.plan(&protocol.descriptor(), &settings)?;
        let bar = progress_bar(&name, self.seeds);
        let sweep_options = Sweep { plan, seeds: self.seeds, shrink_budget: SHRINK_BUDGET };
        let swept = match self.varied {
            true => survey_varied(protocol, &settings, &sweep_options, self.replicas, || bar.inc(1)),
            false => survey(protocol, &settings, &sweep_options, || bar.inc(1)),
        };
        bar.finish_and_clear();
        match swept {
            Ok(Survey { report, undecided, shrunk_varied, .. }) => {
                let replay =
                    report.findings.iter().map(|found| self.replay(&name, &plan, found.seed)).collect();
                // Ctrl-C ends the repetition, and must not take the findings with it.
                let repeated =
                    stoppable(None, || self.not_repeated(protocol, &settings, &report, &undecided));
                Ok(Explored {
                    protocol: name,
                    not_simulated: None,
                    not_deterministic: repeated.unwrap_or(Ok(None)).map_err(failed)?,
                    report: Some(report),
                    varied: self.varied,
                    shrunk_varied,
                    replay,
                    undecided,
                    interrupted: interrupt::requested(),
                })
            }
            // A request for all explores those that it can, and reports the others.
            Err(ExploreError::Launch(error @ LaunchError::NotSimulated { .. }))
                if self.protocol.is_empty() =>
            {
                Ok(Explored { protocol: name, not_simulated: Some(error.to_string()), ..Explored::default() })
            }
            Err(error) => Err(failed(error)),
        }
    }

    fn plan(&self, protocol: &Descriptor, settings: &Settings) -> Result<Plan, Failure> {
        let replicas = self.replicas.unwrap_or(Plan::default().replicas.max(protocol.cluster_sizes.0));
        if let Some(why) = too_many(self.byzantine, replicas, protocol, settings) {
            return Err(Failure::usage(format!("`--byzantine {}`: {why}", self.byzantine)));
        }
        Ok(Plan {
            seed: self.first_seed,
            replicas,
            commands: self.commands,
            horizon_ms: self.horizon_ms,
            fifo: self.fifo,
            liars: self.byzantine,
            behaviours: protocol.particulars.behaviours,
        })
    }

    fn replay(&self, name: &str, plan: &Plan, seed: u64) -> String {
        let fifo = if self.fifo { " --fifo" } else { "" };
        let byzantine =
            if self.byzantine > 0 { format!(" --byzantine {}", self.byzantine) } else { String::new() };
        let set: String = self.settings.iter().map(|setting| format!(" --set {setting}")).collect();
        let schedule = match (self.varied, self.replicas) {
            (true, None) => "--varied".into(),
            (true, Some(replicas)) => format!("--varied --replicas {replicas}"),
            (false, _) => {
                format!(
                    "--replicas {} --commands {} --horizon-ms {}",
                    plan.replicas, self.commands, self.horizon_ms
                )
            }
        };
        with_own_command(format!(
            "cargo consensus-bench explore --protocol {name} --first-seed {seed} --seeds 1 {schedule}{byzantine}{fifo}{set}"
        ))
    }

    /// Runs the first seed that passed again, with the first event that differs, if one does. Seeds that broke
    /// a promise are run again before their schedules are made smaller.
    fn not_repeated(
        &self,
        protocol: &dyn Protocol,
        settings: &Settings,
        report: &SweepReport,
        undecided: &[u64],
    ) -> Result<Option<String>, ExploreError> {
        let broke = |seed: &u64| report.findings.iter().any(|finding| finding.seed == *seed);
        let healthy = (0..report.seeds)
            .map(|index| report.plan.seed.wrapping_add(index))
            .find(|seed| !broke(seed) && !undecided.contains(seed));
        let Some(seed) = healthy else { return Ok(None) };
        let found = match self.varied {
            true => varied_differs_again(protocol, settings, &Plan { seed, ..report.plan }, self.replicas)?,
            false => {
                differs_again(protocol, settings, &Schedule::of(protocol, settings, &report.plan, seed))?
            }
        };
        Ok(found.map(|what| format!("seed {seed}: {what}")))
    }

    fn print(&self, explored: &Explored) {
        let Explored { protocol, undecided, .. } = explored;
        if let Some(why) = &explored.not_simulated {
            return say!("{protocol}: not explored: {why}");
        }
        let Some(report) = &explored.report else { return };
        let of = if explored.interrupted { format!(" of {}", self.seeds) } else { String::new() };
        say!(
            "{protocol}: {}{of} seeds from {} in {:.1} s, {} events/s, {} commands acknowledged: {}",
            report.seeds,
            report.plan.seed,
            report.elapsed_s,
            quantity::count(report.events_per_s),
            report.acknowledged,
            match (report.findings.len(), undecided.len()) {
                (0, 0) if report.seeds == 0 => "no verdict".to_string(),
                (0, 0) => "no violations".to_string(),
                (0, count) => format!("{count} without a verdict"),
                (count, _) => format!("{count} VIOLATED A GUARANTEE"),
            }
        );
        if let Some(what) = &explored.not_deterministic {
            say!("{what}");
        }
        print_findings(report, explored);
        if !undecided.is_empty() {
            say!(
                "no verdict on seeds {}: {}; try fewer `--commands` or `--replicas`, or longer timers",
                first_of(undecided),
                Survey::why_undecided()
            );
        }
    }
}

/// Why this many Byzantine replicas are impossible; none if they are possible.
fn too_many(byzantine: usize, replicas: usize, protocol: &Descriptor, settings: &Settings) -> Option<String> {
    let (name, most) = (protocol.name, (protocol.tolerates)(replicas, settings));
    if byzantine == 0 {
        None
    } else if protocol.fault_model == FaultModel::Crash {
        Some(format!("{name} tolerates crashes, but no Byzantine replicas"))
    } else if protocol.particulars.behaviours.is_empty() {
        let remedy = "list those that it supports in `particulars.behaviours` of its descriptor";
        Some(format!("{name} has no Byzantine behaviours: {remedy}"))
    } else {
        let why = || format!("{name} with {replicas} replicas tolerates {most} Byzantine");
        (byzantine > most).then(why)
    }
}

fn progress_bar(name: &str, seeds: u64) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{prefix} {wide_bar} {pos}/{len} seeds, {eta} left");
    let bar = ProgressBar::new(seeds).with_prefix(name.to_string());
    match style {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}

fn print_findings(report: &SweepReport, Explored { replay, shrunk_varied, .. }: &Explored) {
    let (mut shown, mut others) = (Vec::new(), Vec::new());
    for (finding, replay) in report.findings.iter().zip(replay) {
        // The first that breaks a guarantee is shown in full, also when there was no time to shrink it.
        let promise = finding.violations.first().map(|violation| violation.promise);
        if shown.contains(&promise) {
            others.push(finding.seed);
            continue;
        }
        shown.push(promise);
        say!("seed {}", finding.seed);
        finding.violations.iter().for_each(|found| say!("  {}: {}", found.promise.name(), found.what));
        say!("replay: {replay}");
        let (schedule, violations) = match (&finding.shrunk, shrunk_varied.get(&finding.seed)) {
            (Some((schedule, violations)), _) => {
                let (faults, commands) = (schedule.steps.len(), schedule.commands_us.len());
                (format!("shrunk to {faults} faults and {commands} commands:\n{schedule}"), violations)
            }
            (None, Some((schedule, violations))) => (format!("shrunk to:\n{schedule}"), violations),
            (None, None) => continue,
        };
        say!("{schedule}");
        violations.iter().for_each(|found| say!("  {}: {}", found.promise.name(), found.what));
    }
    if !others.is_empty() {
        say!("the same guarantees are violated with seeds {}", first_of(&others));
    }
}

fn first_of(seeds: &[u64]) -> String {
    let named: Vec<String> = seeds.iter().take(NAMED_SEEDS).map(u64::to_string).collect();
    named.join(", ") + if seeds.len() > NAMED_SEEDS { ", …" } else { "" }
}

exit_codes! {
    ExploreError {
        ExploreError::Launch(error) => error.exit_code(),
        ExploreError::Fault(_) => EXIT_TOOL,
    }
}
