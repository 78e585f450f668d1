//! Judges the stored counts of rows in virtual time, which get a verdict even if no program was kept.

use std::path::PathBuf;

use consensus_bench_data::exact_values::exact_metrics;
use consensus_bench_data::row::RowOfRun;
use consensus_bench_judge::{Findings, compare_rows};
use consensus_bench_paired::{BASE, HEAD};
use consensus_bench_process::child::own_program;
use consensus_bench_store::Store;

use crate::options::RerunOptions;
use crate::sides::{RecordedSide, have_other_harnesses};

/// Returns the findings on the counts of a row of each side.
pub(crate) fn judge_stored(
    sides: [RecordedSide<'_>; 2],
    rows: [RowOfRun<'_>; 2],
    options: &RerunOptions<'_>,
) -> Findings {
    let differ = exact_metrics(rows[BASE].row) != exact_metrics(rows[HEAD].row);
    let programs = if differ { programs(sides, rows, options.store) } else { [None, None] };
    let has_other_harness = have_other_harnesses(sides, rows, options.store);
    let programs = programs.each_ref().map(Option::as_deref);
    let counts = compare_rows(rows.map(|one| one.row), programs, has_other_harness, options.policy);
    Findings { counts, ..Findings::default() }
}

/// Returns the programs of base and head. If neither was kept, this program shows how far seeds move the head's counts.
fn programs(sides: [RecordedSide<'_>; 2], rows: [RowOfRun<'_>; 2], store: &Store) -> [Option<PathBuf>; 2] {
    let kept = [BASE, HEAD].map(|side| match sides[side].reference {
        Some(_) => sides[side].setup_of(store, rows[side]).ok().map(|setup| setup.program),
        None => own_program(),
    });
    if kept.iter().all(Option::is_none) { [None, own_program()] } else { kept }
}
