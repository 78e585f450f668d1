//! Findings in words and numbers, the same in every format.

use consensus_bench_data::output::printable;
use consensus_bench_explore::Promise;
use consensus_bench_table::quantity::{self, NOTHING};

use crate::report::{
    Control, Effect, Finding, FindingVerdict, GateReport, GateVerdict, STORY, Shift, Side, Tier, TierReport,
    TierStatus,
};

/// Number of metrics to name that differ between identical programs.
const ALARMS_NAMED: usize = 5;

/// Text on one line, without what moves a cursor or turns the direction of writing: names and reasons may
/// hold anything, and XML forbids most control characters altogether.
pub(super) fn clean(text: &str) -> String {
    printable(text).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// A command on one line. Its blanks stay, because they may be part of an argument.
pub(super) fn command(report: &GateReport) -> String {
    printable(report.reproduce.trim())
}

/// The verdict, and how much it rests on.
pub(super) fn short_headline(report: &GateReport) -> String {
    let judged: usize = report.tiers.iter().map(|tier| tier.judged).sum();
    format!("{}: {judged} metrics judged", verdict_in_words(report))
}

/// The same with the numbers of findings.
pub(super) fn headline(report: &GateReport) -> String {
    let of = |fits: &dyn Fn(&Finding) -> bool| findings(report).filter(|finding| fits(finding)).count();
    let mut parts = vec![short_headline(report)];
    let kept_out = of(&keeps_out);
    if kept_out > 0 {
        parts.push(format!("{kept_out} blocking"));
    }
    let warnings = of(&is_warning);
    if warnings > 0 {
        parts.push(quantity::counted(warnings, "warning"));
    }
    let inconclusive = of(&|finding| finding.verdict == FindingVerdict::Inconclusive);
    if inconclusive > 0 {
        parts.push(format!("{inconclusive} inconclusive"));
    }
    parts.join(", ")
}

/// The verdict; where only tiers without one stand between a change and a pass, these by name.
fn verdict_in_words(report: &GateReport) -> String {
    let has_none = |tier: &&TierReport| matches!(tier.status, TierStatus::Failed { of_baseline: true, .. });
    let names: Vec<&str> = report.tiers.iter().filter(has_none).map(|tier| tier.tier.name()).collect();
    match report.verdict {
        GateVerdict::BaselineMissing if !names.is_empty() && !findings(report).any(keeps_out) => {
            format!("no verdict on {}", names.join(", "))
        }
        GateVerdict::Unsafe if !findings(report).any(is_safety_violation) => "crash or stall".into(),
        verdict => verdict.headline().into(),
    }
}

/// A crash and a stall have their promise as their metric.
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

/// What is compared with what, and where.
pub(super) fn sides(report: &GateReport) -> String {
    let base = report.base.as_ref().map_or_else(|| "the committed baselines".into(), side);
    let machine = &report.machine;
    let place = format!("{}, {} cores, {}", machine.cpu_model, machine.cores, machine.fingerprint);
    clean(&format!("{} against {base}, on {place}", side(&report.head)))
}

fn side(side: &Side) -> String {
    match &side.commit {
        Some(commit) => format!("{} ({commit})", side.name),
        None => side.name.clone(),
    }
}

/// Number and name of a tier.
pub(super) fn tier_name(tier: Tier) -> String {
    format!("{} {tier}", tier.number())
}

/// Whether a tier ran, in two words.
pub(super) fn status(tier: &TierReport) -> &'static str {
    match &tier.status {
        TierStatus::Ran => "ran",
        TierStatus::NotRun { .. } => "not run",
        TierStatus::Failed { .. } => "failed",
    }
}

/// Why a tier did not run to its end.
pub(super) fn why_not(tier: &TierReport) -> Option<String> {
    match &tier.status {
        TierStatus::Ran => None,
        TierStatus::NotRun { reason, forbidden: true } => {
            Some(clean(&format!("not run, which the policy forbids: {reason}")))
        }
        TierStatus::NotRun { reason, .. } => Some(clean(&format!("not run: {reason}"))),
        TierStatus::Failed { reason, .. } => Some(clean(&format!("failed: {reason}"))),
    }
}

/// How long a tier took. One that did not run took no time worth a number.
pub(super) fn seconds(tier: &TierReport) -> String {
    match &tier.status {
        TierStatus::NotRun { .. } => NOTHING.into(),
        _ => format!("{:.1}", tier.seconds),
    }
}

/// What is worth a row of a table: what is neither as before nor in doubt, and everything that was measured in
/// pairs, for how much could have been seen is part of its verdict. The worst first.
pub(super) fn reported(tier: &TierReport) -> Vec<&Finding> {
    let is_told = |finding: &&Finding| {
        finding.shift.is_some()
            || !matches!(finding.verdict, FindingVerdict::Passed | FindingVerdict::Inconclusive)
    };
    let mut reported: Vec<&Finding> = tier.findings.iter().filter(is_told).collect();
    reported.sort_by_key(|finding| gravity(finding));
    reported
}

/// The order of findings, the worst first.
pub(super) fn gravity(finding: &Finding) -> (bool, u8) {
    (!keeps_out(finding), severity(finding.verdict))
}

/// Inconclusive findings.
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

/// Whether a finding speaks against the change.
fn is_bad(finding: &Finding) -> bool {
    !matches!(GateVerdict::from(finding), GateVerdict::Pass | GateVerdict::Inconclusive)
}

/// Whether a finding alone blocks the change.
pub(super) fn keeps_out(finding: &Finding) -> bool {
    finding.effect == Effect::Block && is_bad(finding)
}

/// Whether it would, if the policy did not say otherwise.
pub(super) fn is_warning(finding: &Finding) -> bool {
    finding.effect != Effect::Block && is_bad(finding)
}

/// Row and metric.
pub(super) fn name(finding: &Finding) -> String {
    clean(&format!("{} {}", finding.row, finding.metric))
}

/// The verdict of one finding.
pub(super) fn verdict(finding: &Finding) -> String {
    let name = crash_or_stall(finding).unwrap_or(finding.verdict.name());
    if is_warning(finding) { format!("{name} (warning)") } else { name.into() }
}

/// A value of a finding. Counts are compared for equality, so they get the digits that tell base and head apart.
pub(super) fn value(tier: Tier, finding: &Finding, value: Option<f64>) -> String {
    match value {
        None => NOTHING.into(),
        Some(value) if matches!(tier, Tier::Exact | Tier::Instructions) => {
            let time = |value: Option<f64>| value.map(|value| quantity::in_unit(value, "ns"));
            match finding.unit == "ns" && time(finding.base) != time(finding.head) {
                true => quantity::in_unit(value, "ns"),
                false => told_apart(value, finding.base, finding.head),
            }
        }
        Some(value) => clean(&quantity::of_metric(&finding.metric, value, &finding.unit)),
    }
}

/// A value with three significant digits, or with as many decimals as it takes for base and head to differ.
pub(super) fn told_apart(value: f64, base: Option<f64>, head: Option<f64>) -> String {
    const MOST_DECIMALS: usize = 17;
    let shown = |value: f64, decimals: usize| format!("{value:.decimals$}");
    let usual = (2.0 - value.abs().log10().floor()).clamp(0.0, MOST_DECIMALS as f64) as usize;
    let differ = |decimals: &usize| {
        base == head || base.map(|one| shown(one, *decimals)) != head.map(|one| shown(one, *decimals))
    };
    let text = shown(value, (usual..MOST_DECIMALS).find(differ).unwrap_or(MOST_DECIMALS));
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.').into() } else { text }
}

/// The value of the head as it follows from that of the base: where both were measured in pairs, the base's with the change
/// of the pairs. The median of all the head's blocks may have moved otherwise, for no pair is compared by it.
pub(super) fn head(tier: Tier, finding: &Finding) -> String {
    let by_pairs = finding.base.zip(finding.shift).map(|(base, shift)| base * (1.0 + shift.relative));
    value(tier, finding, by_pairs.or(finding.head))
}

/// Whether a tier compares with a base; the targets of one that does not stand beside its values.
pub(super) fn has_base(tier: Tier) -> bool {
    tier != Tier::Targets
}

/// The relative change of a finding.
pub(super) fn change(finding: &Finding) -> String {
    if let Some(shift) = &finding.shift {
        return quantity::change(shift.relative);
    }
    match finding.base.zip(finding.head) {
        Some((base, head)) if base != 0.0 => quantity::change(head / base - 1.0),
        _ => NOTHING.into(),
    }
}

/// The interval of a change.
pub(super) fn interval(shift: &Shift) -> String {
    format!("{} to {}", quantity::change(shift.lower), quantity::change(shift.upper))
}

/// A share that is not a change: a tolerance, a detectable effect.
pub(super) fn share(value: f64) -> String {
    quantity::change(value.abs()).trim_start_matches('+').into()
}

/// What else is to be said about a finding; empty when nothing is.
pub(super) fn remark(finding: &Finding) -> String {
    let owner = finding.owner.as_ref().map(|owner| format!("owner: {owner}"));
    let reason = finding.reason.as_ref().and_then(|reason| reason.split(STORY).next()).map(String::from);
    clean(&Vec::from_iter(reason.into_iter().chain(owner)).join("; "))
}

/// The findings that have a story, each with its name and its lines.
pub(super) fn stories(report: &GateReport) -> impl Iterator<Item = (String, Vec<String>)> {
    findings(report).filter_map(|finding| {
        let (_, story) = finding.reason.as_ref()?.split_once(STORY)?;
        Some((name(finding), story.lines().map(printable).collect()))
    })
}

/// A finding as one sentence.
pub(super) fn sentence(tier: Tier, finding: &Finding) -> String {
    let mut parts = vec![verdict(finding)];
    match has_base(tier) {
        true if finding.base.is_some() || finding.head.is_some() => {
            parts.push(format!("{} → {}", value(tier, finding, finding.base), head(tier, finding)));
            parts.extend(change_in_full(finding));
        }
        false if finding.head.is_some() => parts.push(value(tier, finding, finding.head)),
        _ => {}
    }
    parts.extend(Some(remark(finding)).filter(|remark| !remark.is_empty()));
    parts.join("; ")
}

/// The change with its interval, tolerance and number of pairs.
pub(super) fn change_in_full(finding: &Finding) -> Option<String> {
    let change = change(finding);
    let Some(shift) = &finding.shift else { return (change != NOTHING).then_some(change) };
    Some(format!(
        "{change} ({}; tolerance {}; {} pairs, detectable {})",
        interval(shift),
        share(finding.tolerance),
        shift.pairs,
        share(shift.detectable)
    ))
}

/// What the base against itself showed.
pub(super) fn control(control: &Control) -> String {
    let (judged, largest) = (control.judged, share(control.largest_shift));
    if control.alarms.is_empty() {
        return format!(
            "base against itself (A/A): no difference in {judged} metrics, largest shift {largest}"
        );
    }
    let mut names: Vec<String> = control.alarms.iter().take(ALARMS_NAMED).map(name).collect();
    let others = control.alarms.len() - names.len();
    if others > 0 {
        names.push(format!("{others} more"));
    }
    format!(
        "base against itself (A/A): {} of {judged} metrics differ between identical programs, by up to \
         {largest}, so no paired verdict is valid: {}",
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
    fn one_line_without_control() {
        assert_eq!(clean(" a\n\u{1b}[31mb\r\n\tc\u{0} "), "a [31mb c");
        assert_eq!(clean("x\u{202e}y\u{ffff}z\u{feff}"), "x y z\u{feff}");
    }

    #[test]
    fn shares_have_no_sign() {
        assert_eq!((share(0.05).as_str(), share(-0.012).as_str()), ("5.0 %", "1.2 %"));
    }

    /// Both medians can be the same while nearly every pair shows a change.
    #[test]
    fn the_values_of_a_finding_agree_with_its_change() {
        let mut found = samples::everything().tiers.remove(3).findings.remove(0);
        (found.base, found.head) = (Some(256e3), Some(256e3));
        found.shift = found.shift.map(|shift| Shift { relative: 0.098, lower: 0.09, upper: 0.11, ..shift });
        let sentence = sentence(Tier::Paired, &found);
        assert!(sentence.starts_with("regressed; 256 µs → 281 µs; +9.8 %"), "{sentence}");
    }

    /// As earlier versions wrote it, with the target in the place of the base.
    #[test]
    fn a_target_is_not_a_base() {
        let missed = Finding { base: Some(3e6), ..samples::everything().tiers.remove(4).findings.remove(0) };
        let sentence = sentence(Tier::Targets, &missed);
        assert_eq!(sentence, "regressed (warning); 151 ms; not above 100 ms");
    }

    #[test]
    fn a_headline_counts() {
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
        let reported = control(&Control { judged: 32, alarms, largest_shift: 0.131 });
        assert_eq!(
            reported,
            "base against itself (A/A): 10 of 32 metrics differ between identical programs, by up to 13 %, \
             so no paired verdict is valid: commit/raft-rs cpu_ns_per_commit, commit/openraft \
             cpu_ns_per_commit, commit/pbft cpu_ns_per_commit, commit/abd cpu_ns_per_commit, commit/abd \
             response_ns_p99, 5 more"
        );
    }

    proptest! {
        #[test]
        fn any_text_becomes_one_line(text in any::<String>()) {
            let clean = clean(&text);
            prop_assert!(!clean.chars().any(consensus_bench_data::output::is_unseen));
            prop_assert_eq!(&super::clean(&clean), &clean);
        }
    }
}
