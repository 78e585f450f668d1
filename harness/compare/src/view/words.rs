//! The vocabulary of all views: one word for each cost, each verdict and each side.

use crate::benchmark::LOOPS;
use crate::verdict::{
    Fact, Finding, FindingVerdict, Harm, Omission, Report, Scope, SideDescription, Tier, TierReport,
    TierStatus,
};
use consensus_bench_data::escape::printable;
use consensus_bench_data::metric::{self, Key, Kind, Part, Variant};
use consensus_bench_table::quantity::NOTHING;

/// The mark of an inconclusive value in the grid.
pub(crate) const INCONCLUSIVE_MARK: &str = "?";

/// The number of characters with which a commit is shown.
const SHORT_HASH_LEN: usize = 10;

/// A kind of cost, which has a column in the grid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Column {
    Rate,
    Cpu,
    Response,
    Pause,
    Outage,
    Memory,
    Allocations,
    Network,
    Log,
    Other,
}

/// The costs with their words, in the order in which users care about them. An empty word stands for the heading of the quantity.
const COSTS: [(&Key, &str, Column); 38] = [
    (metric::SUCCESS_RATIO, "", Column::Response),
    (metric::THROUGHPUT_PER_S, "", Column::Rate),
    (metric::CPU_NS_PER_COMMIT, "", Column::Cpu),
    (metric::RESPONSE_NS_P50, "", Column::Response),
    (metric::RESPONSE_NS_P99, "", Column::Response),
    (metric::UNAVAILABILITY_NS, "outage", Column::Outage),
    (metric::READS_UNAVAILABILITY_NS, "outage of reads", Column::Outage),
    (metric::LONGEST_PAUSE_NS, "", Column::Pause),
    (metric::SETTLED_HEAP_BYTES, "", Column::Memory),
    (metric::FLUSHES_IN_SEQUENCE, "", Column::Log),
    (metric::TOTAL_CPU_NS, "", Column::Cpu),
    (metric::AGED_NS_PER_COMMIT, "aged CPU/commit", Column::Cpu),
    (metric::INSTRUCTIONS_PER_COMMIT, "instructions/commit", Column::Cpu),
    (metric::TOTAL_INSTRUCTIONS, "", Column::Cpu),
    (metric::ROUNDS_PER_COMMIT, "one-way delays/commit", Column::Response),
    (metric::ROUNDS_PER_READ, "one-way delays/read", Column::Response),
    (metric::TOTAL_FLUSHES, "", Column::Log),
    (metric::SYNCS_PER_COMMIT, "flushes/commit", Column::Log),
    (metric::TOTAL_MESSAGES, "", Column::Network),
    (metric::MESSAGES_PER_COMMIT, "", Column::Network),
    (metric::MESSAGES_PER_READ, "messages/read", Column::Network),
    (metric::WAIT_NS_MEAN, "", Column::Response),
    (metric::HELD_HEAP_BYTES, "", Column::Memory),
    (metric::TOTAL_SENT_BYTES, "", Column::Network),
    (metric::BYTES_PER_COMMIT, "", Column::Network),
    (metric::TOTAL_SIGNATURES, "", Column::Cpu),
    (metric::SIGNATURES_PER_COMMIT, "signatures/commit", Column::Cpu),
    (metric::TOTAL_SIGNATURE_CHECKS, "", Column::Cpu),
    (metric::VERIFICATIONS_PER_COMMIT, "signature checks/commit", Column::Cpu),
    (metric::MACS_PER_COMMIT, "MACs/commit", Column::Cpu),
    (metric::TOTAL_ALLOCATIONS, "", Column::Allocations),
    (metric::ALLOCATIONS_PER_COMMIT, "", Column::Allocations),
    (metric::ALLOCATIONS_PER_READ, "allocations/read", Column::Allocations),
    (metric::ALLOCATED_BYTES_PER_COMMIT, "allocated bytes/commit", Column::Allocations),
    (metric::TOTAL_LOG_WRITES, "", Column::Log),
    (metric::TOTAL_LOGGED_BYTES, "", Column::Log),
    (metric::CATCH_UP_NS_MEAN, "", Column::Outage),
    (metric::DETECTION_NS, "time to detect a crash", Column::Outage),
];

impl Column {
    pub(super) fn name(self) -> &'static str {
        match self {
            Column::Rate => "commits/s",
            Column::Cpu => "CPU",
            Column::Response => "response",
            Column::Pause => "pause",
            Column::Outage => "outage",
            Column::Memory => "memory",
            Column::Allocations => "allocations",
            Column::Network => "network",
            Column::Log => "log",
            Column::Other => "other",
        }
    }

    pub(super) fn of(key: &Key) -> Column {
        let by_kind = match key.quantity().kind {
            Kind::Response | Kind::Service | Kind::Stage => Column::Response,
            Kind::Outage | Kind::Recovery => Column::Outage,
            _ if key.has_quantity_of(metric::LOG_BYTES_PER_COMMIT) => Column::Log,
            _ if key.has_quantity_of(metric::SENT_PER_COMMIT) => Column::Network,
            Kind::Traffic => Column::Network,
            _ => Column::Other,
        };
        COSTS.get(rank_of(key)).map_or(by_kind, |(.., column)| *column)
    }
}

/// Returns the closed loop whose CPU time stands for the sockets or the log of a scenario that has both.
fn part_of_durable_work(key: &Key) -> Option<&'static str> {
    LOOPS.iter().find(|closed| closed.metric_in_durable_work() == key.name()).map(|closed| closed.name)
}

/// Returns the place of a cost in the order in which users care about costs.
pub(super) fn rank_of(key: &Key) -> usize {
    let key = if part_of_durable_work(key).is_some() { metric::CPU_NS_PER_COMMIT } else { key };
    COSTS.iter().position(|(known, ..)| key.has_quantity_of(known)).unwrap_or(COSTS.len())
}

/// Returns the word for a cost, such as `CPU time`. A cost without one has its metric's name.
pub(crate) fn cost_name(key: &Key) -> String {
    let listed = COSTS
        .get(rank_of(key))
        .map(|(known, word, _)| if word.is_empty() { known.quantity().head } else { word });
    let head = Some(key.quantity().head).filter(|head| !head.is_empty());
    match (key.subject(), listed.or(head)) {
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
        let words: std::collections::BTreeSet<String> =
            COSTS.iter().map(|(key, ..)| cost_name(key)).collect();
        assert!(words.len() == COSTS.len() && !words.contains(""), "{words:?}");
        let of_cell = Key::parse("lan_replicas_3_clients_1_syncs_per_commit");
        assert_eq!(
            [cost_name(&of_cell), place_of(&of_cell).unwrap()],
            ["flushes/commit", "lan replicas 3 clients 1"]
        );
    }
}
