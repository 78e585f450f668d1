//! One run of a planted system, and the answers that its numbers must have.

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_compare::request::{BlockLoad, RowBlock};
use consensus_bench_compare::timings::measure_row_block;
use consensus_bench_data::metric::{self, Key, Quantity};
use consensus_bench_data::results::{Class, Metric, Number, NumberKind, Outcome, ScenarioResult};
use consensus_bench_data::scenario::{Scenario, Scenarios};
use consensus_bench_data::threshold::run_delay_warning;
use consensus_bench_exchange::import::{self, Options};
use consensus_bench_load::progress::Progress;
use consensus_bench_run::job::{Job, Limits};
use consensus_bench_run::runner::{RunError, complete};
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::workloads::growth::{Growth, TOLERATED_FACTOR};
use consensus_bench_run::workloads::{self, CodePath};
use consensus_bench_run::{LivePlan, isolated, live_real, live_virtual, simulation_spec};
use protocol_core::Tunable;

use super::answer::Answer;
use super::site::{Site, System};
use super::systems::{Systems, protocol_of};

/// One run with planted answers.
pub(crate) struct Experiment {
    pub(super) site: Site,
    /// The name of what is planted.
    pub(super) property: &'static str,
    /// The end of the name, if a site has several experiments with one property.
    pub(super) variant: &'static str,
    pub(super) protocol: &'static str,
    pub(super) settings: BTreeMap<String, f64>,
    pub(super) source: Source,
    pub(super) procedure: Procedure,
    pub(super) answers: Vec<Answer>,
    /// Whether it takes so long that only a complete check runs it.
    pub(super) is_slow: bool,
}

/// The origin of an experiment's scenario.
pub(super) enum Source {
    /// The keys of a `[[scenario]]` table, without its name.
    Keys(String),
    /// The workload with this name.
    Workload(&'static str),
}

/// The way in which an experiment gets its numbers.
pub(super) enum Procedure {
    /// It runs a job, and reads the row.
    Row,
    /// The same with threads that never spin, whose CPU time would be part of the process's.
    SleepingRow,
    /// The same for a job that loses writes against its guarantee. The row must be unsafe.
    UnsafeRow,
    /// It measures a workload at each of its sizes, and reads the factor of the last step.
    Growth,
    /// It runs the tuner's intervals, and reads the middle one.
    Intervals(LivePlan),
    Block(BlockLoad),
    /// It imports this history of operations.
    Import(String),
}

/// The numbers of an experiment.
pub(super) enum Measured {
    Row(Box<ScenarioResult>),
    Numbers { numbers: Vec<Number>, disturbed: Option<String> },
}

impl Experiment {
    /// Creates an experiment that runs a scenario with these keys, and has no settings or answers yet.
    pub(super) fn new(site: Site, property: &'static str, scenario: String) -> Experiment {
        Experiment {
            site,
            property,
            variant: "",
            protocol: protocol_of(site.system),
            settings: BTreeMap::new(),
            source: Source::Keys(scenario),
            procedure: Procedure::Row,
            answers: Vec::new(),
            is_slow: false,
        }
    }

    pub(super) fn planting(mut self, settings: impl IntoIterator<Item = (Tunable, f64)>) -> Experiment {
        for (tunable, value) in settings {
            // A server takes only whole milliseconds.
            let is_whole = self.site.system == System::Server && tunable.unit() == "ms";
            self.settings.insert(tunable.name.into(), if is_whole { value.round() } else { value });
        }
        self
    }

    pub(super) fn expecting(mut self, answers: impl IntoIterator<Item = Answer>) -> Experiment {
        self.answers.extend(answers);
        self
    }

    pub(super) fn by(self, procedure: Procedure) -> Experiment {
        Experiment { procedure, ..self }
    }

    pub(super) fn slow(self) -> Experiment {
        Experiment { is_slow: true, ..self }
    }

    /// Returns the name, such as `real/fixed_work/server/tail`.
    pub(crate) fn name(&self) -> String {
        format!("{}/{}{}", self.site, self.property, self.variant)
    }

    pub(super) fn scenario(&self) -> Result<Scenario, RunError> {
        const NAME: &str = "planted";
        match &self.source {
            Source::Keys(keys) => {
                let file = format!("[[scenario]]\nname = \"{NAME}\"\narrivals = \"constant\"\n{keys}");
                Scenarios::parse(&self.name(), &file)
                    .and_then(|scenarios| scenarios.take(NAME))
                    .map_err(failed)
            }
            Source::Workload(name) => Ok(workload(name)?.scenario()),
        }
    }

    pub(super) fn measure(&self, systems: &Systems) -> Result<Measured, RunError> {
        let known = systems.suite.get(self.protocol).map_err(failed)?;
        let registration = Registration { settings: self.settings.clone(), ..known.clone() };
        let scenario = self.scenario()?;
        let job = job_of(&registration, &scenario, Limits::default());
        let folder = systems.folder();
        let progress = &Progress::default();

        let row = match &self.procedure {
            Procedure::Row => complete(job.run(folder, progress))?,
            Procedure::SleepingRow => complete(job.run_sleeping(folder, progress))?,
            Procedure::UnsafeRow => require_unsafe(job.run(folder, progress))?,
            Procedure::Growth => return self.measure_growth(&job),
            Procedure::Intervals(plan) => return self.measure_intervals(&job, plan, folder),
            Procedure::Block(load) => return self.measure_block(systems, scenario, *load),
            Procedure::Import(history) => return import_history(history),
        };
        Ok(Measured::Row(Box::new(row)))
    }

    fn measure_growth(&self, job: &Job) -> Result<Measured, RunError> {
        let growth = Growth::measure(workload(&job.scenario.name)?, &workloads::protocol_of(job))?;
        let growth = growth.ok_or_else(|| failed("the workload has no sizes"))?;

        let mut factors = self.answers.iter().filter_map(|answer| answer.truth.value());
        if growth.grows != factors.any(|factor| factor > TOLERATED_FACTOR) {
            return Err(failed(if growth.grows { "growth was found" } else { "no growth was found" }));
        }
        Ok(Measured::of(growth.factor().map(|factor| (metric::AGEING_FACTOR, factor)), None))
    }

    fn measure_intervals(&self, job: &Job, plan: &LivePlan, folder: &Path) -> Result<Measured, RunError> {
        let value = plan.start;
        let record = if self.site.is_real() {
            live_real(job, plan, folder, move |_| value)?
        } else {
            let spec = simulation_spec(job, "lan", job.scenario.replicas, job.scenario.seed)?;
            isolated(&*job.protocol, || live_virtual(job, &spec, plan, |_| value))?
        };

        let middle =
            record.steps.get(record.steps.len() / 2).ok_or_else(|| failed("no interval ended"))?.interval;
        let values = [
            (metric::THROUGHPUT_PER_S, middle.throughput_per_s),
            (metric::SUCCESS_RATIO, middle.success),
            (metric::RESPONSE_NS_P50, middle.response_ns_p50),
            (metric::RESPONSE_NS_P99, middle.response_ns_p99),
        ];
        Ok(Measured::of(values, record.disturbed))
    }

    /// Measures a block, and reads it as the program that asked for it would.
    fn measure_block(
        &self,
        systems: &Systems,
        cluster: Scenario,
        load: BlockLoad,
    ) -> Result<Measured, RunError> {
        let block = RowBlock {
            protocol: self.protocol.into(),
            settings: self.settings.clone(),
            cluster,
            load,
            burn: 0,
        };
        let readings = serde_json::to_value(measure_row_block(&systems.suite, &block)?).map_err(failed)?;

        // A block has zeros for what its load does not measure.
        let values = metric::PHASES.iter().chain(metric::FAULTS).filter_map(|key| {
            let value = readings[key.name()].as_f64().filter(|value| *value != 0.0)?;
            Some((*key, value))
        });
        let waited = readings["run_delay"].as_f64().and_then(run_delay_warning);
        Ok(Measured::of(values, waited))
    }
}

impl Measured {
    fn of(values: impl IntoIterator<Item = (&'static Key, f64)>, disturbed: Option<String>) -> Measured {
        Measured::Numbers {
            numbers: values.into_iter().map(|(key, value)| plain(key, value)).collect(),
            disturbed,
        }
    }

    /// Returns a number as tables show it.
    pub(super) fn number(&self, key: &Key) -> Option<Number> {
        match self {
            // An unsafe row has no metrics, but says how many commands were lost.
            Measured::Row(row) if row.outcome == Outcome::Unsafe && key == metric::COMMANDS_LOST => {
                Some(plain(key, row.commands_lost()? as f64))
            }
            Measured::Row(row) => row.number(key),
            Measured::Numbers { numbers, .. } => {
                numbers.iter().find(|number| number.metric.key == key).cloned()
            }
        }
    }

    /// Returns the quantities of all numbers.
    pub(super) fn quantities(&self) -> Vec<&'static Quantity> {
        match self {
            Measured::Row(row) => row.metrics.iter().map(|metric| metric.key.quantity()).collect(),
            Measured::Numbers { numbers, .. } => {
                numbers.iter().map(|number| number.metric.key.quantity()).collect()
            }
        }
    }

    /// Returns the reasons why times are unreliable.
    pub(super) fn disturbances(&self) -> Vec<String> {
        match self {
            Measured::Row(row) => row.disturbed.clone(),
            Measured::Numbers { disturbed, .. } => disturbed.iter().cloned().collect(),
        }
    }

    /// Returns whether a disturbance may have changed a number, or have left it unmeasured.
    pub(super) fn is_disturbed_in(&self, number: Option<&Number>) -> bool {
        match (self, number) {
            // A system that gets no core really does less than its planted work.
            (Measured::Row(_), Some(number)) if number.metric.class != Class::Cpu => number.is_disturbed,
            _ => !self.disturbances().is_empty(),
        }
    }
}

fn require_unsafe(row: ScenarioResult) -> Result<ScenarioResult, RunError> {
    if row.outcome == Outcome::Unsafe {
        return Ok(row);
    }
    complete(row)?;
    Err(failed("the lost writes were no violation"))
}

fn import_history(history: &str) -> Result<Measured, RunError> {
    let imported = import::parse(Path::new("planted.json"), history, &Options::default()).map_err(failed)?;
    let row = imported.rows.first().ok_or_else(|| failed("the import has no row"))?;

    let mut numbers = Vec::new();
    numbers.extend(row.per_s.map(|per_s| plain(metric::THROUGHPUT_PER_S, per_s)));
    numbers.extend(row.success.map(|success| plain(metric::SUCCESS_RATIO, success)));
    for (key, quantile) in metric::RESPONSE_PERCENTILES {
        for &(percent, ns) in row.ns.iter().filter(|(percent, _)| (percent / 100.0 - quantile).abs() < 1e-6) {
            let kind = if row.is_bound(percent) { NumberKind::AtLeast } else { NumberKind::Measured };
            numbers.push(Number { kind, ..plain(key, ns) });
        }
    }
    Ok(Measured::Numbers { numbers, disturbed: None })
}

fn plain(key: &Key, value: f64) -> Number {
    Number::of(&Metric::measured(key, value, None, 1))
}

fn workload(name: &str) -> Result<&'static CodePath, RunError> {
    CodePath::named(name).ok_or_else(|| failed(format!("there is no workload `{name}`")))
}

fn failed(reason: impl ToString) -> RunError {
    RunError::Failed(reason.to_string())
}
