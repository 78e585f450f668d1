//! Decides which row of the base a row of the head is compared with.
//!
//! Rows belong together if they have the same scenario, protocol, network and storage. If a side has several of them, as
//! after `--set NAME=1,8,64`, their settings decide.

use consensus_bench_data::results::{RowOfRun, ScenarioResult};
use consensus_bench_store::NamedRuns;

use super::{NamedGroup, group_by_name, name_of};

/// Returns the rows that belong together, under the name of the head's row if there is one.
pub(crate) fn of<'a>(base: &'a NamedRuns, head: &'a NamedRuns) -> Vec<NamedGroup<RowOfRun<'a>>> {
    let kind = |RowOfRun { row, .. }: &RowOfRun| {
        format!(
            "{} {} {} {}",
            row.scenario.name,
            row.protocol,
            row.network_name(),
            row.scenario.storage.name()
        )
    };
    let mut pairs = Vec::new();
    for (_, in_base, in_head) in group_by_name(base.rows(), head.rows(), kind) {
        let by_name =
            |rows: Vec<RowOfRun<'a>>| group_by_name(rows.into_iter(), [].into_iter(), |one| name_of(one.row));
        let mut unused = in_base.clone();
        for (name, of_head, _) in by_name(in_head) {
            let of_base = partners(&in_base, of_head[0].row);
            unused.retain(|one| !of_base.iter().any(|partner| std::ptr::eq(partner.row, one.row)));
            pairs.push((name, of_base, of_head));
        }
        pairs.extend(by_name(unused));
    }
    pairs
}

/// Returns the base's rows for a row of the head: those with its settings, or else those that are no part of a sweep.
fn partners<'a>(in_base: &[RowOfRun<'a>], head: &ScenarioResult) -> Vec<RowOfRun<'a>> {
    let preferences: [&dyn Fn(&ScenarioResult) -> bool; 3] =
        [&|row| row.variant == head.variant, &|row| row.settings == head.settings, &|row| {
            row.variant.is_empty()
        }];
    let rows_that = |fits: &dyn Fn(&ScenarioResult) -> bool| {
        in_base.iter().filter(|one| fits(one.row)).copied().collect()
    };
    preferences.into_iter().map(rows_that).find(|rows: &Vec<_>| !rows.is_empty()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::files::sample_run;
    use consensus_bench_data::results::RunResults;

    use super::*;

    /// Returns a side with a row for each batch size, as a sweep names them.
    fn side(sizes: &[f64]) -> NamedRuns {
        let run = sample_run();
        let row = |&size: &f64| ScenarioResult {
            settings: [("batch".into(), size)].into(),
            variant: Vec::from_iter((sizes.len() > 1).then(|| format!("batch={size}"))),
            ..run.results[0].clone()
        };
        NamedRuns {
            name: "side".into(),
            runs: vec![RunResults { results: sizes.iter().map(row).collect(), ..run.clone() }],
        }
    }

    fn paired(base: &[f64], head: &[f64]) -> String {
        let size =
            |rows: &[RowOfRun]| rows.first().map_or("-".into(), |one| one.row.settings["batch"].to_string());
        let (base, head) = (side(base), side(head));
        let pairs =
            of(&base, &head).into_iter().map(|(_, base, head)| format!("{}:{}", size(&base), size(&head)));
        pairs.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn rows_of_a_sweep_are_paired_by_their_settings() {
        assert_eq!(paired(&[1.0], &[8.0]), "1:8");
        assert_eq!(paired(&[1.0, 8.0], &[8.0, 64.0]), "8:8 -:64 1:-");
        assert_eq!(paired(&[1.0, 8.0], &[8.0]), "8:8 1:-");
        assert_eq!(paired(&[1.0], &[8.0, 64.0]), "1:8 1:64");
    }
}
