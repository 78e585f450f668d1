//! Pairs the stored counts of rows in virtual time, which get a verdict even if no program was kept.

use std::path::PathBuf;

use crate::benchmark::CountedRows;
use crate::pairing::Pairing;
use crate::sides::{BASE, HEAD};
use consensus_bench_data::exact_values::exact_metrics;
use consensus_bench_data::results::RowOfRun;
use consensus_bench_process::child::own_program;
use consensus_bench_store::Store;

use super::sides::{RecordedSide, have_other_harnesses};

/// Returns the pairing of a row of each side.
pub(crate) fn pair_stored(sides: [RecordedSide<'_>; 2], rows: [RowOfRun<'_>; 2], store: &Store) -> Pairing {
    let differ = exact_metrics(rows[BASE].row) != exact_metrics(rows[HEAD].row);
    Pairing::of_rows(CountedRows {
        rows: rows.map(|one| one.row.clone()),
        programs: if differ { programs(sides, rows, store) } else { [None, None] },
        has_other_harness: have_other_harnesses(sides, rows, store),
    })
}

/// Returns the programs of base and head. If neither was kept, this program shows how far seeds move the head's counts.
fn programs(sides: [RecordedSide<'_>; 2], rows: [RowOfRun<'_>; 2], store: &Store) -> [Option<PathBuf>; 2] {
    let kept = [BASE, HEAD].map(|side| match sides[side].reference {
        Some(_) => sides[side].setup_of(store, rows[side]).ok().map(|setup| setup.program),
        None => own_program(),
    });
    if kept.iter().all(Option::is_none) { [None, own_program()] } else { kept }
}
