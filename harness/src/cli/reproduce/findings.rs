//! Prints how a new run compares with a receipt's numbers, and the smallest differences that it could detect.

use consensus_bench_data::escape::{printable, quoted};
use consensus_bench_exchange::receipt::{
    ComparedNumber, ComparisonKind, MACHINE_MARGIN, NumberVerdict, ReceiptComparison, TIME_MARGIN,
    TRAFFIC_MARGIN, Value, ValueWithInterval,
};
use consensus_bench_process::output::say;
use consensus_bench_table::Table;
use consensus_bench_table::quantity::{NOTHING, count};

const KIND_LABELS: [(ComparisonKind, &str); 5] = [
    (ComparisonKind::Safety, "safety checks"),
    (ComparisonKind::Count, "counts"),
    (ComparisonKind::Ratio, "ratios"),
    (ComparisonKind::Verdict, "verdicts on faults"),
    (ComparisonKind::Time, "times and rates"),
];
const FINDING_LABELS: [&str; 4] = ["agrees", "differs", "undecided", "not checked"];

/// Prints the important numbers (all with `verbose`), and then the totals for each kind.
pub(super) fn print(comparison: &ReceiptComparison, verbose: bool) {
    let is_shown = |one: &&ComparedNumber| {
        verbose
            || matches!(one.kind, ComparisonKind::Ratio | ComparisonKind::Verdict)
            || !matches!(one.finding, NumberVerdict::Agrees | NumberVerdict::NotChecked)
    };
    let mut numbers = Table::new(&["row", "number", "receipt", "here", "apart at most", "finding"]);
    for one in comparison.numbers.iter().filter(is_shown) {
        let name = one.base.as_ref().map_or(one.name.clone(), |base| format!("{} ÷ {base}", one.name));
        let apart = one.apart_at_most.map_or(String::new(), |factor| format!("{factor:.2}×"));
        let finding = match one.finding {
            NumberVerdict::Undecided(why) => format!("undecided: {why}"),
            finding => finding_label(finding).into(),
        };
        let cells =
            [one.row.clone(), name, format_value(one.claimed), format_value(one.found), apart, finding];
        numbers.add_row(cells.map(|cell| printable(&cell)));
    }
    if !numbers.is_empty() {
        say!("\n{}", numbers.terminal());
    }
    let mut sums = Table::new(&[&["numbers"][..], &FINDING_LABELS].concat());
    let mut notes = Vec::new();
    for (kind, name) in KIND_LABELS {
        let all: Vec<_> = comparison.numbers.iter().filter(|one| one.kind == kind).collect();
        let sum =
            |finding| all.iter().filter(|one| finding_label(one.finding) == finding).count().to_string();
        sums.add_row([name.to_string()].into_iter().chain(FINDING_LABELS.map(sum)));
        notes.extend(
            detectable_difference(kind).filter(|_| !all.is_empty()).map(|what| format!("  {name}: {what}")),
        );
    }
    say!("\n{}", sums.terminal());
    if !notes.is_empty() {
        say!("smallest detectable differences:\n{}", notes.join("\n"));
    }
    for row in &comparison.unchecked_rows {
        // A scenario's name is untrusted text.
        let is_plain = row.chars().all(|c| c.is_alphanumeric() || "-_.:@+/".contains(c));
        say!("only safety is checked for {}", if is_plain { row.clone() } else { quoted(row) });
    }
}

fn detectable_difference(kind: ComparisonKind) -> Option<String> {
    match kind {
        ComparisonKind::Count => Some("any difference in the first 12 digits".into()),
        ComparisonKind::Ratio => Some(format!(
            "for ratios that agree, a factor of {TIME_MARGIN} in times and of {TRAFFIC_MARGIN} in messages and bytes \
             ({TIME_MARGIN} if commands travel in batches)"
        )),
        ComparisonKind::Verdict => Some("a different outcome in half of the cycles".into()),
        ComparisonKind::Time => Some(format!(
            "only a factor of {MACHINE_MARGIN} in CPU time per commit or in an undisturbed median response time"
        )),
        _ => None,
    }
}

fn finding_label(finding: NumberVerdict) -> &'static str {
    let [agrees, differs, undecided, not_checked] = FINDING_LABELS;
    match finding {
        NumberVerdict::Agrees => agrees,
        NumberVerdict::Differs => differs,
        NumberVerdict::Undecided(_) => undecided,
        _ => not_checked,
    }
}

fn format_value(value: Option<Value>) -> String {
    match value {
        Some(Value::Bounded(ValueWithInterval(value, lower, upper))) if lower == upper => value.to_string(),
        Some(Value::Bounded(ValueWithInterval(value, lower, upper))) => {
            format!("{} [{}, {}]", count(value), count(lower), count(upper))
        }
        Some(Value::Tally(tally)) => format!("{} of {}", tally.yes, tally.cycles),
        _ => NOTHING.into(),
    }
}
