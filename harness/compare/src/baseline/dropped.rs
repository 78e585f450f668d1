//! Names the scenarios and protocols that only the base has, because no comparison shows that they are gone.

use std::collections::BTreeSet;

use crate::benchmark::is_standard;
use crate::findings::Findings;
use consensus_bench_data::escape::as_typed;
use consensus_bench_data::results::{NO_OP, ScenarioResult};
use consensus_bench_data::scenario::{Scenarios, usual_profile};
use consensus_bench_process::output::with_own_command;

use super::options::RerunOptions;
use super::sides::RecordedSide;

/// Returns a note on what only the base has. What this program could have run is left out, because it was not asked for.
pub(crate) fn note(
    [base, head]: [RecordedSide<'_>; 2],
    found: &Findings,
    options: &RerunOptions<'_>,
) -> Option<String> {
    let is_running = head.reference.is_none();
    let built_in = Scenarios::of_profile(usual_profile()).map(|plans| plans.all).unwrap_or_default();
    let has_scenario = |row: &ScenarioResult| {
        head.recorded.rows().any(|one| one.row.scenario.name == row.scenario.name)
            || found.iter().any(|one| one.row.benchmark() == row.scenario.name)
            || is_running
                && (is_standard(&row.scenario)
                    || built_in.iter().any(|scenario| scenario.name == row.scenario.name))
    };
    let has_protocol = |name: &str| {
        head.recorded.rows().any(|one| plain_name(&one.row.protocol) == name)
            || name == NO_OP
            || is_running && (options.known)(name).is_some()
    };
    let mut scenarios = BTreeSet::new();
    let mut protocols = BTreeSet::new();
    for row in base.recorded.rows().map(|one| one.row) {
        scenarios.extend(Some(row.scenario.name.as_str()).filter(|_| !has_scenario(row)));
        protocols.extend(Some(plain_name(&row.protocol)).filter(|name| !has_protocol(name)));
    }
    let listed = |(kind, names): (&str, BTreeSet<&str>)| {
        let plural = if names.len() > 1 { "s" } else { "" };
        (!names.is_empty())
            .then(|| format!("the {kind}{plural} {}", names.into_iter().collect::<Vec<_>>().join(", ")))
    };
    let parts: Vec<String> =
        [("protocol", protocols), ("scenario", scenarios)].into_iter().filter_map(listed).collect();
    let remedy = match is_running {
        true => format!(
            " If they were removed for good, run `cargo consensus-bench baseline rm {}`, and save the baseline again.",
            as_typed(&base.recorded.name)
        ),
        false => String::new(),
    };
    (!parts.is_empty()).then(|| {
        with_own_command(format!(
            "Not compared, because only the base has them: {}.{remedy}",
            parts.join("; ")
        ))
    })
}

/// Returns a protocol's name without its read mode, its variant and its place.
fn plain_name(protocol: &str) -> &str {
    protocol.split([':', '+', '@']).next().unwrap_or(protocol)
}
