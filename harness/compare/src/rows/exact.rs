//! Compares exact metrics with the committed ones. A difference shows that the behaviour has changed, and not
//! whether it is better or worse.

use std::collections::BTreeMap;
use std::fmt;

use crate::verdict::split_row;
use consensus_bench_data::exact_values::{ExactValues, row_of};
use consensus_bench_data::results::{ScenarioResult, reason_not_to_compare};
use consensus_bench_stats as stats;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::RefusedRow;
use consensus_bench_table::Table;
use consensus_bench_table::quantity::NOTHING;

/// If more rows than this exist on only one side, they are counted instead of named.
const MAX_ROWS_NAMED: usize = 8;

/// The result of [`compare_exact`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ExactComparison {
    /// The number of metrics that both sides have.
    pub compared: usize,
    /// The metrics that differ.
    pub changed: Vec<ExactChange>,
    /// The metrics that only the base has, in rows that both sides have, as `row: metric`.
    pub gone: Vec<String>,
    /// The metrics that only the head has, in rows that both sides have.
    pub new: Vec<String>,
    /// Rows that only the base has.
    pub rows_gone: Vec<String>,
    /// Rows that only the head has.
    pub rows_new: Vec<String>,
    /// Rows of a run that were measured under other conditions than the committed ones.
    pub refused: Vec<RefusedRow>,
}

/// A metric whose value changed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ExactChange {
    /// Scenario and protocol.
    pub row: String,
    /// Name.
    pub metric: String,
    /// The base's value.
    pub old: f64,
    /// The head's value.
    pub new: f64,
    /// `new` divided by `old`; none if the ratio is undefined.
    pub ratio: Option<f64>,
}

impl ExactComparison {
    /// Returns whether both sides have the same rows with the same metrics and values.
    pub fn is_same(&self) -> bool {
        *self == ExactComparison { compared: self.compared, ..ExactComparison::default() }
    }
}

/// Compares values for equality.
pub fn compare_exact(old: &ExactValues, new: &ExactValues) -> ExactComparison {
    let mut found = ExactComparison {
        rows_gone: old.rows_beyond(new).map(Into::into).collect(),
        rows_new: new.rows_beyond(old).map(Into::into).collect(),
        ..ExactComparison::default()
    };

    for row in old.rows().filter(|row| new.row(row).is_some()) {
        for (metric, values) in old.beside(new, row) {
            match values {
                [_, None] => found.gone.push(format!("{row}: {metric}")),
                [None, _] => found.new.push(format!("{row}: {metric}")),
                [Some(old), Some(new)] => {
                    found.compared += 1;
                    let change = || ExactChange {
                        row: row.into(),
                        metric: metric.into(),
                        old,
                        new,
                        ratio: stats::ratio(old, new),
                    };
                    found.changed.extend((old != new).then(change));
                }
            }
        }
    }
    found
}

/// Compares rows with the committed values. Each row is paired with a description of how its work differed from the
/// committed row's, if it did. Such rows are refused, as are rows without numbers. Real-time rows are ignored.
pub fn compare_rows_exact<'a>(
    committed: &ExactValues,
    rows: impl IntoIterator<Item = (&'a ScenarioResult, Option<String>)>,
) -> ExactComparison {
    let mut comparable = Vec::new();
    let mut refused = Vec::new();
    for (row, other_work) in rows.into_iter().filter(|(row, _)| row.scenario.work.is_virtual()) {
        match reason_not_to_compare(row).or(other_work) {
            None => comparable.push(row),
            Some(reason) => refused.push(RefusedRow { name: row_of(row), reason }),
        }
    }
    let mut found = compare_exact(committed, &ExactValues::of(comparable));
    let is_refused = |row: &String| refused.iter().any(|refused| refused.name == *row);
    found.rows_gone.retain(|row| !is_refused(row));
    found.refused = refused;
    found
}

/// Describes a setting of the row that the committed row did not have, or returns `None` if `committed` has all of
/// them.
pub fn other_settings(row: &ScenarioResult, committed: &BTreeMap<String, f64>) -> Option<String> {
    let (name, value) = row.settings.iter().find(|(name, value)| committed.get(*name) != Some(value))?;
    Some(format!("it ran with {name} = {value}, but the committed row used the defaults"))
}

impl fmt::Display for ExactComparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows: Vec<&str> = self.changed.iter().map(|change| change.row.as_str()).collect();
        rows.dedup();
        for row in rows {
            let mut table = Table::new(&["metric", "base", "head", "head / base"]);
            table.add_rows(self.changed.iter().filter(|change| change.row == row).map(change_cells));
            write!(f, "{row}\n{}\n\n", table.terminal())?;
        }
        for (what, names) in [("gone", &self.gone), ("new", &self.new)] {
            names.iter().try_for_each(|name| writeln!(f, "{what}: {name}"))?;
        }
        for (what, rows) in [("only in the base", &self.rows_gone), ("only in the head", &self.rows_new)] {
            match rows.len() {
                0..=MAX_ROWS_NAMED => rows.iter().try_for_each(|row| writeln!(f, "{what}: {row}"))?,
                count => writeln!(f, "{what}: {count} rows of {}", distinct_scenarios(rows).join(", "))?,
            }
        }
        for refused in &self.refused {
            writeln!(f, "not compared: {}: {}", refused.name, refused.reason)?;
        }
        match (self.compared, self.changed.len()) {
            (0, _) => write!(f, "no exact metric could be compared"),
            (compared, 0) => write!(f, "no exact metric changed ({compared} compared)"),
            (compared, changed) => write!(f, "{changed} of {compared} exact metrics changed"),
        }
    }
}

/// Returns the distinct scenarios of the rows.
fn distinct_scenarios(rows: &[String]) -> Vec<&str> {
    let mut scenarios: Vec<&str> = rows.iter().map(|row| split_row(row).0).collect();
    scenarios.dedup();
    scenarios
}

fn change_cells(change: &ExactChange) -> Vec<String> {
    // Rounding would make numbers look equal that are not.
    let ratio = change.ratio.map_or_else(|| NOTHING.into(), |ratio| format!("{ratio:.4}"));
    vec![change.metric.clone(), change.old.to_string(), change.new.to_string(), ratio]
}

#[cfg(test)]
mod tests {

    use consensus_bench_data::files;
    use consensus_bench_data::results::Class;

    use super::*;

    fn values(rows: &[(&str, &[(&str, f64)])]) -> ExactValues {
        let row = |(name, metrics): &(&str, &[(&str, f64)])| {
            (name.to_string(), metrics.iter().map(|(name, value)| (name.to_string(), *value)).collect())
        };
        ExactValues::from(rows.iter().map(row).collect::<BTreeMap<_, _>>())
    }

    #[test]
    fn files_omit_zeros_and_live_counts_keep_them() {
        let run = files::sample_run();
        let mut result = run.results[0].clone();
        result.metrics.truncate(2);
        for (metric, value) in result.metrics.iter_mut().zip([0.0, 3.0]) {
            metric.class = Class::Exact;
            metric.value = value;
        }
        let all = ExactValues::with_zeros([&result]);
        let written = ExactValues::of([&result]);
        let [zero, three] = [&result.metrics[0].key.name(), &result.metrics[1].key.name()];
        let row = row_of(&result);
        assert_eq!((all.get(&row, zero), written.get(&row, zero)), (Some(0.0), None));
        assert_eq!((all.get(&row, three), written.get(&row, three)), (Some(3.0), Some(3.0)));
    }

    #[test]
    fn only_what_changed_is_told_and_nothing_that_is_missing_is_hidden() {
        let old = values(&[
            ("cost/a", &[("messages", 8.0), ("bytes", 100.0), ("recovery", 3.0), ("signed", 0.0)]),
            ("wan/a", &[("messages", 8.0)]),
        ]);
        let new = values(&[
            ("cost/a", &[("messages", 4.0), ("bytes", 100.0), ("rounds", 2.0), ("signed", 1.0)]),
            ("cost/b", &[("messages", 8.0)]),
        ]);
        let found = compare_exact(&old, &new);
        assert_eq!((found.compared, found.changed.len(), found.is_same()), (3, 2, false));
        insta::assert_snapshot!(found);
    }

    #[test]
    fn equal_and_empty_comparisons_are_summarised_briefly() {
        let side = values(&[("cost/a", &[("messages", 0.1 + 0.2)])]);
        let text = side.to_text().unwrap();
        let found = compare_exact(&side, &serde_json::from_str(&text).unwrap());
        assert!(found.is_same());
        assert_eq!(found.to_string(), "no exact metric changed (1 compared)");
        let found = compare_exact(&side, &ExactValues::default());
        assert!(!found.is_same());
        assert_eq!(found.to_string(), "only in the base: cost/a\nno exact metric could be compared");
        let names: Vec<String> = (0..5).flat_map(|n| [format!("cost/{n}"), format!("wan/{n}")]).collect();
        let rows: Vec<_> = names.iter().map(|name| (name.as_str(), &[("messages", 1.0)][..])).collect();
        let found = compare_exact(&values(&rows), &ExactValues::default());
        let expected = "only in the base: 10 rows of cost, wan\nno exact metric could be compared";
        assert_eq!(found.to_string(), expected);
    }
}
