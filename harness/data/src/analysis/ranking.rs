//! Ranks protocols by every metric that has a better direction, and finds those that do not differ significantly.
//!
//! # Biases
//!
//! - Protocols that are not interleaved meet different noise.
//! - Neighbouring blocks are not fully independent, so intervals are too narrow.
//! - A ratio of the blocks' quantiles weighs all blocks equally, whereas a phase's quantile weighs all
//!   requests equally.

use consensus_bench_stats as stats;

use super::{Group, blocks};
use crate::metric::{self, Key, Kind, Part};
use crate::results::{
    Basis, Better, Class, Metric, NotRanked, NumberKind, Place, Ranking, Ratio, ScenarioResult,
};
use crate::summary::was_cut_short;

/// The reason why a row's outage is not ranked with those of the other rows.
pub const UNEQUAL_TIMEOUTS: &str = "its election time-outs differ from the other rows";

/// The reason why a row's throughput in fixed work is not ranked.
const OTHER_ORDER: &str = "its rank depends on the number of requests in flight";

/// Ranges of fewer observations are widened, because two ranges of three observations from the same distribution are
/// disjoint in one case out of ten.
const MIN_RANGE_OBSERVATIONS: u64 = 4;

/// Returns the rankings of one scenario.
pub(super) fn rankings(group: &Group) -> Vec<Ranking> {
    ranked_keys(group).into_iter().filter_map(|key| ranking(group, key)).collect()
}

/// Returns the names of the ranked metrics that at least one row has.
fn ranked_keys<'a>(group: &Group<'a>) -> Vec<&'a Key> {
    let has = |key: &&Key| group.rows.iter().any(|row| entry(row, key).is_ok());
    let mut keys: Vec<_> = metric::all_keys().filter(|key| key.quantity().is_ranked).filter(has).collect();
    for metric in group.rows.iter().flat_map(|row| &row.metrics) {
        let key = &metric.key;
        let is_ranked = key.quantity().is_ranked_in_parts && key.is_plain();
        if is_ranked && !keys.contains(&key) {
            keys.push(key);
        }
    }
    keys
}

/// A row's value for a metric, with its uncertainty.
struct Entry<'a> {
    row: &'a ScenarioResult,
    metric: Metric,
    /// Whether the interval is a bracket, whose lower end met the latency target and whose upper end did not.
    bracket: bool,
    /// The amount by which each end is moved outwards before a comparison.
    margin: f64,
}

impl Entry<'_> {
    /// Returns the widened ends of the interval, or `None` if it has no lower end. A missing upper end is infinite.
    fn widened_bounds(&self) -> Option<(f64, f64)> {
        Some((self.metric.lower? - self.margin, self.metric.upper.unwrap_or(f64::INFINITY) + self.margin))
    }
}

/// Returns the row's value for a metric, or the reason why it has no value that can be ranked.
fn entry<'a>(row: &'a ScenarioResult, key: &Key) -> Result<Entry<'a>, String> {
    let missing = || {
        let part = key.part();
        let fault = row.faults.iter().find(|fault| *part == Part::Episode(fault.fault.clone()));
        match fault.and_then(|fault| fault.not_measured.as_ref()) {
            Some(reason) => format!("not measured: {reason}"),
            None => "not measured".into(),
        }
    };
    let knee = row
        .throughput
        .as_ref()
        .map(|throughput| throughput.knee)
        .filter(|_| key == metric::SUSTAINABLE_PER_S);
    if knee.is_some_and(|knee| knee.sustainable_per_s.is_none()) {
        return Err("no rate met the target".into());
    }
    if was_cut_short(row) {
        return Err("it got fewer commands, for lack of time".into());
    }
    let number = row.number(key).ok_or_else(missing)?;
    if let Some(doubt) = number.doubt() {
        return Err(doubt);
    }
    let (lower, upper) = number.ends();
    let metric = number.metric;
    let is_sampled = number.kind == NumberKind::Range && metric.class != Class::Exact && knee.is_none();
    if is_sampled && metric.n < 2 {
        return Err("it has only one observation".into());
    }
    let is_narrow = is_sampled && metric.n < MIN_RANGE_OBSERVATIONS && upper.is_finite();
    Ok(Entry { row, metric, bracket: knee.is_some(), margin: if is_narrow { upper - lower } else { 0.0 } })
}

/// Excludes the outages of rows whose election timeouts differ from those of most rows, because the timeout determines
/// the outage. If no two of several rows have the same timeouts, it excludes them all.
fn exclude_differing_timeouts(entries: &mut Vec<Entry>, not_ranked: &mut Vec<NotRanked>) {
    let in_force = |entry: &Entry| (entry.row.timing.heartbeat_ms, entry.row.election_window_ms());
    let timings: Vec<_> = entries.iter().map(in_force).collect();
    let count = |one: &&_| timings.iter().filter(|other| other == one).count();
    let usual = timings.iter().rev().max_by_key(count).filter(|one| count(one) > 1 || timings.len() == 1);
    for other in entries.extract_if(.., |entry| Some(&in_force(entry)) != usual) {
        not_ranked.push(NotRanked { protocol: other.row.row_name(), reason: UNEQUAL_TIMEOUTS.into() });
    }
}

/// Returns whether the slowest round of `row` beats the fastest round of `other` in this rate, or `None` if one of them
/// lacks the rate.
fn is_faster(row: &ScenarioResult, other: &ScenarioResult, rate: &Key) -> Option<bool> {
    Some(row.metric(rate)?.lower? > other.metric(rate)?.upper?)
}

/// Excludes the throughputs of rows that are ahead of each other with different numbers of requests in flight.
fn exclude_changing_orders(entries: &mut Vec<Entry>, not_ranked: &mut Vec<NotRanked>) {
    let is_overtaken = |row: &ScenarioResult, other: &ScenarioResult| {
        is_faster(row, other, metric::THROUGHPUT_PER_S) == Some(true)
            && is_faster(other, row, metric::FEWER_CLIENTS_PER_S) == Some(true)
    };
    let rows: Vec<_> = entries.iter().map(|entry| entry.row).collect();
    let changes = |row| rows.iter().any(|other| is_overtaken(row, other) || is_overtaken(other, row));
    for changing in entries.extract_if(.., |entry| changes(entry.row)) {
        not_ranked.push(NotRanked { protocol: changing.row.row_name(), reason: OTHER_ORDER.into() });
    }
}

fn ranking(group: &Group, key: &Key) -> Option<Ranking> {
    let mut entries = Vec::new();
    let mut not_ranked = Vec::new();
    let are_all_piped = group.rows.iter().all(|row| row.is_piped());
    for row in &group.rows {
        match entry(row, key) {
            Ok(_) if row.is_piped() && !are_all_piped => {
                let reason = "its times include a pipe to its program, unlike the other rows".into();
                not_ranked.push(NotRanked { protocol: row.row_name(), reason });
            }
            Ok(entry) => entries.push(entry),
            Err(reason) => not_ranked.push(NotRanked { protocol: row.row_name(), reason }),
        }
    }
    let (better, unit) = entries.first().map(|first| (first.metric.better, first.metric.unit.clone()))?;
    if better == Better::Neither || entries.iter().all(|entry| entry.metric.value == 0.0) {
        return None;
    }
    if key.quantity().kind == Kind::Outage {
        exclude_differing_timeouts(&mut entries, &mut not_ranked);
    }
    if key == metric::THROUGHPUT_PER_S {
        exclude_changing_orders(&mut entries, &mut not_ranked);
    }
    not_ranked.extend(group.not_ranked.iter().cloned());
    if let [alone] = &entries[..] {
        let reason = "no other row can be compared with it".into();
        not_ranked.push(NotRanked { protocol: alone.row.row_name(), reason });
        entries.clear();
    }
    entries.sort_by(|a, b| match better {
        Better::Higher => b.metric.value.total_cmp(&a.metric.value),
        _ => a.metric.value.total_cmp(&b.metric.value),
    });
    let (places, basis) = assign_places(&entries);
    Some(Ranking {
        scenario: group.scenario().name.clone(),
        network: group.network(),
        storage: group.storage(),
        metric: key.to_string(),
        unit,
        better,
        basis,
        promise: group.first.promise.clone(),
        places,
        not_ranked,
        note: None,
    })
}

/// Assigns places to sorted entries. A new place begins only where every earlier row differs from every later row, so
/// overlapping rows are never ordered.
fn assign_places(entries: &[Entry]) -> (Vec<Place>, Basis) {
    let mut basis = Basis::Paired;
    let mut compared = |a: &Entry, b: &Entry| {
        let compared = compare(a, b);
        basis = basis.max(compared.basis);
        compared
    };
    let mut places: Vec<Place> = Vec::with_capacity(entries.len());
    let mut first_of_place = 0;
    for (index, entry) in entries.iter().enumerate() {
        let tied_with_previous = index > 0 && compared(&entries[index - 1], entry).tied;
        let before = &entries[first_of_place..index];
        let after = &entries[index..];
        if before.iter().all(|better| after.iter().all(|worse| !compared(better, worse).tied)) {
            first_of_place = index;
        }
        let ratio_to_best = if index > 0 { compared(&entries[0], entry).ratio } else { None };
        places.push(Place {
            place: first_of_place + 1,
            protocol: entry.row.row_name(),
            value: entry.metric.value,
            lower: entry.metric.lower,
            upper: entry.metric.upper,
            ratio_to_best,
            tied_with_previous,
        });
    }
    let basis = if entries.is_empty() { Basis::Values } else { basis };
    (places, basis)
}

/// Returns whether two values look the same in a table. Such values share a rank.
pub fn prints_alike(a: &Metric, b: &Metric) -> bool {
    let text = |metric: &Metric| metric.key.quantity().text(metric.value, &metric.unit);
    text(a) == text(b)
}

/// The result of comparing a row with a better or equal one.
struct Comparison {
    tied: bool,
    ratio: Option<Ratio>,
    basis: Basis,
}

fn compare(better: &Entry, other: &Entry) -> Comparison {
    let found = compare_by_blocks(better, other).or_else(|| compare_by_intervals(better, other));
    let found = found.unwrap_or_else(|| Comparison {
        tied: false,
        ratio: stats::ratio(better.metric.value, other.metric.value).map(|value| Ratio {
            value,
            lower: None,
            upper: None,
            p: None,
        }),
        basis: Basis::Values,
    });
    let is_unconfirmed = better.metric.key == metric::THROUGHPUT_PER_S
        && is_faster(better.row, other.row, metric::FEWER_CLIENTS_PER_S) == Some(false);
    Comparison { tied: found.tied || is_unconfirmed || prints_alike(&better.metric, &other.metric), ..found }
}

fn compare_by_blocks(better: &Entry, other: &Entry) -> Option<Comparison> {
    // Blocks include the machine's stalls. A latency outside stalls has a different name, so it is never paired.
    let pairs = blocks::pairs(better.row, other.row, &better.metric.key)?;
    let shift = stats::PairedShift::new(&pairs)?;
    let [value, lower, upper] = shift.ratio()?;

    // The order comes from the totals. Unless the blocks confirm it, the rows count as tied.
    let is_confirmed = if better.metric.better == Better::Higher { upper < 1.0 } else { lower > 1.0 };
    Some(Comparison {
        tied: !is_confirmed,
        ratio: Some(Ratio { value, lower: Some(lower), upper: Some(upper), p: Some(shift.p) }),
        basis: Basis::Paired,
    })
}

fn compare_by_intervals(better: &Entry, other: &Entry) -> Option<Comparison> {
    let (lower, upper) = better.widened_bounds()?;
    let (other_lower, other_upper) = other.widened_bounds()?;
    let tied = if better.bracket || other.bracket {
        // The rows differ if some rate was sustained by one and not by the other.
        lower < other_upper && other_lower < upper
    } else {
        lower <= other_upper && other_lower <= upper
    };
    // The interval of the ratio follows from the ends, and includes 1 exactly when the two intervals overlap.
    let end = |of_other: f64, of_better: f64| {
        stats::ratio(of_better, of_other.max(0.0)).filter(|_| of_better.is_finite() && of_better > 0.0)
    };
    let ratio = stats::ratio(better.metric.value, other.metric.value).map(|value| Ratio {
        value,
        lower: end(other_lower, upper),
        upper: end(other_upper, lower),
        p: None,
    });
    Some(Comparison { tied, ratio, basis: Basis::Intervals })
}
