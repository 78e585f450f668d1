//! Tests the servers of `benches/manifests`. If a server is missing, its test prints a note and passes.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

const LOAD: &str = "[[scenario]]\nname = 'load'\nstorage = 'wal'\nnetwork = { kind = 'tcp' }\ntimeout_ms = 20000\n\
                    [[scenario.phase]]\nkind = 'steady'\nduration_s = 1\nrate_per_s = 50\n";
const CRASH: &str = "[[scenario]]\nname = 'crash'\nstorage = 'wal'\nnetwork = { kind = 'tcp' }\ntimeout_ms = 20000\n\
                     [scenario.measure]\nkind = 'fault_tolerance'\nrate_per_s = 50\nbefore_s = 0.5\nfor_s = 4\n\
                     after_s = 0.5\ncycles = 1\nfault = [{ kind = 'crash', target = 'leader' }]";

/// Checks the manifest's claim about acknowledgements, and runs a scenario, which ends by reading every node back.
fn conforms_and_is_safe(manifest: &str, installed: &str, package: &str, scenario: &str) {
    skip::unless!(skip::has(&format!("test -e {installed}"), package));
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../manifests").join(manifest);
    let folder = tempfile::tempdir().unwrap();
    for file in source
        .parent()
        .unwrap()
        .read_dir()
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_file())
    {
        std::fs::copy(&file, folder.path().join(file.file_name().unwrap())).unwrap();
    }
    // On a busy machine a short time-out would replace healthy leaders.
    let patient =
        std::fs::read_to_string(&source).unwrap().replace("election_ms = 1000\n", "election_ms = 2000\n");
    let patient = patient.replace("election_ms = 400\n", "election_ms = 2000\n");
    std::fs::write(folder.path().join(source.file_name().unwrap()), patient).unwrap();
    std::fs::write(folder.path().join("scenario.toml"), scenario).unwrap();
    let run = |arguments: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_consensus-bench-servers"));
        command.args(arguments.split(' ')).arg(source.file_name().unwrap()).current_dir(folder.path());
        let output = command.env("CONSENSUS_BENCH_HOME", "home").output().unwrap();
        let [said, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        let lacks_tracer = arguments == "conformance" && errors.contains("strace");
        assert!(output.status.success() || lacks_tracer, "{arguments}: {said}{errors}");
        said
    };
    run("conformance");
    let results: Value =
        serde_json::from_str(&run("run --file scenario.toml --format json --protocol")).unwrap();
    let metrics = results["results"][0]["metrics"].as_array().unwrap();
    assert!(metrics.iter().all(|metric| metric["name"] != "syncs_per_s"), "nothing counts them");
    let safety = &results["results"][0]["safety"];
    assert!(
        safety["checked"] == true && safety["lost"] == 0 && safety["acknowledged"].as_u64() > Some(10),
        "{safety}"
    );
}

#[test]
fn etcd_with_its_own_client() {
    conforms_and_is_safe("etcd.toml", "/usr/bin/etcd", "etcd-server", LOAD);
}

#[test]
fn redis_with_a_file_and_arguments_to_join() {
    conforms_and_is_safe("redis.toml", "/usr/bin/redis-server", "redis-server", LOAD);
}

#[test]
fn the_raft_of_hashicorp_through_a_crash_of_its_leader() {
    let library = "/usr/share/gocode/src/github.com/hashicorp/raft-boltdb";
    conforms_and_is_safe(
        "hashicorp-raft/protocol.toml",
        library,
        "golang-go golang-github-hashicorp-raft-boltdb-dev",
        CRASH,
    );
}

#[test]
fn pysyncobj_with_the_line_protocol() {
    conforms_and_is_safe(
        "pysyncobj/protocol.toml",
        "/usr/lib/python3/dist-packages/pysyncobj",
        "python3-pysyncobj",
        LOAD,
    );
}
