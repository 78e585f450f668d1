//! Filters that match nothing. A slip such as `raft_rs` for `raft-rs` must not look like a run in which all is well.
//!
//! A target cannot know whether cargo will run another one. So the first target without a match of its own runs what the
//! filter matches among all scenarios, and fails if that is nothing.

use consensus_bench_data::store::Store;
use consensus_bench_run::suite::Suite;

use super::args::BenchArgs;
use super::environment::configured_plans;
use super::piece::{Closed, Piece, Unusable};
use crate::call::Call;

/// The reason why a target runs nothing.
pub(super) enum Unmatched {
    /// An earlier target of the same `cargo bench` has run what the filter matches.
    Served,
    /// The filter matches no benchmark, as the text explains.
    Nothing(String),
}

/// Returns the pieces that a target runs under the filter, and whether an earlier target has run something that it matches.
pub(super) fn matched(
    own: Vec<Piece>,
    suite: &Suite,
    args: &BenchArgs,
) -> Result<(Vec<Piece>, bool), Unmatched> {
    let Some(pattern) = asked(args) else { return Ok((own, false)) };
    let (call, store) = (Call::of_this_process(), Store::from_environment(""));
    let earlier = call.and_then(|call| call.matched(&store));
    let (pieces, stood_in) = chosen(own, suite, args, earlier.as_deref());
    match (pieces.is_empty(), earlier) {
        (true, Some(_)) => Err(Unmatched::Served),
        (true, None) => {
            let names = Vec::from_iter(suite.all().iter().map(|protocol| protocol.name.as_str()));
            Err(Unmatched::Nothing(match args.profile {
                true => format!(
                    "`--profile-time` samples only closed loops, and none matches `{pattern}`; try `--bench commit`, or `cargo consensus-bench profile`"
                ),
                false => explained(pattern, &names),
            }))
        }
        (false, earlier) => {
            // Without the note, a later target only runs the same benchmarks again.
            call.map(|call| call.note_match(&store, stood_in));
            Ok((pieces, earlier.is_some()))
        }
    }
}

/// Returns the pieces with a match, and their benchmarks if they are other targets'. `earlier` holds those that earlier targets
/// ran in place of others, once the filter has matched.
fn chosen(
    own: Vec<Piece>,
    suite: &Suite,
    args: &BenchArgs,
    earlier: Option<&[String]>,
) -> (Vec<Piece>, Vec<String>) {
    let is_open = |piece: &Piece| {
        // A piece with reads has the ids of the plain scenario, but does other work.
        let done = earlier.filter(|_| piece.plan.read_percent.is_none()).unwrap_or_default();
        piece.wanted(args).iter().any(|id| !done.contains(id))
    };
    let own = Vec::from_iter(own.into_iter().filter(is_open));
    if !own.is_empty() || earlier.is_some() {
        return (own, Vec::new());
    }
    let others = Vec::from_iter(everything(suite).unwrap_or_default().into_iter().filter(is_open));
    let ids = others.iter().flat_map(|piece| piece.wanted(args)).collect();
    (others, ids)
}

/// Returns the closed loops of `commit` and every scenario, as their own targets run them.
pub(super) fn everything(suite: &Suite) -> Result<Vec<Piece>, Unusable> {
    let plans = configured_plans()?.all.into_iter();
    let scenarios = plans.filter_map(|plan| Piece::of(plan, suite, Closed::Scenario).ok());
    Ok([Piece::commit(suite)?].into_iter().chain(scenarios).collect())
}

/// What has to match something; none without a filter, and in lists, which may be empty.
pub(super) fn asked(args: &BenchArgs) -> Option<&str> {
    let pattern = args.exact.as_deref().or(args.filter.as_ref().map(|filter| filter.as_str()));
    pattern.filter(|pattern| !pattern.is_empty() && !args.list)
}

fn explained(pattern: &str, protocols: &[&str]) -> String {
    let letters = |name: &str| -> String {
        name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
    };
    let meant = protocols.iter().find(|name| letters(name) == letters(pattern) && **name != pattern);
    let hint = match meant {
        Some(name) => format!("did you mean `{name}`?"),
        None => format!("they are called SCENARIO/PROTOCOL/…, with the protocols {}:", protocols.join(", ")),
    };
    format!("no benchmark matches `{pattern}`, so nothing ran; {hint} `-- --list` lists all benchmarks")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_is_explained_by_what_it_may_have_meant() {
        let explained = |pattern| explained(pattern, &["openraft", "raft-rs"]);
        assert_eq!(
            explained("raft_rs"),
            "no benchmark matches `raft_rs`, so nothing ran; did you mean `raft-rs`? `-- --list` lists all benchmarks"
        );
        assert!(explained("paxos").contains("SCENARIO/PROTOCOL/…, with the protocols openraft, raft-rs: "));
    }

    #[test]
    fn a_scenario_that_the_filter_matches_runs_once_whichever_targets_cargo_starts() {
        let suite = Suite::default().select(&["no-op".into()]).unwrap();
        let run = |target: &str, filter: &str, earlier: Option<&[String]>| {
            let own = Piece::of(configured_plans().unwrap().take(target).unwrap(), &suite, Closed::Scenario)
                .unwrap();
            let args = BenchArgs::parse(["--bench", filter].map(String::from)).unwrap();
            let (pieces, stood_in) = chosen(vec![own], &suite, &args, earlier);
            (Vec::from_iter(pieces.into_iter().map(|piece| piece.plan.scenario.name)).join(" "), stood_in)
        };
        assert_eq!(run("cost", "no-op", None), ("cost".into(), Vec::new()));
        assert_eq!(run("cost", "no_op", None).0, "");
        let (first, stood_in) = run("cost", "^wan", None);
        assert_eq!((first.as_str(), &stood_in[..]), ("wan", &["wan/no-op/exact".to_string()][..]));
        assert_eq!(run("wan", "^wan", Some(&stood_in)).0, "");
        assert_eq!(run("cost", "^wan", Some(&[])).0, "");
    }

    #[test]
    fn only_a_filter_has_to_match() {
        let parse = |line: &str| BenchArgs::parse(line.split_whitespace().map(String::from)).unwrap();
        assert_eq!(asked(&parse("--bench --baseline before raft_rs")), Some("raft_rs"));
        assert_eq!(asked(&parse("--bench --test --exact commit/raft_rs")), Some("commit/raft_rs"));
        for line in ["--bench --baseline before", "--bench --list raft_rs", "--list --ignored", "--ignored"] {
            assert_eq!(asked(&parse(line)), None, "{line}");
        }
    }
}
