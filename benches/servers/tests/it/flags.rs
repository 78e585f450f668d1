//! Tests that the flags that choose servers behave like all other flags.

use std::fs::{Permissions, write};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

/// Runs the program, and returns its exit code and output. In its folder, `./etcd` is a stub that only prints a
/// version. `PATH` is empty.
fn run_program(arguments: &str) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("etcd");
    write(&program, "#!/bin/sh\necho etcd Version: 9.8.7\n").unwrap();
    std::fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_consensus-bench-servers"))
        .args(arguments.split(' '))
        .current_dir(folder.path())
        .env("PATH", "")
        .env("CONSENSUS_BENCH_HOME", folder.path())
        .output()
        .unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn help_lists_server_flags_and_typos_get_a_suggestion() {
    for arguments in ["--help", "run --help", "baseline exact -h"] {
        let (code, help) = run_program(arguments);
        let flags = ["--program <NAME=FILE>", "--endpoints <", "--yes-load-this-cluster"];
        assert!(code == Some(0) && flags.iter().all(|flag| help.contains(flag)), "{help}");
    }
    for (arguments, expected) in [
        ("run --progam etcd=./etcd", "a similar argument exists: '--program'"),
        ("run --program --quiet", "a value is required for '--program <NAME=FILE>'"),
        ("run --endpoints etcd=", "invalid value 'etcd=' for '--endpoints"),
    ] {
        let (code, error) = run_program(arguments);
        assert!(code == Some(2) && error.contains(expected), "{arguments}: {error}");
    }
}

#[test]
fn a_command_without_protocols_accepts_server_flags_with_one_note() {
    assert!(!run_program("history list -h").1.contains("--program"));
    let (code, said) = run_program("explain --program etcd-one=./etcd");
    assert_eq!((code, said.matches("`--program` has no effect").count()), (Some(0), 1), "{said}");
}

#[test]
fn server_flags_apply_anywhere_before_two_dashes() {
    let (code, listed) = run_program("--program etcd-one=./etcd list --program=etcd-two=./etcd");
    assert!(code == Some(0) && listed.contains("etcd-one") && listed.contains("etcd-two"), "{listed}");
    let (_, error) = run_program("import -- --program");
    assert!(error.contains("--program: No such file"), "{error}");
}

#[test]
fn faults_of_a_disk_are_refused_before_the_start_without_strace() {
    let (code, error) = run_program("--program etcd-one=./etcd run --scenario disks --protocol etcd-one");
    let is_refusal =
        |line: &str| line.starts_with("error: disks does not run") && line.contains("need strace");
    assert!(code == Some(2) && error.lines().last().is_some_and(is_refusal), "{error}");
}
