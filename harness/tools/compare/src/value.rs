//! The words for one finding of a comparison, and its place in the grid.

use std::cmp::Ordering;

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_judge::benchmark::{COMMIT, LONG_LIFE, LOOPS, PATHS_NAME, split_row};
use consensus_bench_judge::report::{Finding, FindingVerdict, VerdictEffect, size_of_change};
use consensus_bench_run::workloads::{CodePath, FAILOVER};
use consensus_bench_table::quantity::{self, NOTHING};

use super::Verdict;

/// The columns that end the grid, in their order.
pub(crate) const LAST_COLUMNS: [&str; 4] = [OUTAGE, FLUSHES, PATHS_NAME, COUNTS];
const OUTAGE: &str = "outage";
const FLUSHES: &str = "flushes";
const COUNTS: &str = "counts";
/// A pause that grew by more, as where there was none before, is shown without a percentage.
const MAX_CHANGE_OF_PAUSE: f64 = 9.0;

/// One cost of one benchmark, on both sides.
#[derive(Clone, Copy, Debug)]
pub struct Value<'a> {
    /// The finding.
    pub finding: &'a Finding,
    /// Whether the cost is counted, and not timed.
    pub is_count: bool,
    /// The functions behind a regression, a line each.
    pub causes: &'a [String],
}

/// Returns a finding's verdict in the words of a comparison.
pub fn verdict_of(finding: &Finding) -> Verdict {
    match finding.verdict {
        FindingVerdict::Regressed => Verdict::Worse,
        FindingVerdict::Improved => Verdict::Better,
        FindingVerdict::Passed => Verdict::Same,
        FindingVerdict::Inconclusive => Verdict::Unknown,
        _ => Verdict::Differs,
    }
}

impl<'a> Value<'a> {
    /// Returns the verdict.
    pub fn verdict(&self) -> Verdict {
        verdict_of(self.finding)
    }

    /// Returns the protocol.
    pub fn protocol(&self) -> &'a str {
        split_row(&self.finding.row).1.unwrap_or_default()
    }

    /// Returns the words for the cost, such as `CPU time`.
    pub fn cost(&self) -> String {
        if let Some(name) = self.part_of_durable_work() {
            return format!("CPU time in {name}");
        }
        let key = Key::parse(&self.finding.metric);
        let known = [
            (metric::AGED_NS_PER_COMMIT, "aged CPU"),
            (metric::UNAVAILABILITY_NS, OUTAGE),
            (metric::FLUSHES_IN_SEQUENCE, "flushes in sequence"),
        ];
        match (key.part(), known.iter().find(|(known, _)| key.is(known))) {
            (Part::Size(replicas), _) => format!("commits/s of {replicas}"),
            (_, Some((_, words))) if !self.is_count => words.to_string(),
            _ if key.quantity().name == key.name() && !key.quantity().head.is_empty() => {
                key.quantity().head.into()
            }
            _ => self.finding.metric.clone(),
        }
    }

    /// Returns the closed loop whose CPU time stands for the sockets or the log of a scenario that has both.
    fn part_of_durable_work(&self) -> Option<&'a str> {
        LOOPS.iter().find(|one| one.metric_in_durable_work() == self.finding.metric).map(|one| one.name)
    }

    /// Returns the line and the column in the grid. The benchmarks of every comparison share their protocol's line.
    pub fn place(&self) -> (&'a str, String) {
        let benchmark = split_row(&self.finding.row).0;
        let key = Key::parse(&self.finding.metric);
        let column = match benchmark {
            FAILOVER if key.is(metric::WAIT_NS_MEAN) => OUTAGE.into(),
            _ if self.is_count => COUNTS.into(),
            _ if key.is(metric::FLUSHES_IN_SEQUENCE) => FLUSHES.into(),
            _ if key.is(metric::UNAVAILABILITY_NS) => OUTAGE.into(),
            COMMIT | LONG_LIFE => self.cost(),
            _ if LOOPS.iter().any(|one| one.name == benchmark) => benchmark.into(),
            _ if CodePath::named(benchmark).is_some() => PATHS_NAME.into(),
            _ => {
                return (
                    &self.finding.row,
                    self.part_of_durable_work().map_or_else(|| self.cost(), String::from),
                );
            }
        };
        // Each variant of a protocol has a line of its own.
        (self.finding.row.split_once('/').map_or("", |(_, line)| line), column)
    }

    /// Returns the relative change, or `None` without values or from zero.
    pub fn change(&self) -> Option<f64> {
        let Finding { base, head, shift, .. } = *self.finding;
        let counted = base.zip(head).map(|(base, head)| if base == head { 0.0 } else { head / base - 1.0 });
        shift.map(|shift| shift.relative).or(counted).filter(|change| change.is_finite())
    }

    /// Returns whether both sides have the same count, or are the same program.
    pub fn is_equal(&self) -> bool {
        self.verdict() == Verdict::Same
            && self.finding.base == self.finding.head
            && (self.is_count || self.finding.shift.is_none())
    }

    /// Returns the values of base and head. A timing of the head is the base's, scaled by the paired change.
    pub fn sides_text(&self) -> [String; 2] {
        let Finding { base, head, shift, unit, .. } = self.finding;
        let head = base.zip(*shift).map(|(base, shift)| base * (1.0 + shift.relative)).or(*head);
        // A side without a pause is stored as 1 ns, so that the change is finite.
        let base = base.map(|base| if self.is_new_pause() && base <= 1.0 { 0.0 } else { base });
        [base, head].map(|value| value.map_or_else(|| NOTHING.into(), |value| quantity::in_unit(value, unit)))
    }

    fn is_new_pause(&self) -> bool {
        self.finding.metric == metric::LONGEST_PAUSE_NS.name() && self.change() > Some(MAX_CHANGE_OF_PAUSE)
    }

    /// Returns the change as a percentage, or with its unit if the base had next to none of the cost.
    pub fn change_text(&self) -> String {
        let Finding { base, head, unit, .. } = self.finding;
        match (self.change().filter(|_| !self.is_new_pause()), base.zip(*head)) {
            (Some(change), _) => quantity::change(change),
            (None, Some((base, head))) => format!("+{}", quantity::in_unit(head - base, unit)),
            (None, None) => NOTHING.into(),
        }
    }

    /// Returns the 95 % interval of the change, if it has any width.
    pub fn interval_text(&self) -> Option<String> {
        let shift = self.finding.shift.filter(|_| !self.is_new_pause())?;
        let [lower, upper] = [shift.lower, shift.upper].map(quantity::change);
        (lower != upper).then(|| format!("[{lower}, {upper}]"))
    }

    /// Returns the tolerance as a percentage.
    pub fn tolerance_text(&self) -> String {
        format!("{} %", (self.finding.tolerance * 1e4).round() / 1e2)
    }

    /// Returns the verdict in one word.
    pub fn verdict_text(&self) -> &'static str {
        match self.verdict() {
            Verdict::Worse => "worse",
            Verdict::Better => "better",
            Verdict::Differs => "differs",
            Verdict::Same if self.is_equal() => "equal",
            Verdict::Same => "ok",
            Verdict::Unknown => "?",
        }
    }

    /// Describes the change in one line.
    pub fn describe(&self) -> String {
        let [base, head] = self.sides_text();
        let is_warning = self.verdict() == Verdict::Worse && self.finding.effect != VerdictEffect::Block;
        let warning = if is_warning { " (warning)" } else { "" };
        let mut line = format!(
            "{}{warning}: {} {} {base} → {head}, {}",
            self.verdict_text(),
            self.finding.row,
            self.cost(),
            self.change_text()
        );
        line.extend(self.interval_text().map(|interval| format!(" {interval}")));
        line.extend(self.finding.owner.iter().map(|owner| format!("; owner: {owner}")));
        line
    }

    /// Orders values by their verdicts, with losses and gains first, and then by the size of the change.
    pub fn by_importance(&self, other: &Value<'_>) -> Ordering {
        const ORDER: [Verdict; 5] =
            [Verdict::Worse, Verdict::Better, Verdict::Differs, Verdict::Unknown, Verdict::Same];
        let rank = |value: &Value<'_>| ORDER.iter().position(|&verdict| verdict == value.verdict());
        rank(self)
            .cmp(&rank(other))
            .then(size_of_change(other.finding).total_cmp(&size_of_change(self.finding)))
    }
}
