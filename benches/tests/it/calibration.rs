//! End-to-end tests of calibrated costs: measuring them, simulating with them, validating them against real time, and
//! refusing bad files.

use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::LazyLock;

use serde_json::Value;

use crate::place::{Place, text};

/// A temporary cargo workspace, so that tests write nothing to the real one.
struct Workspace(Place);

impl Workspace {
    fn new() -> Self {
        let place = Place::with("Cargo.toml", "[workspace]\n");
        std::fs::create_dir(place.path().join("baselines")).unwrap();
        Workspace(place)
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn run(&self, arguments: &str) -> Output {
        self.0.command(arguments).env("CARGO_MANIFEST_DIR", self.path()).output().unwrap()
    }

    fn json(&self, arguments: &str) -> Value {
        let output = self.run(arguments);
        assert_eq!(output.status.code(), Some(0), "{arguments}: {}", text(&output.stderr));
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Returns the default path of this machine's costs.
    fn costs(&self) -> PathBuf {
        let fingerprint = consensus_bench_data::machine::describe().fingerprint;
        self.path().join("baselines").join(fingerprint).join("costs.json")
    }

    /// Writes a brief calibration of raft-rs and openraft to its default path, and returns its report. All tests share one.
    fn calibrate(&self) -> Value {
        static MEASURED: LazyLock<(Value, Vec<u8>)> = LazyLock::new(|| {
            let place = Workspace::new();
            let path = place.costs();
            let flags = "--brief --protocol raft-rs,openraft --format json";
            let report = place.json(&format!("calibrate {flags} --output {}", path.display()));
            (report, std::fs::read(path).unwrap())
        });
        let (report, file) = &*MEASURED;
        std::fs::create_dir_all(self.costs().parent().unwrap()).unwrap();
        std::fs::write(self.costs(), file).unwrap();
        report.clone()
    }
}

/// Returns the exit code and the first line of standard error. Progress may follow it.
fn first_note(output: &Output) -> (Option<i32>, String) {
    (output.status.code(), text(&output.stderr).split_inclusive('\n').take(1).collect())
}

/// Returns the exit code and standard error, which must be a single line.
fn refusal(output: &Output) -> (Option<i32>, String) {
    let error = text(&output.stderr);
    assert_eq!(error.lines().count(), 1, "{error}");
    (output.status.code(), error)
}

#[test]
fn costs_are_calibrated_used_and_validated_against_real_time() {
    let place = Workspace::new();
    for arguments in [
        "run --preset calibrated --protocol raft-rs",
        "calibrate validate --brief --protocol raft-rs --load open_low",
    ] {
        let (code, error) = refusal(&place.run(arguments));
        assert_eq!(code, Some(5), "{arguments}: {error}");
        assert!(error.contains("run `cargo consensus-bench calibrate`"), "{arguments}: {error}");
    }

    let report = place.calibrate();
    let costs = &report["calibration"]["protocols"][0];
    assert_eq!(costs["protocol"], "raft-rs");
    assert!(
        costs["costs"]["delivery_ns"].as_f64().unwrap() > 0.0
            || costs["costs"]["request_ns"].as_f64().unwrap() > 0.0
    );
    assert_eq!(costs["cells"].as_array().unwrap().len(), 12);
    assert!(report["calibration"]["machine_times"]["flush"]["n"].as_u64().unwrap() > 0);
    for disturbed in [&report["calibration"]["disturbed"], &costs["disturbed"]] {
        assert!(disturbed[0].as_str().unwrap().contains("--brief"), "{disturbed}");
    }
    let file: Value = serde_json::from_slice(&std::fs::read(place.costs()).unwrap()).unwrap();
    assert_eq!(file, report["calibration"]);

    check_cost_per_commit(&place, &costs["cells"]);

    let validation = place.json(
        "calibrate validate --brief --protocol raft-rs --load open_low,closed_64,wal_low --format json",
    );
    let rows = validation["comparisons"].as_array().unwrap();
    let quantities: Vec<_> =
        rows.iter().map(|row| (row["load"].as_str().unwrap(), row["quantity"].as_str().unwrap())).collect();
    let expected = [
        ("open_low", "p50"),
        ("open_low", "p99"),
        ("closed_64", "throughput"),
        ("closed_64", "per_cpu_second"),
        ("wal_low", "p50"),
    ];
    assert_eq!(quantities, expected);
    for row in rows {
        let number = |key: &str| row[key].as_f64().unwrap();
        assert!(number("real") > 0.0 && number("simulated") > 0.0, "{row}");
        assert!((number("simulated") / number("real") - 1.0 - number("error")).abs() < 1e-9, "{row}");
    }
    let folders = std::fs::read_dir(place.path().join("home")).unwrap();
    let kept = folders.filter(|folder| folder.as_ref().unwrap().path().join("validation.json").is_file());
    assert_eq!(kept.count(), 1);

    check_doubts_about_a_deployment(&place);
}

/// Checks that unreliable costs mark a deployment's row, and that the model warns once the costs are gone.
fn check_doubts_about_a_deployment(place: &Workspace) {
    let scenario = "[[scenario]]\nname = 's'\ndeployment = { card_bytes_per_s = 12.5e6 }\n[scenario.measure]\nkind = 'exact'\n\
                    replicas = [3]\nclients = [1, 2, 4, 8, 16]\ncommits = 320\nrecovery = false\ncosts = 'calibrated'";
    std::fs::write(place.path().join("s.toml"), scenario).unwrap();
    let disturbed =
        &place.json("run -q --file s.toml --protocol raft-rs --format json")["results"][0]["disturbed"];
    assert!(disturbed.to_string().contains("--brief"), "{disturbed}");
    let warns = || {
        let output = place.run("model raft-rs --predict clients=32");
        assert!(output.status.success(), "{}", text(&output.stderr));
        text(&output.stderr).contains("formulas ignore the limits of a deployment")
    };
    assert!(!warns());
    std::fs::remove_file(place.costs()).unwrap();
    assert!(warns());
}

/// Closed loops in real time, and one in virtual time where work is free.
const LOADS: &str = r#"
[[scenario]]
name = "brief"
measure = { kind = "scalability", replicas = [3], clients = [1, 32], rounds = 2, round_s = 0.02 }

[[scenario]]
name = "free"

[scenario.measure]
kind = "exact"
topologies = ["lan"]
replicas = [3]
clients = [1]
warm_up_commits = 100
commits = 500
recovery = false
"#;

/// Checks the model's cost per commit. It has an interval for calibrated loads and none for other loads. If there is no
/// cost at all, a note explains why.
fn check_cost_per_commit(place: &Workspace, cells: &Value) {
    std::fs::write(place.path().join("loads.toml"), LOADS).unwrap();
    place.json("run -q --file loads.toml --protocol raft-rs --no-history --format json");
    let cost = |protocol: &str, arguments: &str, index: usize| {
        let found = place.json(&format!("model {protocol} latest --simulate {arguments} --format json"));
        found["predictions"][index]["prediction"]["cost"].clone()
    };
    let closed = cost("raft-rs", "--predict clients=32", 0);
    let at = |key: &str| closed["cpu_ns"][key].as_f64().unwrap();
    assert!(0.0 < at("lower") && at("lower") < at("value") && at("value") < at("upper"), "{closed}");
    let like = |cell: &&Value| (cell["replicas"].as_u64(), cell["clients"].as_u64()) == (Some(3), Some(32));
    let measured = cells.as_array().unwrap().iter().find(like).unwrap()["measured_ns"].as_f64().unwrap();
    assert!((0.2..5.0).contains(&(at("value") / measured)), "{closed}, measured {measured}");
    assert!(closed["note"].as_str().unwrap().contains("--brief"), "{closed}");
    let open = cost("raft-rs", "--predict rate=1000", 0);
    assert!(open["cpu_ns"]["value"].as_f64().unwrap() > 0.0 && open["cpu_ns"]["lower"].is_null(), "{open}");
    assert!(open["note"].as_str().unwrap().contains("no interval"), "{open}");
    let free = cost("raft-rs", "--predict clients=32", 1);
    assert!(free["cpu_ns"].is_null() && free["note"].as_str().unwrap().contains("takes no time"), "{free}");
}

#[test]
fn corrupt_newer_or_foreign_cost_files_are_refused() {
    let place = Workspace::new();
    place.calibrate();
    let path = place.costs();
    let good = std::fs::read_to_string(&path).unwrap();
    let later = good.replacen("\"schema_version\": 4", "\"schema_version\": 7", 1);
    let elsewhere = {
        let mut file: Value = serde_json::from_str(&good).unwrap();
        file["machine"]["fingerprint"] = "000000000000".into();
        file.to_string()
    };
    for (content, expected) in [
        (later, "written by a later version (schema 7, this one reads up to 4)"),
        (good[..good.len() / 2].to_string(), "costs.json: truncated ("),
        (elsewhere, "measured on another machine (000000000000"),
    ] {
        std::fs::write(&path, content).unwrap();
        for arguments in
            ["run --preset calibrated --protocol raft-rs", "calibrate validate --brief --protocol raft-rs"]
        {
            let (code, error) = refusal(&place.run(arguments));
            assert_eq!(code, Some(5), "{arguments}: {error}");
            assert!(error.contains(expected), "{arguments}: {error}");
        }
    }
    for (arguments, expected) in [
        ("calibrate --protocol zab", "no protocol `zab`"),
        ("calibrate validate --load storm", "no load `storm`; the nearest are `"),
        ("calibrate validate --block-duration 0s", "expected 50ms to 1h"),
    ] {
        let (code, error) = refusal(&place.run(arguments));
        assert_eq!(code, Some(2), "{arguments}: {error}");
        assert!(error.contains(expected), "{arguments}: {error}");
    }
}

#[test]
fn calibrate_replaces_truncated_files_but_not_foreign_ones() {
    let place = Workspace::new();
    place.calibrate();
    let path = place.costs();
    let good = std::fs::read_to_string(&path).unwrap();
    let calibrate = |path: &Path| {
        place.run(&format!("calibrate --brief --protocol dynamo --format json --output {}", path.display()))
    };
    // The file is truncated inside the second protocol, so the first one is kept.
    let cut = good.find("\"openraft\"").unwrap() + 30;
    std::fs::write(&path, &good[..cut]).unwrap();
    let output = calibrate(&path);
    let (code, error) = first_note(&output);
    assert_eq!(code, Some(0), "{error}");
    assert!(
        error.ends_with("costs.json: it is truncated: the file is replaced, and raft-rs is kept\n"),
        "{error}"
    );
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let protocols = report["calibration"]["protocols"].as_array().unwrap();
    let names: Vec<_> = protocols.iter().map(|costs| costs["protocol"].as_str().unwrap()).collect();
    assert_eq!(names, ["raft-rs", "dynamo"]);

    // A file that cannot be regenerated is refused and left unchanged.
    let here = consensus_bench_data::machine::describe().fingerprint;
    let elsewhere = place.path().join("elsewhere.json");
    for (text, words) in [
        (good.replace(&here, "000000000000"), "measured on another machine (000000000000)"),
        ("a letter".into(), "it is not JSON"),
        (good.replacen("\"schema_version\": 4", "\"schema_version\": 7", 1), "update consensus-bench"),
    ] {
        std::fs::write(&elsewhere, &text).unwrap();
        let (code, error) = refusal(&calibrate(&elsewhere));
        assert!(code == Some(5) && error.contains(words), "{error}");
        assert_eq!(std::fs::read_to_string(&elsewhere).unwrap(), text);
    }
}

#[test]
fn noise_of_an_earlier_version_is_replaced() {
    let place = Workspace::new();
    let path = place.costs().with_file_name("noise.json");
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::create_dir_all(place.path().join("ci")).unwrap();
    let policy = "[paired]\nblock_ms = 1\nscreen_pairs = 5\nconfirm_pairs = 10\n";
    std::fs::write(place.path().join("ci/policy.toml"), policy).unwrap();
    let here = consensus_bench_data::machine::describe().fingerprint;
    let old = serde_json::json!({
        "schema_version": 1, "fingerprint": here, "measured_unix_s": 1, "block_ms": 150.0, "screen_pairs": 10,
        "confirm_pairs": 24, "tolerance": 0.05, "benches": {},
    });
    let calibrate = |text: String| {
        std::fs::write(&path, text).unwrap();
        place.run("calibrate noise --protocol raft-rs --rounds 15 --windows 1 --slowdown 50")
    };
    let (code, error) = first_note(&calibrate(old.to_string()));
    assert_eq!(code, Some(0), "{error}");
    assert!(error.contains("noise.json: ") && error.contains(": the file is replaced; "), "{error}");
    let new: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    assert!(new["schema_version"] == 2 && new["benches"]["commit/raft-rs"].is_object(), "{new}");
    let later = old.to_string().replace("\"schema_version\":1", "\"schema_version\":9");
    let (code, error) = refusal(&calibrate(later.clone()));
    assert!(code == Some(5) && error.contains("update consensus-bench"), "{error}");
    assert_eq!(std::fs::read_to_string(&path).unwrap(), later);
}

#[test]
fn signatures_and_codes_are_timed_and_are_not_in_the_costs_of_messages() {
    let place = Workspace::new();
    let path = place.costs();
    let output = place.run(&format!("calibrate --brief --protocol pbft,raft-rs --output {}", path.display()));
    let reported = text(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    let line = reported.lines().find(|line| line.starts_with("pbft: ")).unwrap();
    for primitive in ["sign ", "verify ", "mac "] {
        assert!(line.contains(primitive), "{reported}");
    }
    assert!(reported.contains("of a commit is cryptography, which no other cost includes"), "{reported}");
    let file: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    let cost = |protocol: usize, name: &str| file["protocols"][protocol]["costs"][name].as_f64().unwrap();
    // Verifying a signature takes elliptic-curve arithmetic, but a MAC takes only one hash.
    assert!(cost(0, "verify_ns") > cost(0, "mac_ns") && cost(0, "mac_ns") > 0.0, "{reported}");
    assert_eq!([cost(1, "sign_ns"), cost(1, "verify_ns"), cost(1, "mac_ns")], [0.0; 3]);
}

/// A scenario with fixed costs, so that its results do not depend on any measurement.
const SATURATING: &str = r#"
[[scenario]]
name = "saturating"

[scenario.measure]
kind = "exact"
topologies = ["lan"]
replicas = [3]
clients = [1, 64, 1024]
rates_per_s = [1000, 1000000]
warm_up_commits = 3000
commits = 20000
recovery = false
cores = 1
costs = { wake_up_ns = 1000, message_ns = 500, request_ns = 2000, delivery_ns = 1000 }
"#;

#[test]
fn with_costs_throughput_saturates_and_latency_grows() {
    let place = Workspace::new();
    std::fs::write(place.path().join("costs.toml"), SATURATING).unwrap();
    let results = place.json("run -q --file costs.toml --protocol raft-rs --no-history --format json");
    let metrics = results["results"][0]["metrics"].as_array().unwrap();
    let value = |name: &str| {
        let name = format!("lan_replicas_3_{name}");
        metrics.iter().find(|metric| metric["name"] == *name).unwrap()["value"].as_f64().unwrap()
    };
    let at = |load: &str, metric: &str| value(&format!("{load}_{metric}"));
    let throughput = |load: &str| at(load, "throughput_per_s");
    let p99 = |load: &str| at(load, "client_latency_ns_p99");
    // A command costs 2 µs to accept and 1 µs on each of three replicas, which allows at most 200,000 per second.
    assert!(throughput("clients_64") > 20.0 * throughput("clients_1"));
    assert!((150_000.0..200_000.0).contains(&throughput("clients_1024")), "{}", throughput("clients_1024"));
    assert!(throughput("clients_1024") < 4.0 * throughput("clients_64"));
    assert!(p99("clients_1") < p99("clients_64") && p99("clients_64") * 4.0 < p99("clients_1024"));
    // The cluster serves an offered 1,000 per second in full, and saturates at an offered million.
    assert!((throughput("rate_1000") / 1_000.0 - 1.0).abs() < 0.05);
    // The offered million lasts 20 ms, so the batch that is answered at its edge counts for a few per cent.
    assert!(throughput("rate_1000000") < 220_000.0, "{}", throughput("rate_1000000"));
    assert!(p99("rate_1000000") > 10.0 * p99("rate_1000"));
}
