//! A temporary folder in which tests run the command line. Everything in it is deleted after the test.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;

const POLICY: &str = "ci/policy.toml";

pub struct Place(tempfile::TempDir);

impl Place {
    /// Creates a folder with the cargo alias for the command, as a package with benchmarks has it.
    pub fn new() -> Self {
        let place = Place(tempfile::tempdir().unwrap());
        std::fs::create_dir(place.path().join(".cargo")).unwrap();
        std::fs::write(place.path().join(".cargo/config.toml"), "[alias]\nconsensus-bench = \"run --\"\n")
            .unwrap();
        place
    }

    /// Creates a folder that also contains `file`.
    pub fn with(file: &str, content: impl AsRef<[u8]>) -> Self {
        let place = Place::new();
        std::fs::write(place.path().join(file), content).unwrap();
        place
    }

    /// Creates a workspace with a policy of its own.
    pub fn with_policy(policy: &str) -> Self {
        let place = Place::with("Cargo.toml", "[workspace]\n");
        for folder in ["baselines", "ci"] {
            std::fs::create_dir(place.path().join(folder)).unwrap();
        }
        std::fs::write(place.path().join(POLICY), policy).unwrap();
        place
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Returns the folder for runs, baselines and the history.
    pub fn home(&self) -> PathBuf {
        self.path().join("home")
    }

    pub fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_consensus-bench"));
        command
            .args(arguments.split_whitespace())
            .current_dir(self.path())
            .env("CONSENSUS_BENCH_HOME", self.home());
        if self.path().join(POLICY).exists() {
            // With cargo's variable, the program would use the policy and the baselines of this repository.
            command.env_remove("CARGO_MANIFEST_DIR");
        }
        command
    }

    pub fn run(&self, arguments: &str) -> Output {
        self.command(arguments).output().unwrap()
    }

    /// Sends SIGTERM once the command and its finished children have used this many hundredths of a second of CPU time.
    #[cfg(target_os = "linux")]
    pub fn interrupted(&self, arguments: &str, after_ticks: u64) -> Output {
        use std::process::Stdio;

        let child = self.command(arguments).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let ticks = || -> u64 {
            let stat = std::fs::read_to_string(format!("/proc/{}/stat", child.id())).unwrap();
            assert!(!stat.contains(") Z "), "it ended by itself");
            let fields: Vec<_> = stat.rsplit_once(") ").unwrap().1.split(' ').collect();
            [11, 13].iter().map(|&field| fields[field].parse::<u64>().unwrap()).sum()
        };
        while ticks() < after_ticks {
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
        assert!(
            Command::new("sh")
                .args(["-c", &format!("kill -TERM {}", child.id())])
                .status()
                .unwrap()
                .success()
        );
        child.wait_with_output().unwrap()
    }

    /// Runs a command, asserts that it succeeds, and returns its standard output.
    pub fn says(&self, arguments: &str) -> String {
        let output = self.run(arguments);
        assert_eq!(output.status.code(), Some(0), "{arguments}: {}", text(&output.stderr));
        text(&output.stdout)
    }

    /// Runs git in the folder, and asserts that it succeeds.
    pub fn git(&self, arguments: &str) {
        let mut git = Command::new("git");
        git.current_dir(self.path()).args(["-c", "user.name=test", "-c", "user.email=test@localhost"]);
        assert!(git.args(arguments.split(' ')).output().unwrap().status.success(), "git {arguments}");
    }

    /// Commits all files of the folder.
    pub fn commit(&self) {
        self.git("add .");
        self.git("commit --quiet -m change");
    }

    pub fn json(&self, arguments: &str) -> Value {
        serde_json::from_str(&self.says(arguments)).unwrap()
    }

    /// Runs a command, asserts that it fails with `code` and one line of error, and returns that line.
    pub fn refuses(&self, arguments: &str, code: i32) -> String {
        let output = self.run(arguments);
        let error = text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{arguments}: {error}");
        assert_eq!(error.lines().count(), 1, "{arguments}: {error}");
        assert!(output.stdout.is_empty(), "{arguments}: {}", text(&output.stdout));
        error
    }
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
