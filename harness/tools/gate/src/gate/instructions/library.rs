//! Shows the change of the library's own instructions. The library may have a tenth of a workload, so a change that the whole
//! cost tolerates can be large for its author. It never blocks, because a deployment pays the whole cost.

use std::collections::BTreeMap;

use consensus_bench_load::quantity::{change, count};
use consensus_bench_paired::counted_side::SURVEY_TIMEOUT;
use consensus_bench_paired::request::{ChildRequest, WorkloadsRequest};
use consensus_bench_paired::{BASE, HEAD, SideSetup, run_concurrently};
use consensus_bench_process::child::ask_within;
use consensus_bench_profile::instructions::ProgramLines;
use consensus_bench_run::workloads::{METERED_FUNCTION, PLAIN_SEED, Workload};

use super::callgrind;

/// The workloads whose whole cost has changed most are examined, if that change is at least `MIN_WHOLE_CHANGE`.
const MAX_EXAMINED: usize = 2;
const MIN_WHOLE_CHANGE: f64 = 0.001;
/// The least change of the library's instructions that is shown.
const MIN_OWN_CHANGE: f64 = 0.03;

type Functions = BTreeMap<String, f64>;

/// A workload in which both sides behave alike.
pub(super) struct Alike<'a> {
    pub(super) workload: &'a Workload,
    /// The instructions of base and head.
    pub(super) totals: [f64; 2],
}

impl Alike<'_> {
    fn change(&self) -> f64 {
        self.totals[HEAD] / self.totals[BASE] - 1.0
    }
}

/// Returns a note for each of the most changed workloads in which the library's instructions differ.
pub(super) fn notes(sides: [&SideSetup; 2], mut alike: Vec<Alike<'_>>) -> Vec<String> {
    alike.retain(|one| one.change().abs() >= MIN_WHOLE_CHANGE);
    alike.sort_by(|a, b| b.change().abs().total_cmp(&a.change().abs()));
    alike.truncate(MAX_EXAMINED);
    if alike.is_empty() {
        return Vec::new();
    }
    let workloads: Vec<Workload> = alike.iter().map(|one| one.workload.clone()).collect();
    let counted = run_concurrently(None, &[BASE, HEAD], |side| {
        count_library(sides[side], &workloads).unwrap_or_default()
    });
    let pairs = alike.iter().zip(counted[BASE].iter().zip(&counted[HEAD]));
    pairs
        .filter_map(|(one, (base, head))| {
            Some(format!("{}: {}", one.workload.row(&sides[HEAD].protocol), describe(one, [base, head])?))
        })
        .collect()
}

fn count_library(side: &SideSetup, workloads: &[Workload]) -> Option<Vec<Functions>> {
    let program = side.program.canonicalize().ok()?;
    let folder = tempfile::tempdir().ok()?;
    let file = folder.path().join("counts");
    let command = callgrind::command(
        &program,
        METERED_FUNCTION,
        &file.with_extension("%p"),
        &callgrind::BY_ADDRESS.map(String::from),
    );
    let request = ChildRequest::Forked {
        asked: Box::new(WorkloadsRequest::new(side, workloads)),
        seeds: vec![PLAIN_SEED],
    };
    let processes: Vec<u32> = ask_within(command, &program, &request, SURVEY_TIMEOUT).ok()?;
    let bytes = std::fs::read(&program).ok()?;
    let lines = ProgramLines::of(&bytes)?;
    let of_process = |id: &u32| {
        let text = std::fs::read(file.with_extension(id.to_string())).ok()?;
        Some(lines.of_library(&callgrind::by_address(&String::from_utf8_lossy(&text), &program)))
    };
    processes.iter().map(of_process).collect()
}

/// Describes the library's change, unless it is small or the whole cost shows that work has only moved.
fn describe(whole: &Alike<'_>, sides: [&Functions; 2]) -> Option<String> {
    let [before, after] = sides.map(|functions| functions.values().sum::<f64>());
    let added = after - before;
    let shows_in_whole = (whole.totals[HEAD] - whole.totals[BASE]) / added >= 0.5;
    if before == 0.0 || after == 0.0 || added.abs() < MIN_OWN_CHANGE * before || !shows_in_whole {
        return None;
    }
    let added_in = |name| sides[HEAD].get(name).unwrap_or(&0.0) - sides[BASE].get(name).unwrap_or(&0.0);
    let names = sides.into_iter().flat_map(Functions::keys);
    let most = names.max_by(|a, b| (added_in(*a) / added).total_cmp(&(added_in(*b) / added)))?;
    Some(format!(
        "the library's own instructions changed by {} and all instructions by {}; {most} has {} {}",
        change(added / before),
        change(whole.change()),
        count(added_in(most).abs()),
        if added > 0.0 { "more" } else { "fewer" }
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_of_the_library_is_shown_unless_it_is_small_or_has_only_moved() {
        let workload = Workload::paths().next().unwrap();
        let base = Functions::from([("step".into(), 1_000.0)]);
        let described = |scan: f64, whole: f64| {
            let head = [("step".into(), 1_000.0), ("scan".into(), scan)].into();
            describe(&Alike { workload: &workload, totals: [20_000.0, 20_000.0 + whole] }, [&base, &head])
        };
        let text = described(100.0, 100.0).unwrap();
        assert!(text.contains("changed by +10") && text.ends_with("scan has 100 more"), "{text}");
        assert_eq!(
            [described(20.0, 20.0), described(100.0, 30.0), described(100.0, -100.0)],
            [None, None, None]
        );
    }
}
