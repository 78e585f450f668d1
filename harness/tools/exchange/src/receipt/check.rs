//! Checks a receipt, number by number, against the receipt of the same run on another machine.

use std::collections::BTreeSet;

use super::{Receipt, ReceiptRow, ValueWithInterval};
use consensus_bench_data::escape::quoted;
use consensus_bench_load::quantity::in_unit;

/// The expected behaviour of a number on another machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expectation {
    /// A count, or the result of the safety check. It should be equal.
    Equal,
    /// A ratio of interleaved protocols. The intervals should overlap.
    Ratio,
    /// A time or a rate. It may differ.
    Own,
}

/// The observed relation between a number in a receipt and in another run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holds {
    /// The values are equal.
    Equal,
    /// The intervals overlap.
    Within,
    /// The intervals do not overlap.
    Differs,
    /// The other run has no such number.
    Missing,
}

/// A number from a receipt, with its counterpart from another run.
#[derive(Clone, Debug, PartialEq)]
pub struct CheckedNumber {
    /// The row, as `scenario/protocol`.
    pub row: String,
    /// The metric's name. For a ratio, it also names the reference protocol.
    pub name: String,
    /// The expected relation between the two numbers.
    pub expectation: Expectation,
    /// The number in the receipt.
    pub claimed: ValueWithInterval,
    /// The number in the other run.
    pub found: Option<ValueWithInterval>,
}

impl CheckedNumber {
    /// Compares the claimed number with the one that was found.
    pub fn holds(&self) -> Holds {
        let ValueWithInterval(claimed, least, most) = self.claimed;
        match self.found {
            None => Holds::Missing,
            Some(ValueWithInterval(value, ..)) if value == claimed => Holds::Equal,
            Some(ValueWithInterval(_, lower, upper)) if lower <= most && least <= upper => Holds::Within,
            Some(_) => Holds::Differs,
        }
    }
}

impl Receipt {
    /// Pairs every number of this receipt with its counterpart in `other`. Overlapping intervals do not show that two
    /// runs agree: [`compare`](Receipt::compare) tests that.
    pub fn check(&self, other: &Receipt) -> Vec<CheckedNumber> {
        let mut all = Vec::new();
        for row in &self.rows {
            let again = other.matching_row(row);
            let mut note = |expectation, name: &str, claimed, found| {
                all.push(CheckedNumber { row: row.id(), name: name.into(), expectation, claimed, found });
            };
            let point = |&value: &f64| ValueWithInterval(value, value, value);
            let passed =
                |row: &ReceiptRow| point(&f64::from(row.safety.checked && row.safety.violations.is_empty()));
            note(Expectation::Equal, "safety_check_passed", passed(row), again.map(passed));
            for (name, value) in &row.equal {
                note(
                    Expectation::Equal,
                    name,
                    point(value),
                    again.and_then(|row| row.equal.get(name)).map(point),
                );
            }
            for (base, ratios) in &row.ratios {
                for (name, &ratio) in ratios {
                    let found = again.and_then(|row| row.ratios.get(base)?.get(name));
                    note(Expectation::Ratio, &format!("{name} ÷ {base}"), ratio, found.copied());
                }
            }
            for (name, &value) in &row.own {
                note(Expectation::Own, name, value, again.and_then(|row| row.own.get(name)).copied());
            }
        }
        all
    }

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
