//! Comparisons of two sets of results.

use std::collections::BTreeMap;

use consensus_bench_compare::{
    Comparison, ExactComparison, Verdict, compare_rows, compare_rows_exact, group_by_name, name_of,
    other_settings, unique_pairs,
};
use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_data::results::Better;
use consensus_bench_data::row;

use crate::convert;
use crate::results::{RunResults, ScenarioResult};
use crate::scenario::Scenario;
use crate::store::Recorded;

/// A result with the run it is from.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    /// The run.
    pub run: &'a RunResults,
    /// Its result.
    pub result: &'a ScenarioResult,
}

/// Compares the rows that both sides have, in the order of the base. Timelines are refused, because results alone do
/// not contain their events. The verdict on an exact metric is the direction of its difference under one seed.
pub fn compare(a: &Recorded, b: &Recorded) -> Comparison {
    let mut comparison = compare_rows(&a.into(), &b.into());
    for metric in comparison.rows.iter_mut().flat_map(|row| &mut row.metrics) {
        if metric.verdict == Verdict::Differs && metric.better != Better::Neither {
            let is_better = (metric.b.value > metric.a.value) == (metric.better == Better::Higher);
            metric.verdict = if is_better { Verdict::Better } else { Verdict::Worse };
        }
    }
    comparison
}

/// Returns the rows that each side has exactly once.
pub fn paired_rows<'a>(a: &'a Recorded, b: &'a Recorded) -> impl Iterator<Item = (String, Row<'a>, Row<'a>)> {
    let rows = |side: &'a Recorded| {
        side.runs.iter().flat_map(|run| run.results.iter().map(move |result| Row { run, result }))
    };
    unique_pairs(group_by_name(rows(a), rows(b), |row| name_of(&row.result.into()))).into_iter()
}

/// Checks that two scenarios measure the same thing. The error describes the first difference.
pub fn same_scenario(a: &Scenario, b: &Scenario) -> Result<(), String> {
    consensus_bench_compare::same_scenario(&a.into(), &b.into())
}

/// Compares a run with the committed values. These are assumed to come from the scenario that `expected` returns for
/// each row, with the protocol's default settings. Rows that ran differently are refused, as are rows without numbers.
/// Rows without exact metrics are ignored.
pub fn compare_run_exact<'a>(
    committed: &ExactValues,
    run: impl IntoIterator<Item = &'a ScenarioResult>,
    expected: impl Fn(&ScenarioResult) -> Option<Scenario>,
) -> ExactComparison {
    let rows: Vec<row::Row> = convert(run);
    let other_work = |row: &row::Row| {
        other_settings(row, &BTreeMap::new()).or_else(|| {
            consensus_bench_compare::same_scenario(&(&expected(&row.clone().into())?).into(), &row.plan).err()
        })
    };
    compare_rows_exact(committed, rows.iter().map(|row| (row, other_work(row))))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use consensus_bench_data::files;
    use consensus_bench_data::results::{Class, Outcome};

    use super::*;
    use crate::results::parse_results;
    use crate::scenario;

    #[test]
    fn rows_with_other_work_than_committed_are_refused() {
        let scenarios = scenario::profile("quick").unwrap();
        let expected =
            |result: &ScenarioResult| scenario::find(&scenarios, &result.scenario.name).ok().cloned();
        let run: RunResults = parse_results(Path::new("sample"), files::SAMPLE).unwrap();
        let mut result = run.results[0].clone();
        result.scenario = scenario::find(&scenarios, "cost").unwrap().clone();
        result.settings.clear();
        result.metrics.truncate(1);
        result.metrics[0].class = Class::Exact;
        let committed = ExactValues::of([&result]);
        let refused = |result: &ScenarioResult| {
            let mut found = compare_run_exact(&committed, [result], expected);
            assert!(found.rows_gone.is_empty() && found.refused.len() <= 1);
            found.refused.pop().map(|refused| refused.reason)
        };
        assert_eq!(refused(&result), None);
        let mut other = result.clone();
        other.scenario.payload_bytes += 1;
        assert_eq!(refused(&other).unwrap(), "scenario differs: payload_bytes 128 ≠ 129");
        let mut other = result.clone();
        other.settings.insert("batch".into(), 3.0);
        assert_eq!(
            refused(&other).unwrap(),
            "it ran with batch = 3, but the committed row used the defaults"
        );
        let mut other = result.clone();
        other.outcome = Outcome::Interrupted;
        assert_eq!(refused(&other).unwrap(), "it was interrupted");
        // Real-time rows are ignored.
        let mut other = result;
        other.scenario = scenarios[0].clone();
        let found = compare_run_exact(&committed, [&other], expected);
        assert_eq!((found.compared, found.refused.len(), found.rows_new.len()), (0, 0, 0));
    }
}
