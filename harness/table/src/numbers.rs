//! The legends that explain the symbols of numbers, and the notes on response times.

use std::collections::BTreeSet;

use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::{FOLLOWS_MARK, FaultResult, NO_OP, Number, NumberKind, ScenarioResult};
use consensus_bench_data::scenario::Work;

use super::quantity::{self, NOTHING};
use super::{RowNames, is_stress};

/// The mark after the name of a row whose response times are mostly queueing.
pub(crate) const QUEUEING_MARK: &str = "§";

/// Returns a sentence for each symbol that these numbers use.
pub fn legend<'a>(numbers: impl IntoIterator<Item = &'a Number>) -> Vec<String> {
    let numbers: Vec<_> = numbers.into_iter().collect();
    let bounds = bounds_legend(numbers.iter().copied()).join(" ");
    (!bounds.is_empty()).then_some(bounds).into_iter().chain(values_legend(numbers)).collect()
}

/// Returns a sentence for each kind of interval or range that these numbers have.
pub(crate) fn bounds_legend<'a>(numbers: impl IntoIterator<Item = &'a Number>) -> Vec<String> {
    let mut sentences = BTreeSet::new();
    for number in numbers {
        let Some(bounds) = number.bounds_text() else { continue };
        sentences.insert(match number.kind {
            NumberKind::Range if number.metric.n <= 1 && number.metric.lower.is_some() => {
                "The true value lies within (a to b)."
            }
            NumberKind::Range => "(a to b, n) is the range of n repetitions.",
            _ => "[a, b] is the 95 % interval.",
        });
        if bounds.contains('∞') {
            sentences.insert("∞ means that the fault or the observation ended first.");
        }
    }
    sentences.into_iter().map(String::from).collect()
}

/// Returns a sentence for each mark on the values of these numbers.
pub(crate) fn values_legend<'a>(numbers: impl IntoIterator<Item = &'a Number>) -> Vec<String> {
    let mut sentences = BTreeSet::new();
    for number in numbers {
        sentences.extend(number.reason.map(|reason| match number.kind {
            NumberKind::AtLeast => format!("≥ marks a lower bound: {reason}."),
            NumberKind::BelowResolution => format!("< marks an upper bound: {reason}."),
            _ => format!("{NOTHING} marks a value that does not apply, or that is missing because {reason}."),
        }));
        if number.recurs {
            sentences.insert("A recurring outage is the longest of several during one fault.".into());
        }
        if !number.follows.is_empty() {
            sentences.insert(format!(
                "{FOLLOWS_MARK} marks a value that changed when a benchmark parameter was doubled."
            ));
        }
    }
    sentences.into_iter().collect()
}

/// Returns notes on the response times of these rows, such as which are mostly queueing and what the floor is.
pub(crate) fn response_notes(rows: &[&ScenarioResult]) -> Vec<String> {
    let names = RowNames::among(rows.iter().copied());
    let name = |row| names.of(row);
    let queueing = rows.iter().filter_map(|row| row.queueing().map(|why| format!("{} ({why})", name(row))));
    let queueing = queueing.collect::<Vec<_>>().join(", ");
    let mut notes = Vec::new();
    if !queueing.is_empty() {
        notes.push(format!(
            "{QUEUEING_MARK} marks response times that are mostly queueing at this rate: {queueing}"
        ));
    }
    notes.extend(rows.iter().filter_map(|row| overload_note(row, &name(row))));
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
        // The tables of a stress scenario and of latency show no CPU time.
        if rows.iter().all(|row| !is_stress(row) && row.scenario.work != Work::Latency) {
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

/// Returns a note if a row could not sustain its constant load, with the cause and a rate that it may sustain. Its response
/// times then reflect the overload rather than the protocol. A disturbed row gets no such verdict.
fn overload_note(row: &ScenarioResult, name: &str) -> Option<String> {
    /// With more than this share of a core, CPU time may be what limits the replicas.
    const BUSY_CORES: f64 = 0.5;
    let offered_per_s =
        row.scenario.measured_rate_per_s().filter(|_| row.scenario.measured_ramp().is_none())?;
    let success =
        row.metric(metric::SUCCESS_RATIO).filter(|success| success.value < row.scenario.target.success)?;
    let outcome = format!(
        "{} of the requests succeeded, and its times include failed requests",
        quantity::share(success.value)
    );
    if row.number_of(success).is_disturbed {
        return Some(format!("{name}: only {outcome}"));
    }
    let cause = || {
        // The average of several rates says nothing about the limit.
        row.scenario.constant_rate_per_s()?;
        let per_s = row.metric(metric::THROUGHPUT_PER_S)?.value;
        let cores = row.metric(metric::CPU_NS_PER_COMMIT)?.value * per_s / 1e9;
        let limit = match row.family.as_str() {
            _ if cores > BUSY_CORES => "it lacks CPU time",
            "gossip" => "its limit is what its periodic messages can carry",
            _ => "it waits for its timers, network or disk",
        };
        Some(format!(
            ". It committed {} with {} of a core, so {limit}; try `--rate {}`",
            quantity::in_unit(per_s, "1/s"),
            quantity::share(cores),
            (per_s / 2.0).ceil()
        ))
    };
    let offered = quantity::in_unit(offered_per_s, "1/s");
    Some(format!("{name} can't sustain {offered}: {outcome}{}", cause().unwrap_or_default()))
}

/// Returns a metric of one of a row's faults, or `None` if the fault was not measured.
pub(super) fn fault_number(row: &ScenarioResult, fault: &FaultResult, key: &Key) -> Option<Number> {
    let in_row = row.number(key.at(Part::Episode(fault.fault.clone())));
    in_row.or_else(|| fault.number(key)).filter(|_| fault.not_measured.is_none())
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
            legend(&fault.number(metric::UNAVAILABILITY_NS)).iter().any(|line| line.contains("∞ means"))
        };
        assert!(explains(None) && !explains(Some(5e8)));
    }
}
