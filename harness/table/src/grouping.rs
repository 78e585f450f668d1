//! Groups rows into tables. The rows of a table may have rates and sizes that suit each protocol, but must have had the
//! same events.

use std::collections::BTreeSet;
use std::mem::discriminant;

use consensus_bench_data::row::Row;

/// The warning for a table whose scenario has the same name as an earlier table's.
pub const NAME_CLASH_WARNING: &str = "An earlier table has the same scenario name but a different kind of measurement or different events, so don't compare the two";

/// Returns the names without duplicates, in order of first appearance.
pub fn distinct<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut seen = BTreeSet::new();
    names.filter(|name| seen.insert(*name)).collect()
}

/// Returns whether two rows have the same scenario name and kind of work, and the same events in episodes of the same
/// name.
pub fn share_a_table(a: &Row, b: &Row) -> bool {
    let kind = |row: &Row| (discriminant(&row.plan.work), row.plan.work.is_virtual(), row.topic());
    a.plan.name == b.plan.name && kind(a) == kind(b) && a.had_same_events(b)
}

/// Groups rows into tables, in order of first appearance. `also` is an additional condition for two rows to share a
/// table.
pub fn by_table<'a>(
    rows: impl IntoIterator<Item = &'a Row>,
    also: impl Fn(&Row, &Row) -> bool,
) -> Vec<Vec<&'a Row>> {
    let mut tables: Vec<Vec<&Row>> = Vec::new();
    for row in rows {
        let fits = |table: &&mut Vec<&Row>| {
            table.iter().all(|other| share_a_table(other, row)) && also(table[0], row)
        };
        match tables.iter_mut().find(fits) {
            Some(table) => table.push(row),
            None => tables.push(vec![row]),
        }
    }
    tables
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::full_tables;
    use crate::samples::planned;

    const CUT: &str = "{ kind = 'cut', target = 'follower', at_s = 0.2, for_s = 0.5 }";
    const PAUSE: &str = "{ kind = 'pause', target = 'leader', at_s = 0.2, for_s = 0.3 }";

    fn row_with_events(list: &str, events: &[&str]) -> Row {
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
