//! Names rows. A name holds the protocol, and beyond that only what tells the row from the others beside it.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_data::results::{Features, ScenarioResult};
use consensus_bench_data::scenario::Work;

/// The most characters of a name before its settings are shortened, which leaves half of 80 columns to the numbers.
const MAX_NAME_CHARS: usize = 40;
/// The number of words that remain of a shortened setting.
const SHORT_WORDS: usize = 2;

/// The names of a set of rows. They are found together, because each depends on all the others.
#[derive(Clone, Debug)]
pub struct RowNames<'a> {
    rows: Vec<&'a ScenarioResult>,
    /// The names, by the addresses of their rows.
    names: BTreeMap<usize, String>,
}

impl<'a> RowNames<'a> {
    /// Names the rows, in time linear in their number.
    pub fn among(rows: impl IntoIterator<Item = &'a ScenarioResult>) -> RowNames<'a> {
        let rows: Vec<&ScenarioResult> = rows.into_iter().collect();
        let mut namesakes: BTreeMap<(&str, &str), Vec<&ScenarioResult>> = BTreeMap::new();
        for row in &rows {
            namesakes.entry((&row.protocol, &row.scenario.name)).or_default().push(row);
        }
        let mut names = BTreeMap::new();
        for alike in namesakes.values() {
            names.extend(alike.iter().map(|row| address_of(row)).zip(names_of_namesakes(alike)));
        }
        RowNames { rows, names }
    }

    /// Returns a row's name among these rows, whether or not it is one of them.
    pub fn of(&self, row: &ScenarioResult) -> String {
        self.names
            .get(&address_of(row))
            .cloned()
            .unwrap_or_else(|| name_among(self.rows.iter().copied(), row))
    }
}

fn address_of(row: &ScenarioResult) -> usize {
    std::ptr::from_ref(row).addr()
}

/// Returns a row's name among `all`: its protocol, and what tells it from that protocol's other rows of its scenario, as
/// in `raft-rs linger_us=8 [tcp]`.
fn name_among<'a>(all: impl Iterator<Item = &'a ScenarioResult>, row: &ScenarioResult) -> String {
    names_of_namesakes(&with_namesakes(all, row)).swap_remove(0)
}

/// Returns the names of one or more rows that have the same protocol and scenario.
fn names_of_namesakes(alike: &[&ScenarioResult]) -> Vec<String> {
    let first = alike[0];
    let mut differences = differences(alike);
    let longest = differences.iter().map(Difference::width).sum::<usize>() + first.protocol.chars().count();
    if longest > MAX_NAME_CHARS {
        shorten(&mut differences);
    }
    let media: [fn(&ScenarioResult) -> &'static str; 2] =
        [ScenarioResult::network_name, |row| row.scenario.storage.name()];
    let differing: Vec<_> =
        media.iter().filter(|of| alike.iter().any(|other| of(other) != of(first))).collect();
    let mut names = Vec::new();
    for (index, row) in alike.iter().enumerate() {
        let mut parts = vec![row.protocol.clone()];
        match alike {
            [_] => parts.extend(row.variant.iter().cloned()),
            _ => parts.extend(differences.iter().filter_map(|one| one.of_row(index))),
        }
        if !differing.is_empty() {
            parts.push(format!("[{}]", differing.iter().map(|of| of(row)).collect::<Vec<_>>().join(", ")));
        }
        names.push(parts.join(" "));
    }
    names
}

/// Returns the settings, cargo features, cluster size, rate and delay that tell each row from the others, each in full as
/// `NAME=VALUE`. The rows have the same protocol and scenario.
pub fn variants(rows: &[&ScenarioResult]) -> Vec<Vec<String>> {
    let differences = differences(rows);
    (0..rows.len()).map(|index| differences.iter().filter_map(|one| one.of_row(index)).collect()).collect()
}

/// Returns the row, followed by the other rows of its protocol and scenario.
fn with_namesakes<'a: 'b, 'b>(
    all: impl Iterator<Item = &'a ScenarioResult>,
    row: &'b ScenarioResult,
) -> Vec<&'b ScenarioResult> {
    let is_namesake = |other: &&ScenarioResult| {
        other.protocol == row.protocol
            && other.scenario.name == row.scenario.name
            && !std::ptr::eq(*other, row)
    };
    let mut alike = vec![row];
    all.filter(is_namesake).for_each(|other| alike.push(other));
    alike
}

/// Something that is not the same in all rows.
struct Difference {
    name: String,
    /// The value in each row, or `None` where it is unknown.
    values: Vec<Option<String>>,
}

impl Difference {
    /// Returns `None` if all rows have the same value.
    fn of(
        name: &str,
        rows: &[&ScenarioResult],
        value: impl Fn(&ScenarioResult) -> String,
    ) -> Option<Difference> {
        let values: Vec<_> = rows.iter().map(|row| Some(value(row))).collect();
        values.iter().any(|value| *value != values[0]).then(|| Difference { name: name.into(), values })
    }

    fn of_row(&self, index: usize) -> Option<String> {
        Some(format!("{}={}", self.name, self.values[index].as_ref()?))
    }

    /// Returns the most characters that it adds to a name.
    fn width(&self) -> usize {
        self.name.len() + " =".len() + self.values.iter().flatten().map(String::len).max().unwrap_or(0)
    }
}

fn differences(rows: &[&ScenarioResult]) -> Vec<Difference> {
    let names: BTreeSet<&String> = rows.iter().flat_map(|row| row.settings.keys()).collect();
    let settings = names.into_iter().map(|name| {
        Difference::of(name, rows, |row| row.settings.get(name).map_or("default".into(), f64::to_string))
    });
    let sizes = |row: &ScenarioResult| match row.scenario.work {
        Work::Events { .. } => row.scenario.replicas.to_string(),
        _ => row.scenario.sizes().iter().map(usize::to_string).collect::<Vec<_>>().join(","),
    };
    let cluster = [
        Difference::of("replicas", rows, sizes),
        Difference::of("rate", rows, |row| {
            constant_rate_per_s(row).map_or("varied".into(), |rate| rate.to_string())
        }),
        Difference::of("delay_ms", rows, |row| row.scenario.network.delay_ms.to_string()),
    ];
    settings.chain(cluster).flatten().chain(differing_features(rows)).collect()
}

/// Returns the rate of a row whose load is constant. A rising load is fitted to each run, so it tells no rows apart.
fn constant_rate_per_s(row: &ScenarioResult) -> Option<f64> {
    match &row.scenario.work {
        Work::Events { load, .. } => Some(load.rate_per_s),
        Work::Load | Work::Latency | Work::Resources
            if row.scenario.phases.iter().all(|phase| phase.ramp.is_none()) =>
        {
            row.scenario.constant_rate_per_s()
        }
        _ => None,
    }
}

/// Returns the cargo features that differ. One feature often enables others, so of those that go together only the first
/// is named.
fn differing_features(rows: &[&ScenarioResult]) -> Vec<Difference> {
    let builds: Vec<&Features> = rows.iter().filter_map(|row| row.features.as_ref()).collect();
    if builds.iter().all(|build| *build == builds[0]) {
        return Vec::new();
    }
    let mut groupings = BTreeSet::new();
    let mut differing = Features::differing(&builds);
    differing
        .retain(|(_, states)| groupings.insert(states.iter().map(|on| *on == states[0]).collect::<Vec<_>>()));
    let with_values = |(name, states): (String, Vec<bool>)| {
        let mut states = states.into_iter().map(|on| if on { "on" } else { "off" }.to_string());
        let values = rows.iter().map(|row| row.features.as_ref().and_then(|_| states.next())).collect();
        Difference { name, values }
    };
    differing.into_iter().map(with_values).collect()
}

/// Cuts each name to its first words, unless another name begins with them too.
fn shorten(differences: &mut [Difference]) {
    let start = |one: &Difference| one.name.split('_').take(SHORT_WORDS).collect::<Vec<_>>().join("_");
    let starts: Vec<String> = differences.iter().map(start).collect();
    for (one, start) in differences.iter_mut().zip(&starts) {
        if *start != one.name && starts.iter().filter(|other| *other == start).count() == 1 {
            one.name = format!("{start}…");
        }
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::files::sample_run;
    use consensus_bench_data::scenario::StorageConfig;

    use super::*;

    fn row(protocol: &str, settings: &[(&str, f64)]) -> ScenarioResult {
        let settings = settings.iter().map(|&(name, value)| (name.into(), value)).collect();
        ScenarioResult { protocol: protocol.into(), settings, ..sample_run().results.remove(0) }
    }

    fn names(rows: &[ScenarioResult]) -> Vec<String> {
        let names = RowNames::among(rows.iter());
        assert!(rows.iter().all(|row| names.of(row) == name_among(rows.iter(), row)));
        rows.iter().map(|row| names.of(row)).collect()
    }

    #[test]
    fn rows_under_different_constant_loads_are_told_apart() {
        let scenarios = || consensus_bench_data::scenario::Scenarios::of_profile("quick").unwrap();
        let mut rows = [row("a", &[]), row("a", &[])];
        rows.iter_mut().for_each(|row| row.scenario = scenarios().take("virtual_fault_tolerance").unwrap());
        rows[1].scenario.replicas = 5;
        for (row, rate_per_s) in rows.iter_mut().zip([500.0, 2000.0]) {
            let Work::Events { load, .. } = &mut row.scenario.work else { unreachable!() };
            load.rate_per_s = rate_per_s;
        }
        assert_eq!(names(&rows), ["a replicas=3 rate=500", "a replicas=5 rate=2000"]);
    }

    #[test]
    fn a_name_has_only_what_differs() {
        let mut rows = vec![
            row("a", &[("keys", 4.0)]),
            row("a", &[("keys", 4.0), ("batch", 8.0)]),
            row("b", &[("keys", 2.0)]),
        ];
        assert_eq!(names(&rows), ["a batch=default", "a batch=8", "b"]);
        rows[0] = rows[1].clone();
        rows[0].scenario.storage = StorageConfig::Wal;
        rows[1].scenario.storage = StorageConfig::Memory;
        assert_eq!(names(&rows), ["a [wal]", "a [memory]", "b"]);
    }

    #[test]
    fn features_that_go_together_are_named_once() {
        let built = |own: &[&str]| {
            let own: BTreeSet<String> = own.iter().map(|name| name.to_string()).collect();
            let features = Features { libraries: [("raft".into(), own.clone())].into(), own };
            ScenarioResult { features: Some(features), ..row("a", &[]) }
        };
        assert_eq!(names(&[row("a", &[]), built(&[]), built(&["fast"])]), ["a", "a fast=off", "a fast=on"]);
    }

    #[test]
    fn long_settings_are_shortened_in_names_only() {
        let of =
            |value| row("raft-rs", &[("max_size_per_msg_bytes", value), ("max_inflight_messages", value)]);
        let rows = [of(1.0), of(64.0)];
        assert_eq!(names(&rows)[1], "raft-rs max_inflight…=64 max_size…=64");
        assert_eq!(
            variants(&rows.iter().collect::<Vec<_>>())[0],
            ["max_inflight_messages=1", "max_size_per_msg_bytes=1"]
        );
    }
}
