//! Refuses a rule with a name that nothing can have. Such a rule would never apply, and what it is meant to block would pass.

use std::path::Path;

use consensus_bench_data::metric::{Key, Quantity};
use consensus_bench_data::scenario::Scenarios;
use consensus_bench_data::text::{did_you_mean, offer};
use consensus_bench_run::suite::LIST_COMMAND;
use consensus_bench_table::distinct;

use super::{Policy, PolicyError, PolicyRule, matches_pattern};
use crate::benchmark::{LOOPS, PATHS_NAME, split_row, without_read_mode};
use crate::verdict::Tier;

/// The document that lists the metrics.
const METRICS_PAGE: &str = "docs/reference/metrics.md";

impl Policy {
    /// Refuses the rules that name an unknown protocol, benchmark or metric, whichever of them a command selects. `scenarios`
    /// are those that the command knows besides the policy's and the built-in ones.
    pub fn check_spelling(
        &self,
        path: &Path,
        protocols: &[&str],
        scenarios: &[&str],
    ) -> Result<(), PolicyError> {
        if self.numbered_own_rules().next().is_none() {
            return Ok(());
        }

        // A scenario file that can't be read is reported by what reads it.
        let Ok(listed) = self.all_benchmarks() else { return Ok(()) };
        let presets: Vec<String> = Scenarios::built_in_names().collect();
        let mut benchmarks: Vec<&str> = listed.iter().map(|one| one.name()).collect();
        benchmarks.extend(presets.iter().map(String::as_str).chain(scenarios.iter().copied()));
        benchmarks.extend([PATHS_NAME, Tier::Safety.name(), Tier::Instructions.name()]);
        benchmarks.sort_unstable();
        benchmarks.dedup();

        for (number, rule) in self.numbered_own_rules() {
            let mistake = unknown_protocol(rule, protocols)
                .or_else(|| unknown_benchmark(rule, &benchmarks))
                .or_else(|| unknown_metric(&rule.metric));
            if let Some(reason) = mistake {
                return Err(PolicyError::Rule { path: path.into(), number, reason });
            }
        }
        Ok(())
    }

    /// Works like [`check_spelling`](Self::check_spelling), and also knows the scenario and the protocol of each of these rows.
    pub fn check_spelling_beside<'a>(
        &self,
        path: &Path,
        protocols: &[&str],
        rows: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Result<(), PolicyError> {
        let (scenarios, of_rows): (Vec<&str>, Vec<&str>) = rows.unzip();
        self.check_spelling(path, &distinct(protocols.iter().copied().chain(of_rows)), &scenarios)
    }
}

fn matches_any(pattern: &str, names: &[&str]) -> bool {
    names.iter().any(|name| matches_pattern(pattern, name))
}

fn unknown_protocol(rule: &PolicyRule, protocols: &[&str]) -> Option<String> {
    // The harness's own loops are rows of `instructions` too.
    let (benchmark, of_row) = split_row(&rule.scenario);
    let of_row = of_row.filter(|_| benchmark != Tier::Instructions.name());

    let is_known =
        |name: &&str| matches_any(name, protocols) || matches_any(without_read_mode(name), protocols);
    let unknown = [rule.protocol.as_str()].into_iter().chain(of_row).find(|name| !is_known(name))?;
    Some(format!(
        "no protocol is called `{unknown}`; {}",
        offer(unknown, protocols.iter().copied(), LIST_COMMAND)
    ))
}

fn unknown_benchmark(rule: &PolicyRule, benchmarks: &[&str]) -> Option<String> {
    let (name, _) = split_row(&rule.scenario);
    if matches_any(name, benchmarks) {
        return None;
    }

    let remedy = did_you_mean(name, benchmarks.iter().copied())
        .unwrap_or_else(|| "name its file in `files` of [scenarios]".into());
    Some(format!("no benchmark is called `{name}`; {remedy}"))
}

fn unknown_metric(pattern: &str) -> Option<String> {
    if can_name_metric(pattern) {
        let (typed, meant) = misspelt_word(pattern)?;
        return Some(format!("no metric has the word `{typed}`; did you mean `{meant}`?"));
    }

    // A report calls a metric by its words, such as `bytes sent`.
    let remedy = match Quantity::all().find(|quantity| quantity.head.eq_ignore_ascii_case(pattern)) {
        Some(quantity) => format!("did you mean `{}`?", quantity.name),
        None => offer(pattern.trim_matches('*'), Quantity::all().map(|quantity| quantity.name), METRICS_PAGE),
    };
    Some(format!("no metric is called `{pattern}`; {remedy}"))
}

/// Returns whether a pattern can match the name of a metric. Such a name may begin with that of any episode or topology, so only
/// its end can be checked.
fn can_name_metric(pattern: &str) -> bool {
    let is_declared = |name: &str| {
        !Key::parse(name).quantity().name.is_empty()
            || LOOPS.iter().any(|one| one.metric_in_durable_work() == name)
    };
    match pattern.rsplit_once('*') {
        // The empty name is that of a whole row.
        None => pattern.is_empty() || is_declared(pattern),
        Some((_, end)) => Quantity::all()
            .any(|Quantity { name, .. }| name.ends_with(end) || is_declared(&format!("{name}{end}"))),
    }
}

/// Returns a word of a pattern that is one slip away from a word of the metrics, and that word. Only a pattern with an open
/// end needs this, and any other unknown word in it may be the name of an episode or a topology.
fn misspelt_word(pattern: &str) -> Option<(&str, &'static str)> {
    /// Shorter words are too near to each other.
    const MIN_LETTERS: usize = 5;

    let words = || Quantity::all().flat_map(|quantity| quantity.name.split('_'));
    let is_slip = |typed: &str, word: &str| {
        let begins_alike = typed.chars().next() == word.chars().next();
        word.len() >= MIN_LETTERS && begins_alike && strsim::damerau_levenshtein(typed, word) == 1
    };
    let is_known =
        |typed: &&str| words().any(|word| word.contains(typed) || typed.strip_suffix('s') == Some(word));

    let mut unknown = pattern.strip_suffix('*')?.split(['*', '_']).filter(|typed| !is_known(typed));
    unknown.find_map(|typed| Some((typed, words().find(|word| is_slip(typed, word))?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mistake(rule: &str) -> String {
        let policy = Policy::parse("p".as_ref(), &format!("[[rule]]\ntolerance = 0.1\n{rule}")).unwrap();
        policy
            .check_spelling("p".as_ref(), &["raft-rs"], &["mine"])
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default()
    }

    #[test]
    fn an_unknown_name_is_refused_with_the_nearest() {
        for (rule, end) in [
            ("metric = 'bytes sent'", "did you mean `total_sent_bytes`?"),
            ("metric = 'respnse_ns_p99'", "`response_ns_p99`"),
            ("metric = '*_mesages_per_commit'", "`messages_per_commit`"),
            ("metric = 'mesages*'", "did you mean `messages`?"),
            ("metric = '*_byts_*'", "did you mean `bytes`?"),
            ("scenario = 'snapshots'", "did you mean `snapshot`?"),
            ("scenario = 'zzz*'", "`files` of [scenarios]"),
            ("protocol = 'raft_rs'", "did you mean `raft-rs`?"),
            ("scenario = 'commit/raft_rs'", "did you mean `raft-rs`?"),
        ] {
            let mistake = mistake(rule);
            assert!(mistake.starts_with("policy p: rule 1: no "), "{rule}: {mistake}");
            assert!(mistake.contains(end), "{rule}: {mistake}");
        }
    }

    #[test]
    fn every_name_that_a_finding_can_have_is_accepted() {
        for rule in [
            "metric = 'crash_leader_unavailability_ns_max'",
            "metric = 'lan_*_clients_64_messages_per_commit'",
            "metric = '*_outside_stalls'",
            "metric = 'crash_leader_*'",
            "metric = '*_replicas_3_clients_*'",
            "metric = 'batch_loss_*'",
            "metric = 'cpu_ns_per_commit_over_tcp'",
            "scenario = 'mine/raft-rs:log'",
            "scenario = 'instructions/record'",
            "scenario = 'rolling_restart'",
            "scenario = 'paths'",
            "scenario = 'long_life'",
        ] {
            assert_eq!(mistake(rule), "", "{rule}");
        }
    }
}
