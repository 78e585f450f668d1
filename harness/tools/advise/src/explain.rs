//! The explanation of each rule: what it means, how it is detected, what helps and when it can mislead.

/// Pages by the names of their rules, in alphabetical order.
const PAGES: [(&str, &str); 36] = [
    ("allocation-heavy", include_str!("../rules/allocation-heavy.md")),
    ("avoidable-copies", include_str!("../rules/avoidable-copies.md")),
    ("batch-too-small", include_str!("../rules/batch-too-small.md")),
    ("card-bound", include_str!("../rules/card-bound.md")),
    ("core-bound", include_str!("../rules/core-bound.md")),
    ("costly-function", include_str!("../rules/costly-function.md")),
    ("disk-bound", include_str!("../rules/disk-bound.md")),
    ("disk-stall", include_str!("../rules/disk-stall.md")),
    ("election-too-slow", include_str!("../rules/election-too-slow.md")),
    ("election-too-twitchy", include_str!("../rules/election-too-twitchy.md")),
    ("failed-flush", include_str!("../rules/failed-flush.md")),
    ("far-from-default", include_str!("../rules/far-from-default.md")),
    ("fsync-bound", include_str!("../rules/fsync-bound.md")),
    ("generator-limited", include_str!("../rules/generator-limited.md")),
    ("group-commit-off", include_str!("../rules/group-commit-off.md")),
    ("growing-work", include_str!("../rules/growing-work.md")),
    ("hashing-heavy", include_str!("../rules/hashing-heavy.md")),
    ("heartbeat-storm", include_str!("../rules/heartbeat-storm.md")),
    ("imbalance", include_str!("../rules/imbalance.md")),
    ("latency-tail", include_str!("../rules/latency-tail.md")),
    ("leader-bandwidth", include_str!("../rules/leader-bandwidth.md")),
    ("linger-too-long", include_str!("../rules/linger-too-long.md")),
    ("load-not-served", include_str!("../rules/load-not-served.md")),
    ("lock-per-command", include_str!("../rules/lock-per-command.md")),
    ("long-life", include_str!("../rules/long-life.md")),
    ("message-amplification", include_str!("../rules/message-amplification.md")),
    ("needless-flushes", include_str!("../rules/needless-flushes.md")),
    ("needless-view-change", include_str!("../rules/needless-view-change.md")),
    ("queueing-before-leader", include_str!("../rules/queueing-before-leader.md")),
    ("resource-constraint", include_str!("../rules/resource-constraint.md")),
    ("serialisation-heavy", include_str!("../rules/serialisation-heavy.md")),
    ("slow-replica", include_str!("../rules/slow-replica.md")),
    ("snapshot-storm", include_str!("../rules/snapshot-storm.md")),
    ("throughput-degradation", include_str!("../rules/throughput-degradation.md")),
    ("unbatched-commands", include_str!("../rules/unbatched-commands.md")),
    ("window-too-small", include_str!("../rules/window-too-small.md")),
];

/// Returns a rule's page as Markdown.
pub(crate) fn page(rule: &str) -> Option<&'static str> {
    // Stored advice may have the rule's other name.
    let rule = if rule == "computed-again" { "hashing-heavy" } else { rule };
    PAGES.iter().find(|(name, _)| *name == rule).map(|(_, page)| *page)
}

/// Returns all rules that have a page, each with the page's first sentence.
pub(crate) fn pages() -> impl Iterator<Item = (&'static str, &'static str)> {
    PAGES.into_iter().map(|(name, page)| {
        let body = page.lines().skip(1).find(|line| !line.is_empty()).unwrap_or_default();
        (name, body)
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use consensus_bench_run::bottlenecks::{
        CODE_RULES, DEPLOYMENT_RULES, DISK_RULES, LONG_LIFE, RULES, UNBATCHED,
    };

    #[test]
    fn each_rule_has_its_page_and_each_page_its_rule() {
        let rules: BTreeSet<&str> = RULES
            .iter()
            .map(|rule| rule.name)
            .chain(CODE_RULES)
            .chain(DISK_RULES)
            .chain([UNBATCHED, LONG_LIFE])
            .chain(DEPLOYMENT_RULES)
            .collect();
        let pages: BTreeSet<&str> = PAGES.iter().map(|(name, _)| *name).collect();
        assert_eq!(rules, pages);
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/rules");
        let files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name());
        let files: BTreeSet<String> = files.map(|name| name.to_string_lossy().into_owned()).collect();
        assert_eq!(files, pages.iter().map(|name| format!("{name}.md")).collect());
    }

    #[test]
    fn each_page_has_the_required_sections() {
        for (name, page) in PAGES {
            assert!(page.starts_with(&format!("# {name}\n\n")), "{name}");
            for head in ["\n## How it is found\n", "\n## What helps\n", "\n## When it misleads\n"] {
                assert!(page.contains(head), "{name}: {head}");
            }
        }
        assert!(page("computed-again").is_some_and(|page| page.starts_with("# hashing-heavy")));
        assert!(page("no-such-rule").is_none());
        assert!(pages().all(|(_, summary)| summary.ends_with('.')));
    }
}
