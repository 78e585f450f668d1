//! The next steps of a protocol, which the summary and the page show below the table of families.

use consensus_bench_data::advice::{GENERATOR_LIMITED, UNBATCHED};
use consensus_bench_data::output::with_own_command;
use consensus_bench_data::results::{Change, Recommendation, Status};
use consensus_bench_profile::ProfiledLoad;

use crate::report::material::Material;

/// The best change of a setting, and the best one of code, the more promising one first.
pub(super) fn steps_of<'a>(material: &'a Material, protocol: &str) -> Vec<&'a Recommendation> {
    let mut steps: Vec<&Recommendation> = Vec::new();
    for one in material.advice.iter().flat_map(|advice| &advice.recommendations) {
        let is_code = |one: &Recommendation| matches!(one.change, Change::Code { .. });
        let is_open = !matches!(one.status, Status::Refuted { .. } | Status::Refused { .. });
        let is_step = is_open && one.rule != GENERATOR_LIMITED && one.expected.is_some();
        if one.protocol == protocol && is_step && steps.iter().all(|step| is_code(step) != is_code(one)) {
            steps.push(one);
        }
    }
    steps
}

/// What to change, what that should gain, and the command that tests it.
pub fn step_in_words(material: &Material, step: &Recommendation) -> (String, Option<String>) {
    let protocol = &step.protocol;
    let (change, command) = match &step.change {
        Change::Setting { name, to, .. } => {
            let others = step.with.iter().map(|(name, to)| format!(", {name}={to}"));
            let price = if step.rule == UNBATCHED { " (responses wait for it)" } else { "" };
            let change = format!("set {name}={to}{}{price}", String::from_iter(others));
            (change, Some(format!("recommend --protocol {protocol} --verify=1")))
        }
        Change::Code { place, .. } => (format!("optimise {place}"), Some(command_for_code(material, step))),
        Change::Surroundings { action } => (action.clone(), None),
    };
    let gain = step.expected.as_ref().map_or_else(String::new, |effect| {
        let [least, most] =
            if effect.ratio < 1.0 { [effect.upper, effect.lower] } else { [effect.lower, effect.upper] }
                .map(|ratio| 100.0 * (ratio - 1.0).abs());
        let direction = if effect.ratio < 1.0 { "less" } else { "more" };
        format!(": {least:.0} to {most:.0} % {direction} {}", metric_in_words(&effect.metric))
    });
    (change + &gain, command.map(|command| with_own_command(format!("cargo consensus-bench {command}"))))
}

/// A proof needs a closed loop. Gossip has none, so its profile is taken again.
fn command_for_code(
    material: &Material,
    Recommendation { protocol, scenario, .. }: &Recommendation,
) -> String {
    let mut profiled = material.profiles.iter().map(|one| &one.profile.attribution.profiled);
    match profiled.find(|one| one.protocol == *protocol).map(|one| one.load) {
        Some(ProfiledLoad::Open { rate_per_s }) => {
            format!("profile {scenario} {protocol} --rate {rate_per_s}")
        }
        _ => format!("prove --protocol {protocol}"),
    }
}

fn metric_in_words(metric: &str) -> String {
    match metric {
        "cpu_ns_per_commit" => "CPU time".into(),
        "throughput_per_s" => "throughput".into(),
        "response_ns_p50" => "response time".into(),
        "recovery_ns" => "outage".into(),
        other => format!("in {}", other.replace('_', " ")),
    }
}
