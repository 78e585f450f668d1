//! Groups rows into tables. The rows of a table may have rates and sizes that suit each protocol, but must have had the
//! same events.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use consensus_bench_data::results::ScenarioResult;

/// The warning for a table whose scenario has the same name as an earlier table's.
pub const NAME_CLASH_WARNING: &str = "An earlier table has the same scenario name but a different kind of measurement or different events, so don't compare the two";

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

/// Groups rows into tables, in order of first appearance. `also` is an additional condition for two rows to share a
/// table.
pub fn by_table<'a>(
    rows: impl IntoIterator<Item = &'a ScenarioResult>,
    also: impl Fn(&ScenarioResult, &ScenarioResult) -> bool,
) -> Vec<Vec<&'a ScenarioResult>> {
    let rows: Vec<&ScenarioResult> = rows.into_iter().collect();
    let mut tables: Vec<Vec<&ScenarioResult>> = Vec::new();
    for (row, table) in rows.iter().zip(table_numbers(&rows, also)) {
        tables.resize(tables.len().max(table + 1), Vec::new());
        tables[table].push(row);
    }
    tables
}

/// Returns the index of each row's table in the result of [`by_table`].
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
        assert_eq!(by_table(&rows, |_, _| true).iter().map(Vec::len).collect::<Vec<_>>(), [2, 1]);
        assert_eq!(full_tables(&rows).matches(NAME_CLASH_WARNING).count(), 1);
    }
}
