//! The findings of a run as plain data: which protocol commits the most, what a commit costs, how a leader crash
//! affects clients, and whether the targets were met. The page and the terminal both render this data.

use std::collections::BTreeSet;

use consensus_bench_data::analysis::prints_alike;
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{
    Better, Class, Metric, Number, NumberKind, Outcome, Ranking, Ratio, ScenarioResult, guarantee_in_words,
    verdict_of,
};
use consensus_bench_data::threshold::ThresholdOutcome;
use consensus_bench_table::is_rising;
use consensus_bench_table::quantity::{self, NOTHING};

use crate::material::Material;

mod boards;
mod families;
mod legend;
mod steps;
mod targets;

use boards::BoardBuilder;
pub(crate) use boards::constant_rate;
pub(crate) use families::family_table;
pub use families::{Family, families};
pub(crate) use legend::{all_conditions, short_legend};
pub(crate) use steps::step_in_words;
pub(crate) use targets::{CheckedTarget, Targets};

/// All findings of a run.
#[derive(Clone, Debug)]
pub(crate) struct RunSummary {
    /// The ranking by throughput, or else by sustained rate.
    pub capacity: Option<Board>,
    /// The rankings by cost per commit: the boards of one scenario, then those of further scenarios for protocols that
    /// it lacks.
    pub costs: Vec<Vec<Board>>,
    /// The rankings by outage after a leader crash, one for each scenario.
    pub leader: Vec<Board>,
    /// The main number of each scenario that those rankings do not show.
    pub headlines: Vec<Board>,
    /// A summary of each protocol.
    pub protocols: Vec<ProtocolStory>,
    /// The ranking by the main number of every scenario, in their order, if any row has that number.
    pub by_scenario: Vec<Option<Board>>,
}

/// A ranking of protocols by one metric of one scenario.
#[derive(Clone, Debug)]
pub(crate) struct Board {
    /// The scenario's name.
    pub scenario: String,
    /// The metric's key.
    pub metric: Key,
    /// The metric's description, such as `CPU time per commit`.
    pub label: String,
    /// The metric's unit.
    pub unit: String,
    /// The id of the card that shows the metric.
    pub card: &'static str,
    /// An additional note, or an empty string.
    pub note: String,
    /// The groups of comparable protocols, which have the same guarantee and did the same work.
    pub groups: Vec<BoardGroup>,
}

/// Protocols with the same guarantee, from best to worst.
#[derive(Clone, Debug)]
pub(crate) struct BoardGroup {
    /// The guarantee, with a remark if an earlier group has the same guarantee but did other work. It is empty in old
    /// results.
    pub title: String,
    /// A sentence that names the winner, its margin and the uncertainty.
    pub verdict: String,
    /// The rows.
    pub rows: Vec<BoardRow>,
}

/// One protocol on a board.
#[derive(Clone, Debug)]
pub(crate) struct BoardRow {
    /// The protocol's name.
    pub protocol: String,
    /// The row's name: its protocol, with more detail if another row has the same protocol.
    pub name: String,
    /// The rank, starting at 1, or `None` if the row is not ranked.
    pub place: Option<usize>,
    /// The value.
    pub metric: Metric,
    /// Whether the row shares its rank, or does not differ significantly from the one before.
    pub is_tied: bool,
    /// The kind of the value.
    pub kind: NumberKind,
    /// The formatted value, with its confidence interval or range.
    pub shown: String,
    /// The cluster size, if it differs from the size in the metric's name.
    pub replicas: Option<usize>,
    /// The ratio to the best row of its group.
    pub ratio: Option<Ratio>,
    /// Whether the measurement was disturbed.
    pub disturbed: bool,
    /// Whether the measurement was interrupted, so that the value covers only the part that ran.
    pub interrupted: bool,
}

/// The summary of one protocol.
#[derive(Clone, Debug)]
pub(crate) struct ProtocolStory {
    /// The protocol's name.
    pub protocol: String,
    /// The library that implements it.
    pub implementation: String,
    /// The guarantee that it gives to clients.
    pub promise: String,
    /// The one-line summary of its results.
    pub verdict: String,
    /// The targets, and whether they were met.
    pub targets: Targets,
    /// The scenarios in which it violated its guarantee.
    pub unsafe_in: Vec<String>,
    /// The scenarios that were disturbed, with the causes.
    pub disturbed_in: Vec<String>,
    /// The scenarios that were interrupted.
    pub interrupted_in: Vec<String>,
    /// The scenarios that failed, with the reasons.
    pub failed_in: Vec<String>,
    /// The scenarios that do not apply to it, with the reasons.
    pub not_measured_in: Vec<String>,
}

impl RunSummary {
    /// Summarizes the findings of the material.
    pub fn of(material: &Material) -> RunSummary {
        let boards = BoardBuilder::new(material);
        let capacity = boards.capacity();
        let costs = boards.costs();
        let leader = boards.leader_outages();
        let ranked: Vec<_> = capacity.iter().chain(&leader).chain(costs.iter().flatten()).collect();
        let headlines = boards.headlines(&ranked);
        let protocols = material.protocols().into_iter().map(|protocol| {
            let is_ranked = ranked.iter().any(|board| board.row_of(protocol).is_some());
            protocol_story(
                material,
                protocol,
                if is_ranked { ranked.clone() } else { headlines.iter().collect() },
            )
        });
        let protocols = protocols.collect();
        RunSummary { protocols, by_scenario: boards.by_scenario(), capacity, costs, leader, headlines }
    }

    /// Returns whether the rankings by rate, cost or outage have two rows that can be compared.
    pub(crate) fn has_peers(&self) -> bool {
        let boards = self.capacity.iter().chain(&self.leader).chain(self.costs.iter().flatten());
        boards.flat_map(|board| &board.groups).any(|group| group.rows.len() > 1)
    }
}

impl ProtocolStory {
    /// Returns a line for each target that the protocol missed.
    pub(crate) fn missed_targets(&self) -> impl Iterator<Item = String> {
        let missed = self.targets.0.iter().filter(|held| held.met == Some(ThresholdOutcome::No));
        missed.map(|held| format!("✗ {} misses {}: {}", self.protocol, held.target, held.evidence))
    }
}

impl Board {
    /// Returns the protocols on this board.
    pub(crate) fn protocols(&self) -> BTreeSet<&str> {
        self.groups.iter().flat_map(|group| &group.rows).map(|row| row.protocol.as_str()).collect()
    }

    /// Returns the row with this name.
    pub(crate) fn row_named(&self, name: &str) -> Option<&BoardRow> {
        self.groups.iter().flat_map(|group| &group.rows).find(|row| row.name == name)
    }

    fn row_of(&self, protocol: &str) -> Option<(&BoardGroup, &BoardRow)> {
        let rows = self.groups.iter().flat_map(|group| group.rows.iter().map(move |row| (group, row)));
        rows.into_iter().find(|(_, row)| row.protocol == protocol)
    }
}

impl BoardGroup {
    /// Sorts the rows by rank, and unranked rows by value.
    fn sort(&mut self, better: Better) {
        let key =
            |row: &BoardRow| if better == Better::Higher { -row.metric.value } else { row.metric.value };
        self.rows.sort_by(|a, b| {
            let places = a.place.unwrap_or(usize::MAX).cmp(&b.place.unwrap_or(usize::MAX));
            places.then(key(a).total_cmp(&key(b)))
        });
    }

    /// Describes the winner, its margin and the uncertainty.
    fn verdict(&self, better: Better) -> String {
        let Some(first) = self.rows.first() else { return String::new() };
        let Some(second) = self.rows.get(1) else {
            return format!("{}: {}", first.name, first.shown);
        };
        let named_with_first = |with: &dyn Fn(&BoardRow) -> bool| -> Option<String> {
            let all: Vec<&str> = std::iter::once(first)
                .chain(self.rows.iter().skip(1).take_while(|row| with(row)))
                .map(|row| row.name.as_str())
                .collect();
            (all.len() > 1).then(|| join_with_and(&all))
        };
        let is_exact = |row: &BoardRow| row.metric.class == Class::Exact && row.kind.is_value();
        let is_alike = |row: &BoardRow| prints_alike(&row.metric, &first.metric);
        let equals = |row: &BoardRow| is_exact(row) && is_exact(first) && is_alike(row);
        if let Some(all) = named_with_first(&equals) {
            return format!("{all} are the same");
        }
        // A stored ranking may order values that print alike.
        if let Some(all) =
            named_with_first(&|row| row.place.is_some() && (row.place == first.place || is_alike(row)))
        {
            return format!("no significant difference between {all}");
        }
        // Exact counts can be ordered without a ranking.
        let has_order = |row: &BoardRow| {
            row.place.is_some() || (is_exact(row) && row.metric.unit != "ns" && !row.disturbed)
        };
        if !has_order(first) || !has_order(second) {
            let rows = self.rows.iter().map(|row| format!("{} {}", row.name, row.shown));
            return format!("not ranked: {}", rows.collect::<Vec<_>>().join(", "));
        }
        let by = second.ratio.as_ref().map(|ratio| format_margin(ratio, better)).unwrap_or_default();
        let is_bare = matches!(second.ratio, Some(Ratio { lower: None, upper: None, .. }));
        let sure =
            if is_bare && !is_exact(second) { " (point estimates only, so this may be chance)" } else { "" };
        match by.as_str() {
            "" => format!("{} is ahead of {}{sure}", first.name, second.name),
            by => format!("{} is ahead of {} by {by}{sure}", first.name, second.name),
        }
    }
}

/// Formats the ratio between the first and the second row as a factor above 1, with its confidence interval.
fn format_margin(ratio: &Ratio, better: Better) -> String {
    let flip = |value: f64| if better == Better::Higher { 1.0 / value } else { value };
    let shown = |value: f64| match value {
        value if !value.is_finite() => "∞".to_string(),
        value => quantity::count(value),
    };
    let mut lower = ratio.lower.map(flip);
    let mut upper = ratio.upper.map(flip);
    if better == Better::Higher {
        (lower, upper) = (upper, lower);
    }
    let value = flip(ratio.value);
    if !value.is_finite() {
        return String::new();
    }
    match (lower, upper) {
        (Some(lower), Some(upper)) => format!("{}× [{}, {}]", shown(value), shown(lower), shown(upper)),
        (Some(lower), None) => format!("{}× [{} or more]", shown(value), shown(lower)),
        _ => format!("{}×", shown(value)),
    }
}

/// Shortens a text to at most `most` characters.
pub(crate) fn truncate(text: &str, most: usize) -> String {
    if text.chars().count() <= most {
        return text.into();
    }
    text.chars().take(most - 1).chain(['…']).collect()
}

fn join_with_and(names: &[&str]) -> String {
    match names {
        [] => String::new(),
        [one] => one.to_string(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// Returns a metric of a result with its bounds, or `None` if it has no number.
pub(crate) fn metric_of(row: &ScenarioResult, key: &Key) -> Option<Metric> {
    let number = ramp_number(row, key).or_else(|| row.number(key));
    number.filter(|number| number.kind != NumberKind::Absent).map(|number| number.metric)
}

/// Returns a number that tables derive from the intervals of a rising load, if `key` is one of those.
fn ramp_number(row: &ScenarioResult, key: &Key) -> Option<Number> {
    match key {
        key if key == metric::BREAKING_POINT_PER_S => row.breaking_point(),
        key if key == metric::MAXIMUM_PER_S && is_rising(row) => row.reached_rate(),
        _ => None,
    }
}

fn board_row(
    row: &ScenarioResult,
    name: String,
    metric: Metric,
    replicas: Option<usize>,
    ranking: Option<&Ranking>,
) -> BoardRow {
    let row_name = row.row_name();
    let number = number(&metric, row);
    let place = ranking.and_then(|ranking| ranking.places.iter().find(|place| place.protocol == row_name));
    BoardRow {
        protocol: row.protocol.clone(),
        name,
        place: place.map(|place| place.place),
        is_tied: ranking.zip(place).is_some_and(|(ranking, own)| {
            own.tied_with_previous
                || ranking.places.iter().filter(|other| other.place == own.place).count() > 1
        }),
        kind: number.kind,
        shown: with_cluster_size(number.to_string(), replicas),
        replicas,
        ratio: place.and_then(|place| place.ratio_to_best),
        disturbed: number.is_disturbed,
        interrupted: row.outcome == Outcome::Interrupted,
        metric,
    }
}

fn number(metric: &Metric, row: &ScenarioResult) -> Number {
    ramp_number(row, &metric.key).unwrap_or_else(|| row.number_of(row.metric(&metric.key).unwrap_or(metric)))
}

fn protocol_story(material: &Material, protocol: &str, boards: Vec<&Board>) -> ProtocolStory {
    let rows: Vec<&ScenarioResult> =
        material.results().filter(|result| result.protocol == protocol).collect();
    let first = rows.first();
    let mut parts = Vec::new();
    let mut shown = BTreeSet::new();
    let has_several_scenarios = material.scenarios().len() > 1;
    for board in boards {
        let Some((group, row)) = board.row_of(protocol) else { continue };
        // Use each metric only from the first scenario that has it.
        if !shown.insert(board.metric.name()) {
            continue;
        }
        let of_board = rows.iter().find(|result| result.scenario.name == board.scenario);
        let value = of_board.map_or_else(|| Number::of(&row.metric), |result| number(&row.metric, result));
        let value = with_cluster_size(value.short_text(), row.replicas);
        // The protocols' lines stand together, but their numbers may come from different loads.
        let source = if has_several_scenarios { format!(" in {}", board.scenario) } else { String::new() };
        parts.push(format!("{value} {}{source}{}", short_label(board), format_rank(group, row)));
    }
    match rows.iter().filter_map(|result| result.commands_lost()).reduce(|all, one| all + one) {
        _ if rows.iter().any(|result| result.reads_missed_writes()) => {
            parts.push("reads missed acknowledged writes".into());
        }
        Some(0) => parts.push("no acknowledged command lost".into()),
        Some(lost) if rows.iter().all(|result| boards::loses_only_as_documented(result)) => {
            parts.push(format!("{lost} acknowledged writes lost, as documented"));
        }
        Some(lost) => parts.push(format!("{lost} commands lost or applied twice")),
        None => {}
    }
    let named = |of: &dyn Fn(&ScenarioResult) -> Option<String>| -> Vec<String> {
        rows.iter().filter_map(|result| of(result)).collect()
    };
    ProtocolStory {
        protocol: protocol.into(),
        implementation: first.map_or_else(String::new, |result| result.implementation.clone()),
        promise: first.map_or_else(String::new, |result| guarantee_in_words(&result.promise)),
        verdict: if parts.is_empty() { NOTHING.into() } else { parts.join("; ") },
        targets: Targets::of(&rows),
        unsafe_in: named(&|result| {
            let verdict = verdict_of(result);
            let found = result.safety.violations.join("; ");
            verdict.broke_promise().then(|| format!("{}: {verdict}: {found}", result.scenario.name))
        }),
        disturbed_in: named(&|result| {
            let disturbed = !result.disturbed.is_empty();
            disturbed.then(|| format!("{}: {}", result.scenario.name, result.disturbed.join("; ")))
        }),
        interrupted_in: named(&|result| {
            (result.outcome == Outcome::Interrupted).then(|| result.scenario.name.clone())
        }),
        failed_in: named(&|result| Some(no_numbers_reason(result).filter(|found| found.failed)?.reason)),
        not_measured_in: named(&|result| {
            Some(no_numbers_reason(result).filter(|found| !found.failed)?.reason)
        }),
    }
}

/// Appends the cluster size to a number if it differs from the size in the heading.
fn with_cluster_size(shown: String, replicas: Option<usize>) -> String {
    match replicas {
        Some(replicas) => format!("{shown} ({replicas} replicas)"),
        None => shown,
    }
}

/// The reason why a result has no numbers.
pub(crate) struct NoNumbersReason {
    /// The reason, with its scenario.
    pub(crate) reason: String,
    /// Whether numbers were expected. A measurement that does not apply to a protocol is not a failure.
    pub(crate) failed: bool,
}

/// Returns the reason why a result has no numbers, or `None` if it has some or is unsafe.
pub(crate) fn no_numbers_reason(row: &ScenarioResult) -> Option<NoNumbersReason> {
    let of = |failed: bool, reason: &str| {
        Some(NoNumbersReason { reason: format!("{}: {reason}", row.scenario.name), failed })
    };
    if let Some(reason) = row.exact.as_ref().and_then(|exact| exact.not_simulated.as_ref()) {
        return of(false, reason);
    }
    match &row.outcome {
        Outcome::Failed { reason } => of(true, reason),
        Outcome::Completed | Outcome::Interrupted if !row.safety.checked => {
            of(true, "safety was not checked")
        }
        Outcome::Interrupted if row.metrics.is_empty() => of(true, "it was interrupted"),
        Outcome::Completed if row.metrics.is_empty() => {
            let reason = row.faults.iter().find_map(|fault| fault.not_measured.as_deref());
            of(false, reason.unwrap_or("it has no numbers"))
        }
        _ => None,
    }
}

/// Returns a line for each scenario in which a protocol lost writes in a way that its authors document.
pub(crate) fn documented_losses(material: &Material, protocol: &str) -> Vec<String> {
    let line = |row: &ScenarioResult| {
        let verdict = verdict_of(row);
        verdict.is_documented_loss().then(|| format!("{}: {verdict}", row.scenario.name))
    };
    material.results().filter(|row| row.protocol == protocol).filter_map(line).collect()
}

/// Returns the phrase that follows a board's value in a protocol's summary.
fn short_label(board: &Board) -> String {
    match &board.metric {
        key if key == metric::SUSTAINABLE_PER_S => "sustained".into(),
        // The value's unit already shows that this is a rate.
        key if key == metric::THROUGHPUT_PER_S || key == metric::MAXIMUM_PER_S => {
            board.label.replace("commits per second", "committed")
        }
        // The value's unit already shows that these are bytes.
        _ if board.unit == "bytes" => board.label.replace("bytes ", ""),
        _ => board.label.clone(),
    }
}

/// Formats a row's rank among its peers, such as ` (2nd of 3)`. Returns an empty string if it has no peers.
fn format_rank(group: &BoardGroup, row: &BoardRow) -> String {
    match row.place {
        Some(place) if group.rows.len() > 1 => {
            let shared = group.rows.iter().filter(|other| other.place == Some(place)).count() > 1;
            format!(" ({}{} of {})", if shared { "= " } else { "" }, ordinal(place), group.rows.len())
        }
        _ => String::new(),
    }
}

/// Formats an ordinal number, such as `1st`, `2nd` or `11th`.
pub(crate) fn ordinal(place: usize) -> String {
    let ending = match (place % 10, place % 100) {
        (1, tens) if tens != 11 => "st",
        (2, tens) if tens != 12 => "nd",
        (3, tens) if tens != 13 => "rd",
        _ => "th",
    };
    format!("{place}{ending}")
}

#[cfg(test)]
mod tests;
