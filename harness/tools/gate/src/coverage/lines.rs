//! Reads from an lcov file which lines and functions were executed.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

/// The coverage of each source file.
#[derive(Default)]
pub(super) struct LineCoverage(BTreeMap<PathBuf, FileCoverage>);

#[derive(Clone, Default)]
struct FileCoverage {
    /// Whether each line with code was executed.
    lines: BTreeMap<usize, bool>,
    /// Whether each function or closure was executed, by its first line. All instances of a generic function count as
    /// one.
    functions: BTreeMap<usize, bool>,
}

/// The coverage of one crate, whose sources are in `folder`.
pub(super) struct CrateCoverage<'a> {
    folder: &'a Path,
    files: Vec<(&'a Path, &'a FileCoverage)>,
}

impl LineCoverage {
    pub(super) fn from_lcov(lcov: &str) -> LineCoverage {
        let mut all = LineCoverage::default();
        for record in lcov.split("end_of_record") {
            let fields = |tag: &'static str| record.lines().filter_map(move |line| line.strip_prefix(tag));
            let pairs = |tag| fields(tag).filter_map(|field| field.split_once(','));
            let Some(path) = fields("SF:").next() else { continue };
            let file = all.0.entry(path.into()).or_default();
            let line_of: HashMap<&str, &str> = pairs("FN:").map(|(line, name)| (name, line)).collect();
            let calls = pairs("FNDA:").filter_map(|(count, name)| Some((*line_of.get(name)?, count)));
            calls.for_each(|(line, count)| record_count(&mut file.functions, line, count));
            pairs("DA:").for_each(|(line, count)| record_count(&mut file.lines, line, count));
        }
        all
    }

    pub(super) fn within<'a>(&'a self, folder: &'a Path) -> CrateCoverage<'a> {
        let own = self.0.iter().filter_map(|(path, file)| Some((path.strip_prefix(folder).ok()?, file)));
        CrateCoverage { folder, files: own.collect() }
    }
}

fn record_count(executed: &mut BTreeMap<usize, bool>, line: &str, count: &str) {
    if let Ok(line) = line.parse() {
        *executed.entry(line).or_default() |= count != "0";
    }
}

impl CrateCoverage<'_> {
    /// Returns the totals and, for each file, the functions that were never executed. Returns `None` if the crate has
    /// no line with code.
    pub(super) fn report(&self) -> Option<String> {
        let mut executed = 0;
        let mut lines = 0;
        let mut functions = 0;
        let mut missed = 0;
        let mut list = String::new();
        for (path, file) in &self.files {
            let own = file.lines.values().filter(|was_executed| **was_executed).count();
            executed += own;
            lines += file.lines.len();
            let source = std::fs::read_to_string(self.folder.join(path)).unwrap_or_default();
            let source: Vec<_> = source.lines().collect();
            let mut heading = Some(format!("{}: {own} of {} lines\n", path.display(), file.lines.len()));
            for (&line, was_executed) in &file.functions {
                let Some(name) = source.get(line.wrapping_sub(1)).and_then(|text| function_name(text)) else {
                    continue;
                };
                functions += 1;
                if !was_executed {
                    missed += 1;
                    list += &format!("{}{line:7}  {name}\n", heading.take().unwrap_or_default());
                }
            }
        }
        let percent = 100.0 * executed as f64 / lines as f64;
        let called = functions - missed;
        let these = if missed > 0 { " Functions not executed:" } else { "" };
        (lines > 0).then(|| {
            format!(
                "{executed} of {lines} lines were executed ({percent:.1} %), and {called} of {functions} functions.{these}\n{list}"
            )
        })
    }
}

/// Returns the name of the function that begins in a source line, or `None` for a closure. The counters have only the
/// mangled names of instances.
fn function_name(line: &str) -> Option<&str> {
    let name = line.split_whitespace().skip_while(|word| *word != "fn").nth(1)?;
    name.split(['(', '<']).next().filter(|name| !name.is_empty())
}
