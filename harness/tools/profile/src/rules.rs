//! Classifies functions by their kind of work, with one table in which the first matching rule applies.
//!
//! The standard library and libraries outside the table are attributed to their caller, so they need no rule. A
//! workspace package outside the table is assumed to be under test, and its work counts as protocol logic.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Frame, Origin};

/// A kind of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "Kind")]
pub enum WorkCategory {
    /// The protocol itself: the library under test and its adapter.
    ProtocolLogic,
    /// Serializing and parsing messages and records.
    Encoding,
    /// Hashes, checksums, authentication codes, signatures.
    HashingAndCrypto,
    /// Allocating and freeing heap memory.
    Allocation,
    /// Links between replicas.
    Network,
    /// Logs of replicas, in memory or on disk.
    Storage,
    /// Tasks, channels and timers.
    Runtime,
    /// The benchmark: load, clients, the driver, the application that is replicated, recording.
    Harness,
    /// Work that no rule matches.
    Unknown,
}

impl WorkCategory {
    /// All kinds.
    pub const ALL: [WorkCategory; 9] = [
        WorkCategory::ProtocolLogic,
        WorkCategory::Encoding,
        WorkCategory::HashingAndCrypto,
        WorkCategory::Allocation,
        WorkCategory::Network,
        WorkCategory::Storage,
        WorkCategory::Runtime,
        WorkCategory::Harness,
        WorkCategory::Unknown,
    ];

    /// Returns the name used in tables.
    pub fn name(self) -> &'static str {
        match self {
            WorkCategory::ProtocolLogic => "protocol logic",
            WorkCategory::Encoding => "encoding",
            WorkCategory::HashingAndCrypto => "hashing and crypto",
            WorkCategory::Allocation => "allocation",
            WorkCategory::Network => "network",
            WorkCategory::Storage => "storage",
            WorkCategory::Runtime => "runtime",
            WorkCategory::Harness => "harness itself",
            WorkCategory::Unknown => "unknown",
        }
    }
}

/// A row of the table. A pattern is a whole name, or a prefix followed by `*`. An empty list matches everything.
struct Rule {
    kind: WorkCategory,
    crates: &'static [&'static str],
    files: &'static [&'static str],
    functions: &'static [&'static str],
}

/// Returns a rule for every function in these crates.
const fn crates(kind: WorkCategory, crates: &'static [&'static str]) -> Rule {
    Rule { kind, crates, files: &[], functions: &[] }
}

/// Returns a rule for these files in these crates.
const fn files(kind: WorkCategory, crates: &'static [&'static str], files: &'static [&'static str]) -> Rule {
    Rule { kind, crates, files, functions: &[] }
}

/// Returns a rule for functions from the C library, the compiler or assembly, which have a name but no crate.
const fn functions(kind: WorkCategory, functions: &'static [&'static str]) -> Rule {
    Rule { kind, crates: &[""], files: &[], functions }
}

#[rustfmt::skip]
const RULES: &[Rule] = &[
    // The heap.
    functions(WorkCategory::Allocation, &[
        "malloc", "malloc_consolidate", "calloc", "realloc", "reallocarray", "free", "cfree", "aligned_alloc",
        "posix_memalign", "memalign", "_int_malloc", "_int_free*", "_int_realloc", "_int_memalign",
        "unlink_chunk*", "sysmalloc*", "systrim*", "tcache_*", "brk", "sbrk", "default_morecore",
        "__rust_alloc*", "__rust_dealloc", "__rust_realloc", "__rdl_*", "__rg_*",
    ]),
    // These shims have the source file of the binary that chose the allocator.
    Rule { kind: WorkCategory::Allocation, crates: &[], files: &[], functions: &["__rustc::__r*", "__rust_alloc*", "__rust_dealloc", "__rust_realloc"] },
    files(WorkCategory::Allocation, &["alloc"], &["src/alloc.rs"]),
    files(WorkCategory::Allocation, &["std"], &["src/alloc.rs", "src/sys/alloc/*"]),
    // Stored programs and profiles have the allocator in the second crate.
    files(WorkCategory::Allocation, &["consensus-bench-common", "consensus-bench-load"], &["src/resources/allocator.rs"]),
    crates(WorkCategory::Allocation, &["dhat"]),

    // Hashes and cryptography.
    functions(WorkCategory::HashingAndCrypto, &["blake3_*", "_blake3_*", "sha256_*", "sha512_*"]),
    files(WorkCategory::HashingAndCrypto, &["core", "std"], &["src/hash/*"]),
    files(WorkCategory::HashingAndCrypto, &["protocol-pbft"], &["src/authenticator/*"]),
    files(WorkCategory::HashingAndCrypto, &["protocol-tendermint"], &["src/keys.rs", "src/signature.rs"]),
    crates(WorkCategory::HashingAndCrypto, &[
        "aes", "aes-gcm", "ahash", "blake2", "blake2b_simd", "blake3", "blst", "bls12_381", "chacha20",
        "chacha20poly1305", "crc32fast", "crypto-bigint", "curve25519-dalek", "digest", "ecdsa", "ed25519",
        "ed25519-dalek", "elliptic-curve", "foldhash", "fxhash", "hmac", "k256", "keccak", "merlin", "p256", "poly1305",
        "rapidhash", "ring", "rsa", "rustc-hash", "secp256k1", "secp256k1-sys", "sha1", "sha2", "sha3", "siphasher",
        "tiny-keccak", "twox-hash", "xxhash-rust",
    ]),

    // Serialization.
    files(WorkCategory::Encoding, &["protocol-core"], &["src/wire.rs"]),
    files(WorkCategory::Encoding, &["protocol-*"], &["src/codec.rs", "src/encoding.rs", "src/messages.rs", "src/packet.rs"]),
    crates(WorkCategory::Encoding, &[
        "base64", "bincode", "bincode-*", "borsh", "ciborium", "cobs", "postcard", "prost", "protobuf", "raft-proto", "rkyv",
        "rmp", "rmp-serde", "serde", "serde_core", "serde_json",
    ]),

    // Logs.
    functions(WorkCategory::Storage, &["fdatasync", "fsync", "pread64", "preadv", "pwrite64", "pwritev", "ftruncate64"]),
    files(WorkCategory::Storage, &["std"], &["src/fs.rs", "src/sys/fs/*"]),
    files(WorkCategory::Storage, &["protocol-*"], &["src/storage.rs", "src/storage/*", "src/log_store.rs"]),

    // Links.
    functions(WorkCategory::Network, &["send", "sendto", "sendmsg", "sendmmsg", "recv", "recvfrom", "recvmsg", "recvmmsg"]),
    files(WorkCategory::Network, &["std"], &["src/net/*", "src/sys/net/*"]),
    files(WorkCategory::Network, &["mio", "tokio"], &["src/net/*"]),
    files(WorkCategory::Network, &["tokio-util"], &["src/codec/*"]),
    files(WorkCategory::Network, &["protocol-*"], &["src/network.rs", "src/network/*", "src/append_stream.rs"]),
    crates(WorkCategory::Network, &["socket2"]),

    // Tasks.
    crates(WorkCategory::Runtime, &[
        "async-channel", "crossbeam-channel", "flume", "futures-channel", "futures-core", "futures-executor",
        "futures-util", "mio", "openraft-rt", "openraft-rt-*", "signal-hook-registry", "smol", "tokio",
        "tokio-macros", "tokio-stream", "tokio-util",
    ]),

    // The benchmark. This comes after the rules for the parts of the contract that do a replica's work.
    crates(WorkCategory::Harness, &[
        "consensus-bench", "consensus-bench-*", "criterion", "gungraun", "hdrhistogram", "plotters", "pprof",
        "protocol-core", "rayon", "rayon-core",
    ]),

    // Protocols come last, and get the rest of their crates.
    crates(WorkCategory::ProtocolLogic, &[
        "commonware-*", "hotstuff*", "libp2p-*",
        "arc-malachitebft-*", "foca", "informalsystems-malachitebft-*", "iroh-gossip", "malachitebft-*",
        "omnipaxos", "omnipaxos_*", "openraft", "openraft-macros", "protocol-*", "quorum-set", "raft",
    ]),
];

/// General-purpose libraries that the harness and the contract use too.
const GENERAL_PURPOSE_CRATES: &[&str] = &[
    "bytes",
    "hashbrown",
    "indexmap",
    "lock_api",
    "memchr",
    "parking_lot*",
    "rand*",
    "rustix",
    "slab",
    "smallvec",
];

/// Returns whether a library is so widely used that it does not identify its caller.
pub(super) fn is_general_purpose(origin: Origin<'_>) -> bool {
    matches_any(GENERAL_PURPOSE_CRATES, origin.krate)
}

/// Returns a function's kind of work, or `None` if it is attributed to its caller.
pub(super) fn kind_of(frame: &Frame, origin: Origin<'_>) -> Option<WorkCategory> {
    // A function's path has underscores where its package name has dashes.
    let dashed = origin.krate.replace('_', "-");
    let fits = |rule: &&Rule| {
        (matches_any(rule.crates, origin.krate) || matches_any(rule.crates, &dashed))
            && (matches_any(rule.files, origin.file)
                || rule.files.iter().any(|file| is_in_module(&frame.function, origin, file)))
            && (matches_any(rule.functions, &frame.function)
                || matches_any(rule.functions, strip_libc_prefixes(&frame.function)))
    };
    RULES.iter().find(fits).map(|rule| rule.kind).or(origin.is_local.then_some(WorkCategory::ProtocolLogic))
}

/// Returns whether a function without a source file is in the module that a file pattern describes, judging by its
/// path.
fn is_in_module(function: &str, origin: Origin<'_>, file: &str) -> bool {
    let Some((_, path)) = function.split_once(origin.krate).filter(|_| origin.file.is_empty()) else {
        return false;
    };
    let module = file.trim_start_matches("src/").trim_end_matches("/*").trim_end_matches(".rs");
    let mut parts = path.split("::").skip(1);
    module.split('/').all(|part| parts.next() == Some(part))
}

/// Strips the C library's internal prefixes: `__GI___libc_malloc` becomes `malloc`.
fn strip_libc_prefixes(function: &str) -> &str {
    ["__GI_", "__", "libc_"].iter().fold(function, |name, prefix| name.strip_prefix(prefix).unwrap_or(name))
}

fn matches_any(patterns: &[&str], name: &str) -> bool {
    let fits = |pattern: &&str| match pattern.strip_suffix('*') {
        Some(beginning) => name.starts_with(beginning),
        None => *pattern == name,
    };
    patterns.is_empty() || patterns.iter().any(fits)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(function: &str, file: &str) -> Option<WorkCategory> {
        let frame = Frame { function: function.into(), file: file.into() };
        kind_of(&frame, Origin::of(&frame))
    }

    #[test]
    fn the_table_knows_its_own_crates_by_their_files() {
        for (file, expected) in [
            ("/w/protocols/consensus-bench-protocol/src/wire.rs", WorkCategory::Encoding),
            ("/w/protocols/consensus-bench-protocol/src/network/tcp.rs", WorkCategory::Network),
            ("/w/protocols/consensus-bench-protocol/src/storage/wal.rs", WorkCategory::Storage),
            ("/w/protocols/consensus-bench-protocol/src/replica_cluster/driver.rs", WorkCategory::Harness),
            ("/w/protocols/consensus-bench-protocol/src/applied.rs", WorkCategory::Harness),
            ("/w/protocols/protocol-pbft/src/authenticator/mac.rs", WorkCategory::HashingAndCrypto),
            ("/w/protocols/protocol-pbft/src/codec.rs", WorkCategory::Encoding),
            ("/w/protocols/protocol-pbft/src/agreement.rs", WorkCategory::ProtocolLogic),
            ("/w/protocols/protocol-mine/src/lib.rs", WorkCategory::ProtocolLogic),
            ("/w/somebodys-raft/src/lib.rs", WorkCategory::ProtocolLogic),
            ("/w/harness/load/src/generator/tracker.rs", WorkCategory::Harness),
            ("/w/harness/load/src/resources/allocator.rs", WorkCategory::Allocation),
            ("/w/benches/src/lib.rs", WorkCategory::Harness),
            ("/c/registry/src/i/omnipaxos_macros-0.1.0/src/lib.rs", WorkCategory::ProtocolLogic),
            (
                "/c/registry/src/i/arc-malachitebft-core-driver-0.8.2/src/driver.rs",
                WorkCategory::ProtocolLogic,
            ),
            ("/c/registry/src/i/tokio-1.54.1/src/net/tcp/stream.rs", WorkCategory::Network),
            ("/c/registry/src/i/tokio-1.54.1/src/sync/mpsc/chan.rs", WorkCategory::Runtime),
            ("/rustc/1/library/core/src/hash/sip.rs", WorkCategory::HashingAndCrypto),
            ("/rustc/1/library/alloc/src/alloc.rs", WorkCategory::Allocation),
        ] {
            assert_eq!(kind("f", file), Some(expected), "{file}");
        }
    }

    /// If the allocator's file moves, its rule must follow. Otherwise the allocator is blamed for its callers'
    /// allocations.
    #[test]
    fn allocator_rule_matches_the_allocators_actual_path() {
        let allocator =
            std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../common/src/resources/allocator.rs");
        // This fails if the file does not exist.
        let allocator = allocator.canonicalize().unwrap();
        assert_eq!(kind("alloc", &allocator.display().to_string()), Some(WorkCategory::Allocation));
    }

    #[test]
    fn functions_without_files_are_classified_by_name() {
        for (function, expected) in [
            ("malloc", Some(WorkCategory::Allocation)),
            ("__rust_alloc", Some(WorkCategory::Allocation)),
            ("__rustc::__rust_dealloc", Some(WorkCategory::Allocation)),
            ("fdatasync", Some(WorkCategory::Storage)),
            ("__GI_fdatasync", Some(WorkCategory::Storage)),
            ("__GI___libc_malloc", Some(WorkCategory::Allocation)),
            ("__libc_send", Some(WorkCategory::Network)),
            ("_int_malloc", Some(WorkCategory::Allocation)),
            ("__GI___libc_write", None),
            ("sendto", Some(WorkCategory::Network)),
            ("blake3_hash_many_avx2", Some(WorkCategory::HashingAndCrypto)),
            ("curve25519_dalek::edwards::EdwardsPoint::compress", Some(WorkCategory::HashingAndCrypto)),
            ("__memmove_avx_unaligned_erms", None),
            ("mallory", None),
            (
                "<consensus_bench_load::resources::allocator::CountingAllocator as GlobalAlloc>::alloc",
                Some(WorkCategory::Allocation),
            ),
            ("protocol_core::replica_cluster::driver::Driver<R>::run", Some(WorkCategory::Harness)),
            ("<protocol_core::wire::Reader as core::fmt::Debug>::fmt", Some(WorkCategory::Encoding)),
            ("protocol_core::applied::Applied::deliver", Some(WorkCategory::Harness)),
        ] {
            assert_eq!(kind(function, ""), expected, "{function}");
        }
        assert_eq!(kind("__rustc::__rust_alloc", "/w/benches/src/lib.rs"), Some(WorkCategory::Allocation));
        // A Rust function with the same name as a C function does not match its rule.
        assert_eq!(
            kind("send", "/w/protocols/protocol-pbft/src/exchange.rs"),
            Some(WorkCategory::ProtocolLogic)
        );
    }

    #[test]
    fn libraries_that_serve_any_caller_have_no_kind_of_their_own() {
        for file in [
            "/c/registry/src/i/bytes-1.11.0/src/bytes.rs",
            "/rustc/1/library/alloc/src/vec/mod.rs",
            "/rust/deps/hashbrown-0.16.1/src/raw.rs",
        ] {
            assert_eq!(kind("f", file), None, "{file}");
        }
    }
}
