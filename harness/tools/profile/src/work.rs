//! Classifies the work that a function's callees do for it, such as copying, allocating, encoding or hashing. This
//! suggests what kind of change would help.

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
    /// Copying values and bytes, including allocations for the copies.
    Copies,
    /// Other heap allocations.
    Allocation,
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
const COPY_FUNCTIONS: [&str; 9] = [
    "clone",
    "clone_from",
    "cloned",
    "to_vec",
    "to_owned",
    "extend_from_slice",
    "copy_from_slice",
    "memcpy",
    "memmove",
];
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
    if frames.iter().any(is_copy_function) {
        return FunctionWork::Copies;
    }
    let is_in = |parts: &[&str]| {
        frames.iter().any(|frame| {
            let is_standard = Origin::of(frame).is_standard() || Origin::of(frame).krate.is_empty();
            parts.iter().any(|part| {
                (is_standard && frame.file.contains(part))
                    || frame.function.contains(part)
                    || Origin::of(frame).krate == *part
            })
        })
    };
    let kind = frames.iter().find_map(|frame| kind_of(frame, Origin::of(frame)));
    match kind {
        Some(WorkCategory::Allocation) => FunctionWork::Allocation,
        Some(WorkCategory::Encoding) => FunctionWork::Encoding,
        // Maps hash their keys.
        Some(WorkCategory::HashingAndCrypto) if is_in(&LOOKUP_MODULES) => FunctionWork::Lookups,
        Some(WorkCategory::HashingAndCrypto) => FunctionWork::Hashing,
        Some(WorkCategory::Runtime) => FunctionWork::Waking,
        Some(WorkCategory::Storage) => FunctionWork::Storage,
        Some(WorkCategory::Network) => FunctionWork::Network,
        _ if is_in(&LOCK_MODULES) => FunctionWork::Waking,
        _ if is_in(&LOOKUP_MODULES) => FunctionWork::Lookups,
        _ => FunctionWork::Own,
    }
}

fn is_copy_function(frame: &Frame) -> bool {
    let name = frame.function.as_str();
    if name.starts_with("__mem") {
        return name.starts_with("__memcpy") || name.starts_with("__memmove");
    }
    COPY_FUNCTIONS.contains(&last_segment(frame).as_str())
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
            (vec![("__memmove_avx_unaligned_erms", "")], FunctionWork::Copies),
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
