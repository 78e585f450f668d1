//! End-to-end tests of the gate: verdicts, exit codes, one-line errors and leftover files.

mod head_build;
mod pull_requests;
mod repository;
mod seeds;
mod sides;

use std::path::Path;
use std::process::Command;

use self::repository::{BRIEF_POLICY, Repository, counts_of_one_row, forwarding, reported};
use crate::place::{Place, text};

#[test]
fn gate_passes_only_if_counts_match_the_committed_ones() {
    let repository = Repository::new();
    let (code, reported) = repository.gate("--tier safety,exact");
    assert_eq!(code, Some(0), "{reported}");
    assert!(reported.starts_with("Passed"), "{reported}");

    // The committed count is one message lower than the actual one.
    let committed = repository.read("baselines/exact.json");
    let metric = "\"lan_replicas_3_clients_1_messages_per_commit\": 4";
    assert!(committed.contains(metric));
    repository.write("baselines/exact.json", &committed.replace(metric, &metric.replace('4', "3")));
    let (code, reported) =
        repository.gate("--tier exact --write junit=target/gate.xml --write markdown=target/gate.md");
    assert_eq!(code, Some(5), "{reported}");
    assert!(
        reported.contains("changed: 1 count of cost/raft-rs") && !reported.contains("regress"),
        "{reported}"
    );
    assert!(
        repository.gate("--tier exact --verbose").1.contains("lan_replicas_3_clients_1_messages_per_commit")
    );
    assert!(repository.read("target/gate.xml").contains("<failure"));
    assert!(repository.read("target/gate.md").starts_with("<!-- consensus-bench gate -->"));

    // The committed count is one higher. The record is out of date in this direction too.
    repository.write("baselines/exact.json", &committed.replace(metric, &metric.replace('4', "5")));
    assert_eq!(repository.gate("--tier exact").0, Some(5));
    let output = repository.run("baseline exact --protocol raft-rs");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    let again: serde_json::Value = serde_json::from_str(&repository.read("baselines/exact.json")).unwrap();
    assert_eq!(again, serde_json::from_str::<serde_json::Value>(&committed).unwrap());
}

#[test]
fn declared_count_change_is_reported_and_passes() {
    let repository = Repository::buildable();
    let now = repository.read("baselines/exact.json");
    let metric = "\"lan_replicas_3_clients_1_messages_per_commit\": 4";
    repository.write("baselines/exact.json", &now.replace(metric, &metric.replace('4', "3")));
    repository.commit();
    repository.write("baselines/exact.json", &now);
    repository.commit();
    let (code, reported) = repository.gate("--tier exact --base HEAD~1");
    assert_eq!(code, Some(0), "{reported}");
    assert!(reported.contains("declared"), "{reported}");
}

/// Git exports these variables to hooks.
#[test]
fn gate_in_a_git_hook_leaves_the_repository_as_it_was() {
    let repository = Repository::new();
    repository.write("a.rs", "fn f() {}");
    repository.commit();
    let state = || {
        ["status --porcelain --branch", "ls-files --stage", "worktree list"]
            .map(|words| repository.git(&words.split(' ').collect::<Vec<_>>()))
    };
    let before = state();
    let folder = repository.path().join(".git");
    for variables in [
        vec![("GIT_DIR", folder.clone())],
        vec![("GIT_INDEX_FILE", ".git/index".into())],
        vec![("GIT_DIR", folder.clone()), ("GIT_INDEX_FILE", folder.join("index"))],
    ] {
        let mut gate = repository.command("gate --protocol raft-rs --tier paired --base HEAD^");
        let (_, reported) = reported(&gate.envs(variables).output().unwrap());
        // The test repository does not build, which shows that its commits were checked out.
        assert!(reported.contains("does not build"), "{reported}");
        assert_eq!(state(), before);
    }
}

#[test]
fn later_commits_on_the_base_branch_are_ignored() {
    let repository = Repository::new();
    let now = repository.read("baselines/exact.json");
    let metric = "\"lan_replicas_3_clients_1_messages_per_commit\": 4";
    repository.git(&["branch", "change"]);
    repository.write("baselines/exact.json", &now.replace(metric, &metric.replace('4', "3")));
    repository.commit();
    repository.git(&["checkout", "--quiet", "change"]);
    repository.write("README.md", "a change");
    repository.commit();
    let (code, reported) = repository.gate("--tier exact --base main");
    assert_eq!(code, Some(0), "{reported}");
    assert!(
        !reported.contains("declared")
            && reported.contains("`main` has new commits since this change branched off"),
        "{reported}"
    );
}

#[test]
fn failing_tier_keeps_the_findings_of_other_tiers() {
    let repository = Repository::new();
    let committed = repository.read("baselines/exact.json");
    let metric = "\"lan_replicas_3_clients_1_messages_per_commit\": 4";
    repository.write("baselines/exact.json", &committed.replace(metric, &metric.replace('4', "3")));
    repository.commit();
    // The test repository does not build, so the tier `paired` fails.
    let (code, reported) = repository.gate(
        "--tier exact,paired --base HEAD --write markdown=target/gate.md --write json=target/gate.json",
    );
    assert_eq!(code, Some(5), "{reported}");
    assert!(
        reported.contains("changed: 1 count of cost/raft-rs")
            && reported.contains("base HEAD does not build"),
        "{reported}"
    );
    assert!(repository.read("target/gate.md").contains("does not build"));
    repository.write("baselines/exact.json", &committed);
    repository.commit();
    let (code, reported) = repository.gate("--tier exact,paired --base HEAD");
    assert_eq!(code, Some(5), "{reported}");
}

/// The test repository does not build, so any tier that needs programs would fail.
#[test]
fn nothing_is_built_for_a_comment_or_after_a_violation() {
    let repository = Repository::new();
    for text in ["fn f() {}", "/// Does nothing.\nfn f() {}"] {
        repository.write("a.rs", text);
        repository.commit();
    }
    let (code, reported) = repository.gate("--base HEAD^");
    assert!(code == Some(0) && reported.contains("only comments and documents have changed"), "{reported}");
    std::fs::create_dir(repository.path().join("ci/schedules")).unwrap();
    repository.write(
        "ci/schedules/a.schedule",
        include_str!("../../../protocols/protocol-raft-rs/batch-append.schedule"),
    );
    repository.write("ci/policy.toml", &format!("{BRIEF_POLICY}[known]\neffect = 'block'"));
    repository.commit();
    let (code, reported) = repository.gate("--base HEAD^");
    assert!(code == Some(6) && reported.contains("an earlier tier blocks"), "{reported}");
    assert!(!reported.contains("does not build"), "{reported}");
}

#[test]
fn invalid_input_gets_one_line_and_its_exit_code() {
    let repository = Repository::new();
    let committed = repository.read("baselines/exact.json");
    let told_of = |arguments: &str| {
        let (code, reported) = repository.gate(arguments);
        assert_eq!(reported.trim_end().lines().count(), 1, "{reported}");
        (code.unwrap(), reported)
    };
    let expect = |arguments: &str, code: i32, words: &str| {
        let (found, reported) = told_of(arguments);
        assert!(found == code && reported.contains(words), "{arguments}: {found}: {reported}");
    };
    expect("--base no-such-commit", 2, "no commit `no-such-commit` here");
    expect("--base=--all", 2, "no commit");
    repository.write("comment.md", "an earlier pass");
    expect("--policy nowhere.toml --write markdown=comment.md", 2, "policy nowhere.toml: ");
    let comment = std::fs::read_to_string(repository.path().join("comment.md")).unwrap();
    assert!(comment.contains("No verdict") && comment.contains("nowhere.toml"), "{comment}");
    std::fs::remove_file(repository.path().join("comment.md")).unwrap();
    expect("--tier exact --protocol zab,raft-rs", 2, "no protocol `zab`");
    repository.write("other.toml", "[[rule]]\ntier = \"exact\"\nmetric = \"nowhere_*\"\neffect = \"warn\"");
    expect("--tier exact --policy other.toml", 2, "rule 1: tier exact has no metric `nowhere_*`");
    repository.write("other.toml", "[exact]\nscenarios = [\"costs\"]");
    expect("--tier exact --policy other.toml", 2, "no scenario `costs`");
    repository.write("other.toml", "[[rule]]\nprotocol = \"no-such\"\neffect = \"warn\"");
    expect("--tier exact --policy other.toml", 2, "rule 1: no protocol is called `no-such`");
    repository
        .write("other.toml", "[[rule]]\ntier = \"targets\"\nmetric = \"respnse_ns_p99\"\nat_most = 1e6");
    // With two tiers, an error that occurred after a tier had run would be a line of the report instead.
    expect("--tier exact,targets --policy other.toml", 2, "no metric is called `respnse_ns_p99`");
    expect("--tier paired", 5, "paired: there is no base: give one with `--base`");
    repository.write("baselines/exact.json", "{}");
    expect("--tier paired --base HEAD", 2, "the working tree has changes");
    for (broken, code, words) in [
        (&committed[..committed.len() / 2], 5, "exact.json: truncated"),
        ("{\"schema_version\": 1, \"rows\": 3}", 5, "exact.json: invalid exact counts"),
        ("{\"schema_version\": 9}", 5, "written by a later version (schema 9"),
        ("nonsense", 5, "exact.json: not JSON"),
    ] {
        repository.write("baselines/exact.json", broken);
        expect("--tier exact", code, words);
        assert_eq!(repository.read("baselines/exact.json"), broken, "a baseline was touched");
    }
    std::fs::remove_file(repository.path().join("baselines/exact.json")).unwrap();
    expect("--tier exact", 5, "baseline exact` writes it");
}

#[test]
fn thresholds_apply_only_to_selected_protocols_of_the_policy() {
    let repository = Repository::new();
    let policy = "[targets]\nscenarios = [\"low_load\"]\nprotocols = [\"raft-rs\", \"openraft\"]\n\
                  [[rule]]\ntier = \"targets\"\nmetric = \"success_ratio\"\nat_least = 0.1\n";
    repository.write("targets.toml", policy);
    let (code, reported) = repository.gate("--tier targets --policy targets.toml --format json");
    assert_eq!(code, Some(0), "{reported}");
    assert!(reported.contains("low_load/raft-rs") && !reported.contains("low_load/openraft"), "{reported}");
    repository.write("targets.toml", &policy.replace("\"raft-rs\", ", ""));
    let (code, reported) = repository.gate("--tier targets --policy targets.toml");
    assert!(code == Some(5) && reported.contains("none of openraft was selected"), "{reported}");
    repository.write("targets.toml", &policy.replace("openraft", "zab"));
    let (code, reported) = repository.gate("--tier safety,targets --policy targets.toml");
    assert!(code == Some(2) && reported.contains("targets.toml: [targets]: no protocol `zab`"), "{reported}");
}

#[test]
fn a_gate_that_judged_nothing_does_not_pass_and_says_why() {
    let repository = Repository::new();
    let gate = |arguments: &str| {
        let (code, reported) = repository.gate(arguments);
        (code, reported.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    let expect = |policy: &str, arguments: &str, code: i32, words: &str| {
        repository.write("other.toml", &format!("{BRIEF_POLICY}{policy}"));
        let (found, reported) = gate(&format!("{arguments} --policy other.toml"));
        assert!(
            found == Some(code) && reported.contains(words),
            "{policy} {arguments}: {found:?}: {reported}"
        );
        assert_eq!(reported.starts_with("Passed"), code == 0, "{reported}");
    };
    let without_schedules = &BRIEF_POLICY.replace("schedules = 2", "schedules = 0");
    repository.write("none.toml", without_schedules);
    let (code, reported) = gate("--tier safety --policy none.toml");
    assert!(code == Some(5) && reported.contains("verdict: the tier safety judged nothing"), "{reported}");
    assert!(reported.contains("`schedules = 0`"), "{reported}");
    // If another tier judged something, the empty tier only gets a note, except with `--strict`.
    let (code, reported) = gate("--tier safety,exact --policy none.toml");
    assert!(
        code == Some(0) && reported.starts_with("Passed") && reported.contains("safety: not run: "),
        "{reported}"
    );
    let (code, reported) = gate("--strict --tier safety,exact --policy none.toml");
    assert!(code == Some(5) && reported.contains("verdict: the tier safety judged nothing"), "{reported}");

    expect("", "--tier instructions", 5, "the policy ignores this whole tier");
    let rule = "[[rule]]\ntier = \"exact\"\nmetric = \"*\"\neffect = \"ignore\"\n";
    expect(rule, "--tier exact", 5, "verdict: the tier exact judged nothing");
    expect(&rule.replace("ignore", "block"), "--tier exact", 0, "Passed");
    repository.write("other.toml", "[exact]\nscenarios = []\nseeded_scenarios = []\n");
    let (code, reported) = gate("--tier exact --policy other.toml");
    assert!(code == Some(5) && reported.contains("the policy names no scenario"), "{reported}");
    // Without a threshold, the tier `targets` runs nothing either.
    repository.write("other.toml", &rule.replace("ignore", "warn"));
    let (code, reported) = gate("--tier targets --policy other.toml");
    assert!(code == Some(5) && reported.contains("no rule of the policy sets a target"), "{reported}");
}

#[test]
#[cfg(unix)]
fn missing_valgrind_is_a_note_unless_the_tier_is_required() {
    let repository = Repository::new();
    repository.write("other.toml", &BRIEF_POLICY.replace("[instructions]\neffect = \"ignore\"\n", ""));
    // Build a `PATH` that has git but no valgrind.
    let programs = repository.path().join("target/programs");
    std::fs::create_dir_all(&programs).unwrap();
    let git = Command::new("sh").args(["-c", "command -v git"]).output().unwrap();
    std::os::unix::fs::symlink(text(&git.stdout).trim(), programs.join("git")).unwrap();
    let gate = |arguments: &str| {
        let arguments = format!("gate --protocol raft-rs --policy other.toml {arguments}");
        reported(&repository.command(&arguments).env("PATH", &programs).output().unwrap())
    };
    let without_verdict = "No verdict: the tier instructions judged nothing";
    for (arguments, code, begins) in [
        ("--strict --tier instructions", 5, without_verdict),
        ("--tier instructions", 5, without_verdict),
        ("--strict --tier exact,instructions", 5, without_verdict),
        ("--tier exact,instructions", 0, "Passed: "),
    ] {
        let (found, reported) = gate(arguments);
        assert!(found == Some(code) && reported.starts_with(begins), "{arguments}: {found:?}: {reported}");
        assert!(reported.contains("`apt-get install valgrind`"), "{reported}");
    }
}

/// Two very short scenarios, one in virtual time and one in real time.
const OWN_SCENARIOS: &str = r#"
[[scenario]]
name = "mine"

[scenario.measure]
kind = "exact"
topologies = ["lan"]
replicas = [3]
clients = [1]
warm_up_commits = 20
commits = 100
recovery = false

[[scenario]]
name = "brief"

[[scenario.phase]]
kind = "steady"
duration_s = 0.2
rate_per_s = 200
"#;

#[test]
fn custom_scenarios_are_judged_like_built_in_ones() {
    let repository = Repository::new();
    repository.write("ci/loads.toml", OWN_SCENARIOS);
    let policy = r#"
[scenarios]
files = ["loads.toml"]
[exact]
scenarios = ["mine"]
seeded_scenarios = []
[targets]
scenarios = ["brief"]
protocols = ["raft-rs"]
[[rule]]
tier = "targets"
scenario = "brief"
metric = "success_ratio"
at_least = 0.01
"#;
    repository.write("ci/policy.toml", policy);
    let output = repository.run("baseline exact --protocol raft-rs");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert!(repository.read("baselines/exact.json").contains("\"mine/raft-rs\""));
    // Drop the row of the scenario that the policy no longer names.
    let counts = counts_of_one_row(&repository.read("baselines/exact.json"), "mine/raft-rs");
    repository.write("baselines/exact.json", &counts);
    let (code, reported) = repository.gate("--tier exact,targets --format json");
    assert_eq!(code, Some(0), "{reported}");
    assert!(reported.contains("brief/raft-rs"), "{reported}");

    for (from, to, words) in [
        ("loads.toml", "nowhere.toml", "ci/nowhere.toml: "),
        ("[\"mine\"]", "[\"mein\"]", "no scenario `mein`; did you mean `mine`?"),
        ("[\"mine\"]", "[\"brief\"]", "`brief` runs in real time"),
    ] {
        repository.write("ci/policy.toml", &policy.replace(from, to));
        let (code, reported) = repository.gate("--tier exact");
        assert!(
            code == Some(2) && reported.contains(words) && reported.trim_end().lines().count() == 1,
            "{reported}"
        );
    }
}

#[test]
fn workloads_are_judged_once_their_counts_are_committed() {
    let repository = Repository::new();
    let scenarios = "['small_writes', 'idle', 'election', 'snapshot', 'attack', 'cost']";
    repository.write("ci/policy.toml", &format!("exact.scenarios = {scenarios}"));
    let gate = || {
        let (code, reported) = repository.gate("--tier exact");
        (code, reported.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    let (code, reported) = gate();
    assert!(code == Some(0) && reported.contains("lacks the workloads small_writes"), "{reported}");

    assert!(repository.run("baseline exact --protocol raft-rs").status.success());
    let committed = repository.read("baselines/exact.json");
    let mut counts: serde_json::Value = serde_json::from_str(&committed).unwrap();
    let mut scale = |row: &str, metric: &str, factor: f64| {
        let value = &mut counts["rows"][row][metric];
        *value = (value.as_f64().unwrap() * factor).into();
    };
    scale("idle/raft-rs", "held_heap_bytes", 0.99);
    scale("election/raft-rs", "total_allocations", 0.8);
    scale("snapshot/raft-rs", "total_sent_bytes", 0.5);
    repository.write("baselines/exact.json", &counts.to_string());
    let (code, reported) = gate();
    assert!(code == Some(5) && reported.contains("changed: 2 counts of "), "{reported}");
    let (_, reported) = repository.gate("--tier exact --verbose");
    assert!(reported.contains("raft-rs has no attack"), "{reported}");

    // An earlier release did not count the heap of some protocols.
    let mut counts: serde_json::Value = serde_json::from_str(&committed).unwrap();
    for row in counts["rows"].as_object_mut().unwrap().values_mut() {
        row.as_object_mut()
            .unwrap()
            .retain(|metric, _| !metric.contains("alloc") && !metric.contains("heap"));
    }
    repository.write("baselines/exact.json", &counts.to_string());
    let (code, reported) = gate();
    assert!(code == Some(0) && reported.contains("lacks the heap of raft-rs"), "{reported}");

    // The default policy has no scenario, and reads a file that has one.
    repository.write("baselines/exact.json", &committed);
    repository.write("ci/policy.toml", "");
    let (code, reported) = gate();
    assert!(code == Some(0) && reported.contains("the policy does not count, of cost"), "{reported}");
}

#[test]
fn a_base_that_lacks_a_scenario_is_compared_without_it() {
    let repository = Repository::new();
    // The base's program has no built-in scenarios.
    let program = forwarding(
        r##"if !is_asked && arguments[0] == "list" && !arguments.contains(&"--file".to_string()) {
            return println!("{}", r#"{"scenarios": [], "protocols": [{"name": "raft-rs", "closed_loop": true, "settings": {}}]}"#);
        }"##,
    );
    repository.write("Cargo.toml", "[package]\nname = \"own\"\nedition = \"2024\"\n[workspace]\n");
    repository.write("Cargo.lock", "version = 4\n[[package]]\nname = \"own\"\nversion = \"0.0.0\"\n");
    std::fs::create_dir(repository.path().join("src")).unwrap();
    repository.write("src/main.rs", &program);
    repository.write("ci/loads.toml", OWN_SCENARIOS);
    let policy = "[build]\narguments = []\nprogram = \"own\"\n[scenarios]\nfiles = [\"loads.toml\"]\n\
                  [exact]\nscenarios = [\"mine\", \"cost\"]\nseeded_scenarios = []\n";
    repository.write("ci/policy.toml", policy);
    repository.commit();
    let (code, reported) = repository.gate("--tier exact --base HEAD --counts-of-base");
    assert!(
        code == Some(0) && reported.starts_with("Passed: the base has nothing to compare cost/raft-rs with"),
        "{reported}"
    );
    let reported = reported.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(reported.contains("the base's program can't run the scenario `cost`"), "{reported}");
    assert!(!reported.contains("scenario `mine`"), "{reported}");
}

#[test]
#[cfg(unix)]
fn the_script_builds_the_judge_with_the_flags_of_the_gate_and_completes_the_lock_file() {
    let repository = Repository::new();
    let manifest = "[package]\nname = \"own\"\nedition = \"2024\"\n\
                    [[bin]]\nname = \"consensus-bench\"\npath = \"main.rs\"\n[workspace]\n";
    repository.write("Cargo.toml", manifest);
    repository.write("Cargo.lock", "version = 4\n[[package]]\nname = \"own\"\nversion = \"0.0.1\"\n");
    let program = "fn main() { println!(\"{:?}\", std::env::args().skip(1).collect::<Vec<_>>()); std::process::exit(3) }";
    repository.write("main.rs", program);
    repository.commit();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().join("ci/gate");
    let mut command = Command::new(script);
    command
        .args(["HEAD", "--", "--tier", "exact"])
        .current_dir(repository.path())
        .env("CONSENSUS_BENCH_PACKAGE", "own")
        .env_remove("CARGO_TARGET_DIR")
        .env_remove("CONSENSUS_BENCH_HOME")
        .env_remove("RUSTFLAGS");
    let output = command.output().unwrap();
    let (code, reported) = reported(&output);
    assert_eq!(code, Some(3), "{reported}");
    assert_eq!(text(&output.stdout).trim_end(), r#"["gate", "--base", "HEAD", "--tier", "exact"]"#);
    // The gate's next build reuses the dependencies in this target directory.
    let target = repository.path().join("target");
    assert!(target.join("consensus-bench/gate/tree-target/release/consensus-bench").is_file());
    assert!(!target.join("release").exists());

    // A package that has the gate's flag gets the same flags, so nothing is compiled again.
    assert!(text(&output.stderr).contains("Compiling"), "{reported}");
    const FLAGS: &str = r#"build.rustflags = ["-C", "llvm-args=-align-all-functions=6"]"#;
    std::fs::create_dir_all(repository.path().join(".cargo")).unwrap();
    repository.write(".cargo/config.toml", FLAGS);
    let again = command.output().unwrap();
    assert_eq!(again.status.code(), Some(3));
    assert!(!text(&again.stderr).contains("Compiling"), "{}", text(&again.stderr));
}

#[test]
fn a_base_that_does_not_build_is_not_a_pass_and_leaves_no_worktree() {
    let repository = Repository::new();
    let (code, reported) = repository.gate("--tier paired --base HEAD");
    assert_eq!(code, Some(5), "{reported}");
    assert!(reported.starts_with("error: base HEAD does not build:"), "{reported}");
    assert_eq!(repository.git(&["worktree", "list"]).lines().count(), 1);
    assert!(!repository.path().join("target/home/gate/base").exists());
}

#[test]
fn programs_are_measured_against_each_other() {
    let repository = Repository::new();
    repository.write(
        "ci/policy.toml",
        "[paired]\nblock_ms = 20\nscreen_pairs = 5\nconfirm_pairs = 10\ntolerance = 1.0\n",
    );
    let program = env!("CARGO_BIN_EXE_consensus-bench");
    let output = repository
        .run(&format!("compare {program} {program} --protocol raft-rs --scenario commit --format json"));
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let findings = report["tiers"][0]["findings"].as_array().unwrap();
    let cpu = &findings[0];
    assert_eq!((&cpu["row"], &cpu["metric"]), (&"commit/raft-rs".into(), &"cpu_ns_per_commit".into()));
    assert!(cpu["base"].as_f64().unwrap() > 0.0 && cpu["shift"]["pairs"].as_u64().unwrap() >= 5);
    // The policy tolerates twice the CPU time, which is more than the noise between a program and itself.
    assert_eq!(cpu["verdict"], "passed", "{cpu}");
    assert_eq!(report["tiers"][0]["control"]["alarms"], serde_json::json!([]));

    let nothing = repository.run(&format!("compare /bin/false {program} --protocol raft-rs"));
    assert_eq!(nothing.status.code(), Some(5), "{}", text(&nothing.stderr));
    assert!(text(&nothing.stderr).starts_with("error: the base can't be run: "), "{}", text(&nothing.stderr));
    assert_eq!(repository.run(&format!("compare /nowhere {program}")).status.code(), Some(2));
}

#[test]
fn two_protocols_are_told_how_to_time_their_workloads() {
    let place = Place::with("policy.toml", "exact.scenarios = ['idle']\npaired.effect = 'ignore'\nrule = []");
    let said = text(&place.run("compare raft-rs omnipaxos --policy policy.toml").stdout);
    assert!(said.contains("held heap") && said.contains("only counted; `--scenario paths`"), "{said}");
}

#[cfg(target_os = "linux")]
#[test]
fn an_interrupted_comparison_of_protocols_does_not_pass() {
    let place = Place::with("policy.toml", "[paired]\nscreen_pairs = 500\n");
    let ended = place.interrupted("compare raft-rs abd --policy policy.toml", 100);
    assert_eq!(ended.status.code(), Some(130));
}
