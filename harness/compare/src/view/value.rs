//! One finding in words and numbers, and its importance among others.

use std::cmp::Ordering;

use crate::verdict::{Change, Fact, Finding, FindingVerdict, Objection, Report, Tier, VerdictEffect};
use consensus_bench_data::metric::{self, Area, Key};
use consensus_bench_run::workloads::FAILOVER;
use consensus_bench_table::quantity::{self, NOTHING};

use super::words::{area_of, cost_name, place_of, rank_of, sanitize, verdict_name};
use crate::rows::Verdict;

/// A pause that grew by more, as where there was none before, is shown without a percentage.
const MAX_CHANGE_OF_PAUSE: f64 = 9.0;

/// A finding with its tier.
#[derive(Clone, Copy, Debug)]
pub struct Value<'a> {
    /// The tier.
    pub tier: Tier,
    /// The finding.
    pub finding: &'a Finding,
}

/// Returns all findings of a report.
pub fn values(report: &Report) -> impl Iterator<Item = Value<'_>> + Clone {
    report.findings_by_tier().map(|(tier, finding)| Value { tier, finding })
}

/// Returns a finding's verdict as the JSON of a comparison has it.
pub fn verdict_of(finding: &Finding) -> Verdict {
    match finding.verdict() {
        FindingVerdict::Regressed => Verdict::Worse,
        FindingVerdict::Improved => Verdict::Better,
        FindingVerdict::Passed => Verdict::Same,
        FindingVerdict::Inconclusive => Verdict::Unknown,
        _ => Verdict::Differs,
    }
}

/// Returns a whole number without its decimals, such as `64` for `64.0`. Any other text stays as it is.
fn without_zeros(number: String) -> String {
    number.strip_suffix(".00").or(number.strip_suffix(".0")).map_or(number.clone(), String::from)
}

impl<'a> Value<'a> {
    /// Returns the metric by whose cost the value is named and ranked. The mean response time of `failover` is an outage.
    pub(super) fn cost_key(&self) -> Option<&'a Key> {
        let is_outage = self.finding.row.benchmark() == FAILOVER && self.finding.is_on(metric::WAIT_NS_MEAN);
        if is_outage { Some(metric::UNAVAILABILITY_NS) } else { self.finding.metric() }
    }

    /// Returns the word for the cost, which is empty for a whole row.
    pub fn cost(&self) -> String {
        self.cost_key().map(|key| sanitize(&cost_name(key))).unwrap_or_default()
    }

    /// Returns the place of the cost in the order in which users care about costs.
    pub(super) fn rank(&self) -> Option<usize> {
        self.cost_key().map(rank_of)
    }

    /// Returns the part of its row that the metric belongs to.
    pub(super) fn part(&self) -> Option<String> {
        place_of(self.finding.metric()?)
    }

    /// Returns the row, with the part of it that the metric belongs to.
    pub fn place(&self) -> String {
        let part = self.part().map(|part| format!(" ({part})"));
        sanitize(&format!("{}{}", self.finding.row, part.unwrap_or_default()))
    }

    /// Returns whether the cost is counted, and not timed.
    pub fn is_count(&self) -> bool {
        matches!(self.tier, Tier::Exact | Tier::Instructions)
    }

    /// Returns whether the value compares a cost of two sides, and is no failure, absence, threshold or difference from a record.
    pub fn is_cost(&self) -> bool {
        match &self.finding.fact {
            Fact::Change(change) => self.tier != Tier::Targets && change.verdict != FindingVerdict::Missing,
            fact => *fact == Fact::SameCounts,
        }
    }

    /// Returns whether the value is a confirmed loss or gain.
    pub(super) fn is_change(&self) -> bool {
        self.is_cost() && (self.finding.is_loss() || self.finding.is_gain())
    }

    /// Returns whether a cost has passed although it has changed: its counts differ, or the interval of its timing excludes zero.
    pub(super) fn is_tolerated_change(&self) -> bool {
        let has_changed = if self.is_count() { !self.is_equal() } else { self.is_significant() };
        self.is_cost() && self.finding.verdict() == FindingVerdict::Passed && has_changed
    }

    /// Returns whether the sides differ by more than their interval, if they have one.
    pub(super) fn is_significant(&self) -> bool {
        match self.finding.shift() {
            // Without a width, the interval of a timing is that of a single pair.
            Some(shift) if !self.is_count() && shift.lower == shift.upper => false,
            Some(shift) => shift.lower > 0.0 || shift.upper < 0.0,
            None => self.sides()[0] != self.sides()[1],
        }
    }

    /// Returns whether the value is a confirmed loss of success.
    pub(super) fn is_new_failure(&self) -> bool {
        self.finding.is_loss()
            && self.finding.metric().is_some_and(|key| key.has_quantity_of(metric::SUCCESS_RATIO))
    }

    /// Returns whether the value counts what the protocol does, such as its messages or flushes.
    pub(super) fn is_behaviour(&self) -> bool {
        let column = self.finding.metric().map(area_of);
        self.tier == Tier::Exact && matches!(column, Some(Area::Network | Area::Log | Area::Cpu))
    }

    /// Returns the values of base and head, as far as they were measured.
    pub fn sides(&self) -> [Option<f64>; 2] {
        self.finding.change().map_or([None; 2], |change| [change.base, change.head])
    }

    /// Returns what the finding has against the change, unless it is merely inconclusive.
    pub fn objection(&self) -> Option<Objection> {
        Objection::of_finding(self.finding).filter(|objection| *objection != Objection::Inconclusive)
    }

    /// Returns whether the finding alone blocks the change.
    pub fn is_blocking(&self) -> bool {
        self.finding.effect == VerdictEffect::Block && self.objection().is_some()
    }

    /// Returns whether the finding counts against the change without being allowed to block it.
    pub(crate) fn is_warning(&self) -> bool {
        self.finding.effect != VerdictEffect::Block && self.objection().is_some()
    }

    /// Returns whether a value shows no loss and rules none out. Many do in a change of behaviour, so a summary only counts them.
    pub(super) fn is_unclear(&self) -> bool {
        let Some(change) = self.finding.change() else { return false };
        let is_tolerated = self.finding.worsening().is_some_and(|by| by <= change.tolerance);
        change.verdict == FindingVerdict::Inconclusive && (change.shift.is_some() || is_tolerated)
    }

    /// Returns the relative change, or `None` without values or from zero.
    pub fn change(&self) -> Option<f64> {
        self.finding.change()?.relative().filter(|change| change.is_finite())
    }

    /// Returns whether both sides have the same count, or are the same program.
    pub(crate) fn is_equal(&self) -> bool {
        self.finding.verdict() == FindingVerdict::Passed
            && self.sides()[0] == self.sides()[1]
            && (self.is_count() || self.finding.shift().is_none())
    }

    /// Returns the values of base and head with their unit. Where pairs were measured, the head's value is the base's, scaled by
    /// their change, because the median of the head's own blocks is not used and may have moved differently.
    pub fn sides_text(&self) -> [String; 2] {
        let Some(Change { base, head, are_bounds, shift, unit, metric, .. }) = self.finding.change() else {
            return [NOTHING; 2].map(String::from);
        };
        let head = base.zip(*shift).map(|(base, shift)| base * (1.0 + shift.relative)).or(*head);
        // A side without a pause is stored as 1 ns, so that the change is finite.
        let base = base.map(|base| if self.is_new_pause() && base <= 1.0 { 0.0 } else { base });
        let rounded = |value: Option<f64>| Some(without_zeros(metric.quantity().text(value?, unit)));
        // Counts are compared for equality, so rounding must not make them look equal.
        let needs_digits =
            self.is_count() && shift.is_none() && base != head && rounded(base) == rounded(head);
        let exact = |value: f64| {
            let unit = if unit == "1" { "" } else { unit };
            format!("{} {unit}", quantity::distinctly(value, base, head))
        };
        let text = |value: Option<f64>| if needs_digits { value.map(exact) } else { rounded(value) };
        [(base, are_bounds[0]), (head, are_bounds[1])].map(|(value, is_bound)| match text(value) {
            Some(text) if is_bound => sanitize(&format!("≥ {text}")),
            Some(text) => sanitize(&text),
            None => NOTHING.into(),
        })
    }

    fn is_new_pause(&self) -> bool {
        self.finding.is_on(metric::LONGEST_PAUSE_NS) && self.change() > Some(MAX_CHANGE_OF_PAUSE)
    }

    /// Returns the change as a percentage, or with its unit if the base had next to none of the cost. A change from or to a bound is
    /// itself only a bound.
    pub fn change_text(&self) -> String {
        let Some(Change { base, head, unit, are_bounds, .. }) = self.finding.change() else {
            return NOTHING.into();
        };
        let change = match (self.change().filter(|_| !self.is_new_pause()), base.zip(*head)) {
            (Some(change), _) => quantity::change(change),
            (None, Some((base, head))) => {
                sanitize(&format!("+{}", without_zeros(quantity::in_unit(head - base, unit))))
            }
            (None, None) => return NOTHING.into(),
        };

        match are_bounds {
            [false, false] => change,
            [false, true] => format!("≥ {change}"),
            [true, false] => format!("≤ {change}"),
            [true, true] => format!("bound {change}"),
        }
    }

    /// Returns the 95 % interval of the change, if it has any width and both sides are values.
    pub fn interval_text(&self) -> Option<String> {
        let has_bound = self.finding.change()?.are_bounds.contains(&true);
        let shift = self.finding.shift().filter(|_| !self.is_new_pause() && !has_bound)?;
        let [lower, upper] = [shift.lower, shift.upper].map(quantity::change);
        (lower != upper).then(|| format!("[{lower}, {upper}]"))
    }

    /// Returns the change of the library's own part as a percentage, if it is known.
    pub fn library_text(&self) -> Option<String> {
        self.finding.explanation()?.library.map(|library| quantity::change(library.relative))
    }

    /// Returns the tolerance as a percentage.
    pub fn tolerance_text(&self) -> String {
        format!("{} %", (self.finding.change().map_or(0.0, |change| change.tolerance) * 1e4).round() / 1e2)
    }

    /// Returns the verdict in one word, and whether it only warns.
    pub fn verdict_text(&self) -> String {
        let word = if self.is_equal() { "equal" } else { verdict_name(self.finding) };
        if self.is_warning() { format!("{word} (warning)") } else { word.into() }
    }

    /// Returns the finding's words and its owner, or an empty text if it has neither.
    pub fn remark(&self) -> String {
        let owner = self
            .finding
            .change()
            .into_iter()
            .flat_map(|change| &change.owner)
            .map(|owner| format!("owner: {owner}"));
        sanitize(&self.finding.details().into_iter().chain(owner).collect::<Vec<_>>().join("; "))
    }

    /// Returns the values of both sides and their change, or `None` if there are none. A threshold has no base.
    pub fn numbers(&self) -> Option<String> {
        let [base, head] = self.sides_text();
        if self.tier == Tier::Targets {
            return self.sides()[1].map(|_| head);
        }
        let change =
            Some(self.change_text()).filter(|change| change != NOTHING).map(|change| format!(", {change}"));
        let interval = self.interval_text().map(|interval| format!(" {interval}"));
        let library = self.library_text().map(|change| format!(" (library {change})"));
        let details: String = [change, interval, library].into_iter().flatten().collect();
        self.sides().into_iter().flatten().next().map(|_| format!("{base} → {head}{details}"))
    }

    /// Describes the value in one line: its row, its cost and its numbers.
    pub fn describe(&self) -> String {
        sanitize(&[self.place(), self.cost(), self.numbers().unwrap_or_default()].join(" "))
    }

    /// Describes a loss that was just confirmed, for a reader who waits for the report.
    pub fn announcement(&self) -> String {
        let remark =
            Some(self.remark()).filter(|remark| !remark.is_empty()).map(|remark| format!(": {remark}"));
        format!("{}: {}{}", self.verdict_text(), self.describe(), remark.unwrap_or_default())
    }

    /// Returns a key that puts what blocks first, and then the graver verdicts.
    pub(super) fn severity(&self) -> (bool, Option<usize>) {
        use FindingVerdict::*;
        const ORDER: [FindingVerdict; 9] =
            [Unsafe, Regressed, Missing, Changed, Declared, Improved, New, Inconclusive, Passed];
        (!self.is_blocking(), ORDER.iter().position(|verdict| *verdict == self.finding.verdict()))
    }

    /// Orders values by their severity, and then by the size of the change.
    pub fn by_size(&self, other: &Value<'_>) -> Ordering {
        let by_size = other.finding.size().total_cmp(&self.finding.size());
        self.severity().cmp(&other.severity()).then(by_size)
    }

    /// Orders values by their severity, then by how much users care about their costs, and then by the size of the change.
    pub(crate) fn by_importance(&self, other: &Value<'_>) -> Ordering {
        let key = |value: &Value<'_>| (value.severity(), value.rank());
        key(self).cmp(&key(other)).then(self.by_size(other))
    }
}

/// Sorts values by their importance. New failures lead, or else the count of the behaviour that changed most among the gravest,
/// because the other costs follow from them.
pub(super) fn sort_by_importance(values: &mut [Value<'_>]) {
    values.sort_by(Value::by_importance);
    if values.first().is_some_and(Value::is_new_failure) {
        return;
    }

    let counts = (0..values.len())
        .filter(|&place| values[place].is_behaviour() && values[place].severity() == values[0].severity());
    if let Some(largest) = counts.min_by(|&a, &b| values[a].by_size(&values[b])) {
        values[..=largest].rotate_right(1);
    }
}
