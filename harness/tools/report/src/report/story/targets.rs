//! Whether a protocol met what is asked of it: fast enough, with room on the machine, and without growing.

use consensus_bench_data::plan::Work;
use consensus_bench_data::results::{Better, Metric, NumberKind, Resource};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::Target;
use consensus_bench_data::summary::{SETTLED_MEMORY, UNSETTLED_GROWTH};
use consensus_bench_data::threshold::{Kept, kept};
use consensus_bench_table::{quantity, shows_numbers};

/// Share of the machine's CPU that the replicas may take, at most.
const CPU_AT_MOST: f64 = 0.8;
/// Commands after which a log has been compacted a few times: no system waits for more than 100,000 entries by default.
/// Until the first time, a log in memory grows like a leak.
const COMPACTED_AFTER: u64 = 300_000;

/// One target and what became of it.
#[derive(Clone, Debug, PartialEq)]
pub struct Held {
    /// What is asked: `p99 ≤ 100 ms`.
    pub target: String,
    /// Whether it was met; none when nothing measured it.
    pub met: Option<Kept>,
    /// What was measured and where.
    pub evidence: String,
}

/// All targets.
#[derive(Clone, Debug, PartialEq)]
pub struct Targets(pub [Held; 3]);

/// What one result says about a target.
struct Judged<'a> {
    met: Kept,
    /// Its limit, in the metric's unit; infinite where it has none.
    limit: f64,
    value: f64,
    better: Better,
    kind: NumberKind,
    result: &'a Row,
}

impl Targets {
    /// Looks at all results of one protocol. Loads that rise until something breaks, and faults, don't test
    /// a target: they are meant to break it.
    pub(crate) fn new(results: &[&Row]) -> Targets {
        let steady: Vec<&Row> = results
            .iter()
            .copied()
            .filter(|result| shows_numbers(result))
            .filter(|result| matches!(result.work, Work::Load | Work::Latency | Work::Resources))
            .filter(|result| result.scenario.phases.iter().all(|phase| phase.ramp.is_none()))
            .collect();
        Targets([latency(&steady), cpu(&steady), settled(results).unwrap_or_else(|| memory(&steady))])
    }
}

/// The worst verdict of those that measured a metric, each judged by itself; of equal ones the one that is nearest to
/// its limit, or farthest beyond it: the metric's better side says which way that is.
fn worst<'a>(
    steady: &[&'a Row],
    metric: &str,
    judge: impl Fn(&'a Row, &Metric) -> (Kept, f64),
) -> Option<Judged<'a>> {
    let judged = steady.iter().filter_map(|result| {
        let found = result.headline(metric).filter(|metric| metric.value.is_finite())?;
        let ((met, limit), number) = (judge(result, found), result.number_of(found));
        Some(Judged {
            met,
            limit,
            value: number.metric.value,
            better: found.better,
            kind: number.kind,
            result,
        })
    });
    let share = |one: &Judged| match one.better {
        Better::Higher => one.limit / one.value,
        _ if one.limit.is_finite() => one.value / one.limit,
        _ => one.value,
    };
    judged.max_by(|a, b| a.met.cmp(&b.met).then(share(a).total_cmp(&share(b))))
}

fn held(target: String, judged: Option<&Judged>, evidence: impl Fn(&Judged, &str) -> String) -> Held {
    let Some(judged) = judged else {
        return Held { target, met: None, evidence: "not measured in this run".into() };
    };
    let why = match judged.met {
        Kept::Unknown if !judged.result.disturbed.is_empty() => ", but something disturbed it",
        Kept::Unknown if judged.limit.is_infinite() => {
            ", which is too short to distinguish a leak from a log before its compaction"
        }
        Kept::Unknown => ", and the limit is within its interval",
        Kept::Yes | Kept::No => "",
    };
    let kind = match judged.kind {
        NumberKind::AtLeast => ", where requests timed out",
        NumberKind::Absent => ", from few samples",
        _ => "",
    };
    let evidence = evidence(judged, &judged.result.scenario.name) + kind + why;
    Held { target, met: Some(judged.met), evidence }
}

/// The target of a scenario is one: requests that are lost make the times of the others look good.
fn latency(steady: &[&Row]) -> Held {
    let p99 = worst(steady, "response_ns_p99", |result, metric| {
        let limit = result.scenario.target.response_p99_ms * 1e6;
        (kept(result, metric, f64::NEG_INFINITY, limit), limit)
    });
    let success = worst(steady, "success_ratio", |result, metric| {
        let least = result.scenario.target.success;
        (kept(result, metric, least, f64::INFINITY), least)
    });
    // Where both are alike the time is what people ask for first, unless failed requests explain it.
    let by_success = success.as_ref().is_some_and(|success| {
        p99.as_ref().is_none_or(|p99| success.met > p99.met || success.met == Kept::No)
    });
    let judged = if by_success { success } else { p99 };
    let Target { response_p99_ms, success } =
        judged.as_ref().map_or(Target::default(), |worst| worst.result.scenario.target);
    let target = format!("p99 ≤ {response_p99_ms} ms with {} success", quantity::share(success));
    held(target, judged.as_ref(), |worst, scenario| match by_success {
        true => format!("{} success in {scenario}", quantity::share(worst.value)),
        false => format!("{} in {scenario}", quantity::in_unit(worst.value, "ns")),
    })
}

fn cpu(steady: &[&Row]) -> Held {
    let judged = worst(steady, "cpu_cluster_share", |result, metric| {
        (kept(result, metric, f64::NEG_INFINITY, CPU_AT_MOST), CPU_AT_MOST)
    });
    held(format!("CPU ≤ {}", quantity::share(CPU_AT_MOST)), judged.as_ref(), |worst, scenario| {
        format!("the replicas use {} of the cores in {scenario}", quantity::share(worst.value))
    })
}

/// A long life has passed its compactions, unless its time limit ended it.
fn settled(results: &[&Row]) -> Option<Held> {
    let mut lives = results.iter().filter(|row| shows_numbers(row));
    let (row, level) = lives.find_map(|row| Some((row, row.number(SETTLED_MEMORY)?)))?;
    let (met, seen) = match row.metric(UNSETTLED_GROWTH) {
        None => (Kept::Yes, format!("it settles at {}", level.value_text())),
        Some(growth) => {
            let is_whole = row.record.life_planned.is_none() && row.safety.acknowledged >= COMPACTED_AFTER;
            let met = if is_whole { Kept::No } else { Kept::Unknown };
            (met, format!("it still grows by {} per command", quantity::in_unit(growth.value, "bytes")))
        }
    };
    Some(Held {
        target: "memory stable".into(),
        met: Some(met),
        evidence: format!("{seen} in {}", row.scenario.name),
    })
}

/// Growth and noise are distinguished where resources are judged.
fn memory(steady: &[&Row]) -> Held {
    let grows = |result: &Row| {
        let found = result.resources.iter().flat_map(|resources| &resources.bottlenecks);
        found.into_iter().any(|found| found.resource == Resource::Memory && found.unit == "bytes/s")
    };
    let judged = worst(steady, "memory_growth_bytes_per_s", |result, _| {
        let met = match (result.disturbed.is_empty(), grows(result)) {
            (false, _) => Kept::Unknown,
            (true, true) if result.safety.acknowledged < COMPACTED_AFTER => Kept::Unknown,
            (true, true) => Kept::No,
            (true, false) => Kept::Yes,
        };
        (met, f64::INFINITY)
    });
    held("memory stable".into(), judged.as_ref(), |worst, scenario| {
        format!("{} at most, in {scenario}", quantity::in_unit(worst.value, "bytes/s"))
    })
}
