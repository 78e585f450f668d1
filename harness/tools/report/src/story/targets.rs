//! Checks a protocol against three targets: latency, CPU headroom and stable memory.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Better, Metric, NumberKind, Resource, ScenarioResult};
use consensus_bench_data::scenario::{Target, Work};
use consensus_bench_data::threshold::{ThresholdOutcome, kept};
use consensus_bench_table::{quantity, shows_numbers};

/// The maximum share of the machine's CPU that the replicas may use.
const MAX_CPU_SHARE: f64 = 0.8;
/// The number of commands after which a log has been compacted a few times. By default, no system waits for more than
/// 100,000 entries. Before its first compaction, a log in memory grows like a leak.
const COMMANDS_UNTIL_COMPACTED: u64 = 300_000;

/// One target with its verdict.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CheckedTarget {
    /// The target's description, such as `p99 ≤ 100 ms`.
    pub target: String,
    /// Whether the target was met, or `None` if it was not measured.
    pub met: Option<ThresholdOutcome>,
    /// The measured value and its scenario.
    pub evidence: String,
}

/// The verdicts on latency, CPU and memory.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Targets(pub [CheckedTarget; 3]);

/// One result's verdict on a target.
struct TargetVerdict<'a> {
    met: ThresholdOutcome,
    /// The limit in the metric's unit, or infinity if there is none.
    limit: f64,
    value: f64,
    better: Better,
    kind: NumberKind,
    is_disturbed: bool,
    result: &'a ScenarioResult,
}

impl Targets {
    /// Checks all results of one protocol against the targets. Rising loads and faults are excluded, because they are
    /// meant to miss the targets.
    pub fn of(rows: &[&ScenarioResult]) -> Targets {
        let rows = &rows.iter().map(|row| &**row).collect::<Vec<_>>();
        let steady: Vec<&ScenarioResult> = rows
            .iter()
            .copied()
            .filter(|result| shows_numbers(result))
            .filter(|result| matches!(result.scenario.work, Work::Load | Work::Latency | Work::Resources))
            .filter(|result| result.scenario.phases.iter().all(|phase| phase.ramp.is_none()))
            .collect();
        Targets([
            check_latency(&steady),
            check_cpu(&steady),
            check_settled_memory(rows).unwrap_or_else(|| check_memory_growth(&steady)),
        ])
    }
}

/// Judges each row that measured `metric`, and returns the worst verdict. Among equal verdicts it returns the value
/// nearest to its limit or farthest beyond it, according to the metric's better direction.
fn worst_verdict<'a>(
    steady: &[&'a ScenarioResult],
    key: &Key,
    judge: impl Fn(&'a ScenarioResult, &Metric) -> (ThresholdOutcome, f64),
) -> Option<TargetVerdict<'a>> {
    let judged = steady.iter().filter_map(|result| {
        let found = result.headline(key).filter(|metric| metric.value.is_finite())?;
        let (met, limit) = judge(result, found);
        let number = result.number_of(found);
        Some(TargetVerdict {
            met,
            limit,
            value: number.metric.value,
            better: found.better,
            kind: number.kind,
            is_disturbed: number.is_disturbed,
            result,
        })
    });
    let share = |one: &TargetVerdict| match one.better {
        Better::Higher => one.limit / one.value,
        _ if one.limit.is_finite() => one.value / one.limit,
        _ => one.value,
    };
    judged.max_by(|a, b| a.met.cmp(&b.met).then(share(a).total_cmp(&share(b))))
}

fn to_held(
    target: String,
    judged: Option<&TargetVerdict>,
    evidence: impl Fn(&TargetVerdict, &str) -> String,
) -> CheckedTarget {
    let Some(judged) = judged else {
        return CheckedTarget { target, met: None, evidence: "not measured in this run".into() };
    };
    let why = match judged.met {
        ThresholdOutcome::Unknown if judged.is_disturbed => ", but the run was disturbed",
        ThresholdOutcome::Unknown if judged.limit.is_infinite() => {
            ", which is too short to distinguish a leak from an uncompacted log"
        }
        ThresholdOutcome::Unknown => ", and the limit is within its interval",
        ThresholdOutcome::Yes | ThresholdOutcome::No => "",
    };
    let kind = match judged.kind {
        NumberKind::AtLeast => ", where requests timed out",
        NumberKind::Absent => ", from few samples",
        _ => "",
    };
    let evidence = evidence(judged, &judged.result.scenario.name) + kind + why;
    CheckedTarget { target, met: Some(judged.met), evidence }
}

/// Checks the latency target. The p99 and the success ratio are judged together, because lost requests make the other
/// requests' times look better.
fn check_latency(steady: &[&ScenarioResult]) -> CheckedTarget {
    let p99 = worst_verdict(steady, metric::RESPONSE_NS_P99, |result, metric| {
        let limit = result.scenario.target.response_p99_ms * 1e6;
        (kept(result, metric, f64::NEG_INFINITY, limit), limit)
    });
    let success = worst_verdict(steady, metric::SUCCESS_RATIO, |result, metric| {
        let least = result.scenario.target.success;
        (kept(result, metric, least, f64::INFINITY), least)
    });
    // If both verdicts are equal, report the p99, unless failed requests explain it.
    let by_success = success.as_ref().is_some_and(|success| {
        p99.as_ref().is_none_or(|p99| success.met > p99.met || success.met == ThresholdOutcome::No)
    });
    let judged = if by_success { success } else { p99 };
    let Target { response_p99_ms, success } =
        judged.as_ref().map_or(Target::default(), |worst| worst.result.scenario.target);
    let target = format!("p99 ≤ {response_p99_ms} ms with {} success", quantity::share(success));
    to_held(target, judged.as_ref(), |worst, scenario| match by_success {
        true => format!("{} success in {scenario}", quantity::share(worst.value)),
        false => format!("{} in {scenario}", quantity::in_unit(worst.value, "ns")),
    })
}

fn check_cpu(steady: &[&ScenarioResult]) -> CheckedTarget {
    let judged = worst_verdict(steady, metric::CPU_CLUSTER_SHARE, |result, metric| {
        (kept(result, metric, f64::NEG_INFINITY, MAX_CPU_SHARE), MAX_CPU_SHARE)
    });
    to_held(format!("CPU ≤ {}", quantity::share(MAX_CPU_SHARE)), judged.as_ref(), |worst, scenario| {
        format!("the replicas use {} of the cores in {scenario}", quantity::share(worst.value))
    })
}

/// Judges memory by a long life, which has been through its compactions unless its time limit ended it.
fn check_settled_memory(rows: &[&ScenarioResult]) -> Option<CheckedTarget> {
    let mut lives = rows.iter().filter(|row| shows_numbers(row));
    let (row, level) = lives.find_map(|row| Some((row, row.number(metric::SETTLED_HEAP_BYTES)?)))?;
    let (met, seen) = match row.metric(metric::UNSETTLED_BYTES_PER_COMMIT) {
        None => (ThresholdOutcome::Yes, format!("it settles at {}", level.value_text())),
        Some(growth) => {
            let is_whole =
                row.record.life_planned.is_none() && row.safety.acknowledged >= COMMANDS_UNTIL_COMPACTED;
            let met = if is_whole { ThresholdOutcome::No } else { ThresholdOutcome::Unknown };
            (met, format!("it still grows by {} per command", quantity::in_unit(growth.value, "bytes")))
        }
    };
    Some(CheckedTarget {
        target: "memory stable".into(),
        met: Some(met),
        evidence: format!("{seen} in {}", row.scenario.name),
    })
}

/// Judges memory by its growth under a steady load. The search for bottlenecks has already distinguished growth from
/// noise.
fn check_memory_growth(steady: &[&ScenarioResult]) -> CheckedTarget {
    let grows = |row: &ScenarioResult| {
        let found = row.resources.iter().flat_map(|resources| &resources.bottlenecks);
        found.into_iter().any(|found| found.resource == Resource::Memory && found.unit == "bytes/s")
    };
    let judged = worst_verdict(steady, metric::MEMORY_GROWTH_BYTES_PER_S, |row, growth| {
        let met = match (row.number_of(growth).is_disturbed, grows(row)) {
            (true, _) => ThresholdOutcome::Unknown,
            (false, true) if row.safety.acknowledged < COMMANDS_UNTIL_COMPACTED => ThresholdOutcome::Unknown,
            (false, true) => ThresholdOutcome::No,
            (false, false) => ThresholdOutcome::Yes,
        };
        (met, f64::INFINITY)
    });
    to_held("memory stable".into(), judged.as_ref(), |worst, scenario| {
        format!("{} at most, in {scenario}", quantity::in_unit(worst.value, "bytes/s"))
    })
}
