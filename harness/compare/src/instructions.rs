//! Counts the instructions of workloads under callgrind, and judges them. They show changes of one per cent, which a clock
//! cannot, and callgrind knows the function.
//!
//! Callgrind is slow, so the plain seed alone chooses the suspects, and only a few of them get further seeds.
//! Instructions show neither waiting, cache effects nor real cryptography, so equal instructions shorten a
//! timing and never replace it.

mod counting;
mod kept;
mod row;
mod runs;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use crate::counts::Effort;
use crate::sides::{BASE, ComparisonError, HEAD};
use crate::timings::workloads::Surveyed;
use consensus_bench_callgrind::{Executed, NO_SYMBOLS, NO_VALGRIND, valgrind_version};
use consensus_bench_load::quantity::in_unit;
use consensus_bench_run::workloads::PLAIN_SEED;

pub use self::counting::{CountFiles, CountedPart};
use self::row::CountedRow;
use self::runs::Runs;
use crate::findings::{Findings, fact_of, status_after_skipping};
use crate::observer::{CountedRuns, Observer};
use crate::pairing::{CompareOptions, Pairing};
use crate::surveys::Surveys;
use crate::verdict::{Fact, Omission, RowName, Tier, TierReport, TierStatus};

/// A workload that takes longer is left out, because callgrind slows it down about fifty times.
const LONGEST_COUNTED_NS: u64 = 1_000_000_000;
/// The reason why valgrind ends a program that runs without it.
pub const UNKNOWN_INSTRUCTIONS: &str = "valgrind does not know all instructions of the program, such as those of AVX-512: \
    build with `-C target-cpu=x86-64-v3` instead of `native`, or install a newer valgrind";

/// The reason why the instructions of a library with threads are not counted.
pub const STARTS_THREADS: &str =
    "it is timed, but its instructions are not counted, because it starts threads of its own";

/// Returns the line that says what is not seen without valgrind.
pub fn note_without_valgrind() -> String {
    format!("a few per cent more or less work in a library is not seen, because {NO_VALGRIND}")
}

/// A pairing with its survey, and the index of its findings.
pub(crate) struct Subject<'a> {
    pub(crate) index: usize,
    pub(crate) pairing: &'a Pairing,
    pub(crate) surveyed: &'a [Surveyed],
}

/// The counter of one protocol's instructions in two programs.
pub(crate) struct Counter<'a> {
    options: &'a CompareOptions<'a>,
    observer: Observer<'a>,
    surveys: &'a Surveys,
    runs: Option<Runs>,
    /// The functions whose losses fresh seeds have confirmed.
    confirmed: BTreeSet<String>,
    /// Whether fresh seeds have confirmed the largest gain, once that is known.
    has_gain: Option<bool>,
    /// The head's runs under the plain seed.
    pub(crate) of_head: Vec<Arc<Executed>>,
}

impl<'a> Counter<'a> {
    pub(crate) fn new(options: &'a CompareOptions<'a>, observer: Observer<'a>, surveys: &'a Surveys) -> Self {
        Counter {
            options,
            observer,
            surveys,
            runs: None,
            confirmed: BTreeSet::new(),
            has_gain: None,
            of_head: Vec::new(),
        }
    }

    /// Adds the findings on the instructions of these subjects, or the reason why there are none.
    pub(crate) fn judge(&mut self, subjects: &[Subject<'_>], found: &mut [Findings]) {
        let mut rows = self.countable(subjects, found);
        let Some(&CountedRow { pairing, .. }) = rows.first() else { return };

        let Some(valgrind) = valgrind_version() else {
            let status = self.without_tool(note_without_valgrind());
            return rows.iter().for_each(|row| found[row.index].instructions.status = status.clone());
        };
        (self.observer.progress)(&format!("instructions of {}", pairing.name));
        let programs = pairing.sides.each_ref().map(|side| side.program.as_path());
        let runs = self.runs.take().unwrap_or_else(|| Runs::new(programs, &valgrind));
        let status = match self.judge_rows(&mut rows, &runs, found) {
            Ok(late) => status_after_skipping(Tier::Instructions, &late, self.options.policy),
            Err(error) if error.to_string().contains("SIGILL") => {
                self.without_tool(UNKNOWN_INSTRUCTIONS.into())
            }
            Err(error) if error.to_string().contains(NO_SYMBOLS) => {
                self.without_tool(format!("callgrind can't count {}: {error}", pairing.name))
            }
            Err(error) => {
                // Both sides have run without callgrind, so neither is to blame.
                let omission = match fact_of(&error) {
                    Fact::Omitted(omission) if omission != Omission::UnusableBase => omission,
                    _ => Omission::Error,
                };
                let omission = omission.unless_required(self.options.policy.instructions.required);
                TierStatus::Omitted(omission, format!("callgrind can't count {}: {error}", pairing.name))
            }
        };
        rows.iter().for_each(|row| found[row.index].instructions.status = status.clone());
        self.runs = Some(runs);
    }

    fn without_tool(&self, reason: String) -> TierStatus {
        TierStatus::Omitted(
            Omission::NoTool.unless_required(self.options.policy.instructions.required),
            reason,
        )
    }

    /// Returns the workloads that callgrind can count, and excuses the others with a note.
    fn countable<'s>(&self, subjects: &[Subject<'s>], found: &mut [Findings]) -> Vec<CountedRow<'s>>
    where
        'a: 's,
    {
        let policy = self.options.policy;
        // A head that has become very slow is left to the timings, if there are any.
        let is_timed = self.options.is_timed_too && policy.runs(Tier::Paired);
        let mut rows = Vec::new();
        for &Subject { index, pairing, surveyed } in subjects {
            let has_threads =
                surveyed.iter().filter_map(Surveyed::costs).flatten().any(|costs| costs.starts_threads);
            let surveyed =
                surveyed.iter().filter(|one| pairing.has_instructions(&one.workload, self.options));
            for (one, [base, head]) in surveyed.filter_map(|one| Some((one, one.costs()?))) {
                let row = CountedRow::new(index, pairing, one, self.options);
                let note = if has_threads {
                    format!("{}: {STARTS_THREADS}", RowName::from(&row.seeded.name).protocol())
                } else if base.whole_ns > LONGEST_COUNTED_NS || is_timed && head.whole_ns > LONGEST_COUNTED_NS
                {
                    let [before, after] = [base, head].map(|costs| in_unit(costs.whole_ns as f64, "ns"));
                    format!("{} is too long for callgrind: one run takes {before} → {after}", row.seeded.name)
                } else {
                    rows.push(row);
                    continue;
                };
                found[index].excuse(Tier::Instructions, &row.seeded.name, Omission::Unsupported);
                found[index]
                    .instructions
                    .include(TierReport { notes: vec![note], ..TierReport::new(Tier::Instructions) });
            }
        }
        rows
    }

    /// Judges rows, and returns those for which there was no time.
    fn judge_rows(
        &mut self,
        rows: &mut [CountedRow<'_>],
        runs: &Runs,
        found: &mut [Findings],
    ) -> Result<Vec<String>, ComparisonError> {
        if self.is_late() {
            return Ok(vec![rows[0].seeded.name.clone()]);
        }
        runs.add(&rows.iter().flat_map(|row| row.runs_under(&[PLAIN_SEED])).collect::<Vec<_>>())?;
        for row in rows.iter_mut() {
            row.take_plain(runs);
            self.of_head.extend(row.executed(runs, &[PLAIN_SEED])[HEAD].clone());
        }
        self.divide(rows.iter_mut().filter(|row| row.totals[BASE] != row.totals[HEAD]), |row| {
            row.executed(runs, &[PLAIN_SEED])
        });
        rows.sort_by(|a, b| b.size().total_cmp(&a.size()));
        let mut open: Vec<&mut CountedRow<'_>> = rows.iter_mut().collect();
        let mut late = Vec::new();
        while !open.is_empty() {
            let mut chosen = self.take_next(&mut open);
            if self.is_late() {
                late.extend(chosen.iter().filter(|row| row.is_loss()).map(|row| row.seeded.name.clone()));
                chosen.clear();
            }
            self.confirm(&mut chosen, runs);
            let are_chosen = chosen.into_iter().map(|row| (row, true));
            let needs_none: Vec<_> = open.extract_if(.., |row| !self.needs_seeds(row)).collect();
            for (row, has_seeds) in are_chosen.chain(needs_none.into_iter().map(|row| (row, false))) {
                let is_confirmed = row.is_loss() || self.has_gain == Some(true);
                let part = if has_seeds { row.confirmed_report() } else { row.plain_report(is_confirmed) };
                self.surveys.remember(row.pairing, &row.surveyed.workload, &part);
                found[row.index].instructions.include(part);
            }
        }
        Ok(late)
    }

    fn is_late(&self) -> bool {
        self.options.until.is_some_and(|until| Instant::now() >= until)
    }

    /// Returns whether a verdict on a row needs fresh seeds. Where both sides behave alike, one seed gives them the same work, so
    /// a function that is confirmed in one workload needs no confirmation in others. A gain blocks nothing, and follows the largest.
    fn needs_seeds(&self, row: &CountedRow<'_>) -> bool {
        match row.is_loss() {
            _ if !row.is_suspect() => false,
            true => !row.alike_function().is_some_and(|function| self.confirmed.contains(function)),
            false => self.has_gain.is_none(),
        }
    }

    /// Removes and returns the rows that get fresh seeds next: the largest gain, and the largest loss of each cause.
    fn take_next<'r, 's>(&self, open: &mut Vec<&'r mut CountedRow<'s>>) -> Vec<&'r mut CountedRow<'s>> {
        let mut causes = BTreeSet::new();
        let is_first = |row: &mut &mut CountedRow<'_>| {
            self.needs_seeds(row)
                && match (row.is_loss(), row.alike_function()) {
                    (true, None) => true,
                    (true, Some(function)) => causes.insert(Some(function.to_string())),
                    (false, _) => causes.insert(None),
                }
        };
        open.extract_if(.., is_first).collect()
    }

    /// Judges suspects under fresh seeds.
    fn confirm(&mut self, rows: &mut [&mut CountedRow<'_>], runs: &Runs) {
        let seeds = Effort::CALLGRIND.first_fresh_seeds();
        // The judge asks again for a run that fails here, and reports it with its seed.
        runs.add(&rows.iter().flat_map(|row| row.runs_under(&seeds)).collect::<Vec<_>>()).ok();
        rows.iter_mut().for_each(|row| row.judge(runs));
        let unexplained = rows.iter_mut().filter(|row| row.needs_fresh_cause());
        self.divide(unexplained.map(|row| &mut **row), |row| row.executed(runs, &seeds));
        for row in rows {
            if !row.is_loss() {
                self.has_gain = Some(row.is_confirmed());
            } else if row.is_confirmed() {
                let report = row.confirmed_report();
                let loss = report.findings.iter().find(|one| one.is_loss());
                let function = loss.and_then(|loss| loss.function().map(String::from));
                if self.confirmed.insert(function.unwrap_or_default()) {
                    loss.iter().for_each(|loss| (self.observer.confirmed)(Tier::Instructions, loss));
                }
            }
        }
    }

    /// Has the profiler divide these runs of each row.
    fn divide<'r, 's: 'r>(
        &self,
        rows: impl Iterator<Item = &'r mut CountedRow<'s>>,
        runs_of: impl Fn(&CountedRow<'s>) -> CountedRuns,
    ) {
        let rows: Vec<_> = rows.collect();
        let Some(first) = rows.first() else { return };
        let runs: Vec<CountedRuns> = rows.iter().map(|row| runs_of(row)).collect();
        let divisions = self.observer.profiler.divide(first.pairing, &runs);
        rows.into_iter().zip(divisions).for_each(|(row, division)| row.division = division);
    }
}
