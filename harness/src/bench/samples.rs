//! Criterion's files: its samples, and the baselines that other tools such as critcmp read.
//!
//! Criterion compares every benchmark with its stored samples and reports that performance has improved or regressed.
//! On a shared machine that verdict is unreliable, because the stored samples were taken at another time. Criterion
//! skips the comparison if its baseline does not exist, so this module gives it a nonexistent name and then copies the
//! new samples to the real baseline.

use std::path::PathBuf;
use std::time::SystemTime;

use consensus_bench_store::target_folder;
use criterion::Criterion;
use serde::Deserialize;

use super::args::BenchArgs;

/// The name of a baseline that never exists. Criterion keeps a benchmark's pages in `report`, which has no entry with
/// this name.
const NOTHING_TO_COMPARE_WITH: &str = "report/nothing";
/// The folder in which Criterion stores its latest samples.
const LATEST_FOLDER: &str = "new";
/// The default name of Criterion's baseline.
const DEFAULT_BASELINE: &str = "base";
/// The files of a baseline.
const BASELINE_FILES: [&str; 5] =
    ["benchmark.json", "estimates.json", "raw.csv", "sample.json", "tukey.json"];
/// The length in bytes to which Criterion truncates folder names.
const MAX_NAME_BYTES: usize = 64;

/// The typical time of an iteration, in nanoseconds, with its 95 % interval.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct TimeEstimate {
    pub(super) ns: f64,
    pub(super) lower: f64,
    pub(super) upper: f64,
}

/// Criterion's output folder, and the baselines to save, show and load.
#[derive(Clone, Debug)]
pub(super) struct SampleStore {
    home: PathBuf,
    /// The baseline under which new samples are saved.
    save: Option<String>,
    /// The baseline whose times are shown beside the new ones.
    pub(super) shown_baseline: Option<String>,
    /// The baseline that Criterion loads its samples from, or `None` if it measures new ones.
    load_baseline: Option<String>,
}

/// The contents of `estimates.json`.
#[derive(Deserialize)]
struct Estimates {
    mean: Estimate,
    slope: Option<Estimate>,
}

#[derive(Deserialize)]
struct Estimate {
    confidence_interval: Interval,
    point_estimate: f64,
}

#[derive(Deserialize)]
struct Interval {
    lower_bound: f64,
    upper_bound: f64,
}

impl SampleStore {
    /// Creates the configuration from the command line.
    pub(super) fn new(args: &BenchArgs) -> SampleStore {
        let save =
            args.save_baseline.clone().or_else(|| args.baseline.is_none().then(|| DEFAULT_BASELINE.into()));
        SampleStore {
            home: criterion_home(),
            save: save.filter(|_| !args.discards_samples && args.load_baseline.is_none()),
            shown_baseline: args.baseline.clone(),
            load_baseline: args.load_baseline.clone(),
        }
    }

    /// Configures Criterion to write to this folder and to skip its own comparison.
    pub(super) fn configure(&self, criterion: Criterion) -> Criterion {
        criterion.output_directory(&self.home).retain_baseline(NOTHING_TO_COMPARE_WITH.into(), false)
    }

    /// Returns the time of a benchmark, or `None` if Criterion has written no result after `since`.
    pub(super) fn measured_time(&self, id: [&str; 3], since: SystemTime) -> Option<TimeEstimate> {
        match &self.load_baseline {
            Some(name) => self.stored_time(id, name),
            None => {
                let written =
                    self.folder(id).join(LATEST_FOLDER).join("estimates.json").metadata().ok()?.modified();
                written.is_ok_and(|written| written >= since).then(|| self.stored_time(id, LATEST_FOLDER))?
            }
        }
    }

    /// Returns the reason why a benchmark that ran has no time, with the remedy.
    pub(super) fn no_result_reason(&self) -> String {
        format!(
            "Criterion left no result in {}; make that folder writable, or set CRITERION_HOME to another",
            self.home.display()
        )
    }

    /// Returns the time stored in the baseline `name`, or `None` if it is missing or unreadable.
    pub(super) fn stored_time(&self, id: [&str; 3], name: &str) -> Option<TimeEstimate> {
        let text = std::fs::read(self.folder(id).join(name).join("estimates.json")).ok()?;
        let Estimates { mean, slope } = serde_json::from_slice(&text).ok()?;
        let Estimate { confidence_interval: Interval { lower_bound, upper_bound }, point_estimate } =
            slope.unwrap_or(mean);
        Some(TimeEstimate { ns: point_estimate, lower: lower_bound, upper: upper_bound })
    }

    /// Returns whether saving a benchmark would replace earlier samples.
    pub(super) fn would_replace(&self, id: [&str; 3]) -> bool {
        self.save.as_ref().is_some_and(|name| self.folder(id).join(name).exists())
    }

    /// Copies a benchmark's latest samples to the requested baseline, if any.
    pub(super) fn save(&self, id: [&str; 3]) -> Result<(), String> {
        let Some(name) = &self.save else { return Ok(()) };
        let from = self.folder(id).join(LATEST_FOLDER);
        let to = self.folder(id).join(name);
        let copied = std::fs::create_dir_all(&to).and_then(|()| {
            BASELINE_FILES.iter().try_for_each(|file| std::fs::copy(from.join(file), to.join(file)).map(drop))
        });
        copied
            .map_err(|error| format!("can't save Criterion's baseline `{name}` in {}: {error}", to.display()))
    }

    /// Returns whether any benchmark of `group` has samples under the name `baseline`.
    pub(super) fn has_baseline(&self, group: &str, baseline: &str) -> bool {
        let below = |folder: &PathBuf| {
            std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
        };
        let of_protocols: Vec<PathBuf> = below(&self.home.join(group)).collect();
        let mut benchmarks = of_protocols.iter().flat_map(below).chain(of_protocols.iter().cloned());
        benchmarks.any(|folder| folder.join(baseline).join("estimates.json").is_file())
    }

    /// Returns `home/group/function/parameter`, with each part sanitized as Criterion does for folder names.
    pub(super) fn folder(&self, id: [&str; 3]) -> PathBuf {
        let named = |part: &str| {
            let safe: String =
                part.chars().map(|c| if r#"?"/\*<>:|^"#.contains(c) { '_' } else { c }).collect();
            safe[..safe.floor_char_boundary(MAX_NAME_BYTES)].to_string()
        };
        id.iter().fold(self.home.clone(), |folder, part| folder.join(named(part)))
    }
}

/// Returns whether cargo-criterion has started this program. Criterion then sends it the samples, and writes no files.
pub(super) fn is_under_cargo_criterion() -> bool {
    std::env::var_os("CARGO_CRITERION_PORT").is_some()
}

/// Returns whether another tool may read this run's samples: cargo-criterion, or an installed critcmp, which would otherwise
/// take the samples of an earlier run for the new ones.
pub(super) fn have_a_reader() -> bool {
    is_under_cargo_criterion() || which::which("critcmp").is_ok()
}

/// Returns the index page of Criterion's report, if there is one.
pub(super) fn report_page() -> Option<PathBuf> {
    Some(criterion_home().join("report/index.html"))
        .filter(|page| page.is_file() && !is_under_cargo_criterion())
}

/// Returns `CRITERION_HOME`, or else the folder `criterion` in cargo's target directory, regardless of where the
/// harness stores its runs.
fn criterion_home() -> PathBuf {
    std::env::var_os("CRITERION_HOME").map_or_else(|| target_folder().join("criterion"), PathBuf::from)
}

// The tests of the exports run the same tool, so the module is shared.
#[cfg(test)]
#[path = "../../tools/exchange/src/export/installed.rs"]
mod installed;

#[cfg(test)]
mod tests {
    use std::hint::black_box;
    use std::path::Path;
    use std::time::Duration;

    use criterion::{BenchmarkId, Throughput};

    use super::installed::critcmp;
    use super::*;

    const ID: [&str; 3] = ["commit", "raft-rs", "clients=1"];

    fn measure(samples: &SampleStore, id: [&str; 3]) -> Option<TimeEstimate> {
        let [group, function, parameter] = id;
        let started = SystemTime::now();
        let criterion = Criterion::default()
            .sample_size(10)
            .warm_up_time(Duration::from_millis(5))
            .measurement_time(Duration::from_millis(20))
            .without_plots();
        let mut criterion = samples.configure(criterion);
        let mut group = criterion.benchmark_group(group);
        group.throughput(Throughput::Elements(1));
        let named = BenchmarkId::new(function, parameter);
        group.bench_function(named, |bencher| bencher.iter(|| black_box(7u64).pow(3)));
        group.finish();
        samples.measured_time(id, started)
    }

    fn samples(folder: &Path, save: Option<&str>) -> SampleStore {
        let home = folder.join("target/criterion");
        SampleStore { home, save: save.map(String::from), shown_baseline: None, load_baseline: None }
    }

    #[test]
    fn critcmp_reads_saved_samples_and_criterion_skips_comparison() {
        let folder = tempfile::tempdir().unwrap();
        let samples = samples(folder.path(), Some("main"));
        for _ in 0..2 {
            let time = measure(&samples, ID).unwrap();
            assert!(time.lower <= time.ns && time.ns <= time.upper && time.ns > 0.0, "{time:?}");
            samples.save(ID).unwrap();
            assert_eq!(samples.stored_time(ID, "main"), Some(time));
        }
        // Criterion would store the result of a comparison in this folder.
        assert!(!samples.folder(ID).join("change").exists());
        assert_eq!(
            samples.measured_time(ID, SystemTime::now() + Duration::from_secs(1)),
            None,
            "older than asked for"
        );
        let target = folder.path().join("target");
        let arguments = [Path::new("--target-dir"), &target, Path::new("main")];
        let Some(table) = critcmp(&arguments, folder.path()) else { return };
        let line = table.lines().find(|line| line.starts_with("commit/raft-rs/clients=1"));
        assert!(line.is_some_and(|line| line.contains("Elem/sec")), "{table}");
    }

    #[test]
    fn folders_are_found_whatever_a_protocol_is_called() {
        let folder = tempfile::tempdir().unwrap();
        let samples = samples(folder.path(), None);
        let id = ["g", &format!("a/b:{}", "ä".repeat(40)), "clients=1"];
        assert!(measure(&samples, id).is_some());
        samples.save(id).unwrap();
        assert!(!samples.folder(id).join("base").exists(), "kept under no name");
    }

    #[test]
    fn only_a_saved_baseline_is_found() {
        let folder = tempfile::tempdir().unwrap();
        let samples = samples(folder.path(), Some("main"));
        assert!(!samples.has_baseline("commit", "main"));
        measure(&samples, ID);
        samples.save(ID).unwrap();
        assert_eq!(["main", "old"].map(|name| samples.has_baseline("commit", name)), [true, false]);
    }
}
