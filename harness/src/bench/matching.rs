//! Detects filters that match nothing. A typo such as `raft_rs` for `raft-rs` must not look like a successful run.
//!
//! A bench target cannot know whether cargo will run another target after it. The first target without a match of its
//! own therefore searches all scenarios, runs those that match, and fails if none does.

use consensus_bench_compare::benchmark::{COMMIT, split_row};
use consensus_bench_data::text::did_you_mean;
use consensus_bench_run::suite::Suite;
use consensus_bench_store::Store;

use super::args::{BenchArgs, is_started_as_test};
use super::environment::configured_scenarios;
use super::target_scenario::{ClosedLoopMode, SetupError, TargetScenario, selects_whole};
use crate::call::Call;
use crate::named_scenarios::scenarios_beside;

/// The reason why a target runs nothing.
pub(super) enum Unmatched {
    /// Another target of the same call of cargo has the matches.
    Elsewhere,
    /// The filter matches no benchmark. The string is the error message.
    NoBenchmark(String),
}

/// Returns the scenarios that a target runs under the filter, and whether the filter has matched in an earlier target.
pub(super) fn match_filter(
    own: Vec<TargetScenario>,
    suite: &Suite,
    args: &BenchArgs,
) -> Result<(Vec<TargetScenario>, bool), Unmatched> {
    let Some(pattern) = required_filter(args) else { return Ok((own, false)) };
    let call = Call::of_this_process();
    let store = Store::from_environment("");
    let earlier = call.and_then(|call| call.earlier_matches(&store));
    let (scenarios, stood_in) = select_scenarios(own, suite, args, earlier.as_deref());
    match (scenarios.is_empty(), earlier) {
        (true, Some(_)) => Err(Unmatched::Elsewhere),
        // The filter of `cargo test` is usually meant for a test in another target.
        (true, None) if is_started_as_test() => Err(Unmatched::Elsewhere),
        (true, None) => {
            let names: Vec<_> = suite.all().iter().map(|protocol| protocol.name.as_str()).collect();
            let all = all_scenarios(suite, args).unwrap_or_default();
            let benchmarks: Vec<&str> = all.iter().map(|one| one.scenario.name.as_str()).collect();
            let limit = if args.profile {
                ", and `--profile-time` samples only closed loops and virtual time"
            } else {
                ""
            };
            Err(Unmatched::NoBenchmark(describe_no_match(pattern, &benchmarks, &names) + limit))
        }
        (false, earlier) => {
            // If this cannot be recorded, a later target merely repeats the same benchmarks.
            call.map(|call| call.record_match(&store, stood_in));
            Ok((scenarios, earlier.is_some()))
        }
    }
}

/// Returns the matching scenarios, and the ids of their benchmarks if they belong to other targets. `earlier` holds the
/// ids that earlier targets ran on behalf of others, or is `None` if the filter has not matched yet.
fn select_scenarios(
    own: Vec<TargetScenario>,
    suite: &Suite,
    args: &BenchArgs,
    earlier: Option<&[String]>,
) -> (Vec<TargetScenario>, Vec<String>) {
    let is_open = |scenario: &TargetScenario| {
        // A scenario with reads has the ids of the plain scenario, but does other work.
        let done = earlier.filter(|_| scenario.scenario.read_percent.is_none()).unwrap_or_default();
        scenario.matching_ids(args).iter().any(|id| !done.contains(id))
    };
    let own: Vec<_> = own.into_iter().filter(is_open).collect();
    if !own.is_empty() || earlier.is_some() {
        return (own, Vec::new());
    }
    let others: Vec<_> = all_scenarios(suite, args).unwrap_or_default().into_iter().filter(is_open).collect();
    let ids = others.iter().flat_map(|scenario| scenario.matching_ids(args)).collect();
    (others, ids)
}

/// Returns the closed loops of `commit` and every scenario, as their own targets run them. The other benchmarks follow
/// in a list, and where the filter names them.
pub(super) fn all_scenarios(suite: &Suite, args: &BenchArgs) -> Result<Vec<TargetScenario>, SetupError> {
    let file = configured_scenarios()?;
    let in_part = suite.all().iter().filter(|one| args.list || !selects_whole(one, args));
    let in_part: Vec<String> = in_part.map(|one| one.name.clone()).collect();
    let others = if in_part.is_empty() { Vec::new() } else { scenarios_beside(&file) };
    let in_part = suite.select(&in_part)?;
    let others =
        others.into_iter().filter(|scenario| scenario.name != COMMIT).map(|scenario| (scenario, &in_part));
    let plans = file.all.into_iter().map(|scenario| (scenario, suite)).chain(others);
    let scenarios = plans
        .filter_map(|(scenario, suite)| TargetScenario::new(scenario, suite, ClosedLoopMode::Scenario).ok());
    Ok([TargetScenario::commit(suite)?].into_iter().chain(scenarios).collect())
}

/// Returns the filter that must match a benchmark, or `None` without a filter or with `--list`, whose output may be
/// empty.
pub(super) fn required_filter(args: &BenchArgs) -> Option<&str> {
    let pattern = args.exact.as_deref().or(args.filter.as_ref().map(|filter| filter.as_str()));
    pattern.filter(|pattern| !pattern.is_empty() && !args.list)
}

fn describe_no_match(pattern: &str, benchmarks: &[&str], protocols: &[&str]) -> String {
    let known = [benchmarks, protocols].concat();
    let typed = pattern.trim_matches(['^', '$']);
    let mut unknown = typed.split('/').filter(|part| !known.contains(part));
    let hint = match (unknown.find_map(|part| did_you_mean(part, known.iter().copied())), split_row(typed)) {
        (Some(question), _) => question,
        (_, (benchmark, Some(protocol)))
            if typed == format!("{benchmark}/{protocol}")
                && benchmarks.contains(&benchmark)
                && protocols.contains(&protocol) =>
        {
            format!("{protocol} has no `{benchmark}`;")
        }
        _ => {
            let example = [benchmarks, protocols].map(|names| names.first().copied().unwrap_or_default());
            format!("names have the form SCENARIO/PROTOCOL/…, as in `{}`;", example.join("/"))
        }
    };
    format!("no benchmark matches `{pattern}`, so nothing ran; {hint} `-- --list` lists all benchmarks")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_filter_gets_a_suggestion() {
        let describe_no_match =
            |pattern| describe_no_match(pattern, &["snapshot", "attack"], &["openraft", "raft-rs"]);
        assert!(describe_no_match("^snapshots/raft-rs").contains("did you mean `snapshot`?"));
        assert!(describe_no_match("attack/raft-rs").contains("raft-rs has no `attack`"));
        assert_eq!(
            describe_no_match("raft_rs"),
            "no benchmark matches `raft_rs`, so nothing ran; did you mean `raft-rs`? `-- --list` lists all benchmarks"
        );
        assert!(describe_no_match("paxos").contains("SCENARIO/PROTOCOL/…, as in `snapshot/openraft`; "));
    }

    #[test]
    fn matching_scenario_runs_once_across_bench_targets() {
        let suite = Suite::default().select(&["no-op".into()]).unwrap();
        let run = |target: &str, filter: &str, earlier: Option<&[String]>| {
            let own = TargetScenario::new(
                configured_scenarios().unwrap().take(target).unwrap(),
                &suite,
                ClosedLoopMode::Scenario,
            )
            .unwrap();
            let args = BenchArgs::parse(["--bench", filter].map(String::from)).unwrap();
            let (scenarios, stood_in) = select_scenarios(vec![own], &suite, &args, earlier);
            (
                scenarios.into_iter().map(|scenario| scenario.scenario.name).collect::<Vec<_>>().join(" "),
                stood_in,
            )
        };
        assert_eq!(run("cost", "no-op", None), ("cost".into(), Vec::new()));
        assert_eq!(run("cost", "no_op", None).0, "");
        let (first, stood_in) = run("cost", "^wan", None);
        assert_eq!((first.as_str(), &stood_in[..]), ("wan", &["wan/no-op/exact".to_string()][..]));
        assert_eq!(run("wan", "^wan", Some(&stood_in)).0, "");
        assert_eq!(run("cost", "^wan", Some(&[])).0, "");
    }

    #[test]
    fn match_is_required_only_with_a_filter() {
        let parse = |line: &str| BenchArgs::parse(line.split_whitespace().map(String::from)).unwrap();
        assert_eq!(required_filter(&parse("--bench --baseline before raft_rs")), Some("raft_rs"));
        assert_eq!(required_filter(&parse("--bench --test --exact commit/raft_rs")), Some("commit/raft_rs"));
        for line in ["--bench --baseline before", "--bench --list raft_rs", "--list --ignored", "--ignored"] {
            assert_eq!(required_filter(&parse(line)), None, "{line}");
        }
    }
}
