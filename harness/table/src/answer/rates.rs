//! The answers of a rising load and of the search for the highest rate: four rates, and every step that led to them.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{CurvePoint, Interval, Metric, Number, SERVED_SHARE, ScenarioResult};
use consensus_bench_data::summary::cpu_at;
use consensus_bench_run::measure::meets_target;

use super::command::run_command;
use super::grid::{Case, Grid};
use super::loads::{
    describe_target, measured_phase_details, offered_rate_column, per_commit, response_times,
};
use super::{Answer, NamedRows};
use crate::column::{Column, Shown};
use crate::quantity::{self, in_unit};
use crate::rates::{latency_targets, limit_of_search, sustained_text};

const STEP_HEADS: [&str; 6] = ["committed", "success", "p50", "p99", "target", "CPU/commit"];
const STEP_LEGEND: &str = "Committed counts the answers that arrived during a step. The success and the times are those of the requests that were due in it. A step also misses the target if its queue grows.";
/// A young cluster counts as faster if short probes held this multiple of the sustained rate.
const YOUNG_FACTOR: f64 = 1.2;

/// Returns the answer of a load that rises in steps.
pub(super) fn ramp(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let sustainable = |row: &ScenarioResult| {
        best_step(row, |step| step.was_sent() && meets_target(step, &row.scenario.target))
    };
    let columns = [
        Column::number("sustainable", sustainable),
        Column::number("optimal", |row| best_step(row, |step| step.pace() >= row.scenario.target.success)),
        Column::number("maximum", ScenarioResult::reached_rate),
        average_column(),
        offered_rate_column(),
    ];
    let step_s = steps(first).next().map(|step| format!(" of {}", in_unit(step.duration_s * 1e9, "ns")));
    let definitions = format!(
        "Sustainable is the best step{} that met {}; the scenario `throughput` tests whether such a rate lasts. {}",
        step_s.unwrap_or_default(),
        describe_target(first),
        define_other_rates(first)
    );
    let remedies = named.shown.iter().filter_map(|row| higher_rate_remedy(named, row));
    let rates =
        Grid::of_rows("Commits per second", named, &columns).with_findings(remedies.chain([definitions]));
    let cases = named.shown.iter().flat_map(|row| steps(row).map(|step| ramp_case(row, step)));
    let steps = Grid::listed("Each step of the ramp", named, &["offered"], &STEP_HEADS, cases);
    Answer {
        about: "a load that rises for as long as requests succeed".into(),
        grids: [vec![rates, steps.with_findings([STEP_LEGEND.into()])], measured_phase_details(named)]
            .concat(),
        notes: Vec::new(),
    }
}

/// Returns the answer of a search for the highest rate.
pub(super) fn search(first: &ScenarioResult, named: &NamedRows) -> Answer {
    let has_ramp = measured_ramp(first).is_some();
    let columns = [
        Column::new("sustainable", |row: &ScenarioResult| {
            let rate = Shown::from(row.number(metric::SUSTAINABLE_PER_S)?);
            Some(Shown { value: sustained_text(row)?, bounds: None, ..rate })
        }),
        Column::below_caption(metric::OPTIMAL_PER_S),
        Column::below_caption(metric::MAXIMUM_PER_S),
    ];
    let columns = columns.into_iter().chain((has_ramp || named.is_detailed()).then(average_column));
    let columns: Vec<_> = columns.chain([Column::metric(metric::SATURATED_CPU_NS_PER_COMMIT)]).collect();
    let definitions = format!(
        "Sustainable is the highest rate that kept p99 ≤ {} with {} success and no growing queue. {} CPU time is that of \
         all replicas at saturation.",
        latency_targets(named.shown.iter().copied()).unwrap_or_default(),
        quantity::share(first.scenario.target.success),
        define_other_rates(first)
    );
    let limits =
        named.shown.iter().filter_map(|row| Some(format!("{}: {}.", named.name(row), describe_limit(row)?)));
    let mut grids =
        vec![Grid::of_rows("Commits per second", named, &columns).with_findings(limits.chain([definitions]))];
    if !has_ramp {
        grids.push(response_times("Response times under the constant load", named));
    }
    let cases = named.shown.iter().flat_map(|row| search_cases(row, named));
    let steps = Grid::listed("Each rate that was offered", named, &["offered", "step"], &STEP_HEADS, cases);
    let caveat = "The ramp and the short probes miss pauses that are rarer or come later. A long probe ends once it can't \
                  meet the target.";
    grids.push(steps.with_findings([format!("{STEP_LEGEND} {caveat}")]));
    grids.extend(if has_ramp { measured_phase_details(named) } else { named.details([per_commit(named)]) });
    Answer { about: "the highest rate that meets the latency target".into(), grids, notes: Vec::new() }
}

fn define_other_rates(first: &ScenarioResult) -> String {
    let average = if measured_ramp(first).is_some() { " The average is that of the whole ramp." } else { "" };
    let success = quantity::share(first.scenario.target.success);
    format!(
        "Optimal is the best step that committed {success} of its load, however slowly, and the maximum the best of all.{average}"
    )
}

/// Returns the ratio of the last rate to the first of a row's measured phase, or `None` if its load is constant.
fn measured_ramp(row: &ScenarioResult) -> Option<f64> {
    let phase = row.scenario.measured_ramp()?;
    phase.ramp.map(|_| (phase.last_rate_per_s() / phase.rate_per_s).max(1.0))
}

/// Returns the steps of a row's ramp, which has none under a constant load.
fn steps(row: &ScenarioResult) -> impl Iterator<Item = &Interval> {
    let has_ramp = row.scenario.measured_ramp().is_some();
    row.measured_intervals().filter(move |_| has_ramp)
}

fn average_column() -> Column {
    Column::new("average", |row: &ScenarioResult| row.metric(metric::THROUGHPUT_PER_S).map(Shown::metric))
}

/// Returns the highest commit rate among the steps that meet a condition. If that is the rate that the ramp reached, it
/// is a bound whenever that one is.
fn best_step(row: &ScenarioResult, condition: impl Fn(&Interval) -> bool) -> Option<Number> {
    let per_s = steps(row).filter(|step| condition(step)).map(Interval::committed_per_s).reduce(f64::max)?;
    let reached = row.reached_rate().filter(|reached| reached.metric.value == per_s);
    Some(reached.unwrap_or_else(|| Number::of(&Metric::measured(metric::MAXIMUM_PER_S, per_s, None, 1))))
}

/// Names the rate from which the ramp would pass the limit of a row that it did not reach.
fn higher_rate_remedy(named: &NamedRows, row: &ScenarioResult) -> Option<String> {
    let span = measured_ramp(row).filter(|_| row.ramp_ended_early())?;
    let reached_per_s = row.reached_rate()?.metric.value;
    let capacity = row.metric(metric::ESTIMATED_CAPACITY_PER_S).filter(|found| found.value > reached_per_s);
    let remedy = match capacity {
        Some(capacity) => {
            let start_per_s = capacity.value / span.sqrt();
            let unit = 10f64.powf((start_per_s.log10().floor() - 1.0).max(0.0));
            format!(
                "a short probe puts it near {}, so add `--rate {}` to {}",
                in_unit(capacity.value, "1/s"),
                (start_per_s / unit).round() * unit,
                run_command(named, &["--rate", "--speed"])
            )
        }
        None => format!(
            "add `--rate {}` to {} to go on from there",
            reached_per_s.ceil(),
            run_command(named, &["--rate", "--speed"])
        ),
    };
    Some(format!("{} did not reach its limit: {remedy}.", named.name(row)))
}

/// Describes what keeps a row from sustaining a higher rate.
fn describe_limit(row: &ScenarioResult) -> Option<String> {
    let found = row.throughput.as_ref()?;
    if let Some(why) = limit_of_search(row) {
        return Some(format!("it may sustain more ({why})"));
    }
    let point = found.curve.iter().find(|point| Some(point.offered_per_s) == found.knee.broke_at_per_s)?;
    let miss = if point.success < found.knee.target_success {
        format!("only {} of the requests succeeded", quantity::share(point.success))
    } else if point.p99_ns as f64 > found.knee.target_p99_ms * 1e6 {
        format!("p99 rose to {}", in_unit(point.p99_ns as f64, "ns"))
    } else {
        "its queue kept growing".into()
    };
    let young =
        row.number(metric::YOUNG_SUSTAINABLE_PER_S).filter(Number::is_usable).map(|young| young.metric);
    let young =
        young.filter(|young| young.value >= YOUNG_FACTOR * found.knee.sustainable_per_s.unwrap_or(0.0));
    let aged = young.map(|young| {
        format!(
            ". Short probes held {}, so what limits it takes time to appear; the scenario `long_life` finds pauses and ageing",
            in_unit(young.value, "1/s")
        )
    });
    Some(format!("at {} {miss}{}", in_unit(point.offered_per_s, "1/s"), aged.unwrap_or_default()))
}

/// Returns the steps of the ramp and the probes of the search, by ascending rate.
fn search_cases<'a>(row: &'a ScenarioResult, named: &NamedRows) -> Vec<Case<'a>> {
    let of_ramp = steps(row).map(|step| (step.offered_per_s, "ramp", ramp_case(row, step)));
    let curve = row.throughput.iter().flat_map(|found| &found.curve);
    let of_search = curve.map(|point| {
        let cpu_ns = cpu_at(row, point).filter(|_| named.is_detailed());
        (
            point.offered_per_s,
            if point.confirming { "long probe" } else { "probe" },
            probe_case(row, point, point.backlog_grew(), cpu_ns),
        )
    });
    let mut cases: Vec<_> = of_ramp.chain(of_search).collect();
    cases.sort_by(|a, b| a.0.total_cmp(&b.0));
    cases.iter_mut().for_each(|(_, source, case)| case.keys.push(source.to_string()));
    cases.into_iter().map(|(.., case)| case).collect()
}

fn ramp_case<'a>(row: &'a ScenarioResult, step: &Interval) -> Case<'a> {
    let point = CurvePoint {
        offered_per_s: step.offered_per_s,
        achieved_per_s: step.committed_per_s(),
        success: step.success(),
        p50_ns: step.p50_ns,
        p99_ns: step.p99_ns,
        held: meets_target(step, &row.scenario.target),
        generator_kept_up: step.was_sent(),
        confirming: false,
    };
    // The number of a step's requests is random, so only a clear shortfall shows a backlog.
    let backlog_grew = !point.held && step.pace() < SERVED_SHARE * point.success;
    probe_case(row, &point, backlog_grew, None)
}

fn probe_case<'a>(
    row: &'a ScenarioResult,
    point: &CurvePoint,
    backlog_grew: bool,
    cpu_ns: Option<f64>,
) -> Case<'a> {
    let time = |key: &Key, ns: u64| {
        let metric = Metric::measured(key, ns as f64, None, 1);
        Some(Shown::from(row.number_in_step(&metric, Some(point.success), backlog_grew))).filter(|_| ns > 0)
    };
    let verdict = match point {
        CurvePoint { generator_kept_up: false, .. } => "not sent",
        CurvePoint { held: false, .. } => "missed",
        _ => "met",
    };
    let cells = vec![
        Some(Shown::in_unit(point.achieved_per_s, "1/s")),
        Some(Shown::text(quantity::share(point.success)).standing_for(metric::SUCCESS_RATIO))
            .filter(|_| !point.success.is_nan()),
        time(metric::RESPONSE_NS_P50, point.p50_ns),
        time(metric::RESPONSE_NS_P99, point.p99_ns),
        Some(Shown::text(verdict)),
        cpu_ns.map(|ns| Shown::in_unit(ns, "ns")),
    ];
    Case { row, keys: vec![in_unit(point.offered_per_s, "1/s")], cells }
}
