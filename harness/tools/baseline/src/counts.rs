//! Judges the stored counts of rows in virtual time, which get a verdict even if no program was kept.

use consensus_bench_data::exact_values::exact_metrics;
use consensus_bench_data::row::RowOfRun;
use consensus_bench_judge::Findings;
use consensus_bench_judge::seeds::{across_harnesses, judge_row_counts};
use consensus_bench_paired::counted_side::CountedSide;
use consensus_bench_paired::{BASE, HEAD, SideSetup};
use consensus_bench_process::child::own_program;
use consensus_bench_store::Store;

use crate::options::RerunOptions;
use crate::sides::RecordedSide;

/// Returns the findings on the counts of a row of each side.
pub(crate) fn judge_stored(
    sides: [RecordedSide<'_>; 2],
    rows: [RowOfRun<'_>; 2],
    options: &RerunOptions<'_>,
) -> Findings {
    let differ = exact_metrics(rows[BASE].row) != exact_metrics(rows[HEAD].row);
    let setups = if differ { setups(sides, rows, options.store) } else { [None, None] };
    let counted = setups.each_ref().map(|setup| setup.as_ref().map(CountedSide::Program));
    let counts = judge_row_counts(rows.map(|one| one.row), counted, options.policy);
    let [base, head] = rows.map(|one| &one.run.manifest.harness_version);
    Findings { counts: if base == head { counts } else { across_harnesses(counts) }, ..Findings::default() }
}

/// Returns the programs of base and head. If neither was kept, this program shows how far seeds move the head's counts.
fn setups(sides: [RecordedSide<'_>; 2], rows: [RowOfRun<'_>; 2], store: &Store) -> [Option<SideSetup>; 2] {
    let own = |row: RowOfRun<'_>| {
        Some(SideSetup {
            program: own_program()?,
            protocol: row.row.protocol.clone(),
            settings: row.row.settings.clone(),
        })
    };
    let kept = [0, 1].map(|index| match sides[index].reference {
        Some(_) => sides[index].setup_of(store, rows[index]).ok(),
        None => own(rows[index]),
    });
    if kept.iter().all(Option::is_none) { [None, own(rows[HEAD])] } else { kept }
}
