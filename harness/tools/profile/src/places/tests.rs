//! Tests with literal stacks of a library under test, innermost frame first.

use super::*;
use crate::Samples;

const LIBRARY: &str = "/c/registry/src/i/hotstuff_rs-0.4.0/src";

fn frame(function: &str, file: &str) -> Frame {
    Frame { function: function.into(), file: file.into() }
}

/// Returns a stack of `inner`, followed by the adapter and the frames that run replicas.
fn stack(inner: &[(&str, &str)], samples: u64) -> Stack {
    let outer = [
        ("step", "/w/mine/src/adapter.rs"),
        ("run", "/w/protocols/consensus-bench-protocol/src/replica_cluster/driver.rs"),
        ("consensus_bench_run::host::Host::launch::{{closure}}", ""),
        ("main", "/w/mine/src/main.rs"),
    ];
    let frames = inner.iter().chain(&outer).map(|(function, file)| frame(function, file)).collect();
    Stack { thread: "cluster".into(), frames, samples }
}

fn places(stacks: Vec<Stack>, lines: Vec<Vec<u32>>) -> FunctionCosts {
    let samples = Samples { stacks, ..Samples::default() };
    let authors = EditablePackages::of(&samples.stacks);
    let cpu_ns_per_commit = Some(ValueWithInterval::exactly(1_000.0));
    let measured = MeasuredLoad { cpu_ns_per_commit, commits_of_halves: None };
    FunctionCosts::of(
        &LocatableSamples { samples, lines: SampledLines::of(lines), late: Vec::new() },
        &authors,
        measured,
    )
}

fn named<'a>(places: &'a FunctionCosts, name: &str) -> &'a CodePlace {
    places.functions.iter().find(|place| place.name == name).unwrap_or_else(|| panic!("{name}: {places:?}"))
}

/// A profile by innermost function gets this case wrong: it blames the signature library and the allocator, rather than
/// the function that uses them too often.
#[test]
fn helper_libraries_count_towards_their_caller() {
    let keys = format!("{LIBRARY}/keys.rs");
    let votes = format!("{LIBRARY}/votes.rs");
    let decode = ("decode", keys.as_str());
    let collect = ("collect", votes.as_str());
    let found = places(
        vec![
            stack(
                &[
                    ("curve25519_dalek::field::pow2k", ""),
                    ("ed25519_dalek::VerifyingKey::from_bytes", ""),
                    decode,
                    collect,
                ],
                70,
            ),
            stack(
                &[("malloc", ""), ("alloc", "/w/harness/load/src/resources/allocator.rs"), decode, collect],
                7,
            ),
            stack(&[("insert", "/rustc/1/library/alloc/src/vec/mod.rs"), collect], 3),
            stack(&[], 5),
            Stack {
                thread: "load".into(),
                frames: vec![frame("pace", "/w/harness/load/src/generator/pacer.rs")],
                samples: 15,
            },
        ],
        Vec::new(),
    );
    let of = |name: &str| {
        let place = named(&found, name);
        [&place.inclusive, &place.alone, &place.own].map(|cost| cost.samples)
    };
    assert_eq!(of("decode"), [77, 77, 7]);
    assert_eq!(of("collect"), [80, 3, 3]);
    assert_eq!(of("step"), [85, 5, 5]);
    assert_eq!(found.all.unwrap().samples, 85);
    assert!(found.functions.iter().all(|place| place.name != "main"), "it runs the benchmark too");
    let decode = named(&found, "decode");
    assert_eq!(
        (decode.krate.as_str(), decode.path.clone()),
        ("hotstuff_rs", vec!["step".into(), "collect".to_string()])
    );
    assert_eq!(decode.inclusive.share.value, 0.77);
    assert_eq!(decode.inclusive.ns_per_commit.unwrap().value, 770.0);
    assert_eq!(found.to_change()[0].name, "decode");
}

/// Two parts of a state are decoded whenever the state is requested, and other callers occasionally request one part.
/// Caching the whole state would save all of this.
#[test]
fn shared_callee_is_reported_at_its_common_caller() {
    let keys = format!("{LIBRARY}/keys.rs");
    let state = format!("{LIBRARY}/state.rs");
    let decode = ("decode", keys.as_str());
    let pow = ("curve25519_dalek::field::pow2k", "");
    let new = ("new_keys", state.as_str());
    let old = ("old_keys", state.as_str());
    let both = ("both", state.as_str());
    let tick = ("tick", keys.as_str());
    let receive = ("receive", keys.as_str());
    let found = |besides| {
        places(
            vec![
                stack(&[pow, decode, new, both, tick], 20),
                stack(&[pow, decode, old, both, tick], 20),
                stack(&[pow, decode, new, both, receive], 18),
                stack(&[pow, decode, old, both, receive], 19),
                stack(&[pow, decode, new, receive], 1),
                stack(&[both, receive], besides),
                stack(&[receive], 10),
            ],
            Vec::new(),
        )
    };
    let changed = found(1).to_change().remove(0);
    assert_eq!((changed.name.as_str(), changed.alone.samples), ("both", 78));
    assert_eq!(
        (changed.passes_on_to.as_deref(), &changed.work),
        (Some("decode"), &[(FunctionWork::Hashing, 1.0)].into())
    );
    assert_eq!(changed.path, ["step", "tick"]);
    assert_eq!(found(12).to_change()[0].name, "decode", "the one that asks does other things too");
}

#[test]
fn recursion_counts_once_and_forwarding_functions_are_detected() {
    let tree = format!("{LIBRARY}/tree.rs");
    let walk = ("walk", tree.as_str());
    let visit = ("visit", tree.as_str());
    let begin = ("begin", tree.as_str());
    let found = places(
        vec![
            stack(&[walk, visit, walk, visit, begin], 60),
            stack(&[walk, visit, begin], 39),
            stack(&[begin], 1),
        ],
        Vec::new(),
    );
    let samples: BTreeMap<&str, u64> =
        found.functions.iter().map(|place| (place.name.as_str(), place.inclusive.samples)).collect();
    assert_eq!(samples, [("begin", 100), ("step", 100), ("visit", 99), ("walk", 99)].into());
    let passes = |name: &str| named(&found, name).passes_on_to.clone();
    assert_eq!(passes("step").as_deref(), Some("begin"));
    assert_eq!(passes("begin").as_deref(), Some("visit"));
    assert_eq!(passes("visit").as_deref(), Some("walk"));
    assert_eq!(passes("walk"), None);
}

#[test]
fn a_closure_is_part_of_the_function_around_it_and_has_its_line() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("src")).unwrap();
    let file = folder.path().join("src/keys.rs");
    std::fs::write(
        &file,
        "use x;\n\nfn decode() {\n    all.iter().map(|key| {\n        parse(key)\n    });\n}\n",
    )
    .unwrap();
    let file = file.display().to_string();
    let map = ("map", "/rustc/1/library/core/src/iter/mod.rs");
    let found = places(
        vec![
            stack(&[("{closure#0}", &file), map, ("decode", &file)], 10),
            stack(&[("decode<u8>", &file)], 5),
        ],
        vec![vec![5, 1, 4], vec![6]],
    );
    let decode = named(&found, "decode");
    assert_eq!((decode.inclusive.samples, decode.line), (15, Some(3)));
    assert!(decode.place().ends_with("/src/keys.rs:3"), "{}", decode.place());
    // Without the source, a closure is attributed to its caller. A closure that the runtime calls is listed by itself.
    let nowhere = format!("{LIBRARY}/votes.rs");
    let found = places(
        vec![
            stack(&[("{closure#1}<u8>", &nowhere), map, ("collect", &nowhere)], 10),
            Stack { thread: "own".into(), frames: vec![frame("{async_fn#0}", &nowhere)], samples: 5 },
        ],
        Vec::new(),
    );
    assert_eq!(named(&found, "collect").own.samples, 10);
    assert_eq!(named(&found, "{async_fn#0}").own.samples, 5);
    assert_eq!(found.all.unwrap().samples, 15);
    // The adapter's source does not exist.
    assert_eq!(named(&found, "step").line, None);
}

#[test]
fn places_file_round_trips() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("places.json");
    let found = places(vec![stack(&[], 5)], Vec::new());
    found.write(&path).unwrap();
    assert_eq!(FunctionCosts::read(&path).unwrap(), found);
    assert_eq!(places(Vec::new(), Vec::new()), FunctionCosts::default());
}

#[test]
fn derived_clone_counts_towards_its_caller() {
    let votes = format!("{LIBRARY}/votes.rs");
    let derived = ("<hotstuff_rs::Vote as core::clone::Clone>::clone", votes.as_str());
    let found =
        places(vec![stack(&[("malloc", ""), derived, ("collect", &votes)], 8), stack(&[], 2)], Vec::new());
    let collect = named(&found, "collect");
    assert_eq!((collect.alone.samples, &collect.work), (8, &[(FunctionWork::Copies, 1.0)].into()));
    assert!(found.functions.iter().all(|place| !place.name.contains("clone")));
    assert_eq!(named(&found, "step").work, [(FunctionWork::Own, 1.0)].into());
}

#[test]
fn encoding_counts_towards_its_caller() {
    let log = format!("{LIBRARY}/log.rs");
    let encode = ("encode<hotstuff_rs::Vote>", log.as_str());
    let copy = ("__memmove_avx_unaligned_erms", "");
    let by_runtime = Stack { thread: "own".into(), frames: vec![frame(encode.0, encode.1)], samples: 3 };
    let found = places(vec![stack(&[copy, encode, ("append", &log)], 8), by_runtime], Vec::new());
    let append = named(&found, "append");
    assert_eq!((append.alone.samples, &append.work), (8, &[(FunctionWork::Encoding, 1.0)].into()));
    assert_eq!(named(&found, "encode").alone.samples, 3, "nobody else of the author's asked for it");
}

/// Both halves have about as many samples, but the second has only a third of the commits.
#[test]
fn higher_cost_in_the_second_half_is_growth() {
    let votes = format!("{LIBRARY}/votes.rs");
    let stacks = vec![stack(&[("scan", &votes)], 200), stack(&[("collect", &votes)], 150), stack(&[], 12)];
    let sampled = LocatableSamples {
        samples: Samples { stacks, ..Samples::default() },
        lines: SampledLines::default(),
        late: vec![130, 50, 6],
    };
    let measured = MeasuredLoad { cpu_ns_per_commit: None, commits_of_halves: Some([1_000, 500]) };
    let found = FunctionCosts::of(&sampled, &EditablePackages::default(), measured);
    let scan = named(&found, "scan").growth.unwrap();
    assert!(
        (scan.value - 130.0 / 70.0 * 2.0).abs() < 1e-9 && scan.lower > 2.5 && scan.upper < 5.0,
        "{scan:?}"
    );
    assert!((named(&found, "collect").growth.unwrap().value - 1.0).abs() < 1e-9);
    assert_eq!(named(&found, "step").growth, None, "too few samples");
}

#[test]
fn caused_events_are_counted_even_without_cpu_samples() {
    let votes = format!("{LIBRARY}/votes.rs");
    let found = places(vec![stack(&[("collect", &votes)], 10)], Vec::new());
    let seen = SeenCauses {
        of: CountedEvent::Messages,
        all: 4_000,
        stacks: vec![stack(&[("collect", &votes)], 300), stack(&[("announce", &votes)], 100)],
        lines: SampledLines::default(),
        looks: 400,
    };
    let found = found.with_causes(&[seen], &EditablePackages::default(), 1_000);
    let messages = |name: &str| named(&found, name).causes[&CountedEvent::Messages];
    let collect = messages("collect");
    let announce = messages("announce");
    assert!((collect.value - 3.0).abs() < 1e-9 && collect.lower < 2.9 && collect.upper > 3.1, "{collect:?}");
    assert!((announce.value - 1.0).abs() < 1e-9);
    assert_eq!(named(&found, "announce").alone.samples, 0);
    assert_eq!(found.to_change().len(), 1);
}

#[test]
fn second_profile_shows_growth_with_more_clients() {
    let votes = format!("{LIBRARY}/votes.rs");
    let with =
        |scan| places(vec![stack(&[("scan", &votes)], scan), stack(&[("collect", &votes)], 500)], Vec::new());
    let mut small = with(100);
    small.compare_with(Size::Clients, &with(500), 1.0);
    let growth = |name: &str| named(&small, name).growth_with[&Size::Clients];
    assert!((growth("scan").value - 3.0).abs() < 1e-9 && growth("scan").lower > 2.0, "{:?}", growth("scan"));
    assert!(growth("collect").upper < 1.0);
}

#[test]
fn cost_spread_over_callees_is_attributed_to_their_caller() {
    let file = format!("{LIBRARY}/votes.rs");
    let names: Vec<_> = (0..10).map(|index| format!("part_{index}")).collect();
    let below = |name: &String| stack(&[(name, &file), ("collect", &file), ("on_vote", &file)], 4);
    let found = places(names.iter().map(below).chain([stack(&[], 60)]).collect(), Vec::new());
    let spread = found.with_spread_cost(0.05);
    assert_eq!(
        spread.iter().map(|one| (one.name.as_str(), one.alone.samples)).collect::<Vec<_>>(),
        [("collect", 40)]
    );
}

#[test]
fn client_code_is_not_attributed_to_the_author() {
    let tracker = ("answer", "/w/harness/load/src/generator/tracker.rs");
    let client = ("complete", "/w/protocols/consensus-bench-protocol/src/client/mod.rs");
    let found = places(vec![stack(&[tracker], 30), stack(&[client], 20), stack(&[], 50)], Vec::new());
    assert_eq!((found.all.unwrap().samples, named(&found, "step").alone.samples), (50, 50));
}

#[test]
fn each_line_has_its_own_work_and_allocations() {
    let votes = format!("{LIBRARY}/votes.rs");
    let collect = ("collect", votes.as_str());
    let clone = ("clone<u64>", "/rustc/1/library/alloc/src/vec/mod.rs");
    let cloning = stack(&[("malloc", ""), clone, collect], 6);
    let freeing = stack(&[("cfree", ""), collect], 3);
    let found = places(
        vec![cloning.clone(), freeing, stack(&[clone, collect], 2)],
        vec![vec![0, 1, 14], vec![0, 20], vec![1, 12]],
    );
    let seen = SeenCauses {
        of: CountedEvent::Allocations,
        all: 600,
        stacks: vec![cloning],
        lines: SampledLines::of(vec![vec![0, 1, 14]]),
        looks: 6,
    };
    let authors = EditablePackages::default();
    let mut found = found.with_causes(std::slice::from_ref(&seen), &authors, 100);
    found.add_blocks(&seen, &authors, 2, |line| &mut line.temporary);
    let cost = |line, work, samples| LineCost { line, work: [(work, samples)].into(), ..LineCost::default() };
    assert_eq!(
        named(&found, "collect").lines,
        [
            cost(12, FunctionWork::Copies, 2),
            LineCost {
                copies_to_heap: true,
                allocations: 6.0,
                temporary: 3.0,
                ..cost(14, FunctionWork::Copies, 6)
            },
            cost(20, FunctionWork::Freeing, 3),
        ]
    );
}
