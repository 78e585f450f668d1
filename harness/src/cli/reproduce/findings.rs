//! Prints how a new run compares with a receipt's numbers, and the smallest differences that it could detect.

use consensus_bench_data::output::{printable, quoted, say};
use consensus_bench_exchange::receipt::{Bounded, Compared, Comparison, Finding, Kind, Value};
use consensus_bench_exchange::receipt::{MACHINE_MARGIN, TIME_MARGIN, TRAFFIC_MARGIN};
use consensus_bench_table::Table;
use consensus_bench_table::quantity::{NOTHING, count};

const KIND_LABELS: [(Kind, &str); 5] = [
    (Kind::Safety, "safety checks"),
    (Kind::Count, "counts"),
    (Kind::Ratio, "ratios"),
    (Kind::Verdict, "verdicts on faults"),
    (Kind::Time, "times and rates"),
];
const FINDING_LABELS: [&str; 4] = ["agrees", "differs", "undecided", "not checked"];

/// Prints the important numbers (all with `verbose`), and then the totals for each kind.
pub(super) fn print(comparison: &Comparison, verbose: bool) {
    let is_shown = |one: &&Compared| {
        verbose
            || matches!(one.kind, Kind::Ratio | Kind::Verdict)
            || !matches!(one.finding, Finding::Agrees | Finding::NotChecked)
    };
    let mut numbers = Table::new(&["row", "number", "receipt", "here", "apart at most", "finding"]);
    for one in comparison.numbers.iter().filter(is_shown) {
        let name = one.base.as_ref().map_or(one.name.clone(), |base| format!("{} ÷ {base}", one.name));
        let apart = one.apart_at_most.map_or(String::new(), |factor| format!("{factor:.2}×"));
        let finding = match one.finding {
            Finding::Undecided(why) => format!("undecided: {why}"),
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
        let all = Vec::from_iter(comparison.numbers.iter().filter(|one| one.kind == kind));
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

fn detectable_difference(kind: Kind) -> Option<String> {
    match kind {
        Kind::Count => Some("any difference in the first 12 digits".into()),
        Kind::Ratio => Some(format!(
            "for ratios that agree, a factor of {TIME_MARGIN} in times and of {TRAFFIC_MARGIN} in messages and bytes"
        )),
        Kind::Verdict => Some("a different outcome in half of the cycles".into()),
        Kind::Time => Some(format!(
            "only a factor of {MACHINE_MARGIN} in CPU time per commit or in an undisturbed median response time"
        )),
        _ => None,
    }
}

fn finding_label(finding: Finding) -> &'static str {
    let [agrees, differs, undecided, not_checked] = FINDING_LABELS;
    match finding {
        Finding::Agrees => agrees,
        Finding::Differs => differs,
        Finding::Undecided(_) => undecided,
        _ => not_checked,
    }
}

fn format_value(value: Option<Value>) -> String {
    match value {
        Some(Value::Bounded(Bounded(value, lower, upper))) if lower == upper => value.to_string(),
        Some(Value::Bounded(Bounded(value, lower, upper))) => {
            format!("{} [{}, {}]", count(value), count(lower), count(upper))
        }
        Some(Value::Tally(tally)) => format!("{} of {}", tally.yes, tally.cycles),
        _ => NOTHING.into(),
    }
}
