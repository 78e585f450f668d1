//! Tests that every flag which `cargo bench -- --help` lists acts or gets a note, and that no run spoils a baseline.
//!
//! The flags belong to a process, so this test is also a suite's program and its overview.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use consensus_bench::suite::Suite;
use consensus_bench::{bench, cli};
use serde_json::Value;

include!("../../protocols/consensus-bench-protocol/example.rs");

/// Cargo sets this variable for a test. Without it, this program is the suite's command line or bench target.
const SET_BY_CARGO: &str = "CARGO_PKG_NAME";
const SCENARIOS: &str = r#"
[[scenario]]
name = "cost"
measure = { kind = "exact", replicas = [3], clients = [1], commits = 20, warm_up_commits = 0, recovery = false }

[[scenario]]
name = "brief"
measure = { kind = "latency" }
phase = [{ kind = "steady", duration_s = 0.2, rate_per_s = 500 }]
"#;
const POLICY: &str = "[paired]\nblock_ms = 30\nscreen_pairs = 5\nconfirm_pairs = 10\n";
/// The arguments that select one closed loop, and the folder of its samples.
const LOOP: &str = "--exact commit/primary-backup/clients=1 --warm-up-time 0.02 --measurement-time 0.05";
const SAMPLES: &str = "criterion/commit/primary-backup/clients=1";

/// The file whose presence lets a regression exit with 0.
const LENIENT: &str = "lenient";

/// A folder in which the overview runs.
struct Workspace(tempfile::TempDir);

impl Workspace {
    fn new() -> Workspace {
        let workspace = Workspace(tempfile::tempdir().unwrap());
        fs::create_dir(workspace.path("ci")).unwrap();
        fs::write(workspace.path("ci/policy.toml"), POLICY).unwrap();
        fs::write(workspace.path("s.toml"), SCENARIOS).unwrap();
        workspace
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Runs the program, checks its exit code unless that is `None`, and returns all that it printed.
    fn call(&self, arguments: &str, code: Option<i32>) -> String {
        let mut program = std::process::Command::new(std::env::current_exe().unwrap());
        program.args(arguments.split(' ')).current_dir(&self.0).env_clear();
        program.env("CONSENSUS_BENCH_HOME", self.path("home")).env("CRITERION_HOME", self.path("criterion"));
        let fails = if self.path(LENIENT).exists() { "0" } else { "1" };
        program.env("CONSENSUS_BENCH_SCENARIOS", "s.toml").env("CONSENSUS_BENCH_FAIL_ON_REGRESSION", fails);
        let output = program.output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(code.is_none() || output.status.code() == code, "{arguments}: {}:\n{printed}", output.status);
        printed
    }

    fn bench(&self, arguments: &str, code: i32) -> String {
        self.call(&format!("--bench {arguments}"), Some(code))
    }

    fn says(&self, arguments: &str, code: i32, words: &str) {
        let printed = self.bench(arguments, code);
        assert!(printed.contains(words), "{arguments}: no `{words}` in:\n{printed}");
    }

    fn refuses(&self, arguments: &str, words: &str) {
        let printed = self.bench(arguments, 2);
        assert!(printed.contains(words) && printed.lines().count() == 1, "{arguments}: {printed}");
    }

    fn json(&self, file: &str) -> Value {
        serde_json::from_slice(&fs::read(self.path(file)).unwrap()).unwrap()
    }

    /// Changes the stored row of a scenario in a baseline.
    fn edit(&self, baseline: &str, scenario: &str, change: impl Fn(&mut Value)) {
        let entries = fs::read_dir(self.path("home/baselines").join(baseline)).unwrap().flatten();
        let mut names = entries.map(|entry| entry.file_name().into_string().unwrap());
        let file = format!(
            "home/baselines/{baseline}/{}",
            names.find(|name| name.starts_with(&format!("{scenario}.primary"))).unwrap()
        );
        let mut stored = self.json(&file);
        change(&mut stored);
        fs::write(self.path(&file), stored.to_string()).unwrap();
    }

    /// Saves the counts under a name, with half as many messages as there are.
    fn save_cheaper(&self, name: &str) {
        self.says(&format!("cost --save-baseline {name}"), 0, "1 row saved");
        self.edit(name, "cost", |stored| {
            for metric in stored["results"][0]["metrics"].as_array_mut().unwrap() {
                if metric["name"].as_str().unwrap().ends_with("messages_per_commit") {
                    metric["value"] = (metric["value"].as_f64().unwrap() / 2.0).into();
                }
            }
        });
    }

    /// Times the closed loop with further flags, and returns one of Criterion's files.
    fn sampled(&self, flags: &str, file: &str) -> Value {
        self.bench(&format!("{LOOP} --noplot {flags}"), 0);
        self.json(&format!("{SAMPLES}/new/{file}"))
    }

    fn has_page(&self) -> bool {
        fs::read_dir(self.path("home")).unwrap().flatten().any(|run| run.path().join("report.html").exists())
    }
}

/// Tries one flag. A flag that this function does not know fails the test.
fn try_flag(flag: &str, at: &Workspace) {
    let only_for_loops =
        |value: &str| at.says(format!("cost {flag} {value}").trim(), 0, "applies only to the closed loops");
    match flag {
        "--color" => assert_eq!(
            ["always", "never"].map(|when| at.bench(&format!("brief --color {when}"), 0).contains('\u{1b}')),
            [true, false]
        ),
        "--verbose" => at.says("cost --verbose", 0, "results: "),
        "--quiet" => {
            let [usual, quiet] = ["cost", "cost --quiet"].map(|arguments| at.bench(arguments, 0));
            for words in ["overview takes ", "running"] {
                assert!(usual.contains(words) && !quiet.contains(words), "{usual}\n{quiet}");
            }
        }
        "--noplot" => {
            assert!(!at.bench("cost --noplot", 0).contains("report: ") && !at.has_page());
            assert!(at.bench("cost", 0).contains("report: ") && at.has_page());
        }
        "--save-baseline" => at.says("cost --save-baseline a", 0, "baseline `a`: 1 row saved"),
        "--discard-baseline" => {
            at.bench("cost --discard-baseline", 0);
            at.bench(&format!("{LOOP} --noplot --discard-baseline"), 0);
            assert!(!at.path("home/history.sqlite").exists() && !at.path(SAMPLES).join("base").exists());
        }
        "--baseline" => at.says("cost --baseline a", 5, "no baseline `a`"),
        "--baseline-lenient" => at.says("cost --baseline-lenient a", 0, "nothing is compared"),
        "--list" | "--format" => {
            at.says("cost --list --format terse", 0, "cost/primary-backup/exact: benchmark")
        }
        "--ignored" => assert_eq!(at.bench("--list --ignored", 0).trim(), ""),
        "--exact" => at.says("--exact cost", 5, "no benchmark matches"),
        "--profile-time" => {
            at.says("^groups --profile-time 1", 5, "samples only closed loops");
            at.says("^small_writes --profile-time 1", 0, "small_writes/primary-backup: flame graph in");
        }
        "--load-baseline" => {
            at.save_cheaper("cheaper");
            at.bench("cost --save-baseline usual", 0);
            at.says("cost --load-baseline usual --baseline cheaper", 3, "base = cheaper, head = usual");
            at.says("cost --load-baseline cheaper --baseline usual", 0, "better");
            at.says("cost --load-baseline other --baseline usual", 5, "no baseline `other`");
        }
        "--sample-size" => {
            only_for_loops("10");
            at.refuses("--sample-size 9", "expected at least 10");
            assert_eq!(at.sampled("--sample-size 11", "sample.json")["times"].as_array().unwrap().len(), 11);
        }
        "--warm-up-time" | "--measurement-time" | "--nresamples" => {
            only_for_loops("1");
            at.refuses(&format!("{flag} 0"), "expected a number above 0");
        }
        "--confidence-level" => {
            only_for_loops("0.8");
            let estimates = at.sampled("--confidence-level 0.8", "estimates.json");
            assert_eq!(estimates["mean"]["confidence_interval"]["confidence_level"], 0.8);
        }
        "--quick" => {
            only_for_loops("");
            assert_eq!(at.sampled("--quick", "sample.json")["times"].as_array().unwrap().len(), 2);
        }
        "--noise-threshold" => {
            at.bench("brief --save-baseline a", 0);
            // Equal programs are timed only if their settings differ.
            at.edit("a", "brief", |stored| stored["results"][0]["settings"]["payload_sizes_flag"] = 0.into());
            let printed = at.call("--bench brief --baseline a --noise-threshold 7 --verbose", None);
            assert!(
                printed.lines().any(|line| line.starts_with(" brief/") && line.contains(" 700 % ")),
                "{printed}"
            );
        }
        // The tool `baseline` tests its effect on recorded rounds.
        "--significance-level" => at.refuses("--significance-level 1", "between 0 and 1"),
        "--plotting-backend" => {
            only_for_loops("plotters");
            at.refuses("--plotting-backend gnuplot --list", "needs gnuplot");
        }
        "--output-format" => {
            only_for_loops("bencher");
            at.says(&format!("{LOOP} --noplot --output-format bencher"), 0, "ns/iter");
        }
        "--help" => {}
        _ => panic!("Criterion has a new flag `{flag}`: make it act on the harness's rows, or print a note"),
    }
}

fn only_a_real_run_that_passes_replaces_a_baseline() {
    let at = Workspace::new();
    at.save_cheaper("main");
    at.says("cost --test --save-baseline main", 0, "a test measures nothing");
    for _retry in 0..2 {
        at.says("cost --baseline main --save-baseline main", 3, "is not saved, because the run failed");
    }
    at.says("cost --baseline main --save-baseline new", 3, "baseline `new`: 1 row saved");
    fs::write(at.path(LENIENT), "").unwrap();
    at.says("cost --baseline main --save-baseline main", 0, "is worse than that baseline");
    at.says("cost --load-baseline main --save-baseline measured", 0, "`--load-baseline` has no effect");
    assert!(at.path("home/baselines/measured").is_dir());
    at.says("brief --save-baseline main", 0, "and 1 of earlier runs kept");
}

fn a_baseline_keeps_its_program_whatever_its_name_and_compiler() {
    let at = Workspace::new();
    at.bench("brief/primary --save-baseline ci", 0);
    at.edit("ci", "brief", |stored| {
        stored["manifest"]["machine"]["rustc"] = "rustc 1.0".into();
        stored["manifest"]["machine"]["fingerprint"] = "0123456789ab".into();
    });
    for run in fs::read_dir(at.path("home")).unwrap().flatten() {
        fs::remove_file(run.path().join("made-by.json")).ok();
    }
    at.says("brief/primary --baseline ci", 0, "The sides differ in: compiler rustc 1.0 ");
}

/// A filter with which `cargo test --all-targets` starts the bench target.
const OTHER_TEST: &str = "some_unit_test";

fn the_filter_of_a_test_need_not_match_a_benchmark() {
    let home = tempfile::tempdir().unwrap();
    let mut target = std::process::Command::new(std::env::current_exe().unwrap());
    target.args([OTHER_TEST, "--skip", "slow", "--test-threads=1"]).current_dir(&home).env_clear();
    assert!(target.output().unwrap().status.success());
    Workspace::new().bench(OTHER_TEST, 5);
}

/// nextest asks for a list, and then runs each benchmark in a process of its own.
fn a_test_runner_gets_only_benchmarks_that_pass() {
    let home = tempfile::tempdir().unwrap();
    let run = |arguments: &str| {
        let mut target = std::process::Command::new(std::env::current_exe().unwrap());
        let output = target.args(arguments.split(' ')).current_dir(&home).env_clear().output().unwrap();
        assert!(output.status.success(), "{arguments}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let refused = "fault_tolerance/primary-backup/fault_tolerance";
    let listed = run("--list --format terse");
    assert!(listed.contains(refused) && !listed.contains("disks/"), "{listed}");
    run(&format!("--exact {refused} --nocapture"));
}

fn criterions_report_is_named_where_there_is_one() {
    let at = Workspace::new();
    let line = format!("Criterion's report: {}", at.path("criterion/report/index.html").display());
    at.says(LOOP, 0, &line);
    for arguments in [&format!("{LOOP} --noplot"), &format!("{LOOP} --output-format bencher"), "cost"] {
        assert!(!at.bench(arguments, 0).contains("Criterion's report"), "{arguments}");
    }
}

fn main() -> ExitCode {
    if std::env::var_os(SET_BY_CARGO).is_none() {
        let suite = Suite::of([Arc::new(PrimaryBackup) as Arc<dyn Protocol>]).unwrap();
        let is_bench = std::env::args()
            .any(|argument| ["--bench", "--nocapture", "terse", OTHER_TEST].contains(&&*argument));
        return if is_bench { bench::overview_of(&[], &suite) } else { cli::main(&suite) };
    }
    if !skip::is_selected("bench_flags") {
        return ExitCode::SUCCESS;
    }
    let help = Workspace::new().bench("--help", 0);
    let lines = help.lines().map(str::trim).filter(|line| line.starts_with('-'));
    let flags: BTreeSet<_> =
        lines.filter_map(|line| line.split(' ').find(|word| word.starts_with("--"))).collect();
    assert!(flags.len() > 20, "{help}");
    flags.into_iter().for_each(|flag| try_flag(flag, &Workspace::new()));
    the_filter_of_a_test_need_not_match_a_benchmark();
    a_test_runner_gets_only_benchmarks_that_pass();
    criterions_report_is_named_where_there_is_one();
    only_a_real_run_that_passes_replaces_a_baseline();
    a_baseline_keeps_its_program_whatever_its_name_and_compiler();
    ExitCode::SUCCESS
}
