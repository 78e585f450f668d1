//! Tests servers on a remote host, which is really this machine behind a stub for ssh. `ci/hosts` tests several hosts.

use std::fs::{Permissions, write};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use consensus_bench_data::results::{Outcome, RunResults};

/// A stub for ssh that skips `-T -o BatchMode=yes -- NAME` and runs the command locally.
const SSH: &str = "#!/bin/sh\nshift 5\nexec sh -c \"$*\"\n";

const SCENARIOS: &str = r#"
place = "ssh"
hosts = "there=127.0.0.2"
generators = 2

[[scenario]]
name = "load"
timeout_ms = 20000
[[scenario.phase]]
kind = "steady"
duration_s = 1
rate_per_s = 100

[[scenario]]
name = "faults"
storage = "wal"
timeout_ms = 20000
[scenario.measure]
kind = "fault_tolerance"
rate_per_s = 50
before_s = 0.5
for_s = 2
after_s = 0.5
cycles = 1
[[scenario.measure.fault]]
kind = "crash"
target = "leader"
[[scenario.measure.fault]]
kind = "cut"
target = "follower"
"#;

#[test]
fn servers_on_a_host_are_loaded_killed_cut_off_and_read_back() {
    let suite = consensus_bench_servers::installed().unwrap();
    if let Err(missing) = suite.get("etcd") {
        return skip::not_installed(missing);
    }
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    write(at("ssh"), SSH).unwrap();
    std::fs::set_permissions(at("ssh"), Permissions::from_mode(0o755)).unwrap();
    write(at("scenarios.toml"), SCENARIOS).unwrap();
    let run = |arguments: &str| {
        let path = format!("{}:{}", folder.path().display(), std::env::var("PATH").unwrap());
        Command::new(env!("CARGO_BIN_EXE_consensus-bench-servers"))
            .args("run --file scenarios.toml --protocol etcd --no-history --quiet --format json".split(' '))
            .args(arguments.split_whitespace())
            .current_dir(folder.path())
            .envs([("PATH", path), ("CONSENSUS_BENCH_HOME", at("home").display().to_string())])
            .output()
            .unwrap()
    };
    let output = run("");
    let results: RunResults = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", String::from_utf8_lossy(&output.stderr)));
    for result in &results.results {
        assert_eq!(result.outcome, Outcome::Completed, "{:?} {:?}", result.scenario.name, result.safety);
        assert!(result.safety.checked && result.protocol == "etcd@ssh", "{}", result.protocol);
    }
    let [load, faults] = &results.results[..] else { panic!("{} results", results.results.len()) };
    for generator in ["there", "there-2"] {
        assert!(load.metric(format!("response_ns_p50@{generator}")).is_some(), "{generator}");
    }
    assert!(faults.faults.iter().all(|fault| fault.not_measured.is_none()), "{:?}", faults.faults);

    let said = |arguments: &str| String::from_utf8_lossy(&run(arguments).stderr).into_owned();
    let twice = said("--hosts a=127.0.0.2,b=127.0.0.2");
    assert!(twice.contains("a and b are the same machine, 127.0.0.2"), "{twice}");
}
