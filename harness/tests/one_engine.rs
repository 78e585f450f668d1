//! Tests that `explore` and the schedules of an adapter's test find a bug under the same seed, and tell the same story.
//!
//! This test is also both programs. A variable chooses one of them, and a file the bug.
#![allow(clippy::unwrap_used)]

#[path = "it/explore/planted/mod.rs"]
mod planted;

use std::env;
use std::hint::black_box;
use std::process::{Command, ExitCode};
use std::sync::Arc;

use consensus_bench::cli;
use consensus_bench::suite::Suite;
use planted::{Planted, Quarry};
use protocol_conformance::Checks;
use protocol_core::{ClusterSpec, Descriptor, LaunchError, Protocol, Replicas};

/// The file in a program's folder that names its bug. The children of `explore` get few variables.
const BUG_FILE: &str = "bug";
/// The variable that makes this program an adapter's test, with its number of seeds.
const SEEDS: &str = "SEEDS_OF_TEST";
/// The seed under which a [`Crashing`] library crashes. No check of determinism runs it first.
const FATAL_SEED: u64 = 4;

/// Bugs that the first seeds find and that shrink quickly, with their series and the number of seeds.
const FOUND: [(Planted, &str, u64); 2] =
    [(Planted::AcknowledgeBeforeQuorum, "plain", 10), (Planted::ApplyTwice, "varied", 10)];

/// The small Raft with a bug, or with a library that crashes its process.
struct Crashing {
    quarry: Quarry,
    crash: fn(),
}

impl Protocol for Crashing {
    fn descriptor(&self) -> Descriptor {
        self.quarry.descriptor()
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        if spec.seed == FATAL_SEED {
            (self.crash)();
        }
        self.quarry.replicas(spec)
    }
}

fn recurse(depth: u64) -> u64 {
    if black_box(true) { black_box([recurse(depth + 1); 64])[0] } else { depth }
}

fn with_bug(name: &str) -> Crashing {
    let planted = Planted::FAULTS.into_iter().find(|bug| format!("{bug:?}") == name);
    let crash: fn() = match name {
        "abort" => || std::process::abort(),
        "overflow" => || _ = recurse(0),
        _ => || (),
    };
    Crashing { quarry: Quarry(planted.unwrap_or(Planted::None)), crash }
}

/// A folder in which both programs have one bug, and one home.
struct Folder(tempfile::TempDir);

impl Folder {
    fn with_bug(name: &str) -> Folder {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join(BUG_FILE), name).unwrap();
        Folder(folder)
    }

    fn run(&self, command: &mut Command, code: i32) -> String {
        command
            .current_dir(&self.0)
            .env("CONSENSUS_BENCH_HOME", self.0.path())
            .env_remove("CARGO_MANIFEST_DIR");
        let output = command.output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{printed}");
        printed
    }

    fn test(&self, series: &str, seeds: u64, code: i32) -> String {
        let mut command = Command::new(env::current_exe().unwrap());
        self.run(command.arg(format!("schedules::{series}")).env(SEEDS, seeds.to_string()), code)
    }

    fn explore(&self, arguments: &str, code: i32) -> String {
        let mut command = Command::new(env::current_exe().unwrap());
        self.run(command.arg("explore").args(arguments.split_whitespace()), code)
    }

    /// Returns the path and the text of each schedule that was found.
    fn schedules(&self) -> Vec<(String, String)> {
        let paths = consensus_bench_schedules::schedules_in(&self.0.path().join("findings")).unwrap();
        paths
            .iter()
            .map(|path| (path.display().to_string(), std::fs::read_to_string(path).unwrap()))
            .collect()
    }
}

/// Returns the lines of each story, from its seed to its violations.
fn stories(printed: &str) -> Vec<Vec<&str>> {
    let lines: Vec<&str> = printed.lines().collect();
    let starts = (0..lines.len()).filter(|&index| lines[index].contains(", shrunk to "));
    let is_told = |line: &&str| !line.starts_with("schedule: ") && !line.starts_with("diagram: ");
    starts.map(|start| lines[start..].iter().copied().take_while(is_told).collect()).collect()
}

fn both_tell_the_same_story_and_write_the_same_file() {
    for (bug, series, seeds) in skip::thinned(FOUND, 2) {
        let at = Folder::with_bug(&format!("{bug:?}"));
        let tested = at.test(series, seeds, 101);
        let files = at.schedules();
        let flag = if series == "plain" { String::new() } else { format!("--{series}") };
        let explored = at.explore(&format!("--seeds {seeds} {flag}"), 6);
        assert!(stories(&tested).first().is_some_and(|story| story.len() > 3), "{tested}");
        assert_eq!(stories(&tested), stories(&explored), "{bug:?}");
        assert_eq!(files, at.schedules(), "{bug:?}");
    }
}

fn a_crash_of_the_process_has_its_seed_and_its_file() {
    for (bug, how) in [("abort", "it aborts"), ("overflow", "its stack overflows")] {
        let at = Folder::with_bug(bug);
        let tested = at.test("plain", 10, 101);
        assert!(tested.contains(&format!("seed={FATAL_SEED}: health: ")) && tested.contains(how), "{tested}");
        let [(file, _)] = &at.schedules()[..] else { panic!("{tested}") };
        for arguments in ["--seeds 10".into(), format!("--replay {file}")] {
            let explored = at.explore(&arguments, 1);
            assert!(explored.contains(how) && explored.contains(&format!("--replay {file}")), "{explored}");
        }
    }
}

fn a_pass_says_what_was_not_covered() {
    let at = Folder::with_bug("None");
    let gaps = |printed: String| {
        printed.lines().find_map(|line| Some(line.split_once("not covered")?.1.to_string()))
    };
    let of_test = gaps(at.test("wide", 1, 0)).unwrap();
    assert!(of_test.contains("changes of members"), "{of_test}");
    assert_eq!(of_test.strip_prefix(" by any schedule"), gaps(at.explore("--wide --seeds 1", 0)).as_deref());
}

fn main() -> ExitCode {
    if let Ok(bug) = std::fs::read_to_string(BUG_FILE) {
        return match env::var(SEEDS) {
            Ok(seeds) => {
                protocol_conformance::run([Checks::of(with_bug(&bug)).schedules(seeds.parse().unwrap())])
            }
            Err(_) => cli::main(&Suite::of([Arc::new(with_bug(&bug)) as Arc<dyn Protocol>]).unwrap()),
        };
    }
    if skip::is_selected("one_engine") {
        a_pass_says_what_was_not_covered();
        a_crash_of_the_process_has_its_seed_and_its_file();
        both_tell_the_same_story_and_write_the_same_file();
    }
    ExitCode::SUCCESS
}
