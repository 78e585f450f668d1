//! Tests whether a new run reproduces a receipt. The new run determines what is compared, so a receipt cannot pass by
//! omitting a number or by declaring it machine-specific. Only metrics that stored receipts lack may be
//! missing.

use std::collections::{BTreeMap, BTreeSet};

use super::{RUN_TO_RUN_FACTOR, Receipt, ReceiptRow, Tally, ValueWithInterval};
use consensus_bench_data::metric;

/// Ratios of times agree if a difference by this factor is ruled out.
pub const TIME_MARGIN: f64 = 1.5;
/// Ratios of messages and bytes agree if a difference by this factor is ruled out, unless commands travel in batches.
pub const TRAFFIC_MARGIN: f64 = 1.25;
/// From this many commands per proposal on, messages and bytes have the margin of times. A batch holds the commands that
/// arrived during a round, so traffic per commit then varies as the time of a round does.
const MIN_BATCH: f64 = 2.0;
/// Machines may differ by this factor in the median response time and in CPU time per commit.
pub const MACHINE_MARGIN: f64 = 100.0;
const PLAUSIBILITY_METRICS: [&str; 2] = [metric::RESPONSE_NS_P50.name(), metric::CPU_NS_PER_COMMIT.name()];
/// The minimum number of cycles needed to report a difference. With this many, two runs give opposite answers in every
/// cycle by chance at most once in 512 times.
const MIN_CYCLES_TO_DIFFER: u32 = 5;

/// The kind of a number, which determines how it is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ComparisonKind {
    /// Whether the safety check passed.
    Safety,
    /// A count in virtual time, which must be equal.
    Count,
    /// A ratio of two protocols, which must be equivalent within a margin.
    Ratio,
    /// A yes-or-no question about a fault, which must get similar answers.
    Verdict,
    /// A time or a rate, which is specific to the machine.
    Time,
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NumberVerdict {
    /// The numbers are equal, or within their margin.
    Agrees,
    /// The numbers are unequal, or beyond their margin.
    Differs,
    /// The comparison is inconclusive, for the given reason.
    Undecided(&'static str),
    /// The number was not compared, such as a time or a rate that may differ.
    NotChecked,
}

/// A number in a receipt.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value {
    /// A value with its interval.
    Bounded(ValueWithInterval),
    /// The answers of a fault's cycles.
    Tally(Tally),
}

/// The comparison of one number between a receipt and a new run.
#[derive(Clone, Debug, PartialEq)]
pub struct ComparedNumber {
    /// The row, as `scenario/protocol`.
    pub row: String,
    /// The metric or the question.
    pub name: String,
    /// The reference protocol, if the number is a ratio.
    pub base: Option<String>,
    /// The number's kind in the new run, or else in the receipt.
    pub kind: ComparisonKind,
    /// The value in the receipt.
    pub claimed: Option<Value>,
    /// The value in the new run.
    pub found: Option<Value>,
    /// The result.
    pub finding: NumberVerdict,
    /// For a ratio, the largest factor between the two values that their intervals allow.
    pub apart_at_most: Option<f64>,
}

/// The comparison of a receipt with a new run.
#[derive(Clone, Debug, PartialEq)]
pub struct ReceiptComparison {
    /// Every number that either of them has.
    pub numbers: Vec<ComparedNumber>,
    /// The rows that no count, ratio or verdict covers.
    pub unchecked_rows: Vec<String>,
}

/// A number's metric or question, and the reference protocol if it is a ratio.
type EntryKey<'a> = (&'a str, Option<&'a str>);

/// A number from either the receipt or the new run.
#[derive(Clone, Copy)]
struct ReceiptEntry {
    kind: ComparisonKind,
    value: Value,
    /// Whether the number is based on response times or CPU times of a disturbed run.
    is_disturbed: bool,
    /// For a ratio, the commands per proposal of the protocol that has more. Otherwise 1.
    batch: f64,
}

impl ReceiptComparison {
    /// Returns the overall result. It is [`NumberVerdict::Agrees`] only if at least one count, ratio or verdict was compared,
    /// and no number differs or is inconclusive.
    pub fn finding(&self) -> NumberVerdict {
        let any = |is: fn(&ComparedNumber) -> bool| self.numbers.iter().any(is);
        if any(|one| one.finding == NumberVerdict::Differs) {
            NumberVerdict::Differs
        } else if any(|one| matches!(one.finding, NumberVerdict::Undecided(_))) {
            NumberVerdict::Undecided("no difference was found, but some numbers are inconclusive")
        } else if any(ComparedNumber::is_evidence) {
            NumberVerdict::Agrees
        } else {
            NumberVerdict::Undecided("only safety was compared: there is no count, ratio or verdict to check")
        }
    }
}

impl ComparedNumber {
    fn is_evidence(&self) -> bool {
        matches!(self.kind, ComparisonKind::Count | ComparisonKind::Ratio | ComparisonKind::Verdict)
    }
}

impl Receipt {
    /// Compares this receipt with the receipt of a new run of its rows.
    pub fn compare(&self, new: &Receipt) -> ReceiptComparison {
        let only_new = new.rows.iter().filter(|row| self.matching_row(row).is_none());
        let mut numbers = Vec::new();
        let mut rows = Vec::new();
        let mut checked = BTreeSet::new();
        for row in self.rows.iter().chain(only_new) {
            // A receipt may list a row twice, and both copies must be compared.
            let own = Some(row).filter(|_| self.matching_row(row).is_some());
            let claimed = self.entries(own);
            let found = new.entries(new.matching_row(row));
            for key in claimed.keys().chain(found.keys()).collect::<BTreeSet<_>>() {
                let Some(one) = compare_entries(row, *key, claimed.get(key), found.get(key)) else {
                    continue;
                };
                if one.is_evidence() {
                    checked.insert(row.id());
                    checked.extend(one.base.iter().map(|base| format!("{}/{base}", row.scenario.name)));
                }
                numbers.push(one);
            }
            rows.push(row.id());
        }
        rows.retain(|row| !checked.contains(row));
        ReceiptComparison { numbers, unchecked_rows: rows }
    }

    fn entries<'a>(&self, row: Option<&'a ReceiptRow>) -> BTreeMap<EntryKey<'a>, ReceiptEntry> {
        let mut all = BTreeMap::new();
        let Some(row) = row else { return all };
        let rows_of = |protocol: &'a str| {
            self.rows
                .iter()
                .filter(move |one| one.protocol == protocol && one.scenario.name == row.scenario.name)
        };
        let mut note = |key: EntryKey<'a>, kind, value, is_disturbed| {
            let divided = key.1.into_iter().flat_map(|base| rows_of(base).chain([row]));
            let batches = divided.filter_map(|one| one.own.get(metric::COMMANDS_PER_PROPOSAL.name()));
            let batch = batches.map(|batch| batch.0).fold(1.0, f64::max);
            all.insert(key, ReceiptEntry { kind, value, is_disturbed, batch })
        };
        let point = |value: f64| Value::Bounded(ValueWithInterval(value, value, value));
        let is_disturbed = |protocol: &'a str| rows_of(protocol).any(|one| !one.disturbed.is_empty());
        for (name, &value) in &row.own {
            note(
                (name.as_str(), None),
                ComparisonKind::Time,
                Value::Bounded(value),
                !row.disturbed.is_empty(),
            );
        }
        for (name, &value) in &row.equal {
            note((name, None), ComparisonKind::Count, point(value), false);
        }
        for (name, &tally) in &row.verdicts {
            note((name, None), ComparisonKind::Verdict, Value::Tally(tally), false);
        }
        for (base, ratios) in &row.ratios {
            let is_disturbed = is_disturbed(&row.protocol) || is_disturbed(base);
            for (name, &ratio) in ratios {
                note(
                    (name, Some(base)),
                    ComparisonKind::Ratio,
                    Value::Bounded(ratio),
                    is_disturbed && is_time(name),
                );
            }
        }
        let passed = row.safety.checked && row.safety.violations.is_empty();
        note(("safety_check_passed", None), ComparisonKind::Safety, point(passed.into()), false);
        all
    }
}

fn compare_entries(
    row: &ReceiptRow,
    key: EntryKey,
    claimed: Option<&ReceiptEntry>,
    found: Option<&ReceiptEntry>,
) -> Option<ComparedNumber> {
    let (name, base) = key;
    // If the new run classifies the number as a mere time, the receipt's stricter kind still applies.
    let kind = found.filter(|found| found.kind != ComparisonKind::Time).or(claimed).or(found)?.kind;
    let (finding, apart_at_most) = match comparable_entries(kind, name, claimed, found) {
        Ok(entries) => compare_values(kind, name, entries),
        Err(finding) => (finding, None),
    };
    let [claimed, found] = [claimed, found].map(|entry| entry.map(|entry| entry.value));
    let name = name.into();
    let base = base.map(String::from);
    Some(ComparedNumber { row: row.id(), name, base, kind, claimed, found, finding, apart_at_most })
}

/// Returns whether a stored receipt may lack this metric.
fn is_absent_from_old_receipts(name: &str) -> bool {
    let key = metric::Key::parse(name);
    let newer = [
        metric::AVAILABILITY_RATIO,
        metric::ON_TIME_RATIO,
        metric::COMMANDS_LOST,
        metric::BEST_PER_S,
        metric::CPU_CLUSTER_SHARE,
        metric::WRITE_LATENCY_NS_P50,
        metric::OWN_HEAP_BYTES,
        metric::SATURATED_CPU_NS_PER_COMMIT,
        metric::ELECTION_WINDOW_NS_MIN,
        metric::ELECTION_WINDOW_NS_MAX,
        metric::CLIENT_LATENCY_NS_MEAN,
        // Only real time had this.
        metric::SUCCESS_RATIO,
        // Only closed loops had these two.
        metric::BUSIEST_CARD_IN_BYTES_PER_COMMIT,
        metric::BUSIEST_CARD_OUT_BYTES_PER_COMMIT,
        metric::BUSIEST_CARD_IN_SHARE,
        metric::BUSIEST_CARD_OUT_SHARE,
        metric::BUSIEST_CORE_SHARE,
        metric::BUSIEST_DISK_SHARE,
    ];
    // Only some medians of seeds had their extremes.
    let is_extreme = matches!(key.variant(), metric::Variant::Lowest | metric::Variant::Highest);
    is_extreme || newer.iter().any(|known| key.has_quantity_of(known))
}

/// Returns the two entries if they may be compared, and otherwise the resulting finding. Only this function decides
/// that.
fn comparable_entries(
    kind: ComparisonKind,
    name: &str,
    claimed: Option<&ReceiptEntry>,
    found: Option<&ReceiptEntry>,
) -> Result<[ReceiptEntry; 2], NumberVerdict> {
    match (kind, claimed, found) {
        (ComparisonKind::Time, Some(claimed), Some(found))
            if PLAUSIBILITY_METRICS.contains(&name) && !(found.is_disturbed && is_response(name)) =>
        {
            Ok([*claimed, *found])
        }
        (ComparisonKind::Time, ..) => Err(NumberVerdict::NotChecked),
        (ComparisonKind::Safety | ComparisonKind::Count, _, None) => Err(NumberVerdict::Differs),
        (_, _, None) => Err(NumberVerdict::Undecided("not in this run")),
        (_, None, _) if is_absent_from_old_receipts(name) => Err(NumberVerdict::NotChecked),
        (_, None, _) => Err(NumberVerdict::Undecided("not in the receipt")),
        (_, Some(claimed), Some(found)) if claimed.kind != found.kind => {
            let is_false_count = found.kind == ComparisonKind::Count && claimed.value != found.value;
            Err(if is_false_count {
                NumberVerdict::Differs
            } else {
                NumberVerdict::Undecided("a different kind of number in the receipt")
            })
        }
        (_, Some(claimed), Some(found)) if claimed.is_disturbed || found.is_disturbed => {
            Err(NumberVerdict::Undecided("a run was disturbed"))
        }
        (_, Some(claimed), Some(found)) => Ok([*claimed, *found]),
    }
}

fn compare_values(
    kind: ComparisonKind,
    name: &str,
    entries: [ReceiptEntry; 2],
) -> (NumberVerdict, Option<f64>) {
    let finding = match (kind, entries.map(|entry| entry.value)) {
        (ComparisonKind::Ratio, [Value::Bounded(claimed), Value::Bounded(found)]) => {
            return match is_time(name) {
                true => test_equivalence(claimed, found, TIME_MARGIN),
                false => compare_traffic([claimed, found], entries.map(|entry| entry.batch)),
            };
        }
        (
            ComparisonKind::Time,
            [Value::Bounded(ValueWithInterval(claimed, ..)), Value::Bounded(ValueWithInterval(found, ..))],
        ) => {
            if claimed.max(found) > MACHINE_MARGIN * claimed.min(found) {
                NumberVerdict::Undecided("differs by more than a change of machine explains")
            } else {
                NumberVerdict::NotChecked
            }
        }
        (_, [Value::Tally(claimed), Value::Tally(found)]) => compare_tallies(claimed, found),
        (_, [claimed, found]) if claimed == found => NumberVerdict::Agrees,
        _ => NumberVerdict::Differs,
    };
    (finding, None)
}

/// Compares two ratios of messages or bytes. A faster machine forms smaller batches, so a difference refutes the receipt
/// only if the batches are alike.
fn compare_traffic(
    [claimed, found]: [ValueWithInterval; 2],
    [claimed_batch, found_batch]: [f64; 2],
) -> (NumberVerdict, Option<f64>) {
    let smaller = claimed_batch.min(found_batch);
    let larger = claimed_batch.max(found_batch);
    let margin = if smaller >= MIN_BATCH { TIME_MARGIN } else { TRAFFIC_MARGIN };
    match test_equivalence(claimed, found, margin) {
        (NumberVerdict::Differs, apart) if larger > TRAFFIC_MARGIN * smaller => {
            (NumberVerdict::Undecided("the batches differ in size"), apart)
        }
        result => result,
    }
}

fn is_time(name: &str) -> bool {
    metric::Key::parse(name).quantity().unit == "ns"
}

fn is_response(name: &str) -> bool {
    metric::Key::parse(name).quantity().kind == metric::Kind::Response
}

/// Runs an equivalence test on the quotient of two ratios, whose interval lies within the margin, beyond it, or across
/// its limit. The errors of the two runs and the variation between runs are independent, so their logarithms add in
/// quadrature.
fn test_equivalence(
    claimed: ValueWithInterval,
    found: ValueWithInterval,
    margin: f64,
) -> (NumberVerdict, Option<f64>) {
    let is_interval =
        |ValueWithInterval(value, lower, upper)| 0.0 < lower && lower <= value && value <= upper;
    if !is_interval(claimed) || !is_interval(found) {
        // A protocol may send no bytes at all.
        let both_zero = claimed == found && found == ValueWithInterval(0.0, 0.0, 0.0);
        return (
            if both_zero {
                NumberVerdict::Agrees
            } else {
                NumberVerdict::Undecided("an interval includes 0")
            },
            None,
        );
    }
    let [small, large] = if claimed.0 <= found.0 { [claimed, found] } else { [found, claimed] };
    let between = RUN_TO_RUN_FACTOR.ln();
    let within = |factor: f64| (factor.ln() - between).max(0.0);
    let error = |one: f64, other: f64| within(one).hypot(within(other)).hypot(between).exp();
    let apart = large.0 / small.0;
    let least = apart / error(large.0 / large.1, small.2 / small.0);
    let most = apart * error(large.2 / large.0, small.0 / small.1);
    let at_most = most.max(1.0 / least);
    let finding = if at_most < margin {
        NumberVerdict::Agrees
    } else if least > margin {
        NumberVerdict::Differs
    } else {
        NumberVerdict::Undecided("the interval crosses the margin")
    };
    (finding, Some(at_most))
}

fn compare_tallies(claimed: Tally, found: Tally) -> NumberVerdict {
    let share = |tally: Tally| f64::from(tally.yes) / f64::from(tally.cycles);
    let apart = (share(claimed) - share(found)).abs();
    if apart < 0.5 {
        NumberVerdict::Agrees
    } else if apart >= 1.0 && claimed.cycles.min(found.cycles) >= MIN_CYCLES_TO_DIFFER {
        NumberVerdict::Differs
    } else {
        NumberVerdict::Undecided("too few cycles to tell")
    }
}
