//! Checks the benchmark against known answers. The reference protocol runs the summary's scenarios with known
//! properties planted in it, and each measured number is divided by the true value.

mod requests;
mod resident;

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Metric, NO_OP, Number, ScenarioResult};
use consensus_bench_data::scenario::{
    Arrivals, Lifespan, Scenario, ScenarioError, Scenarios, StorageConfig, TransportKind, Work,
};
use consensus_bench_data::summary::{AVAILABILITY, MEMORY_COMMANDS, ON_TIME, ON_TIME_DELAY_MS, OUTAGE};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use consensus_bench_load::reference::{
    AGEING, DELAY, FLUSHES, GROWTH, KEPT, KEPT_COMMANDS, PAUSE, REFERENCE, SILENCE, SILENCE_PERIOD, TAIL,
    TAIL_SHARE, WORK, YOUNG_COMMANDS, growing_work_ns,
};
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_run::runner::{RunError, complete};
use consensus_bench_run::settle::job_of;
use consensus_bench_run::stoppable;
use consensus_bench_run::suite::{Suite, SuiteError};
use consensus_bench_run::workloads::growth::{Growth, TOLERATED_FACTOR};
use consensus_bench_run::workloads::{CodePath, protocol_of};
use consensus_bench_table::Table;
use consensus_bench_table::quantity::NOTHING;
use protocol_core::Tunable;
use thiserror::Error;

/// The settings that can be planted, each with its default and the range in which the true answers are unambiguous. For
/// example, a tail near 1 % or 50 % of the commands would leave open whether a percentile falls into it.
const PLANTABLE_SETTINGS: [(Tunable, f64, (f64, f64)); 10] = [
    // The harness adds up to about 1 µs to each command, which has to stay well within the tolerance.
    (WORK, 50.0, (0.1, 2_000.0)),
    (DELAY, 1_000.0, (1.0, 200_000.0)),
    (TAIL, 5_000.0, (1.0, 500_000.0)),
    (TAIL_SHARE, 3.0, (2.0, 45.0)),
    (KEPT, 1_000.0, (32.0, 65_536.0)),
    (SILENCE, 200.0, (20.0, 3_000.0)),
    (SILENCE_PERIOD, 500.0, (0.0, 10_000.0)),
    (PAUSE, 20.0, (2.0, 2_000.0)),
    (AGEING, 100.0, (20.0, 500.0)),
    (FLUSHES, 2.0, (1.0, 10.0)),
];
/// The relative tolerances: `TIGHT_TOLERANCE` for means and medians, and `LOOSE_TOLERANCE` for tails, gaps and sizes.
const TIGHT_TOLERANCE: f64 = 0.05;
const LOOSE_TOLERANCE: f64 = 0.10;
/// The minimum time for which the leader stays down. The fault also lasts at least twice the planted silence.
const MIN_FAULT_S: f64 = 0.9;
/// The work per command in the experiments on ageing, in µs.
const AGEING_WORK_US: f64 = 10.0;
/// The time that the fixed work takes, in seconds.
const FIXED_WORK_S: f64 = 5.0;
/// A rate at which each flush ends before the next request, so that every command has its own flush.
const UNBATCHED_PER_S: f64 = 100.0;

/// An error that prevents the accuracy check from producing its numbers.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub(crate) enum AccuracyError {
    /// A planted setting is unknown, or its value has no unambiguous true answer.
    #[error("{0}")]
    Planted(String),
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    #[error(transparent)]
    Suite(#[from] SuiteError),
    #[error(transparent)]
    Run(#[from] RunError),
}

/// One run of a protocol with known answers.
pub(crate) struct Experiment {
    protocol: &'static str,
    settings: BTreeMap<String, f64>,
    scenario: Scenario,
    answers: Vec<KnownAnswer>,
}

/// A quantity with its true value and tolerance. A floor (the harness's own overhead) has neither.
#[derive(Clone, Copy, Debug)]
struct KnownAnswer {
    quantity: &'static str,
    metric: &'static Key,
    truth: Option<(f64, f64)>,
}

/// A known answer with its measured value.
pub(crate) struct AnswerCheck {
    answer: KnownAnswer,
    measured: Option<Number>,
    /// The reasons why the run's numbers are unreliable.
    disturbed: Vec<String>,
}

/// The relation of a measured number to the true value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccuracyFinding {
    /// The number is within the tolerance, or is a floor.
    Holds,
    /// The number is outside the tolerance, but is marked as disturbed or as a bound.
    Marked,
    /// The number is outside the tolerance or missing, without being marked.
    Wrong,
}

/// Returns the experiments, with the values in `set` planted instead of the defaults.
pub(crate) fn experiments(set: &BTreeMap<String, f64>) -> Result<Vec<Experiment>, AccuracyError> {
    let planted = planted_values(set)?;
    let value = |tunable: Tunable| planted[tunable.name];
    let plans = Scenarios::of_profile("quick")?;
    let experiment =
        |scenario: &str, tunables: &[Tunable], answers: &[KnownAnswer]| -> Result<_, AccuracyError> {
            let mut plan = plans.take(scenario)?;
            plan.replicas = 1;
            let settings =
                tunables.iter().map(|tunable| (tunable.name.to_string(), value(*tunable))).collect();
            let protocol = if tunables.is_empty() { NO_OP } else { REFERENCE };
            Ok(Experiment { protocol, settings, scenario: plan, answers: answers.to_vec() })
        };
    let known = |quantity, metric, truth, tolerance| KnownAnswer {
        quantity,
        metric,
        truth: Some((truth, tolerance)),
    };
    let floor = |quantity, metric| KnownAnswer { quantity, metric, truth: None };

    let work_ns = value(WORK) * 1e3;
    let rate = |quantity, metric, tolerance| known(quantity, metric, 1e9 / work_ns, tolerance);
    let cpu = known("CPU/commit", metric::CPU_NS_PER_COMMIT, work_ns, TIGHT_TOLERANCE);
    let in_memory = rate("commits/s", metric::THROUGHPUT_PER_S, TIGHT_TOLERANCE);
    let work = experiment("fixed_work", &[WORK], &[in_memory, cpu])?.with_work_of(FIXED_WORK_S);
    let durable = rate("with TCP and log", metric::THROUGHPUT_PER_S, LOOSE_TOLERANCE);
    let durable = experiment("fixed_work_wal", &[WORK], &[durable])?
        .with_setting(FLUSHES, 1.0)
        .with_work_of(FIXED_WORK_S);
    // An endurance run that fails at the capacity is repeated at nine tenths of it.
    let sustained = rate("sustained", metric::SUSTAINABLE_PER_S, LOOSE_TOLERANCE + TIGHT_TOLERANCE);
    let sustained = experiment("throughput", &[WORK], &[sustained])?.without_ramp();

    let ageing = 1.0 + value(AGEING) / 100.0;
    let kept_commands = YOUNG_COMMANDS.default / 10.0;
    let life_answers = [
        known("longest pause", metric::LONGEST_PAUSE_NS, value(PAUSE) * 1e6, LOOSE_TOLERANCE),
        known(
            "memory, less the floor",
            metric::SETTLED_HEAP_BYTES,
            value(KEPT) * kept_commands,
            LOOSE_TOLERANCE,
        ),
    ];
    let life =
        experiment("long_life", &[PAUSE, KEPT], &life_answers)?.with_setting(KEPT_COMMANDS, kept_commands);
    // Ageing has its own life: allocating the kept memory slows the young commits, and the work blurs the pause.
    let factor = known("ageing", metric::AGEING_FACTOR, ageing, LOOSE_TOLERANCE);
    let slowing = experiment("long_life", &[AGEING], &[factor])?.with_setting(WORK, AGEING_WORK_US);

    let mut flushes = experiment(
        "cost",
        &[FLUSHES],
        &[known("flushes in sequence", metric::FLUSHES_IN_SEQUENCE, value(FLUSHES), 0.0)],
    )?;
    if let Work::Exact(plan) = &mut flushes.scenario.work {
        plan.replicas = vec![3];
        plan.clients = vec![1];
        plan.recovery = false;
    }

    let p50 = known("p50", metric::RESPONSE_NS_P50, value(DELAY) * 1e3, TIGHT_TOLERANCE);
    let p99 = known("p99", metric::RESPONSE_NS_P99, value(TAIL) * 1e3, LOOSE_TOLERANCE);
    let delays = experiment("low_load", &[DELAY, TAIL, TAIL_SHARE], &[p50, p99])?;

    let kept = known(
        "young heap, less the floor",
        metric::OWN_HEAP_BYTES,
        value(KEPT) * MEMORY_COMMANDS as f64,
        LOOSE_TOLERANCE,
    );
    let memory = experiment("resources", &[KEPT], &[kept])?;

    let silence_s = value(SILENCE) / 1e3;
    let period_s = value(SILENCE_PERIOD) / 1e3;
    let fault_s = MIN_FAULT_S.max(2.0 * silence_s);
    let outage = known("outage", &*OUTAGE, silence_s * 1e9, LOOSE_TOLERANCE);
    // Every silence is shorter than the clients' timeout.
    let available = known("availability", &*AVAILABILITY, 1.0, TIGHT_TOLERANCE);
    let on_time = known("on time", &*ON_TIME, on_time_share(silence_s, period_s, fault_s), LOOSE_TOLERANCE);
    let mut crash = experiment("fault_tolerance", &[SILENCE, SILENCE_PERIOD], &[outage, available, on_time])?;
    if let Work::Events { faults, .. } = &mut crash.scenario.work {
        faults.truncate(1);
        faults.iter_mut().for_each(|first| first.for_s = Some(fault_s));
    }
    crash.scenario.replicas = 3;

    let cpu_floor =
        experiment("fixed_work", &[], &[floor("CPU/commit of no-op", metric::CPU_NS_PER_COMMIT)])?;
    let in_memory = experiment("low_load", &[], &[floor("p50 of no-op", metric::RESPONSE_NS_P50)])?;
    let with_io = [
        floor("p50 of no-op, sockets and log", metric::RESPONSE_NS_P50),
        known("its messages/commit", metric::MESSAGES_PER_COMMIT, 2.0, TIGHT_TOLERANCE),
        known("its fsyncs/commit", metric::SYNCS_PER_COMMIT, 1.0, LOOSE_TOLERANCE),
    ];
    let mut with_io = experiment("low_load", &[], &with_io)?;
    let scenario = &mut with_io.scenario;
    scenario.network.kind = TransportKind::Tcp;
    scenario.storage = StorageConfig::Wal;
    scenario.arrivals = Arrivals::Constant;
    scenario.phases.iter_mut().for_each(|phase| phase.rate_per_s = UNBATCHED_PER_S);
    let mut all = vec![
        work, durable, delays, life, crash, sustained, slowing, memory, flushes, cpu_floor, in_memory,
        with_io,
    ];
    all.extend(resident::experiments(&plans, value(KEPT))?);
    all.extend(growth_experiments());
    all.extend(requests::experiments());
    Ok(all)
}

/// Returns the experiments whose cost per write is constant, logarithmic and linear in the pending writes.
fn growth_experiments() -> impl Iterator<Item = Experiment> {
    let laws = (1..).zip([
        "growth, constant (no finding)",
        "growth, logarithmic (no finding)",
        "growth, linear (a finding)",
    ]);
    laws.filter_map(|(law, quantity)| {
        let mean_ns = |size: usize| {
            (1..=size).map(|pending| growing_work_ns(law, pending)).sum::<u64>() as f64 / size as f64
        };
        let truth = Some((mean_ns(2_048) / mean_ns(512), LOOSE_TOLERANCE));
        let experiment = Experiment {
            protocol: REFERENCE,
            settings: BTreeMap::new(),
            scenario: CodePath::named("pending_writes")?.scenario(),
            answers: vec![KnownAnswer { quantity, metric: metric::AGEING_FACTOR, truth }],
        };
        Some(experiment.with_setting(GROWTH, law.into()).with_setting(FLUSHES, 1.0))
    })
}

fn planted_values(set: &BTreeMap<String, f64>) -> Result<BTreeMap<&'static str, f64>, AccuracyError> {
    let refuse = |reason: String| Err(AccuracyError::Planted(reason));
    let mut values = BTreeMap::from(PLANTABLE_SETTINGS.map(|(tunable, usual, _)| (tunable.name, usual)));
    for (name, &value) in set {
        let Some((tunable, _, (low, high))) =
            PLANTABLE_SETTINGS.iter().find(|(tunable, ..)| tunable.name == name)
        else {
            let names = PLANTABLE_SETTINGS.map(|(tunable, ..)| tunable.name).join(", ");
            return refuse(format!("`{name}` can't be planted; available: {names}"));
        };
        if !(*low..=*high).contains(&value) {
            return refuse(format!("{name} = {value} can't be checked: plant a value from {low} to {high}"));
        }
        tunable.check(value).or_else(|error| refuse(error.to_string()).map(drop))?;
        values.insert(tunable.name, value);
    }
    // Adjust the dependent defaults to the values that were set, so that one setting is enough.
    let delay = values[DELAY.name];
    let silence = values[SILENCE.name];
    if !set.contains_key(TAIL.name) {
        values.insert(TAIL.name, values[TAIL.name].max(2.0 * delay));
    }
    if !set.contains_key(SILENCE_PERIOD.name) {
        values.insert(SILENCE_PERIOD.name, values[SILENCE_PERIOD.name].max(2.5 * silence));
    }
    if values[TAIL.name] < delay {
        return refuse(format!("{} is below {} = {delay}: plant a longer tail", TAIL.name, DELAY.name));
    }
    if values[SILENCE_PERIOD.name] != 0.0 && values[SILENCE_PERIOD.name] < 1.25 * silence {
        let least = 1.25 * silence;
        return refuse(format!(
            "{} leaves no time for commits: plant at least {least}, or 0",
            SILENCE_PERIOD.name
        ));
    }
    Ok(values)
}

/// Returns the share of the requests during a fault that are answered on time. A silence begins with the fault and
/// repeats every period, and its requests are answered at its end.
fn on_time_share(silence_s: f64, period_s: f64, fault_s: f64) -> f64 {
    let period_s = if period_s > 0.0 { period_s } else { fault_s };
    let late_s = (silence_s - ON_TIME_DELAY_MS as f64 / 1e3).max(0.0);
    1.0 - ((fault_s / period_s).floor() * late_s + (fault_s % period_s).min(late_s)) / fault_s
}

impl Experiment {
    fn with_setting(mut self, tunable: Tunable, value: f64) -> Experiment {
        self.settings.insert(tunable.name.into(), value);
        self
    }

    /// Sizes the fixed work so that the planted CPU time adds up to `seconds`.
    fn with_work_of(mut self, seconds: f64) -> Experiment {
        let commands = Some((seconds * 1e6 / self.settings[WORK.name]) as u64);
        self.scenario.work = Work::FixedWork(Lifespan { commands, ..Lifespan::default() });
        self
    }

    /// Replaces the phases before the rate search with a light load. They are meant for fast libraries and would
    /// overload a slow reference protocol.
    fn without_ramp(mut self) -> Experiment {
        let rate_per_s = 0.2e6 / self.settings[WORK.name];
        for phase in &mut self.scenario.phases {
            phase.rate_per_s = rate_per_s;
            phase.duration_s = 0.2;
            phase.ramp = None;
        }
        self
    }

    /// Returns the names of the measured quantities, for a progress line.
    pub(crate) fn quantity_names(&self) -> String {
        self.answers.iter().map(|answer| answer.quantity).collect::<Vec<_>>().join(", ")
    }

    /// Runs the experiment like any other job, with logs in `folder`. Returns no checks if it is interrupted.
    pub fn run(&self, folder: &Path) -> Result<Vec<AnswerCheck>, AccuracyError> {
        let mut job = job_of(Suite::default().get(self.protocol)?, &self.scenario, Limits::default());
        job.settings.clone_from(&self.settings);
        if let Some(path) = CodePath::named(&job.scenario.name) {
            return stoppable(None, || self.check_growth(path, &job)).unwrap_or(Ok(Vec::new()));
        }
        let mut result = complete(job.run(folder, &Progress::default()))?;
        // The driver's own 100 kB would hide a few bytes per command, so subtract a run with nothing planted.
        if let Some(answer) = self
            .answers
            .iter()
            .find(|answer| [metric::OWN_HEAP_BYTES, metric::SETTLED_HEAP_BYTES].contains(&answer.metric))
        {
            job.settings.clear();
            let floor = complete(job.run(folder, &Progress::default()))?;
            let floor = floor.metric(answer.metric).map_or(0.0, |floor| floor.value);
            result
                .metrics
                .iter_mut()
                .filter(|metric| metric.key == answer.metric)
                .for_each(|memory| memory.value -= floor);
        }
        Ok(if interrupt::requested() { Vec::new() } else { self.checks(&result) })
    }

    /// Checks the factor of the last step. It counts as missing if the verdict is wrong.
    fn check_growth(&self, path: &CodePath, job: &Job) -> Result<Vec<AnswerCheck>, AccuracyError> {
        let answer = self.answers[0];
        let grows = answer.truth.is_some_and(|(factor, _)| factor > TOLERATED_FACTOR);
        let growth = Growth::measure(path, &protocol_of(job))?.filter(|growth| growth.grows == grows);
        let measured = growth
            .and_then(|growth| Some(Number::of(&Metric::measured(answer.metric, growth.factor()?, None, 1))));
        Ok(vec![AnswerCheck { answer, measured, disturbed: Vec::new() }])
    }

    fn checks(&self, row: &ScenarioResult) -> Vec<AnswerCheck> {
        let of_cell = |key| Some(Number::of(row.exact.as_ref()?.cells.first()?.metric(key)?));
        let check = |&answer: &KnownAnswer| AnswerCheck {
            answer,
            measured: row.number(answer.metric).or_else(|| of_cell(answer.metric)),
            // A busy machine excuses no wrong size, but it may leave one unmeasured.
            disturbed: match row.metric(answer.metric) {
                Some(size) if size.unit == "bytes" => Vec::new(),
                _ => row.disturbed.clone(),
            },
        };
        self.answers.iter().map(check).collect()
    }
}

impl AnswerCheck {
    fn ratio(&self) -> Option<f64> {
        Some(self.measured.as_ref()?.metric.value / self.answer.truth?.0)
    }

    /// Compares the measured number with the true value.
    pub(crate) fn finding(&self) -> AccuracyFinding {
        let Some((truth, tolerance)) = self.answer.truth else { return AccuracyFinding::Holds };
        let is_value = self.measured.as_ref().is_some_and(|number| number.kind.is_value());
        let is_true_bound = self.measured.as_ref().is_some_and(|number| {
            let (lower, upper) = number.ends();
            !is_value && (lower..=upper).contains(&truth)
        });
        match self.ratio() {
            Some(ratio) if is_value && (ratio - 1.0).abs() <= tolerance => AccuracyFinding::Holds,
            _ if is_true_bound || !self.disturbed.is_empty() => AccuracyFinding::Marked,
            _ => AccuracyFinding::Wrong,
        }
    }

    fn row(&self) -> [String; 6] {
        let unit = self.measured.as_ref().map_or("1", |number| &number.metric.unit);
        let or_nothing = |text: Option<String>| text.unwrap_or_else(|| NOTHING.into());
        let mark = if self.disturbed.is_empty() { "" } else { " *" };
        let verdict = match (self.answer.truth, self.finding()) {
            (None, _) => "floor",
            (_, AccuracyFinding::Holds) => "holds",
            (_, AccuracyFinding::Marked) => "marked",
            (_, AccuracyFinding::Wrong) => "WRONG",
        };
        [
            self.answer.quantity.into(),
            or_nothing(self.answer.truth.map(|(truth, _)| self.answer.metric.quantity().text(truth, unit))),
            or_nothing(self.measured.as_ref().map(|number| number.value_text() + mark)),
            or_nothing(self.ratio().map(|ratio| format!("{ratio:.3}"))),
            or_nothing(self.answer.truth.map(|(_, tolerance)| format!("{:.0} %", 100.0 * tolerance))),
            verdict.into(),
        ]
    }
}

/// Formats all checks as a table, followed by their disturbances.
pub(crate) fn format_checks(checks: &[AnswerCheck]) -> String {
    let heads = ["quantity", "true", "measured", "measured ÷ true", "tolerance", "verdict"];
    let mut table = Table::new(&heads).right_aligned(&[1, 2, 3, 4]);
    table.add_rows(checks.iter().map(AnswerCheck::row));
    let mut lines = vec![table.compact().terminal()];
    for of_run in checks.chunk_by(|a, b| a.disturbed == b.disturbed) {
        let quantities = of_run.iter().map(|check| check.answer.quantity).collect::<Vec<_>>().join(", ");
        lines.extend(of_run[0].disturbed.iter().map(|reason| format!("* {quantities}: {reason}")));
    }
    lines.push(
        "Times include the instrument's floor, so a planted time near the floor is overestimated.".into(),
    );
    lines.join("\n")
}

#[cfg(test)]
mod tests;
