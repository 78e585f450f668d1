//! A receipt against that of the same run elsewhere, number by number.

use std::collections::BTreeSet;

use super::{Bounded, Receipt, ReceiptRow};
use consensus_bench_data::output::quoted;
use consensus_bench_load::quantity::in_unit;

/// How a number should behave on another machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expectation {
    /// A count, or the number of safety checks passed: equal.
    Equal,
    /// A ratio of protocols that ran in turns: the intervals meet.
    Ratio,
    /// A time or a rate: it may differ.
    Own,
}

/// How it did behave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holds {
    /// The same value.
    Equal,
    /// The intervals meet.
    Within,
    /// They don't.
    Differs,
    /// The other run has no such number.
    Missing,
}

/// One number of a receipt, and the same of another run.
#[derive(Clone, Debug, PartialEq)]
pub struct Checked {
    /// `scenario/protocol`.
    pub row: String,
    /// The metric; of a ratio also the protocol that it is to.
    pub name: String,
    /// What should hold.
    pub expectation: Expectation,
    /// In the receipt.
    pub claimed: Bounded,
    /// In the other run.
    pub found: Option<Bounded>,
}

impl Checked {
    /// The verdict.
    pub fn holds(&self) -> Holds {
        let Bounded(claimed, least, most) = self.claimed;
        match self.found {
            None => Holds::Missing,
            Some(Bounded(value, ..)) if value == claimed => Holds::Equal,
            Some(Bounded(_, lower, upper)) if lower <= most && least <= upper => Holds::Within,
            Some(_) => Holds::Differs,
        }
    }
}

impl Receipt {
    /// Every number of this receipt beside that of the other one. That intervals meet does not show that two runs agree:
    /// [`compare`](Receipt::compare) tests that.
    pub fn check(&self, other: &Receipt) -> Vec<Checked> {
        let mut all = Vec::new();
        for row in &self.rows {
            let again = other.row_like(row);
            let mut note = |expectation, name: &str, claimed, found| {
                all.push(Checked { row: row.id(), name: name.into(), expectation, claimed, found });
            };
            let point = |&value: &f64| Bounded(value, value, value);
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

    /// What is different about the other run, and what that may change; a line each.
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
                [there, here].map(|fact| fact.map_or("unknown".into(), |fact| as_fact(&fact)));
            differs.then(|| format!("{what}: {there} in the receipt, {here} here; may change {changes}"))
        };
        let mut of_rows = BTreeSet::new();
        for (row, again) in self.rows.iter().filter_map(|row| Some((row, other.row_like(row)?))) {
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

    /// Keeps the rows of these protocols, and ratios between them.
    pub fn keep(&mut self, protocols: &[String]) {
        self.rows.retain(|row| protocols.contains(&row.protocol));
        self.rows.iter_mut().for_each(|row| row.ratios.retain(|base, _| protocols.contains(base)));
    }

    pub(super) fn row_like(&self, row: &ReceiptRow) -> Option<&ReceiptRow> {
        self.rows.iter().find(|one| one.protocol == row.protocol && one.scenario.name == row.scenario.name)
    }
}

/// A number, version or hash as it is, and other words of a receipt in quotation marks.
fn as_fact(text: &str) -> String {
    let is_one_word =
        text.len() <= 64 && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    if is_one_word { text.into() } else { quoted(text) }
}
