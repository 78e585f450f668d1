//! A small repository in which the gate's tests run.

use std::path::Path;
use std::process::{Command, Output};

use crate::place::text;

/// A policy that runs in seconds: one scenario, two schedules and nothing in real time.
pub(super) const BRIEF_POLICY: &str = r#"
[safety]
schedules = 2
[exact]
scenarios = ["cost"]
seeded_scenarios = []
[instructions]
effect = "ignore"
[targets]
effect = "ignore"
"#;

/// A repository with a workspace, the committed counts of one protocol, and a brief policy.
pub(super) struct Repository(tempfile::TempDir);

impl Repository {
    pub(super) fn new() -> Self {
        let repository = Repository(tempfile::tempdir().unwrap());
        for folder in ["baselines", "ci"] {
            std::fs::create_dir(repository.path().join(folder)).unwrap();
        }
        repository.write("Cargo.toml", "[workspace]\n");
        repository.write(".gitignore", "target\n");
        repository.write("ci/policy.toml", BRIEF_POLICY);
        repository.write("baselines/exact.json", &crate::exact::COST_OF_RAFT);
        for arguments in [
            &["init", "--quiet", "--initial-branch", "main"][..],
            &["config", "user.name", "a"],
            &["config", "user.email", "a@example.org"],
        ] {
            repository.git(arguments);
        }
        repository.commit();
        repository
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(super) fn write(&self, file: &str, text: &str) {
        std::fs::write(self.path().join(file), text).unwrap();
    }

    pub(super) fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.path().join(file)).unwrap()
    }

    pub(super) fn git(&self, arguments: &[&str]) -> String {
        let output = Command::new("git").current_dir(self.path()).args(arguments).output().unwrap();
        assert!(output.status.success(), "git {arguments:?}: {}", text(&output.stderr));
        text(&output.stdout)
    }

    pub(super) fn commit(&self) {
        self.git(&["add", "--all"]);
        self.git(&["commit", "--quiet", "--message", "x"]);
    }

    pub(super) fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_consensus-bench"));
        command
            .args(arguments.split_whitespace())
            .current_dir(self.path())
            .env("CONSENSUS_BENCH_HOME", self.path().join("target/home"))
            .env_remove("CARGO_MANIFEST_DIR");
        command
    }

    pub(super) fn run(&self, arguments: &str) -> Output {
        self.command(arguments).output().unwrap()
    }

    pub(super) fn gate(&self, arguments: &str) -> (Option<i32>, String) {
        reported(&self.run(&format!("gate --protocol raft-rs {arguments}")))
    }
}

/// Returns a program that runs `first`, and then passes its arguments or its request on to the command line.
pub(super) fn forwarding(first: &str) -> String {
    let program = env!("CARGO_BIN_EXE_consensus-bench");
    format!(
        "use std::os::unix::process::CommandExt;
        fn main() {{
            let arguments: Vec<String> = std::env::args().skip(1).collect();
            let is_asked = std::env::var_os(\"CONSENSUS_BENCH_PART\").is_some();
            {first}
            panic!(\"{{}} {{is_asked}}\", std::process::Command::new({program:?}).args(arguments).exec());
        }}"
    )
}

pub(super) fn reported(output: &Output) -> (Option<i32>, String) {
    // Only a slow machine gets the lines on the progress.
    let is_progress = |line: &str| line.contains("estimates its time") || line.starts_with("after ");
    let errors: String =
        text(&output.stderr).split_inclusive('\n').filter(|line| !is_progress(line)).collect();
    (output.status.code(), text(&output.stdout) + &errors)
}

pub(super) fn counts_of_one_row(counts: &str, row: &str) -> String {
    let mut counts: serde_json::Value = serde_json::from_str(counts).unwrap();
    counts["rows"].as_object_mut().unwrap().retain(|name, _| name == row);
    serde_json::to_string_pretty(&counts).unwrap()
}
