//! The rows that are run again, each with the programs of both sides and its questions.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_compare::{Comparison, common_rows, name_of};
use consensus_bench_data::plan::{RowOfRun, Work};
use consensus_bench_data::row::Row;
use consensus_bench_data::store::{ProgramError, Store};
use consensus_bench_data::summary::is_durable;

use super::questions::{self, Question, grid_position};
use super::{Rematch, SideRows};
use crate::pair::MatchSide;

/// A scenario that the overview does not measure itself, but leaves to the comparison.
#[derive(Clone, Debug, PartialEq)]
pub struct Deferred {
    /// The scenario's name.
    pub scenario: String,
    /// Its protocols, with their settings.
    pub protocols: Vec<(String, BTreeMap<String, f64>)>,
}

/// A row of the base, with everything needed to run it on both sides.
pub(super) struct RerunRow<'a> {
    pub(super) name: String,
    /// The row's line in the grid.
    pub(super) line: String,
    pub(super) row: &'a Row,
    /// The programs of both sides. An error names the side whose program is missing.
    pub(super) sides: Result<[MatchSide; 2], (&'static str, ProgramError)>,
    pub(super) questions: Result<Vec<Question>, &'static str>,
}

/// Returns the real-time rows that both sides have measured.
pub(super) fn from_measured<'a>(
    [a, b]: [SideRows<'a>; 2],
    comparison: &Comparison,
    how: &Rematch<'_>,
) -> Vec<RerunRow<'a>> {
    let compared = BTreeSet::from_iter(comparison.rows.iter().map(|row| &row.name));
    let mut rows = common_rows(a.recorded, b.recorded);
    rows.retain(|(name, old, _)| compared.contains(name) && !old.row.work.is_virtual());
    let subject = |(name, old, new): (String, RowOfRun<'a>, RowOfRun<'a>)| RerunRow {
        line: name.clone(),
        name,
        row: old.row,
        sides: match_side(how.store, "A", a, old)
            .and_then(|old| Ok([old, match_side(how.store, "B", b, new)?])),
        questions: questions::for_row(old.row, (how.known)(&old.row.protocol).map(|known| known.order)),
    };
    rows.into_iter().map(subject).collect()
}

/// Returns the baseline's rows for the deferred scenarios, in the order of the grid's columns, and the names of the
/// rows that the baseline lacks.
pub(super) fn from_deferred<'a>(
    baseline: SideRows<'a>,
    deferred: &[Deferred],
    store: &Store,
    has_simulated_outage: impl Fn(&str) -> bool,
) -> (Vec<RerunRow<'a>>, Vec<String>) {
    let (mut subjects, mut lacking) = (Vec::new(), Vec::new());
    for Deferred { scenario, protocols } in deferred {
        for (protocol, settings) in protocols {
            let is_it = |one: &RowOfRun| one.row.scenario.name == *scenario && one.row.protocol == *protocol;
            let Some(old) = baseline.recorded.rows().find(is_it) else {
                lacking.push(format!("{scenario} {protocol}"));
                continue;
            };
            let new = |program| MatchSide { program, protocol: protocol.clone(), settings: settings.clone() };
            subjects.push(RerunRow {
                name: name_of(old.row),
                line: protocol.clone(),
                row: old.row,
                sides: match_side(store, "A", baseline, old)
                    .and_then(|old| Ok([old, new(current_program().map_err(|error| ("B", error))?)])),
                questions: Ok(questions::for_overview(old.row, has_simulated_outage(protocol))),
            });
        }
    }
    subjects.sort_by_key(|subject| grid_position(subject.row));
    (subjects, lacking)
}

impl RerunRow<'_> {
    /// Returns whether the row has a latency curve.
    pub(super) fn has_curve(&self) -> bool {
        matches!(self.row.work, Work::Throughput(_)) && !is_durable(self.row)
    }
}

fn match_side(
    store: &Store,
    name: &'static str,
    side: SideRows<'_>,
    RowOfRun { run, row }: RowOfRun<'_>,
) -> Result<MatchSide, (&'static str, ProgramError)> {
    let program = match side.reference {
        Some(reference) => store.program_of(reference, run, row),
        None => current_program(),
    };
    let program = program.map_err(|error| (name, error))?;
    Ok(MatchSide { program, protocol: row.protocol.clone(), settings: row.settings.clone() })
}

fn current_program() -> Result<std::path::PathBuf, ProgramError> {
    std::env::current_exe().map_err(|source| ProgramError::Io { path: "this program".into(), source })
}
