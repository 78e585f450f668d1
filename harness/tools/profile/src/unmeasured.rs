//! Finds the edited functions that no workload has run. An inlined function has no symbol, so the line tables decide.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use consensus_bench_callgrind::{Executed, Inlined, ProgramLines};
use consensus_bench_compare::edits::EditedFile;

use crate::attribution::package_name;
use crate::authors::is_benchmark_package;
use crate::edited::files_of;
use crate::instructions::frame_of;
use crate::{Frame, Origin};

/// Returns the note for the report, or `None` if every edited function has run.
pub(crate) fn note(program: &Path, edits: &[EditedFile], runs: &[Arc<Executed>]) -> Option<String> {
    edits.first()?;
    let program = std::fs::read(program).ok()?;
    let mut lines = ProgramLines::of(&program);
    runs.iter().for_each(|run| drop(lines.places_of(run)));
    // The compiler may have folded a small function into its callers, which leaves no instruction to tell whether it has run.
    let has_code = |file: &EditedFile, range: &RangeInclusive<usize>| {
        lines.lines_with_code().any(|(path, line)| {
            range.contains(&(line as usize))
                && Path::new(path).ends_with(&file.in_package)
                && is_of(file, path)
        })
    };
    describe(edits, lines.places.iter().flat_map(|(functions, _)| functions), has_code)
}

fn is_of(file: &EditedFile, path: &str) -> bool {
    !files_of(&Frame { function: String::new(), file: path.into() }, std::slice::from_ref(file)).is_empty()
}

fn describe<'a>(
    edits: &[EditedFile],
    ran: impl Iterator<Item = &'a Inlined>,
    has_code: impl Fn(&EditedFile, &RangeInclusive<usize>) -> bool,
) -> Option<String> {
    let mut by_file = BTreeMap::<Frame, BTreeSet<usize>>::new();
    for inlined in ran {
        let frame = match inlined.file.is_empty() {
            true => frame_of(inlined),
            false => Frame { function: String::new(), file: inlined.file.clone() },
        };
        by_file.entry(frame).or_default().insert(inlined.line as usize);
    }
    let mut packages = BTreeMap::<String, BTreeMap<&str, BTreeSet<usize>>>::new();
    for (frame, lines) in &by_file {
        let origin = Origin::of(frame);
        packages
            .entry(package_name(origin).replace('_', "-"))
            .or_default()
            .entry(origin.file)
            .or_default()
            .extend(lines);
    }
    let mut named = Vec::new();
    // A package of which nothing has run is not under test.
    for (file, ran) in edits.iter().filter_map(|file| Some((file, packages.get(&file.package)?))) {
        if is_benchmark_package(&file.package) {
            continue;
        }
        if ran.keys().all(|file| file.is_empty()) {
            return Some(format!(
                "whether the workloads measure the changed functions is unknown, because {} has no line tables: set \
                 `debug = \"line-tables-only\"` for its package in [profile.release.package]",
                file.path
            ));
        }
        let ran = ran.get(file.in_package.as_str());
        for (function, lines) in file.functions.iter().filter_map(|one| Some((one, one.lines.as_ref()?))) {
            if ran.is_none_or(|ran| ran.range(lines.clone()).next().is_none()) && has_code(file, lines) {
                named.push(function.describe(file));
            }
        }
    }
    (!named.is_empty())
        .then(|| format!("no workload has measured these changed functions: {}", named.join(", ")))
}

#[cfg(test)]
mod tests {
    use consensus_bench_compare::edits::EditedFunction;

    use super::*;

    #[test]
    fn an_edited_function_is_named_unless_one_of_its_lines_has_run() {
        let functions = [("Log::compact", Some(3..=5)), ("Log::append", Some(6..=9)), ("removed", None)];
        let edits = ["mine", "tool"].map(|package| EditedFile {
            path: format!("{package}/src/log.rs"),
            package: package.into(),
            in_package: "src/log.rs".into(),
            before: String::new(),
            functions: functions
                .clone()
                .map(|(name, lines)| EditedFunction { name: name.into(), lines })
                .into(),
        });
        let note = |function: &str, file: &str| {
            describe(
                &edits,
                [Inlined { function: function.into(), file: file.into(), line: 7 }].iter(),
                |_, _| true,
            )
            .unwrap()
        };
        let ran = [Inlined { function: "append".into(), file: "/gone/mine/src/log.rs".into(), line: 7 }];
        assert_eq!(describe(&edits, ran.iter(), |_, _| false), None, "a folded function may have run");
        assert!(note("append", "/gone/mine/src/log.rs").ends_with(": Log::compact (mine/src/log.rs:3)"));
        assert!(note("step", "/gone/mine/src/lib.rs").ends_with(":3), Log::append (mine/src/log.rs:6)"));
        assert!(note("mine::step", "").contains("mine/src/log.rs has no line tables"));
    }
}
