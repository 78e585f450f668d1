//! Tests that each side is built as its own commit says, and that a change can't excuse itself unseen.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use super::{BRIEF_POLICY, Repository, forwarding, reported};
use crate::place::text;

const MANIFEST: &str =
    "[package]\nname = 'own'\nedition = '2024'\n[[bin]]\nname = 'own'\npath = 'main.rs'\n[workspace]\n";
const BUILD: &str = "[build]\narguments = []\nprogram = 'own'\n";
const GATE: &str = "gate --protocol raft-rs --tier exact,paired --counts-of-base --base HEAD^";
/// A policy under which the gate builds both sides, and measures next to nothing.
const POLICY: &str = "exact.scenarios = ['cost']\n[[rule]]\ntier = 'paired'\neffect = 'ignore'\n";

impl Repository {
    /// Returns a repository whose commits build, so that a base can be counted.
    pub(super) fn buildable() -> Self {
        let repository = Repository::new();
        repository.commit_program("0", "", "");
        repository.write("ci/policy.toml", &format!("{BRIEF_POLICY}{BUILD}"));
        repository.commit();
        repository
    }

    /// Commits a program that prints `expression` if it is asked nothing, with more lines in its manifest, and these arguments for its build.
    pub(super) fn commit_program(&self, expression: &str, manifest: &str, arguments: &str) {
        self.write("Cargo.toml", &format!("{MANIFEST}{manifest}"));
        self.write(
            "main.rs",
            &forwarding(&format!(
                "if arguments.is_empty() && !is_asked {{ return print!(\"{{:?}}\", {expression}); }}"
            )),
        );
        self.write(
            "ci/policy.toml",
            &format!("{POLICY}[build]\narguments = [{arguments}]\nprogram = 'own'\n"),
        );
        let locked =
            Command::new("cargo").args(["generate-lockfile", "--offline"]).current_dir(self.path()).output();
        assert!(locked.unwrap().status.success());
        self.commit();
    }

    /// Returns what the programs print that the gate built for the base and the head.
    fn built(&self, gate: &mut Command) -> [String; 2] {
        let said = reported(&gate.output().unwrap()).1;
        ["base", "head"].map(|side| {
            let program = self.path().join("target/home/gate/programs").join(side);
            text(&Command::new(program).output().unwrap_or_else(|_| panic!("{said}")).stdout)
        })
    }
}

#[test]
fn each_side_has_its_own_build_arguments_and_variables() {
    let repository = Repository::new();
    let expression = "(cfg!(feature = \"new\"), option_env!(\"NEW\"), option_env!(\"OWN\"))";
    repository.commit_program(expression, "", "");
    std::fs::create_dir(repository.path().join(".cargo")).unwrap();
    repository.write(".cargo/config.toml", "env.NEW = '1'");
    repository.commit_program(expression, "[features]\nnew = []", "'--features', 'new'");
    repository.write("gate.log", "an untracked file");
    // `cargo run` exports the table `[env]` of the working tree.
    let built =
        repository.built(repository.command(GATE).env("CARGO", "cargo").env("NEW", "1").env("OWN", "2"));
    assert_eq!(built, [r#"(false, None, Some("2"))"#, r#"(true, Some("1"), Some("2"))"#]);
}

#[test]
fn a_lock_file_may_be_ignored_or_stale() {
    for ignored in ["target\nCargo.lock\n", "target\n"] {
        let repository = Repository::new();
        repository.write(".gitignore", ignored);
        repository.commit_program("env!(\"CARGO_PKG_VERSION\")", "", "");
        repository.write("Cargo.toml", &MANIFEST.replace("edition", "version = '0.2.0'\nedition"));
        repository.commit();
        // Cargo rewrites the lock file when it starts the gate.
        let mut cargo = Command::new("cargo");
        assert!(
            cargo
                .args(["update", "--offline"])
                .current_dir(repository.path())
                .output()
                .unwrap()
                .status
                .success()
        );
        assert_eq!(
            repository.built(&mut repository.command(GATE)),
            [r#""0.0.0""#, r#""0.2.0""#],
            "{ignored}"
        );
    }
}

#[test]
fn each_side_has_its_own_toolchain_unless_the_user_chooses_one() {
    let repository = Repository::new();
    let home = tempfile::tempdir().unwrap();
    let sysroot = text(&Command::new("rustc").args(["--print", "sysroot"]).output().unwrap().stdout);
    let rustup =
        |arguments: &[&str]| Command::new("rustup").env("RUSTUP_HOME", home.path()).args(arguments).output();
    if ["usual", "new", "chosen"]
        .iter()
        .any(|name| rustup(&["toolchain", "link", name, sysroot.trim()]).is_err())
    {
        return skip::unavailable("it needs rustup, from https://rustup.rs");
    }
    rustup(&["default", "usual"]).unwrap();
    repository.commit_program("env!(\"RUSTUP_TOOLCHAIN\")", "", "");
    repository.write("rust-toolchain.toml", "toolchain.channel = 'new'");
    repository.commit();
    let built = |exported| {
        // Cargo does not know that these names are one compiler.
        std::fs::remove_dir_all(repository.path().join("target")).ok();
        repository
            .built(repository.command(GATE).env("RUSTUP_HOME", home.path()).env("RUSTUP_TOOLCHAIN", exported))
    };
    assert_eq!(built("new"), [r#""usual""#, r#""new""#]);
    assert_eq!(built("chosen"), [r#""chosen""#; 2]);
}

#[test]
fn a_dependency_beside_the_repository_is_built_and_one_in_the_working_tree_is_refused() {
    let repository = Repository::new();
    let beside = tempfile::tempdir().unwrap();
    let inside = repository.path().join("inside");
    for folder in [beside.path(), &inside] {
        std::fs::create_dir_all(folder.join("src")).unwrap();
        std::fs::write(folder.join("Cargo.toml"), "[package]\nname = 'library'\nedition = '2024'\n").unwrap();
        std::fs::write(folder.join("src/lib.rs"), "pub const SIZE: u8 = 7;").unwrap();
    }
    let dependency = |path: &str| format!("[dependencies]\nlibrary.path = '{path}'");
    let relative = dependency(&format!("../{}", beside.path().file_name().unwrap().display()));
    for expression in ["library::SIZE", "library::SIZE + 1"] {
        repository.commit_program(expression, &relative, "");
    }
    assert_eq!(repository.built(&mut repository.command(GATE)), ["7", "8"]);
    repository.commit_program("library::SIZE", &dependency(&inside.to_string_lossy()), "");
    let (code, said) = reported(&repository.run(GATE));
    assert!(code == Some(1) && said.contains("takes the package library from the working tree"), "{said}");
}

#[test]
fn a_second_gate_waits_for_the_folder_and_reports_the_commit_that_it_started_with() {
    let repository = Repository::new();
    repository.write("a.rs", "fn f() {}");
    repository.commit();
    let started_with = repository.git(&["rev-parse", "HEAD"]);
    std::fs::create_dir_all(repository.path().join("target/home/gate")).unwrap();
    let lock = std::fs::File::create(repository.path().join("target/home/gate/lock")).unwrap();
    lock.lock().unwrap();
    let mut gate = repository.command("gate --tier safety --shard 1/99 --base HEAD^ --format json");
    let mut gate = gate.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut errors = BufReader::new(gate.stderr.take().unwrap()).lines();
    assert!(errors.any(|line| line.unwrap().starts_with("waiting for another gate")));
    repository.git(&["commit", "--quiet", "--allow-empty", "--message", "later"]);
    lock.unlock().unwrap();
    let (code, said) = reported(&gate.wait_with_output().unwrap());
    assert!(code != Some(0) && said.contains("the working tree changed"), "{said}");
    assert!(
        said.contains(started_with.trim()) && !said.contains(repository.git(&["rev-parse", "HEAD"]).trim()),
        "{said}"
    );
}

#[test]
fn a_count_that_passes_only_under_the_edited_policy_is_declared_with_both_numbers() {
    let repository = Repository::buildable();
    let metric = "\"lan_replicas_3_clients_1_messages_per_commit\": 4";
    repository.write(
        "baselines/exact.json",
        &repository.read("baselines/exact.json").replace(metric, &metric.replace('4', "3")),
    );
    repository.commit();
    for edit in ["tolerance = 0.5", "effect = 'ignore'"] {
        let policy = BRIEF_POLICY
            .replace("[exact]", &format!("[exact]\n{edit}"))
            .replace("schedules = 2", "schedules = 1")
            + BUILD;
        repository.write("ci/policy.toml", &policy);
        repository.commit();
        let (code, said) = repository.gate("--tier safety,exact --base HEAD^ --format markdown");
        assert_eq!(code, Some(0), "{said}");
        for words in [
            "declared: 1 count of cost/raft-rs",
            "| 3.08 | 4.08 |",
            "passes only because",
            "safety.schedules 2 → 1",
        ] {
            assert!(said.contains(words), "{words}: {said}");
        }
        repository.git(&["reset", "--quiet", "--hard", "HEAD^"]);
    }
}
