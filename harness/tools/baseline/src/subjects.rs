//! The rows that are run again, each with the programs of both sides and its questions.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_compare::{Comparison, common_rows, name_of};
use consensus_bench_data::metric;
use consensus_bench_data::plan::Work;
use consensus_bench_data::row::{Row, RowOfRun};
use consensus_bench_data::summary::is_durable;
use consensus_bench_gate::policy::{Policy, paths_of};
use consensus_bench_paired::SideSetup;
use consensus_bench_run::workloads::Workload;
use consensus_bench_store::{ProgramError, Store};

use super::questions::{self, Question, grid_position, is_in_one_process};
use super::{RecordedSide, RerunOptions};

/// The overview's scenarios of fixed work, each with the scenario of the same cluster that older baselines have instead.
const FORMER_SCENARIOS: [(&str, &str); 2] = [("fixed_work", "throughput"), ("fixed_work_wal", "durable")];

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
    pub(super) sides: Result<[SideSetup; 2], (&'static str, ProgramError)>,
    pub(super) questions: Result<Vec<Question>, &'static str>,
}

/// Returns the real-time rows that both sides have measured.
pub(super) fn from_measured<'a>(
    [base, head]: [RecordedSide<'a>; 2],
    comparison: &Comparison,
    options: &RerunOptions<'_>,
) -> Vec<RerunRow<'a>> {
    let compared = BTreeSet::from_iter(comparison.rows.iter().map(|row| &row.name));
    let mut rows = common_rows(base.recorded, head.recorded);
    rows.retain(|(name, base_row, _)| compared.contains(name) && !base_row.row.plan.work.is_virtual());
    let subject = |(name, base_row, head_row): (String, RowOfRun<'a>, RowOfRun<'a>)| RerunRow {
        line: name.clone(),
        name,
        row: base_row.row,
        sides: side_setup(options.store, "base", base, base_row)
            .and_then(|setup| Ok([setup, side_setup(options.store, "head", head, head_row)?])),
        questions: questions::for_row(
            base_row.row,
            (options.known)(&base_row.row.protocol).map(|known| known.order),
        ),
    };
    rows.into_iter().map(subject).collect()
}

/// Returns the baseline's rows for the deferred scenarios, in the order of the grid's columns, and the names of the
/// rows that each side lacks.
pub(super) fn from_deferred<'a>(
    [baseline, head]: [RecordedSide<'a>; 2],
    deferred: &[Deferred],
    store: &Store,
    has_simulated_outage: impl Fn(&str) -> bool,
) -> (Vec<RerunRow<'a>>, [Vec<String>; 2]) {
    let (mut subjects, mut lacking) = (Vec::new(), [Vec::new(), Vec::new()]);
    for Deferred { scenario, protocols } in deferred {
        for (protocol, settings) in protocols {
            let former = FORMER_SCENARIOS.iter().find(|(name, _)| name == scenario);
            let [base_row, head_row] = [baseline, head].map(|side| {
                let row_of = |name: &str| {
                    side.recorded
                        .rows()
                        .find(|one| one.row.plan.name == name && one.row.protocol == *protocol)
                };
                row_of(scenario).or_else(|| row_of(former?.1))
            });
            let is_lacking = [base_row.is_none(), head.reference.is_some() && head_row.is_none()];
            for (rows, _) in lacking.iter_mut().zip(is_lacking).filter(|(_, is_lacking)| *is_lacking) {
                rows.push(format!("{scenario} {protocol}"));
            }
            let Some(base_row) = base_row.filter(|_| !is_lacking.contains(&true)) else { continue };
            let head_setup = || match head_row {
                Some(row) => side_setup(store, "head", head, row),
                None => {
                    let program = current_program().map_err(|error| ("head", error))?;
                    Ok(SideSetup { program, protocol: protocol.clone(), settings: settings.clone() })
                }
            };
            subjects.push(RerunRow {
                name: name_of(base_row.row),
                line: protocol.clone(),
                row: base_row.row,
                sides: side_setup(store, "base", baseline, base_row)
                    .and_then(|setup| Ok([setup, head_setup()?])),
                questions: Ok(questions::for_overview(base_row.row, has_simulated_outage(protocol))),
            });
        }
    }
    subjects.sort_by_key(|subject| grid_position(subject.row));
    (subjects, lacking)
}

/// Returns the lines of the grid that get workloads, each with its sides. A protocol's fixed work stands for all its
/// paths, and a user's own scenario in virtual time is a workload itself.
pub(super) fn with_workloads(
    [base, head]: [RecordedSide<'_>; 2],
    subjects: &[RerunRow<'_>],
    comparison: &Comparison,
    options: &RerunOptions<'_>,
    (policy, notes): (&Policy, &mut Vec<String>),
) -> Vec<(String, [SideSetup; 2], Vec<Workload>)> {
    // A study can't inject its slow-down into a workload.
    if options.budget.is_zero() || options.planted.is_some() {
        return Vec::new();
    }
    let paths = paths_of(policy);
    let stands_for_paths = |one: &&RerunRow<'_>| {
        let is_of_overview = one.line == one.row.protocol && matches!(one.row.plan.work, Work::Throughput(_));
        (is_of_overview || matches!(one.row.plan.work, Work::FixedWork(_)))
            && !is_durable(one.row)
            && is_in_one_process(one.row)
    };
    let of_paths = subjects.iter().filter(stands_for_paths).filter(|_| !paths.is_empty());
    let mut lines = Vec::from_iter(
        of_paths.filter_map(|one| Some((one.line.clone(), one.sides.as_ref().ok()?.clone(), paths.clone()))),
    );
    let mut protocols = BTreeSet::new();
    lines.retain(|(_, [base, _], _)| protocols.insert(base.protocol.clone()));
    for (name, base_row, head_row) in common_rows(base.recorded, head.recorded) {
        if base_row.row.is_own_virtual_work()
            && is_in_one_process(base_row.row)
            && comparison.rows.iter().any(|row| row.name == name)
        {
            let sides = [
                side_setup(options.store, "base", base, base_row),
                side_setup(options.store, "head", head, head_row),
            ];
            match sides {
                [Ok(base), Ok(head)] => {
                    lines.push((
                        name,
                        [base, head],
                        vec![Workload::Scenario(Box::new(head_row.row.plan.clone()))],
                    ));
                }
                [Err((side, error)), _] | [_, Err((side, error))] => {
                    notes.push(format!("The CPU time of {name} is not compared: {side}: {error}."));
                }
            }
        }
    }
    lines
}

impl RerunRow<'_> {
    /// Returns the rate up to which the row gets a latency curve, or `None` if it gets none.
    pub(super) fn top_of_curve_per_s(&self) -> Option<f64> {
        let rate = match self.row.plan.work {
            _ if is_durable(self.row) => return None,
            Work::FixedWork(_) => metric::THROUGHPUT_PER_S,
            _ => metric::SUSTAINABLE_PER_S,
        };
        Some(self.row.metric(rate)?.value)
    }
}

pub(super) fn side_setup(
    store: &Store,
    name: &'static str,
    side: RecordedSide<'_>,
    RowOfRun { run, row }: RowOfRun<'_>,
) -> Result<SideSetup, (&'static str, ProgramError)> {
    let program = match side.reference {
        Some(reference) => store.program_of(reference, run, row),
        None => current_program(),
    };
    let program = program.map_err(|error| (name, error))?;
    Ok(SideSetup { program, protocol: row.protocol.clone(), settings: row.settings.clone() })
}

fn current_program() -> Result<std::path::PathBuf, ProgramError> {
    std::env::current_exe().map_err(|source| ProgramError::Io { path: "this program".into(), source })
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::files::read_results;
    use consensus_bench_store::NamedRuns;

    use super::*;

    #[test]
    fn the_search_of_an_older_baseline_stands_for_fixed_work() {
        let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/it/report-run/results.json");
        let recorded = &NamedRuns { name: "old".into(), runs: vec![read_results(stored.as_ref()).unwrap()] };
        let store = Store { home: "nowhere".into(), committed: None, fingerprint: String::new() };
        let deferred = ["fixed_work", "fixed_work_wal"]
            .map(|name| Deferred { scenario: name.into(), protocols: vec![("raft-rs".into(), [].into())] });
        let (subjects, lacking) =
            from_deferred([RecordedSide { recorded, reference: None }; 2], &deferred, &store, |_| true);
        let questions = subjects[0].questions.as_ref().unwrap();
        let columns = Vec::from_iter(questions[0].asked.iter().map(|asked| asked.column.as_str()));
        assert_eq!(columns, ["commits/s", "CPU/commit"]);
        assert_eq!(lacking.concat(), ["fixed_work_wal raft-rs"]);
    }
}
