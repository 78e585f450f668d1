use std::collections::BTreeMap;

use crate::measured::describe_hotspot;
use crate::text::text;

use super::*;
use consensus_bench_profile::{
    CpuCost, Frame, PROFILE_FOLDER, PROFILE_SCHEMA_VERSION, ProfiledWorkload, Samples, Sensitivity, Size,
    Stack, attribute,
};

fn place(name: &str, share: f64, work: &[(FunctionWork, f64)]) -> CodePlace {
    let cost = CpuCost {
        samples: (share * 1_000.0) as u64,
        share: ValueWithInterval { value: share, lower: share * 0.9, upper: share * 1.1 },
        ns_per_commit: Some(ValueWithInterval::exactly(share * 20_000.0)),
    };
    CodePlace {
        name: name.into(),
        krate: "raft".into(),
        file: "/c/registry/src/i/raft-0.7.0/src/raft.rs".into(),
        line: Some(812),
        inclusive: cost,
        alone: cost,
        own: cost,
        path: vec!["RaftReplica::step".into(), "Raft::step".into()],
        passes_on_to: None,
        serves: None,
        work: work.iter().copied().collect(),
        causes: BTreeMap::new(),
        growth: None,
        growth_with: BTreeMap::new(),
    }
}

fn of_profile(profile: &Attribution, places: &FunctionCosts, source: &str) -> Vec<Recommendation> {
    of_profiles(&[ReadProfile {
        profile: profile.clone(),
        places: places.clone(),
        owners: Owners::default(),
        temporary: BTreeMap::new(),
        source: source.into(),
    }])
}

fn profile() -> Attribution {
    let stacks = vec![Stack {
        thread: "cluster".into(),
        frames: vec![Frame { function: "raft::step".into(), file: String::new() }],
        samples: 1_000,
    }];
    let profiled = ProfiledWorkload {
        scenario: "high_load".into(),
        protocol: "raft-rs".into(),
        ..ProfiledWorkload::default()
    };
    attribute(&Samples { stacks, wall_s: 1.0, cpu_s: Some(1.0), ..Samples::default() }, profiled, None)
}

fn rules(places: Vec<CodePlace>) -> Vec<String> {
    let places = FunctionCosts { functions: places, ..FunctionCosts::default() };
    of_profile(&profile(), &places, "profile 1").into_iter().map(|one| one.rule).collect()
}

#[test]
fn functions_kind_of_work_selects_the_rule() {
    assert_eq!(PROFILE_SCHEMA_VERSION, 1);
    let grows = |lower| CodePlace {
        growth: Some(ValueWithInterval { value: 2.0, lower, upper: 3.0 }),
        ..place("scan", 0.3, &[(FunctionWork::Own, 1.0)])
    };
    let with_more_clients = |lower| CodePlace {
        growth_with: [(Size::Clients, ValueWithInterval { value: 2.0, lower, upper: 3.0 })].into(),
        ..place("scan", 0.3, &[(FunctionWork::Own, 1.0)])
    };
    for (place, expected) in [
        (place("own", 0.3, &[(FunctionWork::Own, 0.7), (FunctionWork::Copies, 0.3)]), "costly-function"),
        (place("copies", 0.3, &[(FunctionWork::Copies, 0.5)]), "avoidable-copies"),
        (place("encodes", 0.3, &[(FunctionWork::Encoding, 0.5)]), "serialisation-heavy"),
        (place("hashes", 0.3, &[(FunctionWork::Hashing, 0.9)]), "hashing-heavy"),
        (place("locks", 0.3, &[(FunctionWork::Waking, 0.9)]), "lock-per-command"),
        (place("takes", 0.3, &[(FunctionWork::Allocation, 0.9)]), "allocation-heavy"),
        (grows(1.5), "growing-work"),
        (grows(0.9), "costly-function"),
        (with_more_clients(1.5), "growing-work"),
        (with_more_clients(0.8), "costly-function"),
    ] {
        let name = place.name.clone();
        assert_eq!(rules(vec![place]), [expected], "{name}");
    }
    assert_eq!(rules(vec![place("cheap", 0.049, &[])]), [""; 0], "nothing costs more than 5 %");
    assert_eq!(
        rules((0..9).map(|index| place(&format!("f{index}"), 0.06, &[])).collect()).len(),
        MAX_FUNCTIONS
    );
}

#[test]
fn advice_says_where_and_what_it_costs() {
    let sensitivity = |throughput| Sensitivity {
        throughput: ValueWithInterval { value: throughput, lower: throughput - 0.1, upper: throughput + 0.1 },
        p99: ValueWithInterval::exactly(1.0),
    };
    let told = |throughput| {
        let mut copies = place("send_append", 0.3, &[(FunctionWork::Copies, 0.8)]);
        copies.causes = [
            (CountedEvent::Messages, ValueWithInterval::exactly(2.0)),
            (CountedEvent::Allocations, ValueWithInterval::exactly(12.4)),
        ]
        .into();
        let places = FunctionCosts {
            functions: vec![copies],
            sensitivity: Some(sensitivity(throughput)),
            ..FunctionCosts::default()
        };
        let recommendations = of_profile(&profile(), &places, "profile 1");
        text(&Advice { recommendations, ..Advice::default() })
    };
    insta::assert_snapshot!(told(0.9));
}

#[test]
fn hashing_hotspot_gets_its_share_but_no_prediction() {
    let places = FunctionCosts {
        functions: vec![place("digest", 0.16, &[(FunctionWork::Hashing, 0.9)])],
        ..FunctionCosts::default()
    };
    let [one] = &of_profile(&profile(), &places, "profile 1")[..] else { panic!("one hotspot") };
    let place = "raft/src/raft.rs:812 (digest)";
    assert_eq!(
        one.change,
        Change::Code {
            place: place.into(),
            action: "hash or verify each value once, and keep the result".into()
        }
    );
    assert_eq!((one.rule.as_str(), &one.expected), ("hashing-heavy", &None));
    assert_eq!(
        describe_hotspot(one).unwrap(),
        format!("{place} takes 16 % of the CPU time, 90 % of that for hashes and signatures")
    );
}

#[test]
fn summary_line_names_top_hotspot_or_profile_command() {
    let home = tempfile::tempdir().unwrap();
    let store = Store { home: home.path().into(), committed: None, fingerprint: String::new() };
    let told = || in_a_line(&store, is_of_this_build, &[("low_load", "raft-rs")]).unwrap();
    assert!(told().ends_with("profile low_load raft-rs` finds the functions that cost most"), "{}", told());
    let folder = home.path().join("20261121T120000.000Z-profile").join(PROFILE_FOLDER);
    let samples = Samples {
        stacks: vec![Stack { thread: "cluster".into(), frames: Vec::new(), samples: 1_000 }],
        wall_s: 1.0,
        ..Samples::default()
    };
    let files = ProfileFiles::write(&folder, &samples, &profile()).unwrap();
    let with =
        |share| FunctionCosts { functions: vec![place("step", share, &[])], ..FunctionCosts::default() };
    files.write_places(&with(0.04)).unwrap();
    assert_eq!(told(), "code: no function takes 5 % of the CPU time in its profile");
    files.write_places(&with(0.3)).unwrap();
    assert!(
        told().starts_with(
            "code: 30 % of raft-rs's CPU time in high_load is spent in raft/src/raft.rs:812 (step);"
        ),
        "{}",
        told()
    );
    // The profile is from another program of the same commit.
    let other = r#"{"schema_version": 1, "programs": ["0"], "owners": {"samples": {}, "adapters": []}}"#;
    std::fs::write(folder.join("build.json"), other).unwrap();
    assert!(told().contains("finds the functions"), "{}", told());
}

#[test]
fn the_library_comes_first_and_each_function_once() {
    let read = |scenario: &str, functions| {
        let mut profile = profile();
        profile.profiled.scenario = scenario.into();
        let owners = Owners {
            samples: [(Owner::Library, 15), (Owner::Harness, 85)].into(),
            adapters: ["mine".into()].into(),
        };
        ReadProfile {
            profile,
            places: FunctionCosts { functions, ..FunctionCosts::default() },
            owners,
            temporary: BTreeMap::new(),
            source: String::new(),
        }
    };
    let of_adapter = CodePlace { krate: "mine".into(), ..place("entries", 0.2, &[]) };
    let mut advice = of_profiles(&[
        read("idle", vec![of_adapter, place("tick", 0.04, &[]), place("send", 0.02, &[])]),
        read("loss", vec![place("send", 0.03, &[(FunctionWork::Copies, 0.9)]), place("rare", 0.005, &[])]),
    ]);
    crate::advice::rank(&mut advice);
    let ranked: Vec<_> = advice.iter().map(|one| (one.scenario.as_str(), cpu_share(one).unwrap())).collect();
    assert_eq!(ranked, [("loss", 0.03), ("idle", 0.04), ("idle", 0.2)]);
}

#[test]
fn a_hotspot_gets_no_second_item_for_its_temporary_blocks_or_its_messages() {
    let causes =
        [CountedEvent::Allocations, CountedEvent::Messages].map(|of| (of, ValueWithInterval::exactly(9.0)));
    let hot = CodePlace { causes: causes.into(), ..place("send", 0.3, &[]) };
    let functions = vec![hot.clone(), CodePlace { line: Some(4), ..hot.clone() }];
    let read = ReadProfile {
        profile: profile(),
        temporary: [(functions[1].place(), 9.0)].into(),
        places: FunctionCosts {
            functions,
            all: Some(hot.alone),
            over_floor: [(CountedEvent::Messages, 9.0)].into(),
            ..FunctionCosts::default()
        },
        owners: Owners::default(),
        source: String::new(),
    };
    assert_eq!(of_profiles(&[read]).len(), 1);
}

#[test]
fn a_cheap_function_that_frees_its_own_blocks_gets_the_last_place() {
    let function = |line: u32, share: f64| CodePlace {
        line: Some(line),
        causes: [(CountedEvent::Allocations, ValueWithInterval::exactly(1.0))].into(),
        ..place(&format!("f{line}"), share, &[])
    };
    let shares_with = |blocks: f64| -> Vec<f64> {
        let inlined = CodePlace { line: Some(4), ..place("len", 0.001, &[]) };
        let functions =
            vec![function(1, 0.3), function(2, 0.2), function(3, 0.1), function(4, 0.01), inlined];
        let read = ReadProfile {
            profile: profile(),
            temporary: [(functions[3].place(), blocks)].into(),
            places: FunctionCosts { functions, ..FunctionCosts::default() },
            owners: Owners::default(),
            source: String::new(),
        };
        of_profiles(&[read]).iter().filter_map(cpu_share).collect()
    };
    assert_eq!(shares_with(1.0), [0.3, 0.2, 0.01]);
    assert_eq!(shares_with(0.1), [0.3, 0.2, 0.1]);
}
