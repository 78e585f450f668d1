//! Tests the gate on the contents of a pull request: schedules, accepted findings, changed packages and a new suite.

use super::{BRIEF_POLICY, Repository, forwarding, reported};
use crate::place::text;

#[test]
fn committed_schedule_is_replayed_and_reported_in_the_comment() {
    let repository = Repository::new();
    let panics = include_str!("../../../../protocols/protocol-raft-rs/batch-append.schedule");
    std::fs::create_dir(repository.path().join("ci/schedules")).unwrap();
    let gate = |schedule: &str, code| {
        repository.write("ci/schedules/a.schedule", schedule);
        let output =
            repository.run("gate --tier safety --protocol raft-rs --write markdown=target/comment.md");
        assert_eq!(output.status.code(), Some(code), "{}{}", text(&output.stdout), text(&output.stderr));
        text(&output.stdout)
    };
    let said = gate(panics, 6);
    assert!(
        said.starts_with("Blocked: raft-rs violates a guarantee") && said.contains("then health"),
        "{said}"
    );
    let comment = repository.read("target/comment.md");
    assert!(
        comment.contains("\nviolation: integrity: leader 4 counts") && comment.contains("MsgAppend of term"),
        "{comment}"
    );
    repository.write("ci/schedules/b.schedule", panics);
    let said = gate(panics, 6).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.matches("What happened").count() == 1 && said.contains("1 more failing schedule"), "{said}");
    std::fs::remove_file(repository.path().join("ci/schedules/b.schedule")).unwrap();
    gate(&panics.replace("batch_append_flag=1", "batch_append_flag=0"), 0);
    let moved = panics.replace("batch_append_flag=1", "batch_append_flag=0").replace("format 1", "format 2")
        + "situation: replica 6 leads term 9, acknowledged commands 0";
    let said = gate(&moved, 0).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.contains("a.schedule passes, but no longer reaches its situation"), "{said}");
    assert!(gate("format 1\nprotocol raft-rs\nreplicas three", 1).contains("a.schedule: line 3"));
    repository.write("ci/schedules/a.schedule", &panics.replace("protocol raft-rs", "protocol renamed"));
    let output = repository.run("gate --tier safety");
    let said = text(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.status.code() == Some(1) && said.contains("there is no protocol renamed"), "{said}");
}

#[test]
fn accepted_finding_is_shown_and_covers_no_other() {
    let repository = Repository::new();
    let panics = include_str!("../../../../protocols/protocol-raft-rs/batch-append.schedule");
    std::fs::create_dir(repository.path().join("ci/schedules")).unwrap();
    repository.write("ci/schedules/a.schedule", panics);
    let gate = |code| {
        let (found, said) = repository.gate("--tier safety");
        assert_eq!(found, Some(code), "{said}");
        said.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let said = repository.gate("--tier safety").1;
    let printed = said[said.find("[[finding]]").unwrap()..].split("\n\n").next().unwrap();
    assert!(printed.lines().count() <= 6, "{printed}");
    let (example, _) = printed.split_once("reason = ").unwrap();
    repository.write("ci/accepted.toml", printed);
    repository.write("ci/schedules/b.schedule", panics);
    assert!(gate(0).starts_with("Passed, if the reviewer agrees"), "a kind covers each of its schedules");
    std::fs::remove_file(repository.path().join("ci/schedules/b.schedule")).unwrap();
    repository
        .write("ci/accepted.toml", &(example.replace("integrity", "agreement") + "reason = 'another kind'"));
    gate(6);

    // An entry may also name one schedule.
    let report: serde_json::Value =
        serde_json::from_slice(&repository.run("gate --protocol raft-rs --tier safety --format json").stdout)
            .unwrap();
    let (violation, _) =
        report["tiers"][0]["findings"][0]["reason"].as_str().unwrap().split_once("; `").unwrap();
    let known = format!(
        "[[finding]]\nprotocol = 'raft-rs'\nschedule = 'a.schedule'\nviolation = {violation:?}\nreason = 'reported to @everyone'"
    );
    repository.write("ci/accepted.toml", &known.replace("a.schedule", "b.schedule"));
    assert!(gate(6).contains("line 1 nearly matches: its `schedule` differs"));
    repository.write("ci/accepted.toml", &known);
    assert!(gate(0).contains("accepted in ci/accepted.toml, line 1: reported to @everyone"));
    assert!(repository.gate("--tier safety --format markdown").1.contains("reported to `@`everyone"));
    repository.write("ci/schedules/b.schedule", panics);
    gate(6);
    std::fs::remove_dir_all(repository.path().join("ci/schedules")).unwrap();
    assert!(gate(1).contains("line 1: this acceptance matches nothing"));
    repository.write("ci/accepted.toml", &known.replace("reported to @everyone", ""));
    assert!(gate(2).contains("line 1: the reason is empty"));
}

#[test]
fn only_the_protocols_that_a_change_reaches_get_seeds() {
    let repository = Repository::new();
    // Packages with the names of the real ones.
    for adapter in ["raft-rs", "openraft", "omnipaxos", "pbft", "tendermint", "plumtree", "swim", "register"]
    {
        let name = format!("protocol-{adapter}");
        std::fs::create_dir_all(repository.path().join(&name).join("src")).unwrap();
        repository
            .write(&format!("{name}/Cargo.toml"), &format!("[package]\nname = '{name}'\nedition = '2024'\n"));
        repository.write(&format!("{name}/src/lib.rs"), "");
    }
    repository.write("Cargo.toml", "[workspace]\nmembers = ['protocol-*']\n");
    repository.write(".gitignore", "target\nCargo.lock\n");
    repository.commit();
    repository.write("protocol-raft-rs/src/lib.rs", "fn changed() {}");
    repository.commit();
    let (code, said) = reported(&repository.run("gate --tier safety --base HEAD^ --shard 1/2"));
    let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(code == Some(0) && said.contains("reaches: raft-rs; unaffected"), "{said}");
    assert!(said.contains("nor timed: openraft, omnipaxos,") && said.contains("shard 1 of 2"), "{said}");
    // Half of 2 plain, 20 varied and 20 wide schedules.
    assert!(said.starts_with("Passed: no violation was found in 21 schedules"), "{said}");
    assert!(!said.contains("inner invariants"), "{said}");

    // A package that only the features of the build bring in reaches its adapter too.
    std::fs::create_dir_all(repository.path().join("extra/src")).unwrap();
    repository.write("extra/Cargo.toml", "[package]\nname = 'extra'\nedition = '2024'\n");
    let optional = "[dependencies]\nextra = { path = '../extra', optional = true }";
    repository
        .write("protocol-raft-rs/Cargo.toml", &(repository.read("protocol-raft-rs/Cargo.toml") + optional));
    std::fs::create_dir_all(repository.path().join("protocol-suite/src")).unwrap();
    repository.write("protocol-suite/Cargo.toml", "[package]\nname = 'consensus-bench'\nedition = '2024'\n");
    repository.write("protocol-suite/src/main.rs", &forwarding(""));
    repository.write(
        "ci/policy.toml",
        &format!("{BRIEF_POLICY}[build]\narguments = ['--features', 'protocol-raft-rs/extra']"),
    );
    for source in ["", "fn changed() {}"] {
        repository.write("extra/src/lib.rs", source);
        repository.commit();
    }
    let said = reported(&repository.run("gate --tier safety --base HEAD^ --shard 1/2")).1;
    assert!(said.contains("reaches: raft-rs; unaffected"), "{said}");

    // A protocol is counted if the change reaches it, or edits its committed counts.
    let mut counts: serde_json::Value = serde_json::from_str(&crate::exact::counts_of_cost()).unwrap();
    let mut commit_wrong_count_of = |row: &str| {
        counts["rows"][row]["lan_replicas_3_clients_1_messages_per_commit"] = 99.into();
        repository.write("baselines/exact.json", &counts.to_string());
        repository.write("protocol-raft-rs/src/lib.rs", &format!("const ROW: &str = {row:?};"));
        repository.commit();
    };
    commit_wrong_count_of("cost/abd");
    commit_wrong_count_of("cost/dynamo");
    let (code, said) = reported(&repository.run("gate --tier safety,exact --base HEAD^ --shard 1/2"));
    assert!(
        code == Some(5) && said.contains("changed: 1 count of cost/dynamo") && !said.contains("cost/abd"),
        "{said}"
    );
}

#[test]
fn the_change_that_adds_a_suite_in_a_folder_has_no_base_to_build() {
    let repository = Repository::new();
    repository.git(&["mv", "Cargo.toml", "later.toml"]);
    repository.commit();
    repository.git(&["mv", "later.toml", "Cargo.toml"]);
    repository.commit();
    let (code, said) = repository.gate("--base HEAD^");
    assert!(code == Some(0) && said.contains("this change adds Cargo.toml"), "{said}");
}

#[test]
fn base_and_head_build_separately_with_uncoloured_errors() {
    let repository = Repository::new();
    repository.write(
        "Cargo.toml",
        "[package]\nname = 'own'\nedition = '2024'\n[[bin]]\nname = 'own'\npath = 'main.rs'\n[workspace]\n",
    );
    repository.write("Cargo.lock", "version = 4\n[[package]]\nname = \"own\"\nversion = \"0.0.0\"\n");
    repository.write("ci/policy.toml", "[build]\narguments = []\nprogram = 'own'\n");
    for program in ["fn main() {}", "fn main() { broken }"] {
        repository.write("main.rs", program);
        repository.commit();
    }
    let mut gate = repository.command("gate --protocol raft-rs --tier paired --base HEAD^");
    gate.env("CARGO_BUILD_BUILD_DIR", repository.path().join("target/shared"))
        .env("CARGO_TERM_COLOR", "always");
    let (code, said) = reported(&gate.env("CONSENSUS_BENCH_NAMESPACE", "").output().unwrap());
    assert!(
        code == Some(1) && said.contains("head does not build") && said.contains("error[E0425]: cannot"),
        "{said}"
    );
}
