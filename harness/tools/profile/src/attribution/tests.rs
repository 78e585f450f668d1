//! Tests with literal stacks like those that sampling a protocol yields, innermost frame first.

use super::super::Frame;
use super::*;

const REGISTRY: &str = "/c/registry/src/index-1";
const STD: &str = "/rustc/1/library";
const PROTOCOLS: &str = "/w/protocols";

fn frames(of: &[(&str, &str)]) -> Vec<Frame> {
    of.iter()
        .map(|(function, file)| Frame { function: function.to_string(), file: file.to_string() })
        .collect()
}

fn stack(of: &[(&str, &str)], samples: u64) -> Stack {
    Stack { thread: "cluster".into(), frames: frames(of), samples }
}

/// Returns a replica's stack: `inner`, followed by the driver and the runtime's task.
fn in_a_replica(inner: &[(&str, String)]) -> Stack {
    let outer = [
        ("Driver::run", format!("{PROTOCOLS}/consensus-bench-protocol/src/replica_cluster/driver.rs")),
        ("block_on", format!("{REGISTRY}/tokio-1.54.1/src/runtime/scheduler/current_thread/mod.rs")),
        ("start", format!("{STD}/std/src/thread/mod.rs")),
        ("clone3", String::new()),
    ];
    let all: Vec<(&str, &str)> =
        inner.iter().chain(&outer).map(|(name, file)| (*name, file.as_str())).collect();
    stack(&all, 1)
}

fn owner_of(stack: &Stack) -> (WorkCategory, String, String) {
    let StackOwner { kind, krate, function } = attribute_stack(stack);
    (kind, krate, function)
}

fn expected_owner(kind: WorkCategory, krate: &str, function: &str) -> (WorkCategory, String, String) {
    (kind, krate.into(), function.into())
}

#[test]
fn a_lock_belongs_to_the_function_that_takes_it() {
    let lock = ("lock", format!("{STD}/std/src/sync/poison/mutex.rs"));
    let locked = ("locked", format!("{PROTOCOLS}/consensus-bench-protocol/src/lock.rs"));
    let log = ("log", format!("{PROTOCOLS}/protocol-omnipaxos/src/storage.rs"));
    assert_eq!(
        owner_of(&in_a_replica(&[lock, locked, log])),
        expected_owner(WorkCategory::Storage, "protocol-omnipaxos", "protocol-omnipaxos/src/storage.rs: log")
    );
}

#[test]
fn the_innermost_function_that_is_known_decides_the_kind() {
    let raft = ("step", format!("{REGISTRY}/raft-0.7.0/src/raft.rs"));
    let adapter = ("Replica::step", format!("{PROTOCOLS}/protocol-raft-rs/src/lib.rs"));
    let copied = ("__memmove_avx_unaligned_erms", String::new());
    let encoder = ("write_to", format!("{REGISTRY}/protobuf-2.28.0/src/stream.rs"));
    let grown = ("realloc", String::new());
    let vec = ("push", format!("{STD}/alloc/src/vec/mod.rs"));

    let logic = in_a_replica(&[raft.clone(), adapter.clone()]);
    assert_eq!(
        owner_of(&logic),
        expected_owner(WorkCategory::ProtocolLogic, "raft", "raft/src/raft.rs: step")
    );
    let encoding = in_a_replica(&[copied.clone(), encoder.clone(), raft.clone()]);
    assert_eq!(
        owner_of(&encoding),
        expected_owner(WorkCategory::Encoding, "protobuf", "protobuf/src/stream.rs: write_to")
    );
    // Allocation is its own kind of work, but it is attributed to the caller, which could change it.
    let allocation = in_a_replica(&[copied, grown, vec, encoder, raft]);
    assert_eq!(
        owner_of(&allocation),
        expected_owner(WorkCategory::Allocation, "protobuf", "protobuf/src/stream.rs: write_to")
    );
    assert_eq!(
        owner_of(&in_a_replica(&[])),
        expected_owner(
            WorkCategory::Harness,
            "protocol-core",
            "protocol-core/src/replica_cluster/driver.rs: Driver::run"
        )
    );
}

#[test]
fn crate_from_a_function_name_matches_its_package() {
    let deliver = stack(&[("protocol_core::applied::Applied::deliver", "")], 1);
    assert_eq!(
        owner_of(&deliver),
        expected_owner(WorkCategory::Harness, "protocol-core", "protocol_core::applied::Applied::deliver")
    );
}

#[test]
fn counting_allocator_is_attributed_to_its_caller() {
    let counted = [
        ("malloc", String::new()),
        ("CountingAllocator::alloc", "/w/harness/load/src/resources/allocator.rs".into()),
        ("alloc", format!("{STD}/alloc/src/alloc.rs")),
        ("Entry::clone", format!("{REGISTRY}/raft-proto-0.7.0/src/protos.rs")),
    ];
    assert_eq!(
        owner_of(&in_a_replica(&counted)),
        expected_owner(WorkCategory::Allocation, "raft-proto", "raft-proto/src/protos.rs: Entry::clone")
    );
}

#[test]
fn hashing_inside_of_a_map_counts_as_hashing_of_its_owner() {
    let hashed = [
        ("c_rounds", format!("{STD}/core/src/hash/sip.rs")),
        ("make_hash", "/rust/deps/hashbrown-0.16.1/src/map.rs".to_string()),
        ("Log::entry", format!("{PROTOCOLS}/protocol-pbft/src/log.rs")),
    ];
    assert_eq!(
        owner_of(&in_a_replica(&hashed)),
        expected_owner(
            WorkCategory::HashingAndCrypto,
            "protocol-pbft",
            "protocol-pbft/src/log.rs: Log::entry"
        )
    );
}

#[test]
fn unlisted_library_takes_its_callers_kind_unless_polled_directly() {
    let bytes = ("slice", format!("{REGISTRY}/bytes-1.11.0/src/bytes.rs"));
    let adapter = ("take", format!("{PROTOCOLS}/protocol-swim/src/updates.rs"));
    let called = in_a_replica(&[bytes.clone(), adapter]);
    let slice = "bytes/src/bytes.rs: slice";
    assert_eq!(owner_of(&called), expected_owner(WorkCategory::ProtocolLogic, "bytes", slice));
    // The driver calls libraries itself, whereas a runtime only polls the tasks that it is given.
    let driver = in_a_replica(std::slice::from_ref(&bytes));
    assert_eq!(owner_of(&driver), expected_owner(WorkCategory::Harness, "bytes", slice));
    let poll = ("poll", format!("{REGISTRY}/tokio-1.54.1/src/runtime/task/core.rs"));
    let polled = in_a_replica(&[bytes, poll]);
    assert_eq!(owner_of(&polled), expected_owner(WorkCategory::Unknown, "bytes", slice));
}

#[test]
fn a_stack_without_names_is_unknown_and_says_so() {
    assert_eq!(owner_of(&stack(&[], 1)), expected_owner(WorkCategory::Unknown, NO_CRATE, NO_CRATE));
    assert_eq!(
        owner_of(&stack(&[("", ""), ("clone3", "")], 1)),
        expected_owner(WorkCategory::Unknown, NO_CRATE, "clone3")
    );
}

fn samples() -> Samples {
    let busy = (REGISTRY.to_string() + "/blake3-1.8.7/src/lib.rs", 30);
    let idle = (REGISTRY.to_string() + "/tokio-1.54.1/src/runtime/park.rs", 10);
    let of = |(file, samples): &(String, u64)| stack(&[("f", file)], *samples);
    Samples {
        stacks: [busy, idle].iter().map(of).collect(),
        asked_per_s: 997.0,
        cpu_s: Some(0.16),
        wall_s: 0.2,
        ..Samples::default()
    }
}

#[test]
fn shares_add_up_and_scale_to_cpu_per_commit() {
    let cpu = ValueWithInterval { value: 4_000.0, lower: 3_900.0, upper: 4_100.0 };
    let attribution = attribute(&samples(), ProfiledWorkload::default(), Some(cpu));
    assert_eq!(attribution.kinds.len(), WorkCategory::ALL.len());
    assert_eq!(attribution.kinds.iter().map(|kind| kind.samples).sum::<u64>(), 40);
    assert_eq!(attribution.crates.iter().map(|one| one.share).sum::<f64>(), 1.0);
    let crypto = &attribution.kinds[0];
    assert_eq!((crypto.of, crypto.samples, crypto.share), (WorkCategory::HashingAndCrypto, 30, 0.75));
    let (lower, upper) = wilson_interval(30, 40);
    assert_eq!((crypto.lower, crypto.upper), (lower, upper));
    let ns = crypto.ns_per_commit.unwrap();
    assert_eq!(ns.value, 3_000.0);
    // The error is 4 µs times that of the share, plus a small part for the error of the 4 µs.
    assert!((ns.lower - (3_000.0 - (4_000.0 * (0.75 - lower)).hypot(75.0))).abs() < 1e-9);
    assert!(attribution.kind(WorkCategory::Storage).unwrap().upper < 0.1);
    // 40 samples in 0.16 CPU seconds mean a tick of 250 Hz, which is below the requested rate.
    assert_eq!(attribution.sampling.per_cpu_s, Some(250.0));
    assert!(attribution.sampling.capped);
    assert_eq!(attribution.threads[0].of, "cluster");
}

#[test]
fn differences_are_as_uncertain_as_both_sides() {
    let a = ValueWithInterval { value: 5.0, lower: 2.0, upper: 6.0 };
    let b = ValueWithInterval { value: 1.0, lower: 0.5, upper: 5.0 };
    let less = a.minus(b);
    assert_eq!((less.value, less.lower, less.upper), (4.0, 4.0 - 5.0, 4.0 + 1.0_f64.hypot(0.5)));
    assert_eq!(
        ValueWithInterval::exactly(2.0).times(ValueWithInterval::exactly(3.0)),
        ValueWithInterval::exactly(6.0)
    );
}

#[test]
fn profile_round_trips_and_errors_are_one_line() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("profile.json");
    let attribution = attribute(&samples(), ProfiledWorkload::default(), None);
    let json = serde_json::to_string(&attribution).unwrap();
    std::fs::write(&path, &json).unwrap();
    assert_eq!(Attribution::read(&path).unwrap(), attribution);
    for (from, to, expected) in [
        ("\"schema_version\":1", "\"schema_version\":9", "written by a later version (schema 9"),
        (
            "\"share\":0.75",
            "\"share\":7.5",
            "invalid profile: `hashing and crypto`: a share outside of 0 to 1",
        ),
        ("\"hashing_and_crypto\"", "\"lunch\"", "invalid profile: unknown variant `lunch`"),
    ] {
        assert!(json.contains(from), "{from}");
        std::fs::write(&path, json.replace(from, to)).unwrap();
        let error = Attribution::read(&path).unwrap_err().to_string();
        assert!(error.contains(expected) && error.lines().count() == 1, "{error}");
    }
}

#[test]
fn third_party_library_is_protocol_logic_despite_inlined_adapter() {
    let outer = ("protocol_core::replica_cluster::driver::Driver<R>::run", String::new());
    let library = ("minbft::Usig::process", String::new());
    let copied = ("bytes::Bytes::slice", String::new());
    let named = |inner: &[(&str, String)]| {
        let all: Vec<(&str, &str)> =
            inner.iter().chain([&outer]).map(|(name, file)| (*name, file.as_str())).collect();
        owner_of(&stack(&all, 1)).0
    };
    assert_eq!(named(std::slice::from_ref(&library)), WorkCategory::ProtocolLogic);
    assert_eq!(named(&[copied.clone(), library.clone()]), WorkCategory::ProtocolLogic);
    assert_eq!(
        named(&[("blake2::Blake2b::finalize", String::new()), library]),
        WorkCategory::HashingAndCrypto
    );
    assert_eq!(named(&[copied]), WorkCategory::Harness);
    assert_eq!(named(&[]), WorkCategory::Harness);
}

#[test]
fn a_clone_of_a_message_is_no_encoding() {
    let kind = |inner: &str| {
        let frames =
            [inner, "raft::raft::step"].map(|name| Frame { function: name.into(), file: String::new() });
        attribute_stack(&Stack { thread: String::new(), frames: frames.into(), samples: 1 }).kind
    };
    assert_eq!(kind("<raft_proto::Entry as core::clone::Clone>::clone"), WorkCategory::ProtocolLogic);
    assert_eq!(kind("<raft_proto::Entry as protobuf::Message>::compute_size"), WorkCategory::Encoding);
}
