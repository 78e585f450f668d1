//! The table of every protocol under every scenario, with each scenario's main metric.

use consensus_bench_data::metric::{Key, Part, part_of};
use consensus_bench_data::results::{ExactCell, Metric, Outcome, Ranking, ScenarioResult, verdict_of};
use consensus_bench_table::{Layout, distinct, offered_rates};

use super::{metric_of, shown};
use crate::material::Material;

/// A table of protocols and scenarios.
#[derive(Clone, Debug)]
pub(crate) struct Matrix {
    /// The columns, one for each scenario.
    pub columns: Vec<MatrixColumn>,
    /// The protocols, or their variants, each with a cell for each column.
    pub rows: Vec<(String, Vec<MatrixCell>)>,
}

/// The column of one scenario.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct MatrixColumn {
    /// The scenario's name.
    pub scenario: String,
    /// The heading of its metric, such as `p99`.
    pub what: String,
}

/// The result of one protocol in one scenario.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct MatrixCell {
    /// The number with its confidence interval, or the reason why there is none.
    pub text: String,
    /// The rank among protocols with the same guarantee.
    pub place: Option<usize>,
    /// Whether the row shares its rank, or does not differ significantly from the previous row.
    pub tie: bool,
    /// Whether the protocol violated its guarantee.
    pub is_unsafe: bool,
    /// The causes of disturbance, if any.
    pub disturbed: Vec<String>,
    /// Whether the measurement was interrupted, so that the number covers only the part that ran.
    pub interrupted: bool,
    /// The reason why the number is missing, if it is.
    pub failed: Option<String>,
}

impl Matrix {
    /// Returns the protocol of a line.
    pub(crate) fn protocol_of<'a>(material: &'a Material, line: &'a str) -> &'a str {
        material.results().find(|row| line_name(row) == line).map_or(line, |row| &row.protocol)
    }

    /// Builds the matrix from all results.
    pub fn of(material: &Material) -> Matrix {
        let scenarios = material.scenarios();
        let mut columns = Vec::new();
        let mut layouts = Vec::new();
        for rows in &scenarios {
            let layout = Layout::of(&rows.all);
            columns.push(MatrixColumn { scenario: rows.title.clone(), what: layout.headline.head.clone() });
            layouts.push(layout);
        }
        let line = |name: String| {
            let cells = scenarios.iter().zip(&layouts).map(|(rows, layout)| {
                cell(material, rows.all.iter().copied().find(|row| line_name(row) == name), layout)
            });
            (name.clone(), cells.collect())
        };
        let mut names: Vec<(&str, String)> =
            material.results().map(|row| (&*row.protocol, line_name(row))).collect();
        let protocols = material.protocols();
        names.sort_by_key(|(protocol, _)| protocols.iter().position(|known| known == protocol));
        let names = distinct(names.iter().map(|(_, name)| name.as_str()));
        let rows = names.into_iter().map(String::from).map(line).collect();
        Matrix { columns, rows }
    }
}

/// Returns the name of a row's line. Rows that differ only in network or storage share one, which shows the first.
fn line_name(row: &ScenarioResult) -> String {
    row.protocol.clone() + &row.variant_after(" ")
}

fn cell(material: &Material, result: Option<&ScenarioResult>, layout: &Layout) -> MatrixCell {
    let Some(result) = result else {
        return MatrixCell { text: "–".into(), ..MatrixCell::default() };
    };
    let disturbed = result.disturbed.clone();
    let verdict = verdict_of(result);
    let is_unsafe = verdict.broke_promise();
    if is_unsafe || verdict.is_documented_loss() {
        return MatrixCell { text: verdict.label().into(), is_unsafe, disturbed, ..MatrixCell::default() };
    }
    if let Some(NoNumbersReason { reason, failed }) = no_numbers_reason(result) {
        let text = if failed { "✗ failed" } else { "not measured" };
        return MatrixCell { text: text.into(), failed: Some(reason), disturbed, ..MatrixCell::default() };
    }
    let Some((found, size)) = headline_of(result, layout) else {
        return MatrixCell { text: "–".into(), disturbed, ..MatrixCell::default() };
    };
    let ranking = find_ranking(material, result, &layout.headline_of(result), found.value);
    let row_name = result.row_name();
    let place = ranking.and_then(|ranking| ranking.places.iter().find(|place| place.protocol == row_name));
    let shares = |number: usize| {
        ranking.is_some_and(|ranking| ranking.places.iter().filter(|one| one.place == number).count() > 1)
    };
    MatrixCell {
        text: with_cluster_size(shown(&found, result), size)
            + &constant_rate(result).map_or_else(String::new, |rate| format!(" at {rate}")),
        interrupted: result.outcome == Outcome::Interrupted,
        place: place.map(|place| place.place),
        tie: place.is_some_and(|place| place.tied_with_previous || shares(place.place)),
        disturbed,
        ..MatrixCell::default()
    }
}

/// Returns a row's headline, with its cluster's size if that differs from the size in the heading.
pub(super) fn headline_of(row: &ScenarioResult, layout: &Layout) -> Option<(Metric, Option<usize>)> {
    let key = layout.headline_of(row);
    let size = key.part().replicas().filter(|&size| Some(size) != layout.headline.metric.part().replicas());
    Some((metric_of(row, &key)?, size))
}

/// Formats the rate of a row whose main number was measured at a constant rate.
pub(super) fn constant_rate(row: &ScenarioResult) -> Option<String> {
    let is_constant =
        row.scenario.measured_ramp().is_none() && row.throughput.is_none() && row.breaking_point().is_none();
    offered_rates(row.measured_intervals()).filter(|_| is_constant)
}

/// Returns a metric of a result. If the protocol does not support the metric's cluster size, returns the same cost for
/// its smallest cluster, with that cluster's size.
pub(super) fn metric_or_smallest(row: &ScenarioResult, key: &Key) -> Option<(Metric, Option<usize>)> {
    if let Some(found) = metric_of(row, key) {
        return Some((found, None));
    }
    let Part::Cell { place, load, .. } = key.part() else { return None };
    let of = |cell: &ExactCell| {
        let found = cell.metric(key.at(Part::Whole))?;
        let wanted = Part::Cell { place: place.clone(), replicas: cell.replicas, load: *load };
        (part_of(row, cell) == wanted).then(|| (found.clone(), Some(cell.replicas)))
    };
    row.exact.as_ref()?.cells.iter().find_map(of)
}

/// Appends the cluster size to a number if it differs from the size in the heading.
pub(super) fn with_cluster_size(shown: String, replicas: Option<usize>) -> String {
    match replicas {
        Some(replicas) => format!("{shown} ({replicas} replicas)"),
        None => shown,
    }
}

/// Returns the ranking that contains this row with this value. A ranking of a single row says nothing, and is ignored.
pub(super) fn find_ranking<'a>(
    material: &'a Material,
    result: &ScenarioResult,
    key: &Key,
    value: f64,
) -> Option<&'a Ranking> {
    let row = result.row_name();
    material.rankings.iter().find(|ranking| {
        ranking.metric == key.name()
            && ranking.places.len() > 1
            && ranking.scenario == result.scenario.name
            && ranking.promise == result.promise
            && ranking.places.iter().any(|place| place.protocol == row && place.value == value)
    })
}

/// The reason why a result has no numbers.
pub(super) struct NoNumbersReason {
    /// The reason, with its scenario.
    pub(super) reason: String,
    /// Whether numbers were expected. A measurement that does not apply to a protocol is not a failure.
    pub(super) failed: bool,
}

/// Returns the reason why a result has no numbers, or `None` if it has some or is unsafe.
pub(super) fn no_numbers_reason(row: &ScenarioResult) -> Option<NoNumbersReason> {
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
