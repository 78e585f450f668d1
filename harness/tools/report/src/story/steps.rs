//! The next step for a protocol, which the summary and the page show below the table of families. Every step is
//! measured: it is either a location in the code with its cost, or a setting of the library that a trial has confirmed.

use consensus_bench_advise::growth_advice::is_growth;
use consensus_bench_advise::measured::{
    change_in_words, cpu_share, describe_hotspot, describe_trade_off, is_measured, is_own_setting,
};
use consensus_bench_data::metric;
use consensus_bench_data::results::System;
use consensus_bench_data::results::{Advice, Change, Recommendation, Status};
use consensus_bench_process::output::with_own_command;
use consensus_bench_run::bottlenecks::LONG_LIFE;
use consensus_bench_table::quantity;

use super::truncate;
use crate::material::Material;

/// The smallest confirmed gain that is worth a step.
const MIN_GAIN: f64 = 0.05;
/// The maximum length of a step, which leaves room for the protocol's name on its line.
const MAX_STEP_CHARS: usize = 105;

/// Returns the most promising step for a protocol, if there is one.
pub(crate) fn next_steps<'a>(advice: Option<&'a Advice>, protocol: &str) -> Vec<&'a Recommendation> {
    let mut all = advice.into_iter().flat_map(|advice| &advice.recommendations);
    Vec::from_iter(all.find(|one| one.protocol == protocol && is_worth_recommending(one)))
}

fn is_worth_recommending(one: &Recommendation) -> bool {
    let is_small =
        matches!(&one.status, Status::Verified { effect, .. } if (effect.ratio - 1.0).abs() < MIN_GAIN);
    is_measured(one)
        && !is_small
        && !is_own_setting(one)
        && !matches!(one.change, Change::Surroundings { .. })
}

/// Describes a step with its measured effect, in at most 105 characters. Also returns the command that verifies a code
/// change, if there is one.
pub(crate) fn step_in_words(material: &Material, step: &Recommendation) -> (String, Option<String>) {
    let change = change_in_words(step);
    let reason = &step.reason;
    let Change::Code { place, .. } = &step.change else {
        let load = describe_trial_load(material, step);
        let outcome = describe_trade_off(step).map_or_else(String::new, |outcome| format!("; {outcome}"));
        return (first_that_fits([format!("{load}, {change}{outcome}"), change + &outcome]), None);
    };
    if step.rule == LONG_LIFE {
        // `prove` does not run a long life.
        return (first_that_fits([format!("{reason}, {change}"), format!("{reason}, in {place}")]), None);
    }
    let words = match describe_hotspot(step).zip(cpu_share(step)) {
        Some((in_full, share)) => {
            let takes = |place: &str| format!("{place} takes {:.0} % of the CPU time", 100.0 * share);
            first_that_fits([in_full, takes(place), takes(place.rsplit('/').next().unwrap_or(place))])
        }
        None if is_growth(step) => first_that_fits([
            format!("{place}: {reason}"),
            format!("the cost of {place} grows with the size of {}", step.scenario),
        ]),
        None => first_that_fits([format!("{change} ({reason})"), change]),
    };
    (words, prove_command(material, &step.protocol))
}

/// Returns the first wording that fits a step's line, or else the beginning of the last.
fn first_that_fits<const N: usize>(wordings: [String; N]) -> String {
    let fitting = wordings.iter().find(|words| words.chars().count() <= MAX_STEP_CHARS);
    truncate(fitting.unwrap_or(&wordings[N - 1]), MAX_STEP_CHARS)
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
    let row = material.results().find(|row| (&row.protocol, &row.scenario.name) == (protocol, scenario));
    match row.filter(|_| is_open).and_then(|row| row.scenario.constant_rate_per_s()) {
        Some(rate_per_s) => format!("at {}", quantity::in_unit(rate_per_s, "1/s")),
        None => format!("in {scenario}"),
    }
}

/// Returns the `prove` command for a protocol, if it applies. It needs a Rust adapter that runs in virtual time and in
/// a closed loop, which excludes gossip.
fn prove_command(material: &Material, protocol: &str) -> Option<String> {
    let rows = || material.results().filter(|row| row.protocol == protocol);
    let is_refused = rows().any(|row| row.family == "gossip" || row.system == System::Program);
    (!is_refused && rows().any(|row| row.scenario.work.is_virtual()))
        .then(|| with_own_command(format!("cargo consensus-bench prove --protocol {protocol}")))
}
