//! Formats numbers for cells, and the legends that explain their symbols.

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::{FOLLOWS_MARK, FaultResult, NO_OP, Number, NumberKind};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::PhaseKind;

use super::Table;
use super::quantity::{self, NOTHING};

/// The mark after the name of a row whose response times are mostly queueing.
pub const QUEUEING_MARK: &str = "§";

/// Returns a legend line for each symbol that these numbers use.
pub fn legend<'a>(numbers: impl IntoIterator<Item = &'a Number>) -> Vec<String> {
    let mut bounds = Vec::new();
    let mut lines = Vec::new();
    for number in numbers {
        bounds.extend(number.bounds_text().map(|_| match number.kind {
            NumberKind::Range if number.metric.n <= 1 && number.metric.lower.is_some() => {
                "(a to b): the value lies between these two"
            }
            NumberKind::Range => "(a to b, n): the range of n repetitions",
            _ => "[a, b]: the 95 % interval",
        }));
        let sign = match number.kind {
            NumberKind::AtLeast => "≥",
            NumberKind::BelowResolution => "<",
            _ => NOTHING,
        };
        lines.extend(number.reason.map(|reason| format!("{sign} {reason}")));
        if number.bounds_text().is_some_and(|bounds| bounds.contains('∞')) {
            lines.push(
                "∞ the upper end is not known, because the fault or the observation ended first".into(),
            );
        }
        if number.recurs {
            lines.push(
                "recurring: commits stopped repeatedly during the fault; this is the longest stop".into(),
            );
        }
        if !number.follows.is_empty() {
            lines.push(format!("{FOLLOWS_MARK} it changed when a benchmark parameter was doubled"));
        }
    }
    bounds.sort_unstable_by(|a, b| b.cmp(a));
    bounds.dedup();
    lines.sort_unstable();
    lines.dedup();
    (!bounds.is_empty()).then(|| bounds.join("; ")).into_iter().chain(lines).collect()
}

/// Returns notes on the response times of these rows, such as which are mostly queueing and what the floor is.
pub fn response_notes(rows: &[&Row]) -> Vec<String> {
    let queueing = rows.iter().filter_map(|row| Some(format!("{} ({})", row.protocol, row.queueing()?)));
    let queueing = queueing.collect::<Vec<_>>().join(", ");
    let mut notes = Vec::new();
    if !queueing.is_empty() {
        notes.push(format!("{QUEUEING_MARK} mostly queueing at this rate: {queueing}"));
    }
    notes.extend(rows.iter().filter_map(|row| overload_note(row)));
    if let Some(floor) = rows.iter().find(|row| row.protocol == NO_OP) {
        let has = |key| floor.metric(key).is_some_and(|metric| metric.value > 0.0);
        let does = match (has(metric::MESSAGES_PER_COMMIT), has(metric::SYNCS_PER_COMMIT)) {
            (false, false) => "nothing, without a socket or a log",
            (true, false) => "only one round trip",
            (false, true) => "only one fsync",
            (true, true) => "only one round trip and one fsync",
        };
        notes.push(format!("{NO_OP} does {does}: its times are the benchmark's floor"));
    }
    let spun =
        rows.iter().filter_map(|row| row.metric(metric::SPIN_CPU_NS_PER_REQUEST)).map(|spun| spun.value);
    if let Some(most) = spun.max_by(f64::total_cmp) {
        let most = quantity::in_unit(most, "ns");
        // The table of a stress scenario shows no CPU time.
        if rows.iter().flat_map(|row| &row.plan.phases).all(|phase| phase.kind != PhaseKind::Stress) {
            notes.push(format!("CPU time excludes the spinning before each request: {most} at most"));
        }
        // Within one run either all rows spin or none does, but a table may hold rows of several runs.
        let slept = rows.iter().filter(|row| row.metric(metric::SPIN_CPU_NS_PER_REQUEST).is_none());
        let slept = slept.map(|row| row.protocol.as_str()).collect::<Vec<_>>().join(", ");
        if !slept.is_empty() {
            notes.push(format!(
                "For {slept}, threads slept instead of spinning, which adds tens of µs to the response times"
            ));
        }
    }
    notes
}

/// Returns a note if a row could not sustain its constant load. Its response times then reflect the overload rather
/// than the protocol.
fn overload_note(row: &Row) -> Option<String> {
    let phase = row.plan.phases.get(row.plan.measured_phase()?).filter(|phase| phase.ramp.is_none())?;
    let success =
        row.metric(metric::SUCCESS_RATIO).filter(|success| success.value < row.plan.target.success)?;
    Some(format!(
        "{} can't sustain {}: {} of the requests succeeded, and its times include failed requests",
        row.protocol,
        quantity::in_unit(phase.rate_per_s, "1/s"),
        quantity::share(success.value)
    ))
}

/// Renders a ruled table of numbers with their bounds below them. A table that is too wide is split into two halves,
/// each with the names of the rows.
pub(super) fn render_wide_table(heads: &[&str], rows: &[Vec<String>]) -> String {
    const MAX_WIDTH: usize = 120;
    let part = |columns: std::ops::Range<usize>| {
        let heads = [&heads[..1], &heads[columns.clone()]].concat();
        let rows = rows.iter().map(|row| [&row[..1], &row[columns.clone()]].concat());
        Table::new(&heads).ruled(true).with_rows(rows).terminal()
    };
    let whole = part(1..heads.len());
    let half = heads.len() / 2 + 1;
    match whole.lines().all(|line| line.chars().count() <= MAX_WIDTH) {
        true => whole,
        false => format!("{}\n{}", part(1..half), part(half..heads.len())),
    }
}

/// Formats a number with its bounds on a second line.
pub(super) fn format_with_bounds(number: Option<Number>) -> String {
    number.map_or_else(|| NOTHING.into(), |number| number.text_with("\n"))
}

/// Formats a number without its bounds.
pub(super) fn format_value(number: Option<Number>) -> String {
    number.map_or_else(|| NOTHING.into(), |number| number.value_text())
}

/// Returns a metric of one of a row's faults, or `None` if the fault was not measured.
pub(super) fn fault_number(row: &Row, fault: &FaultResult, key: &Key) -> Option<Number> {
    let in_row = row.number(&key.at(Part::Episode(fault.fault.clone())));
    in_row.or_else(|| fault.number(key)).filter(|_| fault.not_measured.is_none())
}

/// Appends the number of cycles that had a value to the text of a median, unless all cycles had one.
pub(super) fn with_cycle_count(text: String, number: &Number, fault: &FaultResult) -> String {
    let reached = number.metric.n as usize;
    let all = fault.cycles.len();
    if reached == all || number.kind == NumberKind::Absent {
        text
    } else {
        format!("{text} ({reached}/{all})")
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::Metric;

    use super::*;

    #[test]
    fn open_end_of_a_range_is_explained() {
        let explains = |upper| {
            let metric = Metric {
                lower: Some(3e8),
                upper,
                ..Metric::measured(metric::UNAVAILABILITY_NS, 4e8, None, 3)
            };
            let fault =
                FaultResult { metrics: vec![metric], ..FaultResult::empty("cut_leader".into(), true) };
            legend(&fault.number(metric::UNAVAILABILITY_NS))
                .iter()
                .any(|line| line.starts_with("∞ the upper end"))
        };
        assert!(explains(None) && !explains(Some(5e8)));
    }
}
