//! `consensus-bench explore`: runs seeded fault schedules in virtual time.

mod findings;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use clap::Args;
use clap::builder::StringValueParser;
use consensus_bench_load::interrupt::{self, EXIT_INTERRUPTED};
use consensus_bench_load::progress::Steps;
use consensus_bench_process::exit::{
    EXIT_OK, EXIT_TOOL, EXIT_UNCHECKED, EXIT_UNSAFE, EXIT_USAGE, final_code, print_violations,
    record_violation, unless_interrupted,
};
use consensus_bench_process::output::{note, report_error, say, with_own_command};
use consensus_bench_process::trouble::Trouble;
use consensus_bench_run::stoppable;
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_schedules::{
    ExploreError, MEMORY_GROWTH_PREFIX, NOT_DETERMINISTIC_PREFIX, Promise, REPEATED_SCHEDULES,
    ScheduleParameters, ScheduleSeries, Search, StackOf, Survey, SweepReport, Violation, with_watchdog,
};
use consensus_bench_table::quantity;
use protocol_core::{Descriptor, FaultModel, Settings, locked};
use serde::Serialize;

use consensus_bench_command::failure::Failure;
use consensus_bench_command::lists::Trimmed;
use consensus_bench_command::{Format, help, settings, values};

use self::findings::FindingFiles;
use crate::fresh_processes::first_difference;

/// The number of further failing seeds that are listed without details.
const MAX_LISTED_SEEDS: usize = 10;

/// The first violation of each protocol, with the command that repeats it. A hang ends the process during a sweep, and
/// would otherwise hide them.
type FirstViolations = Mutex<BTreeMap<String, [String; 2]>>;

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
    #[arg(long, conflicts_with_all = ["byzantine", "commands", "horizon"], help_heading = help::SCHEDULES)]
    varied: bool,
    /// Like --varied, but also uses rare settings such as joint consensus and learners, requires a bare majority to progress, and checks memory in a long run
    #[arg(long, conflicts_with_all = ["varied", "byzantine", "commands", "horizon"], help_heading = help::SCHEDULES)]
    wide: bool,
    /// Size of the cluster; by default 3, or the smallest that the protocol supports
    #[arg(long, help_heading = help::SELECTION)]
    replicas: Option<usize>,
    /// Number of Byzantine replicas, for protocols that tolerate some
    #[arg(long, default_value_t = 0, help_heading = help::SCHEDULES)]
    byzantine: usize,
    /// Commands that clients send per schedule
    #[arg(long, default_value_t = ScheduleParameters::default().commands, help_heading = help::SCHEDULES)]
    commands: usize,
    /// Percentage of requests that are reads
    #[arg(long, value_name = "PERCENT", value_parser = values::percent_up_to(100.0), help_heading = help::SCHEDULES)]
    reads: Option<f64>,
    /// Length of the period with faults, in virtual time
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = parse_horizon, help_heading = help::SCHEDULES)]
    horizon: Duration,
    /// Makes links deliver messages in order, as TCP does
    #[arg(long, help_heading = help::SCHEDULES)]
    fifo: bool,
    /// Runs the schedule in this file once, instead of seeds; each finding is written to such a file
    #[arg(long, value_name = "FILE", help_heading = help::SCHEDULES,
          conflicts_with_all = ["seeds", "first_seed", "varied", "wide", "replicas", "byzantine", "commands", "horizon", "fifo"])]
    replay: Option<PathBuf>,
    /// Sets a protocol's tunable; `list` shows them
    #[arg(long = "set", value_name = "NAME=VALUE", help_heading = help::SETTINGS)]
    settings: Vec<String>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text, help_heading = help::OUTPUT)]
    format: Format,
}

/// Parses the value of `--horizon`. Schedules count in whole milliseconds.
fn parse_horizon(text: &str) -> Result<Duration, String> {
    let horizon = values::time_within("1ms", "1day")(text)?;
    if values::milliseconds(horizon).fract() == 0.0 {
        Ok(horizon)
    } else {
        Err("expected whole milliseconds".into())
    }
}

/// One protocol's part of the report.
#[derive(Default, Serialize)]
struct ProtocolReport {
    protocol: String,
    /// The reason why there is no report.
    #[serde(skip_serializing_if = "Option::is_none")]
    not_simulated: Option<String>,
    /// The first event that differs when a seed is run again, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    not_deterministic: Option<String>,
    #[serde(flatten)]
    report: Option<SweepReport>,
    /// Whether the schedules were varied or wide. If so, only the first seed of `plan` applies, and `files` has the
    /// drawn values.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    varied: bool,
    /// The shrunk varied schedule and its violations, by seed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    shrunk_varied: BTreeMap<u64, (String, Vec<Violation>)>,
    /// The command that reruns each finding, in the order of the findings.
    replay: Vec<String>,
    /// The files that explain the first finding of each kind, by seed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    files: BTreeMap<u64, FindingFiles>,
    /// The seeds that were cut off at the event limit, and so have no verdict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    undecided: Vec<u64>,
    /// The cases that the schedules did not cover. Set only after a pass.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    not_covered: Vec<String>,
    /// Whether Ctrl-C ended the command before all seeds were run and all findings were shrunk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    interrupted: bool,
}

impl Explore {
    /// Runs the command and returns its exit code.
    pub fn run(&self, suite: &Suite, stack_of: StackOf) -> Result<u8, Failure> {
        let violated = FirstViolations::default();
        let report = |hang| {
            let code = findings::report_hang(&hang, self.replay.as_deref(), self.format);
            locked(&violated).iter().for_each(|(name, what)| print_violations(name, what));
            final_code(code)
        };
        with_watchdog(stack_of, report, || self.run_schedules(suite, &violated))
    }

    fn run_schedules(&self, suite: &Suite, violated: &FirstViolations) -> Result<u8, Failure> {
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose the findings: {error}");
        }
        let settings = settings::parse(&settings::with_reads(&self.settings, self.reads)?)?;
        if let Some(path) = &self.replay {
            return findings::replay(suite, path, &self.protocol, &settings, self.format);
        }
        let suite = suite.select(&self.protocol)?.with_settings(&settings)?;
        let mut all = Vec::new();
        let mut refused = Vec::new();
        let steps = Steps::counted(suite.all().iter().map(|one| &one.name)).announced_if_long("explore");
        for registration in suite.all().iter().take_while(|_| !interrupt::requested()) {
            match self.explore(registration, violated, &steps) {
                Ok(explored) => all.push(explored),
                Err(failure) if failure.code == EXIT_USAGE => refused.push((&registration.name, failure)),
                Err(failure) if locked(violated).is_empty() => return Err(failure),
                Err(failure) => report_error(failure),
            }
        }
        if all.is_empty() && !refused.is_empty() {
            return Err(refused.remove(0).1);
        }
        for (name, Failure { message, .. }) in refused {
            self.print_text(&format!("not explored: {message}"));
            all.push(ProtocolReport {
                protocol: name.clone(),
                not_simulated: Some(message),
                ..ProtocolReport::default()
            });
        }
        if self.format == Format::Json {
            say!("{}", serde_json::to_string_pretty(&all)?);
        }
        let findings = all.iter().flat_map(|explored| &explored.report).flat_map(|report| &report.findings);
        if let Some(code) = exit_code_of(findings.flat_map(|finding| &finding.violations)) {
            self.print_text(&Trouble::FailedSchedule.to_string());
            return Ok(unless_interrupted(code));
        }
        if interrupt::requested() {
            return Ok(EXIT_INTERRUPTED);
        }
        if all.iter().any(|explored| explored.not_deterministic.is_some()) {
            return Ok(EXIT_TOOL);
        }
        Ok(if all.iter().all(|explored| explored.undecided.is_empty()) { EXIT_OK } else { EXIT_UNCHECKED })
    }

    fn explore(
        &self,
        registration: &Registration,
        violated: &FirstViolations,
        steps: &Steps,
    ) -> Result<ProtocolReport, Failure> {
        let name = registration.name.clone();
        let failed = |error| Failure::of(&registration.name, error);
        let protocol = &*registration.protocol;
        let settings = Settings::checked(registration.settings.clone(), &protocol.descriptor())
            .map_err(|error| failed(error.into()))?;
        let plan = self.plan(&protocol.descriptor(), &settings)?;
        let series = match (self.wide, self.varied) {
            (true, _) => ScheduleSeries::Wide(self.replicas),
            (false, true) => ScheduleSeries::Varied(self.replicas),
            (false, false) => ScheduleSeries::Plain,
        };
        let search = Search { name: &name, protocol, settings: &settings, plan, series };
        let line = steps.begin(&name);
        let explored = AtomicU64::new(0);
        let swept = search.run_observed(self.seeds, &|seed, violations| {
            let explored = explored.fetch_add(1, Relaxed) + 1;
            line.reach(explored as f64 / self.seeds as f64);
            line.set_message(format!("{explored} of {} seeds", self.seeds));
            if let Some(violation) = violations.iter().find(|one| one.promise.is_guarantee()) {
                let describe = || {
                    [violation.to_string(), format!("replay: {}", self.replay_command(&name, &plan, seed))]
                };
                locked(violated).entry(name.clone()).or_insert_with(describe);
            }
        });
        drop(line);
        let mut survey = swept.map_err(failed)?;
        survey.error.iter().for_each(report_error);
        let has_violation = locked(violated).contains_key(&name);
        // The findings must survive Ctrl-C and a failed repetition. A replay checks determinism by itself.
        let repeated =
            stoppable(None, || find_nondeterminism(&search, registration, &survey)).unwrap_or(Ok(None));
        let is_repeatable = matches!(repeated, Ok(None));
        self.print_text(&self.summary(&name, &survey, is_repeatable));
        if has_violation {
            record_violation();
        }
        let has_passed = is_repeatable && survey.report.seeds > 0 && survey.report.findings.is_empty();
        let not_covered = if has_passed { search.not_covered(survey.report.seeds) } else { Vec::new() };
        if !not_covered.is_empty() {
            self.print_text(&format!("  not covered: {}", not_covered.join("; ")));
        }
        let files = match &repeated {
            Ok(Some(what)) => {
                self.print_text(what);
                BTreeMap::new()
            }
            _ => {
                let rerun = |seed| self.replay_command(&name, &plan, seed);
                findings::explain(&search, registration, &mut survey, &rerun, &|text| self.print_text(text))
            }
        };
        let not_deterministic = match repeated.map_err(failed) {
            Err(failure) if has_violation => {
                report_error(failure);
                None
            }
            repeated => repeated?,
        };
        let Survey { report, undecided, .. } = survey;
        let shrunk_varied = report.findings.iter().filter_map(|found| {
            let (schedule, violations) = found.shrunk.as_ref().filter(|_| series != ScheduleSeries::Plain)?;
            Some((found.seed, (schedule.to_string(), violations.clone())))
        });
        let shrunk_varied = shrunk_varied.collect();
        let repeatable = report.findings.iter().filter(|found| {
            not_deterministic.is_none()
                && !found.violations.iter().any(|one| one.what.starts_with(NOT_DETERMINISTIC_PREFIX))
        });
        Ok(ProtocolReport {
            replay: repeatable.map(|found| self.replay_command(&name, &plan, found.seed)).collect(),
            protocol: name,
            not_simulated: None,
            not_deterministic,
            report: Some(report),
            varied: series != ScheduleSeries::Plain,
            not_covered,
            shrunk_varied,
            files,
            undecided,
            interrupted: interrupt::requested(),
        })
    }

    fn print_text(&self, text: &str) {
        if self.format == Format::Text {
            say!("{text}");
        }
    }

    fn plan(&self, protocol: &Descriptor, settings: &Settings) -> Result<ScheduleParameters, Failure> {
        let replicas = self.replicas.unwrap_or(ScheduleParameters::of(protocol).replicas);
        if let Some(why) = byzantine_refusal(self.byzantine, replicas, protocol, settings) {
            return Err(Failure::usage(format!("`--byzantine {}`: {why}", self.byzantine)));
        }
        Ok(ScheduleParameters {
            seed: self.first_seed,
            replicas,
            commands: self.commands,
            horizon_ms: self.horizon.as_millis() as u64,
            fifo: self.fifo,
            liars: self.byzantine,
            behaviours: protocol.particulars.behaviours,
        })
    }

    /// Returns the command that reruns one seed.
    fn replay_command(&self, name: &str, plan: &ScheduleParameters, seed: u64) -> String {
        let fifo = if self.fifo { " --fifo" } else { "" };
        let byzantine =
            if self.byzantine > 0 { format!(" --byzantine {}", self.byzantine) } else { String::new() };
        let reads = self.reads.map(|percent| format!(" --reads {percent}")).unwrap_or_default();
        let set: String = self.settings.iter().map(|setting| format!(" --set {setting}")).collect();
        let series = if self.wide { "--wide" } else { "--varied" };
        let schedule = match (self.varied || self.wide, self.replicas) {
            (true, None) => series.into(),
            (true, Some(replicas)) => format!("{series} --replicas {replicas}"),
            (false, _) => {
                format!(
                    "--replicas {} --commands {} --horizon {}",
                    plan.replicas,
                    self.commands,
                    values::typed_time(self.horizon)
                )
            }
        };
        with_own_command(format!(
            "cargo consensus-bench explore --protocol {name} --first-seed {seed} --seeds 1 {schedule}{byzantine}{fifo}{reads}{set}"
        ))
    }

    /// Returns a summary of all seeds, with the first finding of each kind unless its story follows.
    fn summary(&self, name: &str, survey: &Survey, is_repeatable: bool) -> String {
        let Survey { report, undecided, .. } = survey;
        let of = if report.seeds < self.seeds { format!(" of {}", self.seeds) } else { String::new() };
        let mut lines = vec![format!(
            "{name}: {}{of} seeds from {} in {:.1} s, {} events/s, {} commands acknowledged: {}",
            report.seeds,
            report.plan.seed,
            report.elapsed_s,
            quantity::count(report.events_per_s),
            report.acknowledged,
            format_verdict(survey, is_repeatable)
        )];
        let firsts = survey.first_of_each_kind();
        let mut others = Vec::new();
        for (index, finding) in report.findings.iter().enumerate() {
            let has_story = finding.violations.iter().all(|one| one.promise.is_guarantee()) && is_repeatable;
            if !firsts.contains(&index) {
                others.push(finding.seed);
            } else if !has_story {
                lines.push(format!("seed {}", finding.seed));
                lines.extend(finding.violations.iter().map(|violation| format!("  {violation}")));
            }
        }
        if !others.is_empty() {
            lines.push(format!("more seeds with findings of the same kinds: {}", format_seeds(&others)));
        }
        if !undecided.is_empty() {
            lines.push(format!(
                "no verdict on seeds {}: {}; try fewer `--commands` or `--replicas`, or longer timers",
                format_seeds(undecided),
                Survey::why_undecided()
            ));
        }
        lines.join("\n")
    }
}

/// Reruns the first finding of each kind and the first seeds that passed. Describes the first event that differs, if
/// any.
fn find_nondeterminism(
    search: &Search<'_>,
    on: &Registration,
    survey: &Survey,
) -> Result<Option<String>, ExploreError> {
    let Survey { report, undecided, .. } = survey;
    let broke = |seed: &u64| report.findings.iter().any(|finding| finding.seed == *seed);
    let all = (0..report.seeds).map(|index| report.plan.seed.wrapping_add(index));
    let passed =
        all.filter(|seed| !broke(seed) && !undecided.contains(seed)).take(REPEATED_SCHEDULES as usize);
    for seed in survey.first_of_each_kind().into_iter().map(|index| report.findings[index].seed).chain(passed)
    {
        if let Some(what) = first_difference(&search.case(seed), on)? {
            return Ok(Some(format!("seed {seed}: {what}")));
        }
    }
    Ok(None)
}

/// Returns a text that says how many seeds were unsafe, crashed, leaked or stalled. A seed counts once, by its worst
/// violation.
fn format_verdict(survey: &Survey, is_repeatable: bool) -> String {
    let mut violated = 0;
    let mut crashed = 0;
    let mut leaked = 0;
    let mut stalled = 0;
    for finding in &survey.report.findings {
        let is_unsafe = finding.violations.iter().any(|violation| violation.promise.is_safety());
        *match finding.violations.iter().find(|violation| violation.promise == Promise::Health) {
            _ if is_unsafe => &mut violated,
            Some(unhealthy) if unhealthy.what.starts_with(MEMORY_GROWTH_PREFIX) => &mut leaked,
            Some(_) => &mut crashed,
            None => &mut stalled,
        } += 1;
    }
    let counts = [
        (violated, "VIOLATED A GUARANTEE"),
        (crashed, "CRASHED"),
        (leaked, "LEAKED MEMORY"),
        (stalled, "STALLED"),
        (survey.undecided.len(), "without a verdict"),
    ];
    let found: Vec<_> = counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!("{count} {what}"))
        .collect();
    match (found.is_empty(), is_repeatable && survey.report.seeds > 0) {
        (true, false) => "no verdict".into(),
        (true, true) => "no violations".into(),
        (false, _) => found.join(", "),
    }
}

/// Returns the exit code for the violations, or `None` if there are none. A crash counts as a failure of the system
/// under test, not as a violated guarantee.
fn exit_code_of<'a>(violations: impl IntoIterator<Item = &'a Violation>) -> Option<u8> {
    let code = |violation: &Violation| if violation.promise.is_guarantee() { EXIT_UNSAFE } else { EXIT_TOOL };
    violations.into_iter().map(code).max()
}

/// Returns the reason why the cluster cannot have this many Byzantine replicas, or `None` if it can.
fn byzantine_refusal(
    byzantine: usize,
    replicas: usize,
    protocol: &Descriptor,
    settings: &Settings,
) -> Option<String> {
    let name = protocol.name;
    let most = (protocol.tolerates)(replicas, settings);
    if byzantine == 0 {
        None
    } else if protocol.fault_model == FaultModel::Crash {
        Some(format!("{name} tolerates crashes, but no Byzantine replicas"))
    } else if protocol.particulars.behaviours.is_empty() {
        let remedy = "list those that it supports in `particulars.behaviours` of its descriptor";
        Some(format!("{name} has no Byzantine behaviours: {remedy}"))
    } else {
        let why = || format!("{name} with {replicas} replicas tolerates {most} Byzantine replica(s)");
        (byzantine > most).then(why)
    }
}

fn format_seeds(seeds: &[u64]) -> String {
    let named: Vec<String> = seeds.iter().take(MAX_LISTED_SEEDS).map(u64::to_string).collect();
    named.join(", ") + if seeds.len() > MAX_LISTED_SEEDS { ", …" } else { "" }
}
