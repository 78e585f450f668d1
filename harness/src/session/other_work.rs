//! Rows of one name in which different things were done, which no comparison may judge.

use consensus_bench_data::plan::RunPlans;
use consensus_bench_data::store::Recorded;

use crate::compare::{JudgedComparison, RefusedRow, paired_rows};

/// Refuses the rows of a comparison whose plans differ between the sides.
pub(crate) fn refuse_other_work(
    judged: &mut JudgedComparison,
    a: (&Recorded, &RunPlans),
    b: (&Recorded, &RunPlans),
) {
    for (name, of_a, of_b) in paired_rows(a.0, b.0) {
        let rows = &mut judged.comparison.rows;
        let Some(index) = rows.iter().position(|row| row.name == name) else { continue };
        if a.1.work(of_a.result) != b.1.work(of_b.result) {
            rows.remove(index);
            judged.side_by_side.retain(|row| row.name != name);
            let reason =
                "its events or sizes differ: save the baseline again, or give the scenario another name"
                    .into();
            judged.comparison.refused.push(RefusedRow { name, reason });
        }
    }
}
