//! Summarises findings in a few lines. One change affects a cost in many benchmarks, so each cost of a protocol gets one
//! line with its largest change, and one more for each other function behind it. Gains have lines of their own, so that losses never crowd them out.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_data::escape::as_typed;
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::Better;
use consensus_bench_judge::main_function;
use consensus_bench_run::workloads::{COUNTS, CodePath};
use consensus_bench_table::{distinct, quantity};

use super::wording;
use crate::gate::values::size_of_change;
use crate::report::{Finding, FindingVerdict, GateReport, Tier};

/// The words before the command of a path.
pub(super) const ALONE: &str = "To measure that workload alone:";
/// The most lines for losses, for gains, and for each other verdict. The rest are only counted.
const MAX_LINES: usize = 4;
/// The most lines if each names another function.
const MAX_LINES_WITH_FUNCTIONS: usize = 8;
/// Metrics with their names, and the words after their values.
const CAUSE_METRICS: [(&Key, &str, &str); 19] = [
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
    (metric::THROUGHPUT_PER_S, "throughput", ""),
    (metric::LONGEST_PAUSE_NS, "pause", ""),
    (metric::AGED_NS_PER_COMMIT, "CPU time", " per aged commit"),
    (metric::SETTLED_HEAP_BYTES, "settled memory", ""),
    (metric::UNAVAILABILITY_NS, "outage", ""),
    (metric::READS_UNAVAILABILITY_NS, "outage of reads", ""),
];

/// The findings that share a line, the most important first.
struct Cause<'a> {
    tier: Tier,
    protocol: &'a str,
    findings: Vec<&'a Finding>,
}

/// Returns the lines that summarise the findings, worst first. A timing that is merely undecided gets none.
pub(super) fn causes(report: &GateReport) -> Vec<String> {
    let is_shown = |finding: &&Finding| match finding.verdict {
        FindingVerdict::Inconclusive => !wording::is_unclear(finding),
        verdict => verdict != FindingVerdict::Passed,
    };
    let mut groups = BTreeMap::<_, Vec<&Finding>>::new();
    for tier in &report.tiers {
        for finding in tier.findings.iter().filter(is_shown) {
            let protocol = finding.row.split('/').nth(1).unwrap_or(&finding.row);
            let cost = direction(tier.tier, finding).map(|_| Key::parse(&finding.metric).quantity().name);
            let key =
                (tier.tier, protocol, wording::severity_key(finding), cost, is_of_record(tier.tier, finding));
            groups.entry(key).or_default().push(finding);
        }
    }
    let mut causes: Vec<Cause<'_>> = groups
        .into_iter()
        .flat_map(|((tier, protocol, ..), findings)| Cause::by_function(tier, protocol, findings))
        .collect();
    causes.sort_by(|a, b| by_importance(a.findings[0], b.findings[0]));
    let severity = |cause: &Cause<'_>| wording::severity_key(cause.findings[0]);
    causes.chunk_by(|a, b| severity(a) == severity(b)).flat_map(lines_of).collect()
}

/// Returns the first lines of causes with one verdict, and a line that counts the rest. Each protocol's largest change is
/// preferred, and then the largest for each further function.
fn lines_of(causes: &[Cause<'_>]) -> Vec<String> {
    let mut ranked: Vec<(usize, &Cause<'_>)> = causes.iter().enumerate().collect();
    let mut protocols = BTreeSet::new();
    let mut functions = BTreeSet::new();
    ranked.sort_by_cached_key(|(_, cause)| {
        let has_new_function =
            function_of(cause.findings[0]).is_some_and(|name| functions.insert((cause.protocol, name)));
        (!protocols.insert(cause.protocol), !has_new_function)
    });
    let shown = functions.len().clamp(MAX_LINES, MAX_LINES_WITH_FUNCTIONS);
    let rest = if ranked.len() > shown + 1 { ranked.split_off(shown) } else { Vec::new() };
    ranked.sort_by_key(|&(index, _)| index);
    let more = rest.first().map(|(_, cause)| {
        let values = rest.iter().map(|(_, cause)| cause.findings.len()).sum();
        let protocols = distinct(rest.iter().map(|(_, cause)| cause.protocol)).join(", ");
        wording::sanitize(&format!(
            "{protocols} {}: {}",
            cause.verdict(),
            quantity::counted(values, "more value")
        ))
    });
    ranked.iter().map(|(_, cause)| cause.line()).chain(more).collect()
}

fn function_of(finding: &Finding) -> Option<&str> {
    main_function(finding.reason.as_deref()?)
}

/// Returns `worse` or `better` for a confirmed change of a cost.
fn direction(tier: Tier, finding: &Finding) -> Option<&'static str> {
    let word = if finding.verdict == FindingVerdict::Improved {
        Some("better")
    } else {
        wording::is_loss(finding).then_some("worse")
    };
    word.filter(|_| wording::judges_costs(tier))
}

/// Returns whether a finding is a mere difference from a committed count.
fn is_of_record(tier: Tier, finding: &Finding) -> bool {
    let is_difference = matches!(finding.verdict, FindingVerdict::Changed | FindingVerdict::Declared);
    tier == Tier::Exact && is_difference && finding.better == Better::Neither && !finding.metric.is_empty()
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
fn command_of_path(row: &str) -> String {
    format!("cargo bench --bench paths -- --exact {}", as_typed(row))
}

/// Orders findings by their severity, and then by their size.
fn by_importance(a: &Finding, b: &Finding) -> Ordering {
    let by_size = size_of_change(b).total_cmp(&size_of_change(a));
    wording::severity_key(a).cmp(&wording::severity_key(b)).then(by_size)
}

fn cause_rank(metric: &str) -> Option<usize> {
    let key = Key::parse(metric);
    CAUSE_METRICS.iter().position(|(cause, ..)| key.is(cause))
}

impl<'a> Cause<'a> {
    /// Divides findings by the function that they name. Those without one stay with the largest.
    fn by_function(tier: Tier, protocol: &'a str, mut findings: Vec<&'a Finding>) -> Vec<Self> {
        findings.sort_by(|a, b| by_importance(a, b));
        let mut causes: Vec<Self> = Vec::new();
        for finding in findings {
            let function = function_of(finding);
            match causes
                .iter_mut()
                .find(|cause| function.is_none() || function_of(cause.findings[0]) == function)
            {
                Some(cause) => cause.findings.push(finding),
                None => causes.push(Cause { tier, protocol, findings: vec![finding] }),
            }
        }
        causes
    }

    fn verdict(&self) -> String {
        let first = self.findings[0];
        match direction(self.tier, first) {
            Some(word) if wording::is_warning(first) => format!("{word} (warning)"),
            Some(word) if first.verdict == FindingVerdict::Declared => format!("{word} (declared)"),
            Some(word) => word.into(),
            None => wording::verdict(first),
        }
    }

    fn line(&self) -> String {
        let first = self.findings[0];
        let told = self.findings.iter().find_map(|one| Some((one, wording::headline_of_story(one)?)));
        if let Some((finding, headline)) = told {
            // The remark has the violation, the command that repeats it, and how the base compares.
            let remark = wording::remark(finding);
            let repeat = remark.split_once("; ").map_or("", |(_, rest)| rest);
            let others = match self.findings.len() - 1 {
                0 => String::new(),
                count => format!(" The gate found {}.", quantity::counted(count, "more failing schedule")),
            };
            return wording::sanitize(&format!("{headline}{others} To repeat it, run {repeat}"));
        }
        let rows = distinct(self.findings.iter().map(|finding| finding.row.as_str()));
        let what = match self.tier {
            Tier::Safety => "schedule",
            _ if rows.len() == self.findings.len() => "benchmark",
            _ => "value",
        };
        let details = match self.findings.len() {
            // The size of a difference under one seed would mislead.
            count if is_of_record(self.tier, first) && first.reason.is_some() => {
                format!(
                    "{} under the recorded seed ({})",
                    quantity::counted(count, "count"),
                    wording::remark(first)
                )
            }
            1 => describe_finding(self.tier, first),
            count => format!(
                "{}; {} too",
                describe_finding(self.tier, first),
                quantity::counted(count - 1, &format!("other {what}"))
            ),
        };
        wording::sanitize(&format!("{} {}: {details}", self.protocol, self.verdict()))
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
    let interval = finding
        .shift
        .as_ref()
        .filter(|_| tier == Tier::Paired)
        .map(wording::format_interval)
        .unwrap_or_default();
    let about: Vec<_> =
        [scenario, place.trim(), &interval, &remark].into_iter().filter(|part| !part.is_empty()).collect();
    let values = finding.base.or(finding.head).map_or(String::new(), |_| format!(": {values}{per}{change}"));
    format!("{name}{values} ({})", about.join("; "))
}

/// Returns the words for a cost of a whole workload, or `None` for other metrics.
fn name_of_total(key: &Key) -> Option<&'static str> {
    let mut totals = COUNTS.into_iter().chain([metric::TOTAL_CPU_NS, metric::TOTAL_INSTRUCTIONS]);
    totals.find(|total| *total == key).map(|total| total.quantity().head).filter(|words| !words.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::output::samples;
    use crate::gate::tiers::empty_report;
    use crate::report::{GateVerdict, TierReport, VerdictEffect};

    /// Returns the headline and the lines for counts that were 100.
    fn lines(changes: &[(&str, &Key, f64)]) -> String {
        let finding = |&(row, key, head): &(&str, &Key, f64)| Finding {
            metric: key.to_string(),
            verdict: if head > 100.0 { FindingVerdict::Regressed } else { FindingVerdict::Improved },
            better: Better::Lower,
            base: Some(100.0),
            head: Some(head),
            ..Finding::about(row, VerdictEffect::Block)
        };
        let findings = changes.iter().map(finding).collect();
        let tiers = vec![TierReport { judged: 50, findings, ..empty_report(Tier::Exact) }];
        let report = GateReport { verdict: GateVerdict::of(&tiers), tiers, ..samples::everything() };
        [vec![wording::short_headline(&report)], causes(&report)].concat().join("\n")
    }

    #[test]
    fn a_mixed_change_shows_its_gain_however_many_losses_it_has() {
        let mut changes: Vec<_> =
            COUNTS[..6].iter().zip(1..).map(|(&key, n)| ("idle/a", key, 200.0 - f64::from(n))).collect();
        changes.extend([
            ("loss/a", COUNTS[0], 110.0),
            ("loss/b", COUNTS[0], 105.0),
            ("restart/a", COUNTS[0], 90.0),
        ]);
        insta::assert_snapshot!(lines(&changes), @r"
        mixed: 50 metrics judged
        a worse: messages: 100 → 199, +99 % (idle); 1 other benchmark too
        a worse: bytes sent: 100 → 198, +98 % (idle)
        a worse: flushes: 100 → 197, +97 % (idle)
        b worse: messages: 100 → 105, +5.0 % (loss)
        a worse: 3 more values
        a better: messages: 100 → 90, -10 % (restart)
        ");
        assert!(lines(&changes[..1]).starts_with("worse: "));
        assert!(lines(&changes[8..]).starts_with("better: "));
        assert_eq!(lines(&[]), "no relevant change: 50 metrics judged");
    }

    #[test]
    fn each_function_behind_one_cost_has_a_line() {
        let finding = |number: u8| Finding {
            metric: metric::TOTAL_INSTRUCTIONS.to_string(),
            verdict: FindingVerdict::Regressed,
            better: Better::Lower,
            base: Some(100.0),
            head: Some(200.0 - f64::from(number)),
            reason: Some(format!("+80 in scan{}; +9 in step", number / 2)),
            ..Finding::about(&format!("path{number}/a"), VerdictEffect::Block)
        };
        let tier =
            TierReport { findings: (0..12).map(finding).collect(), ..empty_report(Tier::Instructions) };
        let lines = causes(&GateReport { tiers: vec![tier], ..samples::pass() });
        assert_eq!(lines.len(), 6, "{lines:?}");
        assert!(lines[5].ends_with("(path10; +80 in scan5; +9 in step); 1 other benchmark too"), "{lines:?}");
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
        assert!(causes(&report)[0].starts_with("a worse: allocations: 10 → 90, +800 % (own)"));
        assert!(
            super::super::text::summary(&report)
                .ends_with("\n  cargo bench --bench paths -- --exact snapshot/a")
        );
    }
}
