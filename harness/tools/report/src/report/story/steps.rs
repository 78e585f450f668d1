//! The next steps for a protocol, which the summary and the page show below the table of families. Every step is
//! measured: it is either a location in the code with its cost, or a setting that a trial has confirmed.

use consensus_bench_advise::measured::{change_in_words, describe_hotspot, describe_trade_off, is_measured};
use consensus_bench_data::findings::LONG_LIFE;
use consensus_bench_data::metric;
use consensus_bench_data::output::with_own_command;
use consensus_bench_data::results::{Advice, Change, Recommendation, Status};
use consensus_bench_table::quantity;

use crate::report::material::Material;

/// The smallest confirmed gain that is worth a step.
const MIN_GAIN: f64 = 0.05;

/// Returns the best change of a setting, the best change of code, and a remedy for a long pause, the most promising
/// first.
pub fn next_steps<'a>(advice: Option<&'a Advice>, protocol: &str) -> Vec<&'a Recommendation> {
    let all = advice.into_iter().flat_map(|advice| &advice.recommendations);
    let mut steps: Vec<&Recommendation> = Vec::new();
    for one in all.filter(|one| one.protocol == protocol && is_worth_recommending(one)) {
        if steps.iter().all(|step| {
            (is_code_change(step), step.rule == LONG_LIFE) != (is_code_change(one), one.rule == LONG_LIFE)
        }) {
            steps.push(one);
        }
    }
    steps
}

fn is_worth_recommending(one: &Recommendation) -> bool {
    let is_small =
        matches!(&one.status, Status::Verified { effect, .. } if (effect.ratio - 1.0).abs() < MIN_GAIN);
    is_measured(one) && !is_small && !matches!(one.change, Change::Surroundings { .. })
}

fn is_code_change(one: &Recommendation) -> bool {
    matches!(one.change, Change::Code { .. })
}

/// Describes a step with its measured effect. Also returns the command that verifies a code change, if there is one.
pub fn step_in_words(material: &Material, step: &Recommendation) -> (String, Option<String>) {
    let change = change_in_words(step);
    if step.rule == LONG_LIFE {
        // `prove` does not run a long life.
        return (format!("{}, {change}", step.reason), None);
    }
    if is_code_change(step) {
        let words = describe_hotspot(step).unwrap_or_else(|| format!("{change} ({})", step.reason));
        return (words, prove_command(material, &step.protocol));
    }
    let outcome = describe_trade_off(step).map_or_else(String::new, |outcome| format!("; {outcome}"));
    (format!("{}, {change}{outcome}", describe_trial_load(material, step)), None)
}

/// Describes the load of a setting's trial. The measured gain and cost are valid only under that load.
fn describe_trial_load(material: &Material, step: &Recommendation) -> String {
    let Recommendation { protocol, scenario, .. } = step;
    if let Some(cell) = &step.cell {
        return format!("in {scenario} ({cell})");
    }
    // Trials of throughput use a closed loop.
    let throughput = metric::THROUGHPUT_PER_S.name();
    let is_open = matches!(&step.status, Status::Verified { effect, .. } if effect.metric != throughput);
    let row = material.results().find(|row| (&row.protocol, &row.plan.name) == (protocol, scenario));
    match row.filter(|_| is_open).and_then(|row| row.plan.phases.get(row.plan.measured_phase()?)) {
        Some(phase) => format!("at {}", quantity::in_unit(phase.rate_per_s, "1/s")),
        None => format!("in {scenario}"),
    }
}

/// Returns the `prove` command for a protocol, if it applies. It needs a Rust adapter that runs in virtual time and in
/// a closed loop, which excludes gossip.
fn prove_command(material: &Material, protocol: &str) -> Option<String> {
    let rows = || material.results().filter(|row| row.protocol == protocol);
    let is_refused = rows().any(|row| row.family == "gossip" || row.metric(metric::THROUGH_PIPE).is_some());
    (!is_refused && rows().any(|row| row.plan.work.is_virtual()))
        .then(|| with_own_command(format!("cargo consensus-bench prove --protocol {protocol}")))
}
