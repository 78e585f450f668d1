//! The vocabulary of all views: one word for each cost, each verdict and each side.

use crate::benchmark::LOOPS;
use crate::verdict::{
    Fact, Finding, FindingVerdict, Harm, Omission, Report, Scope, SideDescription, Tier, TierReport,
    TierStatus,
};
use consensus_bench_data::escape::printable;
use consensus_bench_data::metric::{self, Area, Key, Part, Quantity, Variant};
use consensus_bench_table::quantity::NOTHING;

/// The mark of an inconclusive value in the grid.
pub(crate) const INCONCLUSIVE_MARK: &str = "?";

/// The number of characters with which a commit is shown.
const SHORT_HASH_LEN: usize = 10;

/// Returns the quantity for which a metric stands in a comparison.
fn cost_of(key: &Key) -> &'static Quantity {
    if part_of_durable_work(key).is_some() { metric::CPU_NS_PER_COMMIT } else { key }.quantity()
}

/// Returns the area of a cost, which is its column in the grid.
pub(super) fn area_of(key: &Key) -> Area {
    cost_of(key).area
}

/// Returns the closed loop whose CPU time stands for the sockets or the log of a scenario that has both.
fn part_of_durable_work(key: &Key) -> Option<&'static str> {
    LOOPS.iter().find(|closed| closed.metric_in_durable_work() == key.name()).map(|closed| closed.name)
}

/// Returns the place of a cost in the order in which users care about costs.
pub(super) fn rank_of(key: &Key) -> usize {
    cost_of(key).priority.into()
}

/// Returns the word for a cost, such as `CPU time`. A cost without one has its metric's name.
pub(crate) fn cost_name(key: &Key) -> String {
    match (key.subject(), Some(cost_of(key).head).filter(|head| !head.is_empty())) {
        _ if key.variant() == Variant::OverFloor => key.to_string(),
        (Some(message), _) if key.has_quantity_of(metric::SENT_PER_COMMIT) => format!("{message}/commit"),
        (_, Some(word)) => word.into(),
        (_, None) => key.at(Part::Whole).to_string(),
    }
}

/// Returns the part of its row that a metric belongs to, such as `5 replicas`.
pub(crate) fn place_of(key: &Key) -> Option<String> {
    let part = match key.part() {
        Part::Size(replicas) => format!("{replicas} replicas"),
        part => part.in_words(),
    };
    let subject = key.subject().filter(|_| !key.has_quantity_of(metric::SENT_PER_COMMIT));
    let place = sanitize(&[&part, subject.or(part_of_durable_work(key)).unwrap_or_default()].join(" "));
    (!place.is_empty()).then_some(place)
}

/// Returns the word for a finding's verdict.
pub(crate) fn verdict_name(finding: &Finding) -> &'static str {
    match (finding.verdict(), finding.harm()) {
        (_, Some(Harm::Crash)) => "crash",
        (_, Some(Harm::Stall)) => "stall",
        (FindingVerdict::Unsafe, _) => "violation",
        (FindingVerdict::Missing, _) if finding.fact == Fact::Failure => "failure",
        (FindingVerdict::Regressed, _) => "worse",
        (FindingVerdict::Improved, _) => "better",
        (FindingVerdict::Passed, _) => "ok",
        (FindingVerdict::Inconclusive, _) if finding.change().is_none() => "not judged",
        (verdict, _) => verdict.name(),
    }
}

/// Returns what a protocol does that fails in this way, as the predicate of a sentence about one protocol or several.
pub(super) fn harm_done(harm: Harm, is_plural: bool) -> &'static str {
    let forms = match harm {
        Harm::Violation => ["violates a guarantee", "violate a guarantee"],
        Harm::Crash => ["crashes", "crash"],
        Harm::Stall => ["stalls", "stall"],
    };
    forms[usize::from(is_plural)]
}

/// Names both sides.
pub fn sides(report: &Report) -> [String; 2] {
    let describe = |side: &SideDescription| {
        let commit: Option<String> = side.commit.as_ref().map(|commit| {
            commit
                .chars()
                .take(SHORT_HASH_LEN)
                .chain(commit.chars().skip(SHORT_HASH_LEN).filter(|c| *c == '+'))
                .collect()
        });
        sanitize(&match commit {
            Some(commit) if side.name == "head" => commit,
            Some(commit) => format!("{} ({commit})", side.name),
            None => side.name.clone(),
        })
    };
    let has_counts = report.tiers.iter().any(|tier| matches!(tier.tier, Tier::Exact | Tier::Instructions));
    let without_base = if has_counts { "the committed counts" } else { "none" };
    [report.base.as_ref().map_or(without_base.into(), describe), describe(&report.head)]
}

/// Names both sides in one line.
pub fn describe_sides(report: &Report) -> String {
    let [base, head] = sides(report);
    if report.scope == Scope::Protocols {
        format!("{base} and {head}")
    } else {
        format!("base = {base}, head = {head}")
    }
}

/// Describes the machine.
pub fn describe_machine(report: &Report) -> String {
    let machine = &report.machine;
    sanitize(&format!("{}, {} cores, {}", machine.cpu_model, machine.cores, machine.fingerprint))
}

/// Returns a tier's number and name, its status, its number of judged values, and its seconds.
pub fn tier_cells(tier: &TierReport) -> [String; 4] {
    let (status, seconds) = match tier.status {
        TierStatus::Ran => ("ran", Some(tier.seconds)),
        TierStatus::Omitted(omission, _) if omission <= Omission::Required => ("not run", None),
        TierStatus::Omitted(..) => ("failed", Some(tier.seconds)),
    };
    let seconds = seconds.map_or(NOTHING.into(), |seconds| format!("{seconds:.1}"));
    [format!("{} {}", tier.tier.number(), tier.tier), status.into(), tier.judged.to_string(), seconds]
}

/// The headings of [`tier_cells`].
pub const TIER_HEADS: [&str; 4] = ["tier", "outcome", "judged", "seconds"];

/// Returns the reason why a tier did not run or finish.
pub fn not_run_reason(tier: &TierReport) -> Option<String> {
    Some(sanitize(&match &tier.status {
        TierStatus::Ran => return None,
        TierStatus::Omitted(Omission::Required, reason) => {
            format!("not run, which the policy forbids: {reason}")
        }
        TierStatus::Omitted(omission, reason) if omission.is_excused() => format!("not run: {reason}"),
        TierStatus::Omitted(_, reason) => format!("failed: {reason}"),
    }))
}

/// Returns a sentence for each tier that did not run or finish, unless a finding gives that reason. With `only_objections`, it
/// leaves out the tiers that the policy lets skip.
pub fn tiers_left_out(report: &Report, only_objections: bool) -> impl Iterator<Item = String> {
    let is_told = move |tier: &TierReport| match &tier.status {
        TierStatus::Omitted(omission, _) if omission.is_excused() => only_objections,
        TierStatus::Omitted(_, reason) => {
            tier.findings.iter().any(|finding| finding.reason.as_ref() == Some(reason))
        }
        TierStatus::Ran => true,
    };
    let tiers = report.tiers.iter().filter(move |tier| !is_told(tier));
    tiers.filter_map(|tier| Some(format!("{}: {}", tier.tier, not_run_reason(tier)?)))
}

/// Joins the first two names, and counts the others.
pub(super) fn listed(names: &[&str]) -> String {
    match names {
        [first, second] => format!("{first} and {second}"),
        [first, second, third] => format!("{first}, {second} and {third}"),
        [first, second, others @ ..] => format!("{first}, {second} and {} more", others.len()),
        _ => names.concat(),
    }
}

/// Returns the text on one line, without characters that move the cursor or change the writing direction. Names and
/// reasons may contain anything, and XML forbids most control characters.
pub fn sanitize(text: &str) -> String {
    printable(text).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_becomes_one_line() {
        assert_eq!(sanitize(" a\n\u{1b}[31mb\r\n\tc\u{0} "), "a [31mb c");
        assert_eq!(sanitize("x\u{202e}y\u{ffff}z\u{feff}"), "x y z\u{feff}");
    }

    #[test]
    fn every_cost_has_a_word_of_its_own() {
        let costs: Vec<_> = metric::all_keys().filter(|key| key.quantity().priority < u8::MAX).collect();
        let words: std::collections::BTreeSet<&str> = costs.iter().map(|key| key.quantity().head).collect();
        assert_eq!(words.len(), costs.len(), "{words:?}");
        assert!(!words.contains(""));
        let of_cell = Key::parse("lan_replicas_3_clients_1_syncs_per_commit");
        assert_eq!(
            [cost_name(&of_cell), place_of(&of_cell).unwrap()],
            ["flushes/commit", "lan replicas 3 clients 1"]
        );
    }
}
