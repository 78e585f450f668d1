//! The wording and number formats of findings, shared by all output formats.

use consensus_bench_data::escape::printable;
use consensus_bench_data::results::Better;
use consensus_bench_explore::Promise;
use consensus_bench_table::quantity::{self, NOTHING};

use crate::report::{
    Control, ENTRY_MARKER, Finding, FindingVerdict, GateReport, GateVerdict, SAME_PROGRAM_ROW, STORY_MARKER,
    Shift, SideDescription, Tier, TierReport, TierStatus, UNJUDGED_ROW, VerdictEffect, worsening_of,
};

/// The most metrics that are named among those that differ between identical programs.
const MAX_NAMED_ALARMS: usize = 5;

/// Returns the text on one line, without characters that move the cursor or change the writing direction. Names and
/// reasons may contain anything, and XML forbids most control characters.
pub(super) fn sanitize(text: &str) -> String {
    printable(text).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the report's command on one line. Spaces are kept, because they may be part of an argument.
pub(super) fn reproduce_command(report: &GateReport) -> String {
    printable(report.reproduce.trim())
}

/// Returns the verdict with the number of metrics judged.
pub(super) fn short_headline(report: &GateReport) -> String {
    let judged: usize = report.tiers.iter().map(|tier| tier.judged).sum();
    let unclear = match findings(report).filter(|finding| is_unclear(finding)).count() {
        0 => String::new(),
        count => format!(" (a loss is not ruled out in {count})"),
    };
    format!("{}: {judged} metrics judged{unclear}", describe_verdict(report))
}

/// Returns whether a value shows no loss and rules none out. Many do in a change of behaviour, so a summary only counts them.
pub(super) fn is_unclear(finding: &Finding) -> bool {
    let is_tolerated =
        finding.head.is_some() && worsening_of(finding).is_some_and(|by| by <= finding.tolerance);
    finding.verdict == FindingVerdict::Inconclusive
        && finding.effect != VerdictEffect::Block
        && (finding.shift.is_some() || is_tolerated)
}

/// Returns the short headline with the numbers of findings.
pub(super) fn headline(report: &GateReport) -> String {
    let of = |fits: &dyn Fn(&Finding) -> bool| findings(report).filter(|finding| fits(finding)).count();
    let mut parts = vec![short_headline(report)];
    let kept_out = of(&is_blocking);
    if kept_out > 0 {
        parts.push(format!("{kept_out} blocking"));
    }
    let warnings = of(&is_warning);
    if warnings > 0 {
        parts.push(quantity::counted(warnings, "warning"));
    }
    let inconclusive = of(&|finding| finding.verdict == FindingVerdict::Inconclusive && !is_unclear(finding));
    if inconclusive > 0 {
        parts.push(format!("{inconclusive} inconclusive"));
    }
    parts.join(", ")
}

/// Returns the verdict in words. If only tiers without a verdict prevent a pass, it names those tiers.
fn describe_verdict(report: &GateReport) -> String {
    let has_none = |tier: &&TierReport| matches!(tier.status, TierStatus::Failed { of_baseline: true, .. });
    let names: Vec<&str> = report.tiers.iter().filter(has_none).map(|tier| tier.tier.name()).collect();
    match report.verdict {
        GateVerdict::BaselineMissing if !names.is_empty() && !findings(report).any(is_blocking) => {
            format!("no verdict on {}", names.join(", "))
        }
        GateVerdict::Unsafe if !findings(report).any(is_safety_violation) => "crash or stall".into(),
        GateVerdict::Regression if costs(report).any(is_loss) => summary_of_costs(report).into(),
        GateVerdict::Pass if costs(report).any(is_loss) => {
            format!("{}, but not blocked", summary_of_costs(report))
        }
        GateVerdict::Pass if costs(report).any(|one| one.row == SAME_PROGRAM_ROW) => {
            "pass, but the program does not contain the change".into()
        }
        GateVerdict::Pass if has_judged_costs(report) => {
            let is_open = |one: &Finding| {
                one.verdict == FindingVerdict::Inconclusive && one.shift.is_none() && !is_unclear(one)
            };
            let reservation = if costs(report).any(is_open) { ", but not all could be judged" } else { "" };
            format!("{}{reservation}", summary_of_costs(report))
        }
        GateVerdict::BaselineMissing
            if has_judged_costs(report)
                && names.is_empty()
                && findings(report)
                    .filter(|one| is_blocking(one))
                    .all(|one| one.verdict == FindingVerdict::Changed) =>
        {
            format!("{}, but the committed counts are out of date", summary_of_costs(report))
        }
        GateVerdict::BaselineMissing
            if report.base.is_some()
                && findings(report).any(|one| is_blocking(one) && one.verdict == FindingVerdict::Missing) =>
        {
            "a benchmark fails or is missing".into()
        }
        verdict => verdict.headline().into(),
    }
}

/// Returns `better`, `worse`, `mixed` or `no relevant change`, according to the confirmed changes of costs.
pub fn summary_of_costs(report: &GateReport) -> &'static str {
    let has_gain = costs(report).any(|finding| finding.verdict == FindingVerdict::Improved);
    match (costs(report).any(is_loss), has_gain) {
        (true, true) => "mixed",
        (true, false) => "worse",
        (false, true) => "better",
        (false, false) => "no relevant change",
    }
}

/// Returns whether a tier compares the costs of two sides.
pub(super) fn judges_costs(tier: Tier) -> bool {
    !matches!(tier, Tier::Safety | Tier::Targets)
}

fn has_judged_costs(report: &GateReport) -> bool {
    let is_unjudged = |finding: &Finding| finding.row == UNJUDGED_ROW;
    report.base.is_some()
        && report.tiers.iter().any(|tier| judges_costs(tier.tier) && tier.judged > 0)
        && !costs(report).any(is_unjudged)
}

fn costs(report: &GateReport) -> impl Iterator<Item = &Finding> {
    report.tiers.iter().filter(|tier| judges_costs(tier.tier)).flat_map(|tier| &tier.findings)
}

/// Returns whether a finding is a confirmed loss, accepted or not. An edit of the committed counts has no direction.
pub(super) fn is_loss(finding: &Finding) -> bool {
    let is_accepted = finding.verdict == FindingVerdict::Declared
        && finding.better != Better::Neither
        && worsening_of(finding) > Some(0.0);
    finding.verdict == FindingVerdict::Regressed || is_accepted
}

/// Returns whether a finding is a safety violation. Crashes and stalls are not, and have the name of their guarantee as
/// their metric.
fn is_safety_violation(finding: &Finding) -> bool {
    finding.verdict == FindingVerdict::Unsafe && crash_or_stall(finding).is_none()
}

fn crash_or_stall(finding: &Finding) -> Option<&'static str> {
    let kinds = [(Promise::Health, "crashed"), (Promise::Liveness, "stalled")];
    let kind = kinds.into_iter().find(|(promise, _)| finding.metric == promise.name());
    kind.filter(|_| finding.verdict == FindingVerdict::Unsafe).map(|(_, word)| word)
}

fn findings(report: &GateReport) -> impl Iterator<Item = &Finding> {
    report.tiers.iter().flat_map(|tier| &tier.findings)
}

/// Describes the two sides and the machine.
pub(super) fn describe_sides(report: &GateReport) -> String {
    let base = report.base.as_ref().map_or_else(|| "the committed baselines".into(), describe_side);
    let machine = &report.machine;
    let place = format!("{}, {} cores, {}", machine.cpu_model, machine.cores, machine.fingerprint);
    sanitize(&format!("{} against {base}, on {place}", describe_side(&report.head)))
}

fn describe_side(side: &SideDescription) -> String {
    match &side.commit {
        Some(commit) => format!("{} ({commit})", side.name),
        None => side.name.clone(),
    }
}

/// Returns the number and name of a tier.
pub(super) fn tier_name(tier: Tier) -> String {
    format!("{} {tier}", tier.number())
}

/// Returns a tier's status in one or two words.
pub(super) fn status(tier: &TierReport) -> &'static str {
    match &tier.status {
        TierStatus::Ran => "ran",
        TierStatus::NotRun { .. } => "not run",
        TierStatus::Failed { .. } => "failed",
    }
}

/// Returns the reason why a tier did not run or finish.
pub(super) fn not_run_reason(tier: &TierReport) -> Option<String> {
    match &tier.status {
        TierStatus::Ran => None,
        TierStatus::NotRun { reason, forbidden: true } => {
            Some(sanitize(&format!("not run, which the policy forbids: {reason}")))
        }
        TierStatus::NotRun { reason, .. } => Some(sanitize(&format!("not run: {reason}"))),
        TierStatus::Failed { reason, .. } => Some(sanitize(&format!("failed: {reason}"))),
    }
}

/// Formats a tier's duration, or a placeholder if it did not run.
pub(super) fn format_seconds(tier: &TierReport) -> String {
    match &tier.status {
        TierStatus::NotRun { .. } => NOTHING.into(),
        _ => format!("{:.1}", tier.seconds),
    }
}

/// Returns the findings that get a table row, worst first. Passed and inconclusive findings are omitted unless they
/// were measured in pairs, where the detectable effect is part of the verdict.
pub(super) fn table_findings(tier: &TierReport) -> Vec<&Finding> {
    let is_told = |finding: &&Finding| {
        finding.shift.is_some()
            || !matches!(finding.verdict, FindingVerdict::Passed | FindingVerdict::Inconclusive)
    };
    let mut reported: Vec<&Finding> = tier.findings.iter().filter(is_told).collect();
    reported.sort_by_key(|finding| severity_key(finding));
    reported
}

/// Returns a sort key that puts the worst finding first.
pub(super) fn severity_key(finding: &Finding) -> (bool, u8) {
    (!is_blocking(finding), severity(finding.verdict))
}

/// Returns the inconclusive findings.
pub(super) fn inconclusive(tier: &TierReport) -> impl Iterator<Item = &Finding> {
    tier.findings.iter().filter(|finding| finding.verdict == FindingVerdict::Inconclusive)
}

fn severity(verdict: FindingVerdict) -> u8 {
    match verdict {
        FindingVerdict::Unsafe => 0,
        FindingVerdict::Regressed => 1,
        FindingVerdict::Missing => 2,
        FindingVerdict::Changed => 3,
        FindingVerdict::Declared => 4,
        FindingVerdict::Improved => 5,
        FindingVerdict::New => 6,
        FindingVerdict::Inconclusive => 7,
        FindingVerdict::Passed => 8,
    }
}

/// Returns whether a finding counts against the change.
fn counts_against_change(finding: &Finding) -> bool {
    !matches!(GateVerdict::from(finding), GateVerdict::Pass | GateVerdict::Inconclusive)
}

/// Returns whether a finding alone blocks the change.
pub(super) fn is_blocking(finding: &Finding) -> bool {
    finding.effect == VerdictEffect::Block && counts_against_change(finding)
}

/// Returns whether a finding counts against the change without being allowed to block it.
pub(super) fn is_warning(finding: &Finding) -> bool {
    finding.effect != VerdictEffect::Block && counts_against_change(finding)
}

/// Returns the row and the metric of a finding.
pub(super) fn finding_name(finding: &Finding) -> String {
    sanitize(&format!("{} {}", finding.row, finding.metric))
}

/// Returns the verdict of a finding in words.
pub(super) fn verdict(finding: &Finding) -> String {
    let name = crash_or_stall(finding).unwrap_or(finding.verdict.name());
    if is_warning(finding) { format!("{name} (warning)") } else { name.into() }
}

/// Formats a value of a finding.
pub(super) fn format_value(tier: Tier, finding: &Finding, value: Option<f64>) -> String {
    match value {
        None => NOTHING.into(),
        Some(value) if matches!(tier, Tier::Exact | Tier::Instructions) => {
            quantity::exact(value, &finding.unit, finding.base, finding.head)
        }
        Some(value) => sanitize(&quantity::of_metric(&finding.metric, value, &finding.unit)),
    }
}

/// Formats the head's value. For paired measurements, this is the base's value scaled by the paired change. The median
/// of all the head's blocks is not used in the comparison, and may have moved differently.
pub(super) fn format_head(tier: Tier, finding: &Finding) -> String {
    let by_pairs = finding.base.zip(finding.shift).map(|(base, shift)| base * (1.0 + shift.relative));
    format_value(tier, finding, by_pairs.or(finding.head))
}

/// Returns whether a tier compares with a base. The tier `targets` compares with thresholds instead.
pub(super) fn has_base(tier: Tier) -> bool {
    tier != Tier::Targets
}

/// Formats the relative change of a finding.
pub(super) fn format_change(finding: &Finding) -> String {
    if let Some(shift) = &finding.shift {
        return quantity::change(shift.relative);
    }
    match finding.base.zip(finding.head) {
        Some((base, head)) if base != 0.0 => quantity::change(head / base - 1.0),
        _ => NOTHING.into(),
    }
}

/// Formats the confidence interval of a change.
pub(super) fn format_interval(shift: &Shift) -> String {
    format!("{} to {}", quantity::change(shift.lower), quantity::change(shift.upper))
}

/// Formats a fraction without a sign, such as a tolerance or a detectable effect.
pub(super) fn format_fraction(value: f64) -> String {
    quantity::change(value.abs()).trim_start_matches('+').into()
}

/// Returns a finding's reason and owner, or an empty string if it has neither.
pub(super) fn remark(finding: &Finding) -> String {
    let owner = finding.owner.as_ref().map(|owner| format!("owner: {owner}"));
    let reason =
        finding.reason.as_ref().and_then(|reason| reason.split(STORY_MARKER).next()).map(String::from);
    sanitize(&reason.into_iter().chain(owner).collect::<Vec<_>>().join("; "))
}

/// Returns the name and the story lines, without the headline, of each finding that has a story.
pub(super) fn stories(report: &GateReport) -> impl Iterator<Item = (String, Vec<String>)> {
    findings(report).filter_map(|finding| {
        let (_, story) = finding.reason.as_ref()?.split_once(STORY_MARKER)?;
        Some((finding_name(finding), story.lines().skip(1).map(printable).collect()))
    })
}

/// Returns the sentences that say what went wrong, if the finding has a story.
pub(super) fn headline_of_story(finding: &Finding) -> Option<&str> {
    finding.reason.as_ref()?.split_once(STORY_MARKER)?.1.lines().next()
}

/// Returns each note of the report, with the entry that it offers for pasting.
pub(super) fn notes(report: &GateReport) -> impl Iterator<Item = (String, Option<String>)> {
    report.notes.iter().map(|note| match note.split_once(ENTRY_MARKER) {
        Some((said, entry)) => {
            (sanitize(said) + ":", Some(entry.lines().map(printable).collect::<Vec<_>>().join("\n")))
        }
        None => (sanitize(note), None),
    })
}

/// Describes a finding in one sentence.
pub(super) fn sentence(tier: Tier, finding: &Finding) -> String {
    let mut parts = vec![verdict(finding)];
    match has_base(tier) {
        true if finding.base.is_some() || finding.head.is_some() => {
            parts.push(format!(
                "{} → {}",
                format_value(tier, finding, finding.base),
                format_head(tier, finding)
            ));
            parts.extend(format_change_details(finding));
        }
        false if finding.head.is_some() => parts.push(format_value(tier, finding, finding.head)),
        _ => {}
    }
    parts.extend(Some(remark(finding)).filter(|remark| !remark.is_empty()));
    parts.join("; ")
}

/// Formats the change with its interval, tolerance and number of pairs.
pub(super) fn format_change_details(finding: &Finding) -> Option<String> {
    let change = format_change(finding);
    let Some(shift) = &finding.shift else { return (change != NOTHING).then_some(change) };
    Some(format!(
        "{change} ({}; tolerance {}; {} pairs, detectable {})",
        format_interval(shift),
        format_fraction(finding.tolerance),
        shift.pairs,
        format_fraction(shift.detectable)
    ))
}

/// Returns a tier's comparison of the base with itself, which only the reports of earlier releases have.
pub(super) fn control_of(tier: &TierReport) -> Option<&Control> {
    tier.control.as_ref().filter(|control| control.judged > 0)
}

/// Describes the result of comparing the base with itself.
pub(super) fn describe_control(control: &Control) -> String {
    let judged = control.judged;
    let largest = format_fraction(control.largest_shift);
    if control.alarms.is_empty() {
        return format!(
            "base against itself (A/A): no difference in {judged} metrics, largest shift {largest}"
        );
    }
    let mut names: Vec<String> = control.alarms.iter().take(MAX_NAMED_ALARMS).map(finding_name).collect();
    let others = control.alarms.len() - names.len();
    if others > 0 {
        names.push(format!("{others} more"));
    }
    format!(
        "base against itself (A/A): {} of {judged} metrics differ between identical programs, by up to \
         {largest}, so these get no verdict: {}",
        control.alarms.len(),
        names.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::gate::output::samples;

    #[test]
    fn clean_removes_line_breaks_and_control_characters() {
        assert_eq!(sanitize(" a\n\u{1b}[31mb\r\n\tc\u{0} "), "a [31mb c");
        assert_eq!(sanitize("x\u{202e}y\u{ffff}z\u{feff}"), "x y z\u{feff}");
    }

    #[test]
    fn shares_have_no_sign() {
        assert_eq!((format_fraction(0.05).as_str(), format_fraction(-0.012).as_str()), ("5.0 %", "1.2 %"));
    }

    /// Both medians can be the same while nearly every pair shows a change.
    #[test]
    fn the_values_of_a_finding_agree_with_its_change() {
        let mut found = samples::everything().tiers.remove(3).findings.remove(0);
        found.base = Some(256e3);
        found.head = Some(256e3);
        found.shift = found.shift.map(|shift| Shift { relative: 0.098, lower: 0.09, upper: 0.11, ..shift });
        let sentence = sentence(Tier::Paired, &found);
        assert!(sentence.starts_with("regressed; 256 µs → 281 µs; +9.8 %"), "{sentence}");
    }

    /// Earlier versions stored the threshold in the field `base`.
    #[test]
    fn a_threshold_is_not_shown_as_the_base() {
        let missed = Finding { base: Some(3e6), ..samples::everything().tiers.remove(4).findings.remove(0) };
        let sentence = sentence(Tier::Targets, &missed);
        assert_eq!(sentence, "regressed (warning); 151 ms; not above 100 ms");
    }

    #[test]
    fn headline_counts_metrics_and_findings() {
        assert_eq!(
            headline(&samples::everything()),
            "safety violation: 1251 metrics judged, 5 blocking, 1 warning, 2 inconclusive"
        );
        assert_eq!(headline(&samples::pass()), "pass: 1186 metrics judged");
        let mut nothing = samples::pass();
        nothing.tiers[0].judged = 0;
        assert_eq!(headline(&nothing.relied_on()), "no verdict on safety: 1173 metrics judged");
    }

    #[test]
    fn alarms_of_the_control_are_named() {
        let found = samples::everything().tiers.remove(3).findings;
        let alarms = [found.clone(), found].concat();
        let reported = describe_control(&Control { judged: 32, alarms, largest_shift: 0.131 });
        assert_eq!(
            reported,
            "base against itself (A/A): 10 of 32 metrics differ between identical programs, by up to 13 %, \
             so these get no verdict: commit/raft-rs cpu_ns_per_commit, commit/openraft \
             cpu_ns_per_commit, commit/pbft cpu_ns_per_commit, commit/abd cpu_ns_per_commit, commit/abd \
             response_ns_p99, 5 more"
        );
    }

    proptest! {
        #[test]
        fn any_text_becomes_one_line(text in any::<String>()) {
            let clean = sanitize(&text);
            prop_assert!(!clean.chars().any(consensus_bench_data::escape::is_unseen));
            prop_assert_eq!(&sanitize(&clean), &clean);
        }
    }
}
