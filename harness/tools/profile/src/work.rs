//! Classifies the work that a function's callees do for it, such as copying, allocating, encoding or hashing. Work
//! that looks alike at the top of a stack is classified by its callers: the allocator also frees, and `memcpy` also
//! moves values and the contents of a growing collection.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::names::short_name;
use super::rules::kind_of;
use super::{Frame, Origin, WorkCategory};

/// A kind of work on which a function spends CPU time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "Work")]
pub enum FunctionWork {
    /// The function's own instructions, including small helpers of the standard library.
    Own,
    /// Cloning values and copying slices, including allocations for the copies.
    Copies,
    /// Moving large values, or the elements within a collection.
    Moves,
    /// Other heap allocations.
    Allocation,
    /// Enlarging a collection, which includes moving its contents.
    Growth,
    /// Dropping values and freeing their memory.
    Freeing,
    /// Serializing and parsing messages and records.
    Encoding,
    /// Hashes, checksums and signatures.
    Hashing,
    /// Finding and changing entries of maps, sets and trees.
    Lookups,
    /// Locks, channels, and waking other tasks.
    Waking,
    /// Logs and files.
    Storage,
    /// Sockets and links.
    Network,
}

/// The functions that make copies, by the last segment of their names.
const COPY_FUNCTIONS: [&str; 7] =
    ["clone", "clone_from", "cloned", "to_vec", "to_owned", "extend_from_slice", "copy_from_slice"];
/// The functions with which the standard library enlarges a collection.
const GROWTH_FUNCTIONS: [&str; 7] = [
    "finish_grow",
    "grow",
    "grow_amortized",
    "grow_exact",
    "grow_one",
    "handle_capacity_increase",
    "reserve_rehash",
];
/// The functions that drop a value, by the version of the compiler.
const DROP_FUNCTIONS: [&str; 2] = ["drop_in_place", "drop_glue"];
/// The trait methods that are usually derived.
const DERIVED_METHODS: [&str; 10] =
    ["clone", "clone_from", "eq", "ne", "cmp", "partial_cmp", "fmt", "default", "serialize", "deserialize"];
/// The methods of the visitors that serde derives.
const DERIVED_VISITORS: [&str; 5] =
    ["visit_seq", "visit_enum", "visit_map", "visit_newtype_struct", "visit_u64"];
/// Functions that turn values into bytes.
const ENCODER_FUNCTIONS: [&str; 3] = ["encode", "encoded_len", "encode_to_vec"];
/// The modules of the standard library that implement maps and sets.
const LOOKUP_MODULES: [&str; 4] =
    ["src/collections/btree/", "src/collections/hash/", "hashbrown", "src/raw/"];
const LOCK_MODULES: [&str; 6] =
    ["src/sync/", "src/sys/sync/", "futex", "pthread_mutex", "parking_lot", "lock_api"];

/// Returns whether one of the author's functions is a mere helper, such as a derived `clone`, so that its caller is the
/// code to change. Only the method's name is checked, because inlined functions lack the trait in their names.
pub(super) fn is_derived_method(frame: &Frame) -> bool {
    let name = last_segment(frame);
    DERIVED_METHODS.contains(&name.as_str()) || DERIVED_VISITORS.contains(&name.as_str())
}

/// Returns whether a function turns a value into bytes. Its caller decides how often that happens.
pub(super) fn is_encoder(frame: &Frame) -> bool {
    ENCODER_FUNCTIONS.contains(&last_segment(frame).as_str())
}

/// Returns whether a function clones or drops a value.
pub(super) fn clones_or_drops(frame: &Frame) -> bool {
    ["clone", "drop_in_place"]
        .iter()
        .any(|name| frame.function.contains(name) && last_segment(frame) == *name)
}

fn last_segment(frame: &Frame) -> String {
    let short = short_name(&frame.function);
    short.rsplit("::").next().unwrap_or_default().into()
}

/// Classifies the work in a function's callees, which are given innermost first.
pub(super) fn classify_callees(frames: &[Frame]) -> FunctionWork {
    if frames.iter().any(is_encoder) {
        return FunctionWork::Encoding;
    }
    let heap = heap_work(frames);
    if let Some(work @ (FunctionWork::Freeing | FunctionWork::Growth)) = heap {
        return work;
    }
    if frames.iter().any(|frame| is_named(frame, &GROWTH_FUNCTIONS) && Origin::of(frame).is_standard()) {
        // An empty collection gets its first block through the same functions.
        return heap.unwrap_or(FunctionWork::Growth);
    }
    if is_copying(frames) {
        return FunctionWork::Copies;
    }
    let kind = frames.iter().find_map(|frame| kind_of(frame, Origin::of(frame)));
    match kind {
        Some(WorkCategory::Allocation) => FunctionWork::Allocation,
        Some(WorkCategory::Runtime) => FunctionWork::Waking,
        _ if is_in(frames, &LOCK_MODULES) => FunctionWork::Waking,
        _ if frames.iter().any(|frame| is_named(frame, &DROP_FUNCTIONS)) => FunctionWork::Freeing,
        Some(WorkCategory::Encoding) => FunctionWork::Encoding,
        Some(WorkCategory::Storage) => FunctionWork::Storage,
        Some(WorkCategory::Network) => FunctionWork::Network,
        // Maps hash their keys.
        _ if is_in(frames, &LOOKUP_MODULES) => FunctionWork::Lookups,
        Some(WorkCategory::HashingAndCrypto) => FunctionWork::Hashing,
        _ if frames.first().is_some_and(is_memmove) => FunctionWork::Moves,
        _ => FunctionWork::Own,
    }
}

/// Returns what the allocator does on a stack, or `None` if the stack is not in the allocator. The outermost name
/// decides, because `realloc` allocates and frees, and `malloc` tidies up freed blocks.
pub(super) fn heap_work(frames: &[Frame]) -> Option<FunctionWork> {
    let in_allocator =
        frames.iter().filter(|frame| kind_of(frame, Origin::of(frame)) == Some(WorkCategory::Allocation));
    in_allocator.rev().find_map(|frame| match last_segment(frame) {
        name if ["dealloc", "free", "shrink"].iter().any(|part| name.contains(part)) => {
            Some(FunctionWork::Freeing)
        }
        name if name.contains("realloc") => Some(FunctionWork::Growth),
        name if name.contains("alloc") => Some(FunctionWork::Allocation),
        _ => None,
    })
}

/// Returns whether the caller of these frames has asked for a copy. It has not if a library makes the copy for its
/// own work, as a hash function does for its buffer, or if it only clones a handle to shared data.
fn is_copying(frames: &[Frame]) -> bool {
    for frame in frames.iter().rev() {
        let origin = Origin::of(frame);
        if is_named(frame, &COPY_FUNCTIONS) {
            return !is_shared_handle(frame, origin);
        }
        if !matches!(kind_of(frame, origin), None | Some(WorkCategory::ProtocolLogic | WorkCategory::Harness))
        {
            return false;
        }
    }
    false
}

/// Returns whether a function clones an `Arc`, an `Rc` or a `Bytes`.
fn is_shared_handle(frame: &Frame, origin: Origin<'_>) -> bool {
    let is_handle = origin.krate == "bytes"
        || origin.krate == "alloc" && ["src/sync.rs", "src/rc.rs"].contains(&origin.file);
    is_handle && is_named(frame, &["clone"])
}

fn is_named(frame: &Frame, names: &[&str]) -> bool {
    names.iter().any(|name| frame.function.contains(name)) && names.contains(&last_segment(frame).as_str())
}

/// Returns whether a frame is in one of these crates, or modules of the standard library. Atomics share a folder's
/// name with the locks, and are left out.
fn is_in(frames: &[Frame], parts: &[&str]) -> bool {
    frames.iter().filter(|frame| !frame.file.ends_with("src/sync/atomic.rs")).any(|frame| {
        let origin = Origin::of(frame);
        let is_standard = origin.is_standard() || origin.krate.is_empty();
        // A function's type parameters say nothing about its work.
        let name = frame.function.split('<').find(|part| !part.is_empty()).unwrap_or_default();
        parts.iter().any(|part| {
            is_standard && frame.file.contains(part) || name.contains(part) || origin.krate == *part
        })
    })
}

fn is_memmove(frame: &Frame) -> bool {
    ["memcpy", "memmove"].iter().any(|name| frame.function.trim_start_matches('_').starts_with(name))
}

/// Converts counts to shares of their total.
pub(super) fn to_shares(counts: &BTreeMap<FunctionWork, u64>) -> BTreeMap<FunctionWork, f64> {
    let total: u64 = counts.values().sum();
    counts.iter().map(|(work, count)| (*work, *count as f64 / total.max(1) as f64)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classify(frames: &[(&str, &str)]) -> FunctionWork {
        let frame =
            |(function, file): &(&str, &str)| Frame { function: (*function).into(), file: (*file).into() };
        classify_callees(&frames.iter().map(frame).collect::<Vec<_>>())
    }

    #[test]
    fn work_is_classified_by_the_callees() {
        let sip = ("write", "/rustc/1/library/core/src/hash/sip.rs");
        for (frames, expected) in [
            (vec![], FunctionWork::Own),
            (vec![("next", "/rustc/1/library/core/src/slice/iter.rs")], FunctionWork::Own),
            (vec![("__memmove_avx_unaligned_erms", "")], FunctionWork::Moves),
            (
                vec![
                    ("malloc", ""),
                    (
                        "<alloc::vec::Vec<T> as core::clone::Clone>::clone",
                        "/rustc/1/library/alloc/src/vec/mod.rs",
                    ),
                ],
                FunctionWork::Copies,
            ),
            (
                vec![("malloc", ""), ("push", "/rustc/1/library/alloc/src/vec/mod.rs")],
                FunctionWork::Allocation,
            ),
            (vec![sip, ("get", "/rust/deps/hashbrown-0.16.1/src/map.rs")], FunctionWork::Lookups),
            (
                vec![("push_back", "/rustc/1/library/alloc/src/collections/vec_deque/mod.rs")],
                FunctionWork::Own,
            ),
            (vec![sip], FunctionWork::Hashing),
            (vec![("sha2::compress", "")], FunctionWork::Hashing),
            (vec![("lock", "/rustc/1/library/std/src/sync/poison/mutex.rs")], FunctionWork::Waking),
            (
                vec![("wake_by_ref", "/c/registry/src/i/tokio-1.54.1/src/runtime/task/waker.rs")],
                FunctionWork::Waking,
            ),
            (vec![("insert", "/rustc/1/library/alloc/src/collections/btree/map.rs")], FunctionWork::Lookups),
            (vec![("write_to", "/c/registry/src/i/protobuf-2.28.0/src/stream.rs")], FunctionWork::Encoding),
        ] {
            assert_eq!(classify(&frames), expected, "{frames:?}");
        }
    }

    #[test]
    fn freeing_is_not_allocating_and_growing_is_not_copying() {
        let memmove = ("__memmove_avx_unaligned_erms", "");
        let malloc = ("malloc", "");
        let grow = ("grow_one<u8>", "/rustc/1/library/alloc/src/raw_vec/mod.rs");
        let vec = "/rustc/1/library/alloc/src/vec/mod.rs";
        let deque = "/rustc/1/library/alloc/src/collections/vec_deque/mod.rs";
        let drop = ("drop_in_place<hashbrown::HashMap<u8, u8>>", "/rustc/1/library/core/src/ptr/mod.rs");
        let atomic = ("fetch_add", "/rustc/1/library/core/src/sync/atomic.rs");
        for (frames, expected) in [
            (vec![("_int_free", ""), ("cfree", ""), drop, ("truncate", vec)], FunctionWork::Freeing),
            (vec![drop, ("truncate", vec)], FunctionWork::Freeing),
            (vec![("_int_free", ""), malloc], FunctionWork::Allocation),
            (vec![memmove, ("handle_capacity_increase", deque), ("push_back", deque)], FunctionWork::Growth),
            (vec![memmove, ("realloc", ""), grow, ("extend_from_slice", vec)], FunctionWork::Growth),
            (vec![malloc, ("realloc", ""), grow], FunctionWork::Growth),
            (vec![malloc, grow, ("push", vec)], FunctionWork::Allocation),
            (vec![memmove, ("extend_from_slice", vec)], FunctionWork::Copies),
            (vec![memmove, ("remove", vec)], FunctionWork::Moves),
            (vec![memmove, ("copy_from_slice", vec), ("blake3::Hasher::update", "")], FunctionWork::Hashing),
            (vec![atomic, ("clone<u8>", "/rustc/1/library/alloc/src/sync.rs")], FunctionWork::Own),
            (vec![atomic, ("bytes::Bytes::clone", ""), ("to_vec", vec)], FunctionWork::Copies),
        ] {
            assert_eq!(classify(&frames), expected, "{frames:?}");
        }
    }

    #[test]
    fn derived_trait_methods_are_helpers() {
        for (name, expected) in [
            ("<raft::Message as core::clone::Clone>::clone", true),
            ("<raft::Message as core::cmp::PartialEq>::eq", true),
            ("clone<protocol_omnipaxos::messages::Proposal>", true),
            ("<raft::Message as raft::Step>::step", false),
            ("raft::Message::clone_all", false),
        ] {
            assert_eq!(
                is_derived_method(&Frame { function: name.into(), file: String::new() }),
                expected,
                "{name}"
            );
        }
    }
}
