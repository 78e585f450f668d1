//! Finds the functions behind the instructions of two programs. The debug information gives the inlined functions at each
//! address, and the rule of [owners](crate::owners) says for which of them it works.

use std::collections::BTreeMap;

use backtrace::SymbolName;
use consensus_bench_callgrind::{Executed, Inlined, ProgramLines};
use consensus_bench_compare::edits::EditedFile;
use consensus_bench_compare::observer::{CountedRuns, Division};
use consensus_bench_compare::pairing::Pairing;
use consensus_bench_compare::sides::{BASE, HEAD, run_concurrently};
use consensus_bench_compare::verdict::Explanation;
use consensus_bench_load::quantity::count;

use crate::attribution::package_name;
use crate::edited::{files_of, is_edited, without_type};
use crate::lines::SourceCache;
use crate::owners::OwnedStacks;
use crate::{Frame, Origin, Owner, Stack, short_name};

const MAX_NAMED_FUNCTIONS: usize = 5;
/// A function is named if it has at least this share of the change.
const MIN_SHARE: f64 = 0.1;
/// The named functions together must have a share of the change in this range. More means that code has only moved.
const EXPLAINED_SHARE: std::ops::RangeInclusive<f64> = 0.5..=1.5;

/// One side's runs, with the places that they have executed.
struct Side<'a> {
    /// The inlined functions of each place.
    stacks: Vec<Stack>,
    /// The runs of each workload, each with the places of its counts.
    workloads: Vec<Vec<(&'a Executed, Vec<usize>)>>,
}

/// A function of the library or the adapter.
struct Function {
    name: String,
    package: String,
    is_of_library: bool,
}

/// The functions of both sides.
#[derive(Default)]
struct Functions {
    all: Vec<Function>,
    /// The index of each function by its package, its file and its bare name. Only the sources give a method its type, and those
    /// of the base may be gone.
    numbers: BTreeMap<[String; 3], usize>,
}

/// Divides the instructions of each workload of a pairing.
pub(crate) fn divide(pairing: &Pairing, workloads: &[CountedRuns]) -> Vec<Division> {
    let programs = pairing.profiled_sides();
    let sides = run_concurrently(None, &[BASE, HEAD], |side| {
        let program = std::fs::read(&programs[side].program).unwrap_or_default();
        let runs = workloads.iter().map(|runs| runs[side].iter().map(|run| &**run).collect()).collect();
        Side::of(&program, runs, if side == BASE { &pairing.edits } else { &[] })
    });
    let stacks: Vec<Stack> = sides.iter().flat_map(|side| side.stacks.clone()).collect();
    let owned = OwnedStacks::of(&stacks);
    let mut functions = Functions::default();
    // The head comes first, and so gives the names.
    let [head, base] =
        [HEAD, BASE].map(|side| functions.owners_of(&sides[side].stacks, &owned, &pairing.edits));
    let owners = [base, head];
    let divide_one = |workload: usize| {
        let [own, of_edited] = [0, 1].map(|rule| {
            [BASE, HEAD].map(|side| sides[side].mean(workload, &owners[side][rule], functions.all.len()))
        });
        let totals = [BASE, HEAD].map(|side| {
            let runs = &workloads[workload][side];
            runs.iter().map(|run| run.total as f64).sum::<f64>() / runs.len() as f64
        });
        let library = own.each_ref().map(|costs| {
            costs.iter().zip(&functions.all).filter(|(_, one)| one.is_of_library).map(|(cost, _)| cost).sum()
        });
        let explain = |[before, after]: [f64; 2]| {
            [&of_edited, &own]
                .into_iter()
                .find_map(|costs| name_causes(&functions.all, costs, after - before))
        };
        let of_whole = explain(totals).unwrap_or_default();
        // A function of the library may have changed its calls of the adapter too.
        Division { library, of_library: explain(library).unwrap_or_else(|| of_whole.clone()), of_whole }
    };
    (0..workloads.len()).map(divide_one).collect()
}

/// Returns a function with the name that its symbol or its debug information gives it.
pub(crate) fn frame_of(inlined: &Inlined) -> Frame {
    Frame {
        function: format!("{:#}", SymbolName::new(inlined.function.as_bytes())),
        file: inlined.file.clone(),
    }
}

impl<'a> Side<'a> {
    /// Locates the runs of each workload in a program. `outdated` are the files that have changed since it was built.
    fn of(program: &[u8], workloads: Vec<Vec<&'a Executed>>, outdated: &[EditedFile]) -> Side<'a> {
        let mut lines = ProgramLines::of(program);
        let mut locate =
            |runs: Vec<&'a Executed>| runs.into_iter().map(|run| (run, lines.places_of(run))).collect();
        let workloads = workloads.into_iter().map(&mut locate).collect();
        let sources = SourceCache::default();
        let mut named = BTreeMap::new();
        let mut name = |inlined: &Inlined| {
            let key = (inlined.line, inlined.function.clone(), inlined.file.clone());
            named.entry(key).or_insert_with(|| name_in_sources(inlined, &sources, outdated)).clone()
        };
        let stack = |(functions, samples): &(Vec<Inlined>, u64)| Stack {
            thread: String::new(),
            frames: functions.iter().filter_map(&mut name).collect(),
            samples: *samples,
        };
        Side { stacks: lines.places.iter().map(stack).collect(), workloads }
    }

    /// Returns the mean instructions of each function in a workload.
    fn mean(&self, workload: usize, owner_at: &[Option<usize>], functions: usize) -> Vec<f64> {
        let runs = &self.workloads[workload];
        let mut mean = vec![0.0; functions];
        for (run, places) in runs.iter().filter(|_| owner_at.iter().any(Option::is_some)) {
            let costs = run.divide(places, owner_at, functions);
            mean.iter_mut().zip(costs).for_each(|(mean, cost)| *mean += cost / runs.len() as f64);
        }
        mean
    }
}

/// Returns a function under the name that its source gives it. A closure is part of the function around it, and without a source
/// it counts for its caller.
fn name_in_sources(inlined: &Inlined, sources: &SourceCache, outdated: &[EditedFile]) -> Option<Frame> {
    let frame = frame_of(inlined);
    if let Some(file) = files_of(&frame, outdated).first().filter(|_| !frame.file.is_empty()) {
        sources.assume(&frame.file, &file.before);
    }
    if !frame.function.starts_with('{') {
        return Some(sources.name_frame(frame, inlined.line));
    }
    let (function, _) = sources.function_at(&frame.file, inlined.line, "{closure}")?;
    Some(Frame { function, ..frame })
}

impl Functions {
    /// Returns the function for which each place works: among all functions of the author, and among the edited ones.
    fn owners_of(
        &mut self,
        stacks: &[Stack],
        owned: &OwnedStacks<'_>,
        edits: &[EditedFile],
    ) -> [Vec<Option<usize>>; 2] {
        let mut known = BTreeMap::new();
        let mut edited = BTreeMap::new();
        let mut owners = [Vec::new(), Vec::new()];
        for Stack { frames, .. } in stacks {
            let mut is_of_change = |frame| {
                *edited.entry(frame).or_insert_with(|| owned.is_authors(frame) && is_edited(frame, edits))
            };
            let found = [owned.responsible(frames), frames.iter().find(|frame| is_of_change(*frame))];
            for (owners, frame) in owners.iter_mut().zip(found) {
                owners.push(
                    frame.map(|frame| *known.entry(frame).or_insert_with(|| self.number_of(frame, owned))),
                );
            }
        }
        owners
    }

    fn number_of(&mut self, frame: &Frame, owned: &OwnedStacks<'_>) -> usize {
        let origin = Origin::of(frame);
        let name = short_name(&frame.function);
        let package = package_name(origin);
        let bare = if origin.file.is_empty() { &name } else { without_type(&name) };
        *self.numbers.entry([package.clone(), origin.file.into(), bare.into()]).or_insert_with(|| {
            self.all.push(Function {
                name,
                package,
                is_of_library: owned.owner(frame) == Some(Owner::Library),
            });
            self.all.len() - 1
        })
    }
}

/// Names the functions whose instructions changed most, or returns `None` if they do not explain the whole `change`.
fn name_causes(functions: &[Function], [before, after]: &[Vec<f64>; 2], change: f64) -> Option<Explanation> {
    let shares = before.iter().zip(after).map(|(before, after)| (after - before) / change);
    let mut named: Vec<(&Function, f64)> =
        functions.iter().zip(shares).filter(|(_, share)| *share >= MIN_SHARE).collect();
    named.sort_by(|a, b| b.1.total_cmp(&a.1));
    named.truncate(MAX_NAMED_FUNCTIONS);
    let sign = if change > 0.0 { '+' } else { '-' };
    let describe = |(Function { name, package, .. }, share): &(&Function, f64)| {
        format!("{sign}{} instructions in {name} ({package})", count(share * change.abs()))
    };
    EXPLAINED_SHARE.contains(&named.iter().map(|(_, share)| share).sum()).then(|| Explanation {
        function: named.first().map(|(function, _)| function.name.clone()),
        others: named.iter().skip(1).map(|(function, _)| function.name.clone()).collect(),
        causes: named.iter().map(describe).collect(),
        ..Explanation::default()
    })
}

#[cfg(test)]
mod tests {
    use consensus_bench_compare::edits::EditedFunction;

    use super::*;
    use crate::owners::tests::stack;

    #[test]
    fn a_function_is_named_only_if_it_explains_the_change() {
        let functions = ["step", "scan"].map(|name| Function {
            name: name.into(),
            package: "raft".into(),
            is_of_library: true,
        });
        let named = |step: f64, scan: f64| {
            name_causes(&functions, &[vec![900.0, 100.0], vec![step, scan]], step + scan - 1_000.0)
                .map(|named| named.causes)
        };
        assert_eq!(named(905.0, 195.0).unwrap(), ["+95.0 instructions in scan (raft)"]);
        assert_eq!(named(900.0, 20.0).unwrap(), ["-80.0 instructions in scan (raft)"]);
        assert_eq!(named(1_020.0, 0.0), None, "`scan` was inlined");
    }

    #[test]
    fn a_place_works_for_its_innermost_function_and_for_its_innermost_edited_one() {
        let stacks = [
            stack(&["core::hash::hash_one", "raft::Log::term", "raft::Raft::step", "flush"], 9),
            stack(&["flush"], 9),
        ];
        let edits = [EditedFile {
            path: "raft/src/raft.rs".into(),
            package: "raft".into(),
            in_package: "src/raft.rs".into(),
            before: String::new(),
            functions: vec![EditedFunction { name: "Raft::step".into(), lines: None }],
        }];
        let mut functions = Functions::default();
        let owners = functions.owners_of(&stacks, &OwnedStacks::of(&stacks), &edits);
        let names = owners
            .map(|all| all.iter().map(|one| one.map(|one| &*functions.all[one].name)).collect::<Vec<_>>());
        assert_eq!(names, [[Some("Log::term"), Some("flush")], [Some("Raft::step"), None]]);
    }
}
