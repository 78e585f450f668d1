//! Both programs of the package, started as cargo and the gate start them.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};

use consensus_bench_gate::instructions::WorkloadCounts;
use consensus_bench_instructions::names;

#[test]
fn runner_without_valgrind_succeeds_with_an_installation_hint() {
    let mut runner = Command::new(env!("CARGO_BIN_EXE_gungraun-runner"));
    let empty = std::env::temp_dir().join("a-folder-that-there-is-not");
    let output = runner.env("PATH", empty).stdin(Stdio::null()).output().unwrap();
    let reported = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{reported}");
    assert_eq!(reported, "not run: valgrind is missing: `apt-get install valgrind` installs it\n");
}

#[test]
fn the_report_has_every_workload_and_is_the_same_each_time() {
    let report = || {
        let output = Command::new(env!("CARGO_BIN_EXE_instruction-workloads")).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice::<BTreeMap<String, WorkloadCounts>>(&output.stdout).unwrap()
    };
    let found = report();
    let mut expected: Vec<&str> = names().into_iter().map(|(name, _)| name).collect();
    expected.sort_unstable();
    assert_eq!(found.keys().collect::<Vec<_>>(), expected);
    assert!(found["raft-rs"].allocations > 0 && found["record"].allocations == 0);
    assert_eq!(report(), found);
}
