use std::collections::BTreeMap;

use crate::measured::{change_in_words, describe_hotspot};
use crate::text::text;

use super::*;
use consensus_bench_profile::{
    CpuCost, Frame, LineCost, PROFILE_FOLDER, PROFILE_SCHEMA_VERSION, ProfiledWorkload, Samples, Sensitivity,
    Size, Stack, attribute,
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
        lines: Vec::new(),
        causes: BTreeMap::new(),
        growth: None,
        growth_with: BTreeMap::new(),
    }
}

/// Returns a line with these samples, of 1,000 in its profile.
fn line(line: u32, work: &[(FunctionWork, u64)]) -> LineCost {
    LineCost { line, work: work.iter().copied().collect(), ..LineCost::default() }
}

fn cloning(number: u32, samples: u64) -> LineCost {
    LineCost { copies_to_heap: true, allocations: 2.0, ..line(number, &[(FunctionWork::Copies, samples)]) }
}

fn with_lines(name: &str, lines: Vec<LineCost>) -> CodePlace {
    let samples: u64 = lines.iter().map(LineCost::samples).sum();
    let mut function = CodePlace { lines, ..place(name, samples as f64 / 1_000.0, &[]) };
    function.alone.samples = samples;
    function
}

/// Returns a profile in which the library has 15 % of the time, and the crate `mine` is the adapter.
fn read(scenario: &str, functions: Vec<CodePlace>) -> ReadProfile {
    let mut profile = profile();
    profile.profiled.scenario = scenario.into();
    let samples = [(Owner::Library, 15), (Owner::Harness, 85)].into();
    ReadProfile {
        profile,
        places: FunctionCosts { functions, ..FunctionCosts::default() },
        owners: Owners { samples, adapters: ["mine".into()].into() },
        source: String::new(),
    }
}

/// Returns the headings of the ranked advice, without the file.
fn headings(profiles: &[ReadProfile]) -> Vec<String> {
    let mut advice = of_profiles(profiles);
    crate::advice::rank(&mut advice);
    advice.iter().map(|one| change_in_words(one).replace("raft/src/raft.rs:", "")).collect()
}

fn of_profile(profile: &Attribution, places: &FunctionCosts, source: &str) -> Vec<Recommendation> {
    of_profiles(&[ReadProfile {
        profile: profile.clone(),
        places: places.clone(),
        owners: Owners::default(),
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
        (with_lines("copies", vec![cloning(820, 300)]), "avoidable-copies"),
        (place("frees", 0.3, &[(FunctionWork::Freeing, 0.9)]), "costly-function"),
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
        hotspots::MAX_HOTSPOTS
    );
}

#[test]
fn advice_says_where_and_what_it_costs() {
    let sensitivity = |throughput| Sensitivity {
        throughput: ValueWithInterval { value: throughput, lower: throughput - 0.1, upper: throughput + 0.1 },
        p99: ValueWithInterval::exactly(1.0),
    };
    let told = |throughput| {
        let copies = with_lines("send_append", vec![cloning(820, 100), cloning(831, 200)]);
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
fn hashing_hotspot_gets_its_share_but_no_remedy_or_prediction() {
    let places = FunctionCosts {
        functions: vec![place("digest", 0.16, &[(FunctionWork::Hashing, 0.9)])],
        ..FunctionCosts::default()
    };
    let [one] = &of_profile(&profile(), &places, "profile 1")[..] else { panic!("one hotspot") };
    let place = "raft/src/raft.rs:812 (digest)";
    assert_eq!(one.change, Change::Code { place: place.into(), action: String::new() });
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
fn the_library_comes_first_by_its_gain_and_each_function_once() {
    let of_adapter = CodePlace { krate: "mine".into(), ..place("entries", 0.2, &[]) };
    let send = |samples| with_lines("send", vec![cloning(820, samples)]);
    let mut advice = of_profiles(&[
        read("idle", vec![of_adapter, place("tick", 0.06, &[]), send(20)]),
        read("loss", vec![send(30), place("rare", 0.005, &[])]),
    ]);
    crate::advice::rank(&mut advice);
    let ranked: Vec<_> = advice.iter().map(|one| (one.scenario.as_str(), cpu_share(one).unwrap())).collect();
    assert_eq!(ranked, [("loss", 0.03), ("idle", 0.06), ("idle", 0.2)]);
}

#[test]
fn a_hotspot_gets_no_second_item_for_its_messages() {
    let causes = [(CountedEvent::Messages, ValueWithInterval::exactly(9.0))].into();
    let hot = CodePlace { causes, ..place("send", 0.3, &[]) };
    let mut read = read("loss", vec![hot.clone()]);
    read.places.all = Some(hot.alone);
    read.places.over_floor = [(CountedEvent::Messages, 9.0)].into();
    assert_eq!(of_profiles(&[read]).len(), 1);
}

#[test]
fn a_remedy_needs_evidence_of_its_mechanism() {
    use FunctionWork::{Allocation, Copies, Freeing, Growth, Hashing, Lookups, Own};
    let doing = |work| LineCost { allocations: 1.0, ..line(830, &[(work, 100)]) };
    let only_named = |work: &str| format!("830 (f) takes 10 % of the CPU time, 100 % of that for {work}");
    for (costly, expected) in [
        (cloning(830, 100), "in 830 (f): borrow, move or share the value instead of copying it".into()),
        (doing(Copies), only_named("copies")),
        (
            LineCost { temporary: 0.9, ..doing(Allocation) },
            "in 830 (f): do without the temporary allocation, or reuse it".into(),
        ),
        (LineCost { temporary: 0.2, ..doing(Allocation) }, only_named("allocations")),
        (LineCost { temporary: 0.9, ..doing(Freeing) }, only_named("dropping values")),
        (
            LineCost { outgrown: 0.7, ..doing(Growth) },
            "in 830 (f): reserve the collection's size at once".into(),
        ),
        (doing(Growth), only_named("growing a collection")),
        (doing(Hashing), only_named("hashes and signatures")),
        (doing(Lookups), only_named("operations on maps and sets")),
        (doing(Own), "830 (f) takes 10 % of the CPU time".into()),
    ] {
        assert_eq!(headings(&[read("idle", vec![with_lines("f", vec![costly])])]), [expected]);
    }
}

/// No single profile has enough samples of the clone, its function mostly does other work, and three others cost more.
#[test]
fn a_small_clone_in_every_benchmark_is_found_on_its_line() {
    let own = |number, samples| line(number, &[(FunctionWork::Own, samples)]);
    let functions = vec![
        with_lines("a", vec![own(1, 10), own(2, 40)]),
        with_lines("b", vec![own(3, 40)]),
        with_lines("step", vec![own(813, 30), cloning(840, 5)]),
    ];
    let profiles: Vec<_> = (0..8).map(|index| read(&format!("w{index}"), functions.clone())).collect();
    assert_eq!(
        headings(&profiles),
        [
            "2 (a) takes 5 % of the CPU time",
            "3 (b) takes 4 % of the CPU time",
            "in 840 (step): borrow, move or share the value instead of copying it"
        ]
    );
    assert_eq!(headings(&profiles[..1])[2], "813 (step) takes 3 % of the CPU time");
}

#[test]
fn a_cost_in_every_benchmark_comes_before_a_larger_one_in_a_single_benchmark() {
    let mut profiles: Vec<_> =
        (0..4).map(|index| read(&format!("w{index}"), vec![place("always", 0.05, &[])])).collect();
    profiles[0].places.functions.push(place("once", 0.1, &[]));
    assert!(headings(&profiles)[0].contains("always"), "{:?}", headings(&profiles));
}
