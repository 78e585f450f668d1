//! The overview, which answers the main questions for one protocol of each family. It omits measurements that another
//! scenario or the gate's exact tier already covers.

use consensus_bench_compare::benchmark::commit;
use consensus_bench_process::caller::variable;
use consensus_bench_run::settle::shorten::for_overview;
use consensus_bench_run::suite::Suite;
use protocol_core::Family;

use super::args::{BenchArgs, is_started_as_test};
use super::environment::{FILE_VARIABLE, chosen_protocols, configured_scenarios, has_quick_loads};
use super::matching::all_scenarios;
use super::target::{BenchTarget, OVERVIEW};
use super::target_scenario::{ClosedLoopMode, SetupError, TargetScenario, selects_whole};

/// The client counts that Criterion times. Fixed work measures more clients.
const COMMIT_CLIENTS: [usize; 2] = [1, 64];
/// The scenarios that have a table of their own, and run first.
const SCENARIOS_WITH_TABLES: [&str; 5] = ["cost", "wan", "long_life", "scalability", "stress"];
/// The scenarios that only the summary and the report show.
const SUMMARISED_SCENARIOS: [&str; 5] =
    ["virtual_byzantine", "low_load", "fixed_work", "fixed_work_wal", "fault_tolerance"];

/// Returns the overview of the chosen protocols. Returns all scenarios instead if the filter selects individual
/// scenarios.
pub(super) fn target(usual: &[&str], suite: &Suite, args: &BenchArgs) -> Result<BenchTarget, SetupError> {
    let suite = suite.select(&chosen_protocols(usual, suite, args))?;
    let all = all_scenarios(&suite, args)?;
    // A test runner runs all that is listed, so it gets only what `cargo test` runs.
    let lists_all = args.list && !is_started_as_test();
    let Some(named) =
        named_protocols(&all, &suite, args).filter(|_| !lists_all && variable(FILE_VARIABLE).is_none())
    else {
        return Ok(BenchTarget::new(OVERVIEW, all));
    };
    let scenarios = scenarios(&suite.select(&named)?)?;
    Ok(BenchTarget { summarised: Some(&SUMMARISED_SCENARIOS), ..BenchTarget::new(OVERVIEW, scenarios) })
}

fn scenarios(suite: &Suite) -> Result<Vec<TargetScenario>, SetupError> {
    let commit = TargetScenario::new(commit(), suite, ClosedLoopMode::Commit(&COMMIT_CLIENTS))?;
    let file = configured_scenarios()?;
    let mut scenarios = vec![commit];
    for name in SCENARIOS_WITH_TABLES.iter().chain(&SUMMARISED_SCENARIOS) {
        let plan = if has_quick_loads() { for_overview(file.take(name)?) } else { file.take(name)? };
        let mut scenario = TargetScenario::new(plan, suite, ClosedLoopMode::Off)?;
        let applying = suite.all().iter().filter(|one| applies(name, one.protocol.descriptor().family));
        match applying.map(|one| one.name.clone()).collect::<Vec<_>>() {
            names if names.is_empty() => continue,
            names if names.len() < suite.all().len() => scenario.suite = scenario.suite.select(&names)?,
            _ => {}
        }
        scenarios.push(scenario);
    }
    Ok(scenarios)
}

/// Returns whether a scenario of the overview says something about a family.
fn applies(scenario: &str, family: Family) -> bool {
    match scenario {
        "virtual_byzantine" => family == Family::Byzantine,
        // Gossip writes no log.
        "fixed_work_wal" => family != Family::Gossip,
        _ => true,
    }
}

/// Returns the protocols that the filter selects, or `None` if it selects no benchmark or only some of a protocol's
/// benchmarks.
fn named_protocols(scenarios: &[TargetScenario], suite: &Suite, args: &BenchArgs) -> Option<Vec<String>> {
    let (named, others): (Vec<_>, Vec<_>) =
        suite.all().iter().partition(|protocol| selects_whole(protocol, args));
    let is_wanted = |protocol| {
        scenarios.iter().any(|one| one.wants_row(protocol, args) || !one.timed_ids(protocol, args).is_empty())
    };
    (!named.is_empty() && !others.into_iter().any(is_wanted))
        .then(|| named.iter().map(|one| one.name.clone()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_filter_of_whole_protocols_gives_an_overview() {
        let suite = Suite::default().select(&["no-op".into(), "reference".into()]).unwrap();
        let named = |filter: &str| {
            let args = BenchArgs::parse(["--bench", filter].map(String::from)).unwrap();
            named_protocols(&scenarios(&suite).unwrap(), &suite, &args)
        };
        assert_eq!(named("no-op").unwrap(), ["no-op"]);
        assert_eq!(named("/").unwrap(), ["no-op", "reference"]);
        for filter in ["wan", "wan/no-op", "wan|no-op", "no_op"] {
            assert_eq!(named(filter), None, "{filter}");
        }
    }
}
