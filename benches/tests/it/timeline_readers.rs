//! Tests with random timelines in virtual time that the gate, `compare` and the history accept every timeline that
//! `run` accepts, and distinguish different ones.

use std::collections::{BTreeMap, BTreeSet};

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::place::{Place, text};

const SEEDS: std::ops::Range<u64> = 0..12;
const FAULTS: [&str; 9] =
    ["crash", "pause", "cut", "cut_outgoing", "loss", "slow", "disk_stall", "disk_slow", "clock_jump"];
const PROCEDURES: [&str; 3] =
    ["kind = 'join', state_mb = 1", "kind = 'add_member'", "kind = 'remove_follower'"];

/// A scenario named after its seed.
#[derive(Clone)]
struct Timeline {
    seed: u64,
    reads: bool,
    /// The start of each event in tenths of a second, and its other keys. There are few distinct times, so simultaneous
    /// events are common.
    events: Vec<(u32, String)>,
}

impl Timeline {
    fn draw(seed: u64) -> Timeline {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut events = Vec::new();
        for _ in 0..random.random_range(2..=3) {
            let kind = FAULTS.choose(&mut random);
            let target = ["leader", "follower"].choose(&mut random);
            let keys = match random.random_bool(0.2) {
                true => PROCEDURES.choose(&mut random).unwrap().to_string(),
                false => format!("kind = '{}', target = '{}', for_s = 0.4", kind.unwrap(), target.unwrap()),
            };
            events.push((3 * random.random_range(0..2), keys));
        }
        Timeline { seed, reads: seed.is_multiple_of(6), events }
    }

    fn name(&self) -> String {
        format!("seed_{}", self.seed)
    }

    /// Returns the same events, listed in another order.
    fn reordered(mut self) -> Timeline {
        self.events.shuffle(&mut ChaCha8Rng::seed_from_u64(self.seed));
        self.events.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
        self
    }

    /// Delays the last event, which gives different work under the same name.
    fn later(mut self) -> Timeline {
        self.events.iter_mut().max_by_key(|(at, _)| *at).unwrap().0 += 1;
        self
    }

    fn text(&self) -> String {
        let events: Vec<_> =
            self.events.iter().map(|(at, keys)| format!("{{ at_s = 0.{at}, {keys} }}")).collect();
        format!(
            "[[scenario]]\nname = '{}'\nreplicas = 5\nstorage = 'wal'\ntimeout_ms = 10000\n{}\n\
             measure = {{ kind = 'virtual_fault_tolerance', seeds = 1, rate_per_s = 100, event = [{}] }}\n",
            self.name(),
            if self.reads { "read_percent = 50" } else { "" },
            events.join(", ")
        )
    }
}

/// A folder that keeps baselines, with a policy that counts the scenarios of `s.toml`.
struct Project(Place);

impl Project {
    fn write(&self, timelines: &[Timeline]) {
        let names: Vec<_> = timelines.iter().map(Timeline::name).collect();
        let policy = format!(
            "[scenarios]\nfiles = ['../s.toml']\n[exact]\nscenarios = {names:?}\nseeded_scenarios = []\n"
        );
        for folder in ["baselines", "ci"] {
            std::fs::create_dir_all(self.0.path().join(folder)).unwrap();
        }
        std::fs::write(self.0.path().join("ci/policy.toml"), policy).unwrap();
        std::fs::write(
            self.0.path().join("s.toml"),
            timelines.iter().map(Timeline::text).collect::<String>(),
        )
        .unwrap();
    }

    fn run(&self, arguments: &str) -> std::process::Output {
        // Otherwise the committed counts would be those of this workspace.
        self.0.command(arguments).env_remove("CARGO_MANIFEST_DIR").output().unwrap()
    }

    fn says(&self, arguments: &str, code: i32) -> String {
        let output = self.run(arguments);
        let said = text(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{arguments}: {said}{}", text(&output.stderr));
        said
    }

    fn json(&self, arguments: &str, code: i32) -> Value {
        serde_json::from_str(&self.says(&format!("{arguments} --format json"), code)).unwrap()
    }

    fn accepts(&self, timeline: &Timeline) -> bool {
        self.write(std::slice::from_ref(timeline));
        let output = self.run("run --file s.toml --protocol raft-rs --no-history --quiet");
        assert!(matches!(output.status.code(), Some(0 | 2)), "{}{}", timeline.text(), text(&output.stderr));
        output.status.success()
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

#[test]
fn what_run_accepts_the_gate_compare_and_history_accept_and_keep_apart() {
    const RUN: &str = "run --file s.toml --protocol raft-rs --quiet";
    const GATE: &str = "gate --tier exact --protocol raft-rs";
    let project = Project(Place::new());
    let both_run = |one: &Timeline| project.accepts(one) && project.accepts(&one.clone().later());
    let first: Vec<Timeline> = skip::thinned(SEEDS, 2).map(Timeline::draw).filter(both_run).collect();
    assert!(first.len() >= 4 && first.iter().any(|one| one.reads), "too few timelines run");
    let changed = |change: fn(Timeline) -> Timeline| first.iter().cloned().map(change).collect::<Vec<_>>();

    project.write(&first);
    let rows = list(&project.json(RUN, 0)["results"]).len();
    project.says("baseline save first latest", 0);
    project.says("baseline exact --protocol raft-rs", 0);

    project.write(&changed(Timeline::reordered));
    project.says(RUN, 0);
    for against in ["first", "exact"] {
        project.says(&format!("compare {against} latest --fail-on-regression"), 0);
    }
    assert_eq!(list(&project.json("compare first latest", 0)["rows"]).len(), rows);
    let tier = &project.json(GATE, 0)["tiers"][0];
    assert!(tier["judged"].as_u64() > Some(0) && list(&tier["findings"]).is_empty(), "{tier}");

    project.write(&changed(Timeline::later));
    project.says(RUN, 0);
    for against in ["first", "exact"] {
        let compared = project.json(&format!("compare {against} latest"), 5);
        assert_eq!(list(&compared["refused"]).len(), rows, "{compared}");
    }
    let tier = &project.json(GATE, 5)["tiers"][0];
    let is_of_scenario = |finding: &Value| finding["verdict"] == "changed" && finding["metric"] == "";
    assert!(tier["judged"] == 0 && list(&tier["findings"]).iter().all(is_of_scenario), "{tier}");
    // The workload of a timeline with reads has a row beside those of the read modes.
    assert_eq!(list(&tier["findings"]).len(), rows + first.iter().filter(|one| one.reads).count());

    // The first two runs form one series, and the third run forms another.
    let mut lengths: BTreeMap<String, BTreeSet<usize>> = BTreeMap::new();
    let trends = project.json("history trend --metric timeline_unavailability_ns", 0);
    for series in list(&trends["trends"]) {
        lengths.entry(series["key"].to_string()).or_default().insert(list(&series["observations"]).len());
    }
    assert_eq!(lengths.len(), rows);
    assert!(lengths.values().all(|lengths| *lengths == BTreeSet::from([1, 2])), "{lengths:?}");
}

#[test]
fn gate_thresholds_support_timelines_and_skip_unsupported_reads() {
    let project = Project(Place::new());
    let events = vec![(0, "kind = 'pause', target = 'leader', for_s = 1".to_string())];
    project.write(&[
        Timeline { seed: 1, reads: false, events: events.clone() },
        Timeline { seed: 2, reads: true, events },
    ]);
    let policy = "[scenarios]\nfiles = ['../s.toml']\n[targets]\neffect = 'block'\nscenarios = ['seed_1', 'seed_2']\n\
                  protocols = []\n[[rule]]\ntier = 'targets'\nmetric = 'timeline_unavailability_ns'\nat_most = 1.0\n";
    std::fs::write(project.0.path().join("ci/policy.toml"), policy).unwrap();
    let judged = |protocol: &str| {
        let tier = &project.json(&format!("gate --tier targets --protocol {protocol}"), 3)["tiers"][0];
        (tier["judged"].as_u64().unwrap(), list(&tier["notes"]).len())
    };
    assert_eq!((judged("raft-rs"), judged("raft-rs,plumtree")), ((4, 0), (4, 1)));
}

#[test]
fn recommend_sees_faults_within_timelines() {
    let stall = |target: &str| (0, format!("kind = 'disk_stall', target = '{target}', for_s = 2"));
    for (events, is_found) in [(vec![stall("leader")], true), (vec![stall("follower")], false)] {
        let project = Project(Place::new());
        let timeline = Timeline { seed: 1, reads: false, events };
        assert!(project.accepts(&timeline));
        let advice = project.says("recommend", 0);
        let is_named = advice.contains("the leader's disk stalled for 2.00 s");
        assert_eq!(is_named, is_found, "{}{advice}", timeline.text());
    }
}

#[test]
fn reports_neither_judge_nor_rank_different_timelines_of_one_name() {
    let project = Project(Place::new());
    let events = vec![(0, "kind = 'crash', target = 'leader', for_s = 1".to_string())];
    let first = Timeline { seed: 1, reads: false, events };
    let run = |timeline: &Timeline, protocol: &str| {
        project.write(std::slice::from_ref(timeline));
        let results = project.json(&format!("run --file s.toml --protocol {protocol} --quiet"), 0);
        results["run_id"].as_str().unwrap().to_string()
    };
    let page = |arguments: String| {
        project.says(&format!("report {arguments} --output page.html"), 0);
        std::fs::read_to_string(project.0.path().join("page.html")).unwrap()
    };
    let [a, again] = [(); 2].map(|()| run(&first, "raft-rs"));
    let peer = run(&first, "omnipaxos");
    let later = run(&first.clone().later(), "raft-rs");

    let equal = page(format!("{a} {again}"));
    let unequal = page(format!("{a} {later}"));
    assert!(equal.contains("No count changed") && equal.contains("seed_1: commits per second around"));
    assert!(unequal.contains("Not compared") && unequal.contains("at_s 0.0 ≠ 0.1"));
    assert!(!unequal.contains("Exact changes") && !unequal.contains("seed_1: commits per second around"));

    let peers = page(format!("--together {a} {peer}"));
    let apart = page(format!("--together {peer} {later}"));
    assert!(!peers.contains("seed_1 (plan 2)") && apart.contains("seed_1 (plan 2)"));
    assert!(
        page(format!("--together {a} {later}")).contains("seed_1 (plan 2)"),
        "neither replaces the other"
    );
}
