//! Groups rows into tables. The rows of a table may have rates and sizes that suit each protocol, but must have had the
//! same events.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use consensus_bench_data::results::ScenarioResult;

use crate::{RowNames, shows_numbers};

/// The rows of one scenario that share a table.
#[derive(Clone, Debug)]
pub struct Rows<'a> {
    /// The scenario's name.
    pub scenario: &'a str,
    /// The title for headings: the name, with a number if earlier rows did other work under the same name.
    pub title: String,
    /// All rows, including those without numbers.
    pub all: Vec<&'a ScenarioResult>,
    pub(crate) names: RowNames<'a>,
}

impl<'a> Rows<'a> {
    /// Returns the rows whose numbers may be shown.
    pub fn shown(&self) -> impl Iterator<Item = &'a ScenarioResult> {
        self.all.iter().copied().filter(|result| shows_numbers(result))
    }

    /// Returns a row's name in this scenario: its protocol, and what tells it from that protocol's other rows.
    pub fn name_of(&self, row: &ScenarioResult) -> String {
        self.names.of(row)
    }

    /// Returns whether earlier rows did other work under the same name.
    pub fn reuses_scenario_name(&self) -> bool {
        self.title != self.scenario
    }
}

/// Groups rows by scenario, in order of first appearance. Rows with the same scenario name but other events form
/// separate groups.
pub fn by_scenario<'a>(rows: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<Rows<'a>> {
    let mut counts = BTreeMap::new();
    let titled = |all: Vec<&'a ScenarioResult>| {
        let scenario = all[0].scenario.name.as_str();
        let title = match *counts.entry(scenario).and_modify(|count| *count += 1).or_insert(1) {
            1 => scenario.into(),
            number => format!("{scenario} (plan {number})"),
        };
        Rows { scenario, title, names: RowNames::among(all.iter().copied()), all }
    };
    by_table(rows).into_iter().map(titled).collect()
}

/// Returns the names without duplicates, in order of first appearance.
pub fn distinct<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut seen = BTreeSet::new();
    names.filter(|name| seen.insert(*name)).collect()
}

/// Returns whether two rows have the same scenario name and kind of work, and the same events in episodes of the same
/// name.
pub fn share_a_table(a: &ScenarioResult, b: &ScenarioResult) -> bool {
    let kind = |row: &ScenarioResult| {
        (discriminant(&row.scenario.work), row.scenario.work.is_virtual(), row.topic())
    };
    a.scenario.name == b.scenario.name
        && kind(a) == kind(b)
        && (a.scenario.work == b.scenario.work || a.had_same_events(b))
}

/// Groups rows into tables, in order of first appearance.
fn by_table<'a>(rows: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<Vec<&'a ScenarioResult>> {
    let rows: Vec<&ScenarioResult> = rows.into_iter().collect();
    let mut tables: Vec<Vec<&ScenarioResult>> = Vec::new();
    for (row, table) in rows.iter().zip(table_numbers(&rows, |_, _| true)) {
        tables.resize(tables.len().max(table + 1), Vec::new());
        tables[table].push(row);
    }
    tables
}

/// Returns the index of each row's table. `also` is an additional condition for two rows to share a table.
pub fn table_numbers(
    rows: &[&ScenarioResult],
    also: impl Fn(&ScenarioResult, &ScenarioResult) -> bool,
) -> Vec<usize> {
    // For each table, one row for each work in it. Its other rows would give the same answers.
    let mut samples: Vec<Vec<&ScenarioResult>> = Vec::new();
    let mut by_scenario: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    let mut numbers = Vec::new();
    for &row in rows {
        let namesakes = by_scenario.entry(&row.scenario.name).or_default();
        let fitting = namesakes.iter().copied().find(|&table| {
            samples[table].iter().all(|other| share_a_table(other, row)) && also(samples[table][0], row)
        });
        let table = fitting.unwrap_or(samples.len());
        if fitting.is_none() {
            namesakes.push(table);
            samples.push(Vec::new());
        }
        if samples[table].iter().all(|other| other.scenario.work != row.scenario.work) {
            samples[table].push(row);
        }
        numbers.push(table);
    }
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::full_tables;
    use crate::samples::planned;

    const CUT: &str = "{ kind = 'cut', target = 'follower', at_s = 0.2, for_s = 0.5 }";
    const PAUSE: &str = "{ kind = 'pause', target = 'leader', at_s = 0.2, for_s = 0.3 }";

    fn row_with_events(list: &str, events: &[&str]) -> ScenarioResult {
        planned(&format!("{{ kind = 'virtual_fault_tolerance', {list} = [{}] }}", events.join(", ")))
    }

    #[test]
    fn only_the_same_events_share_a_table() {
        let usual = row_with_events("event", &[CUT, PAUSE]);
        let swapped = row_with_events("event", &[PAUSE, CUT]);
        let later = row_with_events("event", &[CUT, &PAUSE.replace("0.2", "0.4")]);
        assert!(share_a_table(&usual, &swapped));
        assert!(!share_a_table(&usual, &later) && !share_a_table(&usual, &row_with_events("event", &[CUT])));
        let loss = |keys: &str| {
            row_with_events("fault", &[&format!("{{ kind = 'loss', target = 'leader', {keys} }}")])
        };
        assert!(share_a_table(&loss("loss = 0.2"), &loss("loss = 0.2, replicas = 4")));
        assert!(!share_a_table(&loss("loss = 0.2"), &loss("loss = 0.6")));

        let rows = [usual, later, swapped];
        assert_eq!(by_table(&rows).iter().map(Vec::len).collect::<Vec<_>>(), [2, 1]);
        assert_eq!(full_tables(&rows).matches("An earlier table has the same scenario name").count(), 1);
    }
}
