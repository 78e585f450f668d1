//! Every protocol under every scenario: one number each, the one that the scenario is about.

use consensus_bench_data::metric::{Key, Part, part_of};
use consensus_bench_data::results::{ExactCell, Metric, Outcome, Ranking, verdict_of};
use consensus_bench_data::row::Row;
use consensus_bench_table::{Headline, Layout, quantity};

use super::{metric_of, shown};
use crate::report::material::{Material, Rows};

/// A table of protocols and scenarios.
#[derive(Clone, Debug)]
pub struct Matrix {
    /// Scenarios.
    pub columns: Vec<Column>,
    /// Protocols, with a cell for each column.
    pub rows: Vec<(String, Vec<Cell>)>,
}

/// A scenario.
#[derive(Clone, Debug, PartialEq)]
pub struct Column {
    /// Its name.
    pub scenario: String,
    /// What the numbers are: `p99`.
    pub what: String,
}

/// What a protocol did under a scenario.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Cell {
    /// The number with its interval, or why there is none.
    pub text: String,
    /// Its place among those that promise the same.
    pub place: Option<usize>,
    /// Whether it shares its place, or does not differ significantly from the row before.
    pub tie: bool,
    /// It broke its promises.
    pub is_unsafe: bool,
    /// Something disturbed it: what.
    pub disturbed: Vec<String>,
    /// It was interrupted: the number is of what ran until then.
    pub interrupted: bool,
    /// It has no number: why.
    pub failed: Option<String>,
}

impl Matrix {
    /// Looks through all results.
    pub(crate) fn new(material: &Material) -> Matrix {
        let scenarios = material.scenarios();
        let mut columns = Vec::new();
        let mut metrics = Vec::new();
        for rows in &scenarios {
            let Headline { metric, head: what } = Layout::of(&rows.all).headline;
            columns.push(Column { scenario: rows.title.clone(), what });
            metrics.push(metric);
        }
        let row = |protocol: &str| -> Vec<Cell> {
            let cells = scenarios.iter().zip(&metrics);
            cells.map(|(rows, metric)| cell(material, rows, protocol, metric)).collect()
        };
        let rows = material.protocols().into_iter().map(|name| (name.to_string(), row(name))).collect();
        Matrix { columns, rows }
    }
}

fn cell(material: &Material, rows: &Rows, protocol: &str, metric: &str) -> Cell {
    // Of several rows of one protocol the first stands here; the charts have all.
    let Some(result) = rows.all.iter().find(|result| result.protocol == protocol) else {
        return Cell { text: "–".into(), ..Cell::default() };
    };
    let disturbed = result.disturbed.clone();
    let verdict = verdict_of(result);
    let is_unsafe = verdict.broke_promise();
    if is_unsafe || verdict.is_documented_loss() {
        return Cell { text: verdict.label().into(), is_unsafe, disturbed, ..Cell::default() };
    }
    if let Some(NoNumbers { why, failed }) = without_numbers(result) {
        let text = if failed { "✗ failed" } else { "not measured" };
        return Cell { text: text.into(), failed: Some(why), disturbed, ..Cell::default() };
    }
    let Some((found, size)) = metric_or_smallest(result, metric) else {
        return Cell { text: "–".into(), disturbed, ..Cell::default() };
    };
    let ranking = ranking(material, result, metric, found.value);
    let row_name = result.row_name();
    let place = ranking.and_then(|ranking| ranking.places.iter().find(|place| place.protocol == row_name));
    let shares = |number: usize| {
        ranking.is_some_and(|ranking| ranking.places.iter().filter(|one| one.place == number).count() > 1)
    };
    Cell {
        text: with_size(shown(&found, result), size) + &context(result, metric).unwrap_or_default(),
        interrupted: result.outcome == Outcome::Interrupted,
        place: place.map(|place| place.place),
        tie: place.is_some_and(|place| place.tied_with_previous || shares(place.place)),
        disturbed,
        ..Cell::default()
    }
}

/// What a number means little without: the availability beside an outage, and the rate of a constant load.
fn context(result: &Row, metric: &str) -> Option<String> {
    let key = Key::of(metric);
    match key.is("unavailability_ns") {
        true => Some(format!(
            ", {} available",
            result.number(&key.part.name_of("availability_ratio"))?.value_text()
        )),
        false => Some(format!(" at {}", constant_rate(result)?)),
    }
}

/// The rate of a row whose measured phase has only one.
pub(super) fn constant_rate(result: &Row) -> Option<String> {
    let phase = result.scenario.phases.get(result.scenario.measured_phase()?)?;
    let is_constant = phase.ramp.is_none() && result.throughput.is_none();
    is_constant.then(|| quantity::in_unit(phase.rate_per_s, "1/s"))
}

/// A metric of a result. Not all protocols can have three replicas: instead of a cost that it does not have,
/// the same cost of the smallest cluster that it can have, and how many replicas that one has.
pub(super) fn metric_or_smallest(result: &Row, metric: &str) -> Option<(Metric, Option<usize>)> {
    if let Some(found) = metric_of(result, metric) {
        return Some((found, None));
    }
    let key = Key::of(metric);
    let Part::Cell { place, load, .. } = &key.part else { return None };
    let of = |cell: &ExactCell| {
        let found = cell.metric(&key.name_in_part())?;
        let wanted = Part::Cell { place: place.clone(), replicas: cell.replicas, load: *load };
        (part_of(result, cell) == wanted).then(|| (found.clone(), Some(cell.replicas)))
    };
    result.exact.as_ref()?.cells.iter().find_map(of)
}

/// A number with the size of its cluster, where that is not the one of the head.
pub(super) fn with_size(shown: String, replicas: Option<usize>) -> String {
    match replicas {
        Some(replicas) => format!("{shown} ({replicas} replicas)"),
        None => shown,
    }
}

/// The ranking that a row stands in with this value.
pub(super) fn ranking<'a>(
    material: &'a Material,
    result: &Row,
    metric: &str,
    value: f64,
) -> Option<&'a Ranking> {
    let row = result.row_name();
    material.rankings.iter().find(|ranking| {
        ranking.metric == metric
            && ranking.scenario == result.scenario.name
            && ranking.promise == result.promise
            && ranking.places.iter().any(|place| place.protocol == row && place.value == value)
    })
}

/// Why a result has no numbers.
pub(super) struct NoNumbers {
    /// The reason, with its scenario.
    pub(super) why: String,
    /// Whether it was to have some: what a protocol can't be asked for is not a failure.
    pub(super) failed: bool,
}

/// Why a result has no numbers; none when it has some, or is unsafe.
pub(super) fn without_numbers(result: &Row) -> Option<NoNumbers> {
    let of =
        |failed: bool, why: &str| Some(NoNumbers { why: format!("{}: {why}", result.scenario.name), failed });
    if let Some(why) = result.exact.as_ref().and_then(|exact| exact.not_simulated.as_ref()) {
        return of(false, why);
    }
    match &result.outcome {
        Outcome::Failed { reason } => of(true, reason),
        Outcome::Completed | Outcome::Interrupted if !result.safety.checked => {
            of(true, "safety was not checked")
        }
        Outcome::Interrupted if result.metrics.is_empty() => of(true, "it was interrupted"),
        Outcome::Completed if result.metrics.is_empty() => {
            let why = result.faults.iter().find_map(|fault| fault.not_measured.as_deref());
            of(false, why.unwrap_or("it has no numbers"))
        }
        _ => None,
    }
}
