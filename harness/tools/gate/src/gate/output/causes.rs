//! Summarises findings in one line per cause. One change to a protocol affects hundreds of values, and the most basic
//! of them identifies the change.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_table::quantity;

use super::wording;
use crate::report::{Finding, FindingVerdict, GateReport, Tier};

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
    causes.iter_mut().for_each(|cause| cause.findings.sort_by_key(|finding| sort_key(finding)));
    causes.sort_by_key(|cause| wording::severity_key(cause.findings[0]));
    let left = causes.len().saturating_sub(MAX_CAUSES);
    let more =
        (left > 0).then(|| format!("and {} of other protocols or tiers", quantity::counted(left, "finding")));
    causes.iter().take(MAX_CAUSES).map(Cause::line).chain(more).collect()
}

/// Returns the line for a protocol's changed counts, or `None` if none has changed.
pub fn describe_count_changes(protocol: &str, findings: &[Finding]) -> Option<String> {
    let mut findings = Vec::from_iter(findings);
    findings.sort_by_key(|finding| sort_key(finding));
    (!findings.is_empty()).then(|| Cause { tier: Tier::Exact, protocol, findings }.line())
}

/// Returns a sort key that puts the finding that explains the others first.
fn sort_key(finding: &Finding) -> impl Ord + use<> {
    let is_small = finding
        .base
        .zip(finding.head)
        .is_some_and(|(base, head)| (head - base).abs() < MIN_NOTABLE_CHANGE * base.abs());
    (wording::severity_key(finding), is_small, cause_rank(&finding.metric).unwrap_or(CAUSE_METRICS.len()))
}

fn cause_rank(metric: &str) -> Option<usize> {
    let key = Key::parse(metric);
    CAUSE_METRICS.iter().position(|(cause, ..)| key.is(cause))
}

impl Cause<'_> {
    fn line(&self) -> String {
        let first = self.findings[0];
        let what = if self.tier == Tier::Safety { "schedule" } else { "value" };
        let others = match self.findings.len() - 1 {
            0 => String::new(),
            count => format!("; {} too", quantity::counted(count, &format!("other {what}"))),
        };
        wording::sanitize(&format!(
            "{} {}: {}{others}",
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
        None => (String::new(), finding.metric.as_str(), ""),
    };
    let head = wording::format_head(tier, finding);
    let values = match wording::has_base(tier) {
        true => format!("{} → {head}", wording::format_value(tier, finding, finding.base)),
        false => head,
    };
    let interval = finding.shift.as_ref().map(wording::format_interval).unwrap_or_default();
    let about = Vec::from_iter(
        [scenario, place.trim(), &interval, &remark].into_iter().filter(|part| !part.is_empty()),
    );
    let values = finding.base.or(finding.head).map_or(String::new(), |_| format!(": {values}{per}"));
    format!("{name}{values} ({})", about.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::output::samples;
    use crate::gate::tiers::empty_report;
    use crate::report::{TierReport, VerdictEffect};

    fn lines(changes: &[(&str, &str, f64, f64)]) -> Vec<String> {
        let finding = |&(row, metric, base, head): &(&str, &str, f64, f64)| Finding {
            metric: format!("lan_replicas_3_clients_1_{metric}"),
            verdict: FindingVerdict::Regressed,
            base: Some(base),
            head: Some(head),
            ..Finding::about(row, VerdictEffect::Block)
        };
        let tier =
            TierReport { findings: changes.iter().map(finding).collect(), ..empty_report(Tier::Exact) };
        causes(&GateReport { tiers: vec![tier], ..samples::pass() })
    }

    #[test]
    fn extra_message_type_is_named_before_its_effects() {
        let lines = lines(&[
            ("cost/a", "bytes_per_commit", 300.0, 900.0),
            ("cost/a", "messages_per_commit", 4.0, 6.0),
            ("cost/a", "AppendEntriesCall_sent_per_commit", 2.0, 2.001),
            ("cost/a", "AppendEntriesReply_sent_per_commit", 2.0, 4.0),
            ("wan/a/seed=2", "client_latency_ns_p99", 1.0, 2.0),
            ("cost/b", "syncs_per_commit", 9.0 / 11.0, 0.8183),
        ]);
        insta::assert_snapshot!(lines.join("\n"), @r"
        a regressed: AppendEntriesReply: 2 → 4 per commit (cost; lan replicas 3 clients 1); 4 other values too
        b regressed: fsyncs: 0.8182 → 0.8183 per commit (cost; lan replicas 3 clients 1)
        ");
    }
}
