//! Summarises findings in one line per protocol and tier. One change affects hundreds of values, so a line has the
//! largest change, and then the one that best explains it.

use std::cmp::Ordering;

use consensus_bench_data::escape::as_typed;
use consensus_bench_data::metric::{self, Key};
use consensus_bench_run::workloads::{COUNTS, CodePath};
use consensus_bench_table::quantity;

use super::wording;
use crate::gate::values::size_of_change;
use crate::report::{Finding, FindingVerdict, GateReport, Tier};

/// The words before the command of a path.
pub const ALONE: &str = "To measure that workload alone:";
/// The most causes that are shown. The rest are only counted.
const MAX_CAUSES: usize = 8;
/// A smaller relative change is more often an effect than a cause.
const MIN_NOTABLE_CHANGE: f64 = 0.05;
/// Metrics ordered from causes to effects, each with its name and the words before and after its value.
const CAUSE_METRICS: [(&Key, &str, &str); 18] = [
    (metric::SENT_PER_COMMIT, "", " per commit"),
    (metric::MESSAGES_PER_COMMIT, "messages", " per commit"),
    (metric::FLUSHES_IN_SEQUENCE, "flushes in sequence", ""),
    (metric::SYNCS_PER_COMMIT, "fsyncs", " per commit"),
    (metric::SIGNATURES_PER_COMMIT, "signatures", " per commit"),
    (metric::VERIFICATIONS_PER_COMMIT, "verifications", " per commit"),
    (metric::MACS_PER_COMMIT, "MACs", " per commit"),
    (metric::MESSAGES_PER_READ, "messages", " per read"),
    (metric::ROUNDS_PER_COMMIT, "one-way delays", " per commit"),
    (metric::ALLOCATIONS_PER_COMMIT, "allocations", " per commit"),
    (metric::ALLOCATIONS_PER_READ, "allocations", " per read"),
    (metric::INSTRUCTIONS_PER_COMMIT, "instructions", " per commit"),
    (metric::CPU_NS_PER_COMMIT, "CPU time", " per commit"),
    (metric::LONGEST_PAUSE_NS, "pause", ""),
    (metric::AGED_NS_PER_COMMIT, "CPU time", " per aged commit"),
    (metric::SETTLED_HEAP_BYTES, "settled memory", ""),
    (metric::UNAVAILABILITY_NS, "outage", ""),
    (metric::READS_UNAVAILABILITY_NS, "outage of reads", ""),
];

/// The findings of one tier for one protocol.
struct Cause<'a> {
    tier: Tier,
    protocol: &'a str,
    findings: Vec<&'a Finding>,
}

/// Returns a line for each protocol and tier with a change, worst first.
pub(super) fn causes(report: &GateReport) -> Vec<String> {
    let mut causes: Vec<Cause<'_>> = Vec::new();
    for tier in &report.tiers {
        for finding in tier.findings.iter().filter(|finding| finding.verdict != FindingVerdict::Passed) {
            let protocol = finding.row.split('/').nth(1).unwrap_or(&finding.row);
            match causes.iter_mut().find(|cause| (cause.tier, cause.protocol) == (tier.tier, protocol)) {
                Some(cause) => cause.findings.push(finding),
                None => causes.push(Cause { tier: tier.tier, protocol, findings: vec![finding] }),
            }
        }
    }
    causes.iter_mut().for_each(|cause| cause.findings.sort_by(|a, b| by_importance(a, b)));
    causes.sort_by(|a, b| by_importance(a.findings[0], b.findings[0]));
    let left = causes.len().saturating_sub(MAX_CAUSES);
    let more =
        (left > 0).then(|| format!("and {} of other protocols or tiers", quantity::counted(left, "finding")));
    causes.iter().take(MAX_CAUSES).map(Cause::line).chain(more).collect()
}

/// Returns the line for a protocol's changed counts, or `None` if none has changed.
pub fn describe_count_changes(protocol: &str, findings: &[Finding]) -> Option<String> {
    let mut findings = Vec::from_iter(findings);
    findings.sort_by(|a, b| by_importance(a, b));
    (!findings.is_empty()).then(|| Cause { tier: Tier::Exact, protocol, findings }.line())
}

/// Returns the command that measures only the path with the largest regression, or `None` if no path has regressed.
pub(super) fn command_of_worst_path(report: &GateReport) -> Option<String> {
    let findings = report.tiers.iter().flat_map(|tier| &tier.findings);
    let is_path = |finding: &&Finding| {
        finding.row.split_once('/').is_some_and(|(name, _)| CodePath::named(name).is_some())
    };
    let regressed = findings.filter(is_path).filter(|finding| finding.verdict == FindingVerdict::Regressed);
    Some(command_of_path(&wording::sanitize(&regressed.min_by(|a, b| by_importance(a, b))?.row)))
}

/// Returns the command that measures only the path of this row.
pub fn command_of_path(row: &str) -> String {
    format!("cargo bench --bench paths -- --exact {}", as_typed(row))
}

/// Orders findings by their severity, and then by their size.
fn by_importance(a: &Finding, b: &Finding) -> Ordering {
    let by_size = size_of_change(b).total_cmp(&size_of_change(a));
    wording::severity_key(a)
        .cmp(&wording::severity_key(b))
        .then(by_size)
        .then(explains_key(a).cmp(&explains_key(b)))
}

/// Returns a sort key that puts the finding that explains the others first: one that names functions, or else the most
/// basic.
fn explains_key(finding: &Finding) -> ((bool, u8), bool, bool, usize) {
    let names_functions = finding.verdict == FindingVerdict::Regressed && finding.reason.is_some();
    let is_small = finding
        .base
        .zip(finding.head)
        .is_some_and(|(base, head)| (head - base).abs() < MIN_NOTABLE_CHANGE * base.abs());
    (
        wording::severity_key(finding),
        !names_functions,
        is_small,
        cause_rank(&finding.metric).unwrap_or(CAUSE_METRICS.len()),
    )
}

fn cause_rank(metric: &str) -> Option<usize> {
    let key = Key::parse(metric);
    CAUSE_METRICS.iter().position(|(cause, ..)| key.is(cause))
}

impl Cause<'_> {
    fn line(&self) -> String {
        let first = self.findings[0];
        if let Some(headline) = wording::headline_of_story(first) {
            // The remark has the violation, the command that repeats it, and how the base compares.
            let remark = wording::remark(first);
            let repeat = remark.split_once("; ").map_or("", |(_, rest)| rest);
            let others = match self.findings.len() - 1 {
                0 => String::new(),
                count => format!(" The gate found {}.", quantity::counted(count, "more failing schedule")),
            };
            return wording::sanitize(&format!("{headline}{others} To repeat it, run {repeat}"));
        }
        let what = if self.tier == Tier::Safety { "schedule" } else { "value" };
        let cause = self.findings.iter().copied().min_by_key(|finding| explains_key(finding));
        let cause = cause.filter(|cause| explains_key(cause) < explains_key(first));
        let others = match self.findings.len() - 1 - usize::from(cause.is_some()) {
            0 => String::new(),
            count => format!("; {} too", quantity::counted(count, &format!("other {what}"))),
        };
        let cause =
            cause.map_or_else(String::new, |cause| format!("; {}", describe_finding(self.tier, cause)));
        wording::sanitize(&format!(
            "{} {}: {}{cause}{others}",
            self.protocol,
            wording::verdict(first),
            describe_finding(self.tier, first)
        ))
    }
}

/// Describes a finding: its metric, its values before and after, and its scenario.
pub(super) fn describe_finding(tier: Tier, finding: &Finding) -> String {
    let scenario = finding.row.split('/').next().unwrap_or_default();
    let remark = wording::remark(finding);
    if tier == Tier::Safety && !finding.metric.is_empty() {
        return remark;
    }
    if finding.metric.is_empty() {
        // A run lists every violation, but the first is enough here.
        let is_list = finding.verdict == FindingVerdict::Unsafe && tier != Tier::Safety;
        let said = remark.split("; ").next().filter(|_| is_list).unwrap_or(&remark);
        return format!("{scenario}: {}", if said.is_empty() { "the whole row" } else { said });
    }
    let key = Key::parse(&finding.metric);
    let subject = key.subject().unwrap_or_default();
    let (place, name, per) = match cause_rank(&finding.metric).map(|index| CAUSE_METRICS[index]) {
        // A message type is shown under its own name.
        Some((_, "", per)) => (key.part().in_words(), subject, per),
        Some((_, name, per)) => (format!("{} {subject}", key.part().in_words()), name, per),
        None => (String::new(), name_of_total(&key).unwrap_or(&finding.metric), ""),
    };
    let head = wording::format_head(tier, finding);
    let values = match wording::has_base(tier) {
        true => format!("{} → {head}", wording::format_value(tier, finding, finding.base)),
        false => head,
    };
    let change = Some(wording::format_change(finding))
        .filter(|change| wording::has_base(tier) && change != quantity::NOTHING);
    let change = change.map_or_else(String::new, |change| format!(", {change}"));
    let interval = finding.shift.as_ref().map(wording::format_interval).unwrap_or_default();
    let about = Vec::from_iter(
        [scenario, place.trim(), &interval, &remark].into_iter().filter(|part| !part.is_empty()),
    );
    let values = finding.base.or(finding.head).map_or(String::new(), |_| format!(": {values}{per}{change}"));
    format!("{name}{values} ({})", about.join("; "))
}

/// Returns the words for a cost of a whole workload, or `None` for other metrics.
fn name_of_total(key: &Key) -> Option<&'static str> {
    let mut totals = COUNTS.into_iter().chain([metric::TOTAL_CPU_NS, metric::TOTAL_INSTRUCTIONS]);
    totals.find(|total| *total == key).map(|total| total.quantity().head)
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::Better;

    use super::*;
    use crate::gate::output::samples;
    use crate::gate::tiers::empty_report;
    use crate::report::{TierReport, VerdictEffect};

    fn lines(changes: &[(&str, &str, f64, f64)]) -> Vec<String> {
        let finding = |&(row, metric, base, head): &(&str, &str, f64, f64)| Finding {
            metric: format!("lan_replicas_3_clients_1_{metric}"),
            verdict: FindingVerdict::Regressed,
            better: Better::Lower,
            base: Some(base),
            head: Some(head),
            ..Finding::about(row, VerdictEffect::Block)
        };
        let tier =
            TierReport { findings: changes.iter().map(finding).collect(), ..empty_report(Tier::Exact) };
        causes(&GateReport { tiers: vec![tier], ..samples::pass() })
    }

    #[test]
    fn largest_change_comes_first_and_then_the_extra_message_type() {
        let lines = lines(&[
            ("cost/a", "bytes_per_commit", 300.0, 900.0),
            ("cost/a", "messages_per_commit", 4.0, 6.0),
            ("cost/a", "AppendEntriesCall_sent_per_commit", 2.0, 2.001),
            ("cost/a", "AppendEntriesReply_sent_per_commit", 2.0, 4.0),
            ("wan/a/seed=2", "client_latency_ns_p99", 1.0, 2.0),
            ("cost/b", "syncs_per_commit", 9.0 / 11.0, 0.8183),
        ]);
        assert_eq!(lines.len(), 2);
        let (largest, basic) = lines[0].split_once("; AppendEntriesReply: ").unwrap();
        assert!(largest.starts_with("a regressed: ") && largest.contains("300 → 900, +200 %"), "{largest}");
        assert_eq!(basic, "2 → 4 per commit, +100 % (cost; lan replicas 3 clients 1); 3 other values too");
        assert!(lines[1].starts_with("b regressed: fsyncs: 0.8182 → 0.8183 per commit"), "{}", lines[1]);
    }

    #[test]
    fn the_report_ends_with_the_command_of_the_path_that_regressed_most() {
        let finding = |(row, head): (&str, f64)| Finding {
            metric: metric::TOTAL_ALLOCATIONS.to_string(),
            verdict: FindingVerdict::Regressed,
            better: Better::Lower,
            base: Some(10.0),
            head: Some(head),
            ..Finding::about(row, VerdictEffect::Block)
        };
        let findings = [("idle/a", 11.0), ("snapshot/a", 20.0), ("own/a", 90.0)].map(finding).into();
        let report = GateReport {
            tiers: vec![TierReport { findings, ..empty_report(Tier::Exact) }],
            ..samples::pass()
        };
        assert!(causes(&report)[0].starts_with("a regressed: allocations: 10 → 90, +800 % (own)"));
        assert!(
            super::super::text::summary(&report)
                .ends_with("\n  cargo bench --bench paths -- --exact snapshot/a")
        );
    }
}
