//! Tests that a receipt written in one folder can be reproduced in an otherwise empty folder.

use consensus_bench_exchange::receipt::{Receipt, ValueWithInterval};

use crate::place::Place;

const SCENARIOS: &str = r#"
[[scenario]]
name = "counted"
seed = 7
measure = { kind = "exact", topologies = ["map.toml"], replicas = [3], clients = [2], commits = 100 }

[[scenario]]
name = "timed"
phase = [{ kind = "steady", duration_s = 0.3, rate_per_s = 200 }]
"#;

fn of_a_stranger(receipt: &mut Receipt, command: &str) {
    receipt.rows[0].protocol = "theirs".into();
    receipt.manifest.command = vec![command.into()];
}

/// Relabels the first row's counts as machine-dependent timings, and makes them a hundred times better.
fn with_counts_moved(receipt: &mut Receipt) {
    let row = &mut receipt.rows[0];
    for (name, count) in std::mem::take(&mut row.equal) {
        row.own.insert(name, ValueWithInterval(count / 100.0, count / 100.0, count / 100.0));
    }
}

#[test]
fn a_true_receipt_is_reproduced_and_a_false_one_is_not() {
    let there = Place::with("s.toml", SCENARIOS);
    let here = Place::new();
    std::fs::write(there.path().join("map.toml"), "name = 'ours'\nregions = ['a']\none_way_ms = [[2]]")
        .unwrap();
    there.says("run --file s.toml --protocol raft-rs --set skip_bcast_commit_flag=0");
    there.says("receipt --output r.json");
    let receipt = Receipt::read(&there.path().join("r.json")).unwrap();
    assert!(receipt.program.is_some() && receipt.rows[1].histogram.as_ref().unwrap().starts_with("HIST"));
    let text = std::fs::read_to_string(there.path().join("r.json")).unwrap();
    assert!(!text.contains("\"/") && !text.contains(there.path().to_str().unwrap()), "{text}");
    let expect = |alter: fn(&mut Receipt), code: i32, expected: &str| {
        let mut altered = receipt.clone();
        alter(&mut altered);
        altered.write(&here.path().join("r.json")).unwrap();
        let output = here.run("reproduce r.json");
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && said.contains(expected), "{}: {said}", output.status);
        assert!(!said.contains("`sh evil"), "{said}");
    };
    expect(|_| {}, 0, "\nreproduced: ");
    expect(|_| {}, 0, "only safety is checked for timed/raft-rs");
    expect(with_counts_moved, 3, "not reproduced");
    expect(|one| _ = one.rows[0].equal.pop_first(), 4, "not in the receipt");
    expect(|one| _ = one.rows.remove(0), 4, "no count, ratio or verdict to check");
    expect(|one| *one.rows[0].equal.values_mut().next().unwrap() += 0.001, 3, "not reproduced");
    expect(|one| one.rows[0].settings.clear(), 3, "not reproduced");
    expect(|one| one.rows[0].protocol = "theirs".into(), 2, "no protocol `theirs`");
    expect(
        |one| of_a_stranger(one, "sh evil; consensus-bench-servers"),
        2,
        "with the suite that has this protocol",
    );
    expect(
        |one| of_a_stranger(one, "sh evil /consensus-bench-servers"),
        2,
        "with `consensus-bench-servers`, which",
    );
    expect(|one| one.rows[0].protocol = "x`: run `sh evil".into(), 2, "not a valid protocol");
    expect(|one| one.rows[0].settings = [("x`: run `sh evil".into(), 1.0)].into(), 2, "or setting name");
    expect(|one| one.manifest.topologies.clear(), 2, "lacks the topology");
    expect(|one| one.rows[1].scenario.hooks.pre.push("touch ran".into()), 2, "it has hooks");
    assert!(!here.path().join("ran").exists());
}
