//! Names the conditions in which the run of a receipt differs from the same run on another machine.
//!
//! A restriction by `taskset` is not detected.

use std::collections::BTreeSet;

use super::{Receipt, ReceiptRow};
use consensus_bench_data::escape::quoted;
use consensus_bench_load::quantity::in_unit;

impl Receipt {
    /// Returns a line for each difference in the other run's conditions, with the numbers that it may change.
    pub fn differences(&self, other: &Receipt) -> Vec<String> {
        type Fact = fn(&Receipt) -> Option<String>;
        let facts: [(&str, Fact, &str); 8] = [
            ("version", |one| Some(one.manifest.harness_version.clone()), "any number"),
            ("commit", |one| one.manifest.commit.clone(), "any number"),
            ("lock file", |one| one.lock_file.clone(), "any number"),
            (
                "compiler",
                |one| Some(one.manifest.machine.rustc.clone()),
                "CPU times and counts of allocations",
            ),
            ("processor", |one| Some(one.manifest.machine.cpu_model.clone()), "all times and rates"),
            ("cores", |one| Some(one.manifest.machine.cores.to_string()), "rates and the slowest responses"),
            (
                "memory",
                |one| Some(in_unit(one.manifest.machine.memory_bytes as f64, "bytes")),
                "runs with much data",
            ),
            (
                "kernel",
                |one| Some(one.manifest.machine.kernel.clone()),
                "times of wake-ups, sockets and flushes",
            ),
        ];
        let line = |what: &str, [there, here]: [Option<String>; 2], changes: &str| {
            let differs = there != here;
            let [there, here] =
                [there, here].map(|fact| fact.map_or("unknown".into(), |fact| quote_free_text(&fact)));
            differs.then(|| format!("{what}: {there} in the receipt, {here} here; may change {changes}"))
        };
        let mut of_rows = BTreeSet::new();
        for (row, again) in self.rows.iter().filter_map(|row| Some((row, other.matching_row(row)?))) {
            of_rows.extend(line(
                &row.protocol,
                [row, again].map(|one| Some(one.implementation.clone())),
                "all its numbers",
            ));
            for (one, side) in [(row, "in the receipt"), (again, "here")] {
                of_rows.extend(
                    one.disturbed
                        .first()
                        .map(|why| format!("{} was disturbed {side}: {}", one.id(), quoted(why))),
                );
            }
        }
        facts
            .iter()
            .filter_map(|(what, of, changes)| line(what, [of(self), of(other)], changes))
            .chain(of_rows)
            .collect()
    }

    /// Keeps only the rows of these protocols and the ratios between them.
    pub fn keep(&mut self, protocols: &[String]) {
        self.rows.retain(|row| protocols.contains(&row.protocol));
        self.rows.iter_mut().for_each(|row| row.ratios.retain(|base, _| protocols.contains(base)));
    }

    /// Returns the row of the same protocol and scenario. Among several, the settings decide.
    pub(super) fn matching_row(&self, row: &ReceiptRow) -> Option<&ReceiptRow> {
        let alike = self
            .rows
            .iter()
            .filter(|one| one.protocol == row.protocol && one.scenario.name == row.scenario.name);
        alike.min_by_key(|one| one.settings != row.settings)
    }
}

/// Returns a number, version or hash unchanged, and puts any other text from a receipt in quotation marks.
fn quote_free_text(text: &str) -> String {
    let is_one_word =
        text.len() <= 64 && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    if is_one_word { text.into() } else { quoted(text) }
}
