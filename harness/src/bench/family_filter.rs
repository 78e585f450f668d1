//! Lets the filter of `cargo bench` name a family, as in `gossip` or `latency/gossip`. Criterion reads the process's own
//! arguments, so the program starts again with a filter that names the family's protocols.

use std::os::unix::process::CommandExt;
use std::process::Command;

use consensus_bench_process::output::note;
use consensus_bench_run::families;
use consensus_bench_run::suite::Suite;

use super::args::{is_started_as_test, pair_flags};
use super::environment::configured_scenarios;

/// Starts the program again if its filter names a family.
pub(super) fn spell_out(suite: &Suite) {
    let given = pair_flags(std::env::args().skip(1));
    if is_started_as_test() || given.iter().any(|(flag, _)| flag == "--exact") {
        return;
    }
    let is_scenario = |name: &str| configured_scenarios().is_ok_and(|scenarios| scenarios.take(name).is_ok());
    let mut spelled = given.clone();
    for (filter, _) in spelled.iter_mut().filter(|(flag, _)| !flag.starts_with('-')) {
        *filter = with_protocols(filter, |name| families::members(suite, name), is_scenario);
    }
    let Some(program) = std::env::current_exe().ok().filter(|_| spelled != given) else { return };
    let whole = |(flag, value): (String, Option<String>)| match value {
        Some(value) => format!("{flag}={value}"),
        None => flag,
    };
    let error = Command::new(program).args(spelled.into_iter().map(whole)).exec();
    note!("the filter can't select a family, because the restart failed: {error}");
}

/// Returns the filter with each family at the end of an alternative replaced by its `members`. A word that names a
/// scenario too keeps that meaning, unless it follows a slash.
fn with_protocols(
    filter: &str,
    members: impl Fn(&str) -> Vec<String>,
    is_scenario: impl Fn(&str) -> bool,
) -> String {
    if filter.contains('(') {
        return filter.into();
    }
    let spelled = |alternative: &str| {
        let (benchmark, name) = alternative.rsplit_once('/').unwrap_or(("", alternative));
        let protocols: Vec<String> = members(name).iter().map(|protocol| regex::escape(protocol)).collect();
        match protocols.is_empty() || is_scenario(alternative) {
            true => alternative.into(),
            // A read mode or a place may follow the protocol's name.
            false => format!("{benchmark}/({})([/:@]|$)", protocols.join("|")),
        }
    };
    filter.split('|').map(spelled).collect::<Vec<String>>().join("|")
}

#[cfg(test)]
mod tests {
    use regex::Regex;

    use super::*;

    #[test]
    fn a_family_in_the_filter_selects_its_protocols() {
        let members = |name: &str| match name {
            "gossip" => vec!["swim".into(), "plumtree".into()],
            "byzantine" => vec!["pbft".into()],
            _ => Vec::new(),
        };
        let ids = ["cost/swim", "wan/plumtree/exact", "wan/swim-2", "wan/pbft", "byzantine/pbft"];
        let selected = |filter| {
            let pattern = Regex::new(&with_protocols(filter, members, |name| name == "byzantine")).unwrap();
            ids.into_iter().filter(|id| pattern.is_match(id)).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(selected("gossip"), "cost/swim wan/plumtree/exact");
        assert_eq!(selected("^wan/gossip|wan/pbft"), "wan/plumtree/exact wan/pbft");
        assert_eq!(selected("byzantine"), "byzantine/pbft");
        assert_eq!(selected("/byzantine"), "wan/pbft byzantine/pbft");
    }
}
