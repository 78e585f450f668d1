//! Filters that match nothing. A slip such as `raft_rs` for `raft-rs` must not look like a run in which all is well.

use consensus_bench_data::exit::{EXIT_BASELINE, EXIT_OK};
use consensus_bench_data::plan::{Plan, Work};
use consensus_bench_data::scenario::Scenario;
use consensus_bench_run::suite::Suite;
use protocol_core::Order;

use super::{BenchArgs, COMMIT_CLIENTS, Closed, closed, configured_plans};
use crate::call::targets::{Others, other_targets};

/// The exit code of a target in which nothing matches, which is then said; none where something does, or where nothing has
/// to.
pub(super) fn without_match(
    args: &BenchArgs,
    suite: &Suite,
    plans: &[(&Plan, Suite)],
    loops: Closed,
) -> Option<u8> {
    let pattern = asked(args)?;
    let mut all = plans.iter().flat_map(|(plan, suite)| ids(args, suite, std::slice::from_ref(*plan), loops));
    if all.any(|id| args.wants(&id)) {
        return None;
    }
    match other_targets() {
        // It is meant for another target, as `wan` is in `cargo bench -- wan`.
        Others::Ours if matches_elsewhere(args, suite) => Some(EXIT_OK),
        Others::Unknown => {
            eprintln!("nothing here matches `{pattern}`");
            Some(EXIT_OK)
        }
        Others::None | Others::Ours => {
            let names: Vec<&str> = suite.all().iter().map(|protocol| protocol.name.as_str()).collect();
            eprintln!("error: {}", explained(pattern, &names));
            Some(EXIT_BASELINE)
        }
    }
}

/// What has to match something; none without a filter, and in lists, which may be empty.
fn asked(args: &BenchArgs) -> Option<&str> {
    let pattern = args.exact.as_deref().or(args.filter.as_ref().map(|filter| filter.as_str()));
    pattern.filter(|pattern| !pattern.is_empty() && !args.list)
}

fn explained(pattern: &str, protocols: &[&str]) -> String {
    let letters = |name: &str| -> String {
        name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
    };
    let meant = protocols.iter().find(|name| letters(name) == letters(pattern));
    let hint = match meant {
        Some(name) => format!("did you mean `{name}`?"),
        None => format!("they are called SCENARIO/PROTOCOL/…, with the protocols {}:", protocols.join(", ")),
    };
    format!("no benchmark matches `{pattern}`, so nothing ran; {hint} `-- --list` lists all benchmarks")
}

/// The benchmarks of a target.
fn ids(args: &BenchArgs, suite: &Suite, plans: &[Plan], loops: Closed) -> Vec<String> {
    let mut ids = Vec::new();
    for Plan { scenario, work, .. } in plans {
        let own = [scenario.clients];
        let clients: &[usize] = match loops {
            Closed::Only(clients) => clients,
            Closed::Scenario if *work == Work::Load => &own,
            Closed::Scenario | Closed::Nothing | Closed::Overview => &[],
        };
        for protocol in suite.all() {
            if protocol.protocol.descriptor().order != Order::Set {
                let name = |clients: &usize| {
                    format!("{}/{}/{}", scenario.name, protocol.name, closed::parameter(*clients))
                };
                ids.extend(clients.iter().map(name));
            }
            if !matches!(loops, Closed::Only(_)) && !args.profile {
                ids.push(format!("{}/{}/{}", scenario.name, protocol.name, work.id()));
            }
        }
    }
    ids
}

/// Whether any target of these scenarios would have a match.
fn matches_elsewhere(args: &BenchArgs, suite: &Suite) -> bool {
    let plans = configured_plans().map(|file| file.all).unwrap_or_default();
    let commit = [Plan::from(Scenario::named("commit"))];
    let all = [
        ids(args, suite, &plans, Closed::Scenario),
        ids(args, suite, &commit, Closed::Only(&COMMIT_CLIENTS)),
    ];
    all.iter().flatten().any(|id| args.wants(id))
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
    fn only_a_filter_has_to_match() {
        let parse = |line: &str| BenchArgs::parse(line.split_whitespace().map(String::from)).unwrap();
        assert_eq!(asked(&parse("--bench --baseline before raft_rs")), Some("raft_rs"));
        assert_eq!(asked(&parse("--bench --test --exact commit/raft_rs")), Some("commit/raft_rs"));
        for line in ["--bench --baseline before", "--bench --list raft_rs", "--list --ignored", "--ignored"] {
            assert_eq!(asked(&parse(line)), None, "{line}");
        }
    }
}
