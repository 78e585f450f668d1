//! Allocation profiles: dhat's heap profile, attributed to functions and divided by the number of commits.
//!
//! Recording needs an allocator that captures the stack of every allocation, so it is only available with the feature
//! `dhat`. Every build can read the results. Recording slows everything down many times, so it yields only counts per
//! commit and no times.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use consensus_bench_data::escape::as_typed;
use consensus_bench_data::files::{Document, FileError, write_atomically};
use consensus_bench_process::caller::variable;
use consensus_bench_run::place::typed_arguments;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thiserror::Error;

#[cfg(any(feature = "dhat", test))]
use super::attribution::attribute_stack;
use super::attribution::kind_of_function;
#[cfg(any(feature = "dhat", test))]
use super::{Frame, Stack};
use super::{ProfiledWorkload, WorkCategory};

/// Version of the schema of [`AllocationSites`].
const ALLOCATIONS_SCHEMA_VERSION: u32 = 1;
/// The number of allocation sites that are kept, the most frequent first.
const MAX_SITES: usize = 40;
/// The number of frames that dhat keeps of each stack, enough to reach beyond the standard library.
#[cfg(feature = "dhat")]
const MAX_FRAMES: usize = 32;

#[cfg(any(feature = "dhat", test))]
const DHAT_FILE: &str = "dhat-heap.json";
pub(super) const ALLOCATIONS_FILE: &str = "allocations.json";
const DOCUMENT: Document = Document { what: "profile of allocations", version: ALLOCATIONS_SCHEMA_VERSION };

/// An error while profiling the heap.
#[derive(Debug, Error)]
pub enum HeapProfileError {
    /// This build's allocator does not record allocations.
    #[error("this build can't profile allocations; use the `dhat` feature: `{}`", command_with_dhat())]
    NotBuilt,
    /// dhat's output cannot be read.
    #[error("{}: not a profile of the heap: {reason}", path.display())]
    Unreadable {
        /// The path of the file.
        path: PathBuf,
        /// The error and its position, on one line.
        reason: String,
    },
}

/// Returns the command that repeats this one in a build that records allocations. Cargo names the package that it runs.
fn command_with_dhat() -> String {
    let package = variable("CARGO_PKG_NAME").map_or(String::new(), |name| format!(" -p {}", as_typed(&name)));
    let program = std::env::current_exe().unwrap_or_default();
    let program = as_typed(&program.file_name().unwrap_or_default().to_string_lossy());
    let arguments: Vec<String> = typed_arguments().iter().map(|argument| as_typed(argument)).collect();
    format!(
        "cargo run --release{package} --features consensus-bench/dhat --bin {program} -- {}",
        arguments.join(" ")
    )
}

/// The allocations of a profiled load, by function: `allocations.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AllocationSites {
    /// Version of the writer's schema.
    pub schema_version: u32,
    /// The workload that ran during the profile.
    pub profiled: ProfiledWorkload,
    /// The number of commands committed during the profile.
    pub commits: u64,
    /// Allocations per commit, of the whole process.
    pub allocations_per_commit: f64,
    /// Allocated bytes per commit, of the whole process.
    pub bytes_per_commit: f64,
    /// The functions that allocated most often, the most frequent first.
    pub sites: Vec<AllocationSite>,
}

/// A function that allocated, directly or through the standard library.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AllocationSite {
    /// Crate.
    pub krate: String,
    /// Function, with its crate and file.
    pub function: String,
    /// Share of all allocations, 0 to 1.
    pub share: f64,
    /// Allocations per commit.
    pub allocations_per_commit: f64,
    /// Allocated bytes per commit.
    pub bytes_per_commit: f64,
}

/// A heap profile in progress.
#[cfg(feature = "dhat")]
pub(crate) struct HeapProfile {
    path: PathBuf,
    profiler: dhat::Profiler,
}

/// An uninhabited placeholder, because this build cannot profile the heap.
#[cfg(not(feature = "dhat"))]
pub(crate) struct HeapProfile(std::convert::Infallible);

#[cfg(feature = "dhat")]
impl HeapProfile {
    /// Whether this build can profile the heap.
    pub(crate) const IS_BUILT: bool = true;

    /// Starts profiling. The result will be written into `folder`, which must exist.
    pub fn start(folder: &Path) -> Result<HeapProfile, HeapProfileError> {
        let path = folder.join(DHAT_FILE);
        let builder = dhat::Profiler::builder().file_name(&path).trim_backtraces(Some(MAX_FRAMES));
        Ok(HeapProfile { path, profiler: builder.build() })
    }

    /// Stops profiling, writes dhat's file, and attributes the allocations to functions.
    pub fn stop(self) -> Result<SeenHeap, HeapProfileError> {
        drop(self.profiler);
        SeenHeap::read(&self.path, resolve_frames)
    }
}

#[cfg(not(feature = "dhat"))]
impl HeapProfile {
    /// Whether this build can profile the heap.
    pub(crate) const IS_BUILT: bool = false;

    /// Always fails, because this build cannot profile the heap.
    pub fn start(_folder: &Path) -> Result<HeapProfile, HeapProfileError> {
        Err(HeapProfileError::NotBuilt)
    }

    /// Stops profiling. This is unreachable, because `start` always fails in this build.
    pub fn stop(self) -> Result<SeenHeap, HeapProfileError> {
        match self.0 {}
    }
}

/// Returns the functions at an address of this process, innermost first.
#[cfg(feature = "dhat")]
fn resolve_frames(address: usize) -> Vec<Frame> {
    super::sampling::resolve_address(address).into_iter().map(|(frame, _)| frame).collect()
}

/// The allocations that a heap profile recorded.
#[derive(Clone, Debug)]
pub struct SeenHeap {
    /// The path of dhat's own file.
    pub path: PathBuf,
    /// Allocations and bytes, by crate and function.
    by_site: BTreeMap<(String, String), (u64, u64)>,
}

/// The fields of dhat's output that are read here. dhat abbreviates their names to keep the file small.
#[cfg(any(feature = "dhat", test))]
#[derive(Deserialize)]
struct DhatFile {
    /// Program points.
    pps: Vec<ProgramPoint>,
    /// Frames, as text: `0x1234: function (file:line:column)`, with paths cut to their last three parts.
    ftbl: Vec<String>,
}

#[cfg(any(feature = "dhat", test))]
#[derive(Deserialize)]
struct ProgramPoint {
    /// Total bytes.
    tb: u64,
    /// Total blocks.
    tbk: u64,
    /// Stack: indices of frames, the innermost first.
    fs: Vec<usize>,
}

#[cfg(any(feature = "dhat", test))]
impl SeenHeap {
    /// Reads dhat's output. Its function names lack the crate, so `resolve` resolves the addresses again.
    fn read(path: &Path, resolve: impl Fn(usize) -> Vec<Frame>) -> Result<SeenHeap, HeapProfileError> {
        let unreadable = |reason: String| HeapProfileError::Unreadable { path: path.into(), reason };
        let text = std::fs::read(path).map_err(|error| unreadable(error.to_string()))?;
        let file: DhatFile = serde_json::from_slice(&text).map_err(|error| unreadable(error.to_string()))?;
        let mut known: BTreeMap<usize, Vec<Frame>> = BTreeMap::new();
        let mut by_site: BTreeMap<_, (u64, u64)> = BTreeMap::new();
        for point in &file.pps {
            let mut addresses: Vec<usize> =
                point.fs.iter().filter_map(|&index| parse_address(file.ftbl.get(index)?)).collect();
            // One address has a frame for each function that was inlined there.
            addresses.dedup();
            let frames = addresses
                .into_iter()
                .flat_map(|address| known.entry(address).or_insert_with(|| resolve(address)).clone());
            let stack = Stack { thread: String::new(), frames: frames.collect(), samples: point.tbk };
            let owner = attribute_stack(&stack);
            let counts = by_site.entry((owner.krate, owner.function)).or_default();
            *counts = (counts.0 + point.tbk, counts.1 + point.tb);
        }
        Ok(SeenHeap { path: path.into(), by_site })
    }
}

/// Parses the address at the start of a frame's text.
#[cfg(any(feature = "dhat", test))]
fn parse_address(frame: &str) -> Option<usize> {
    usize::from_str_radix(frame.split_once(':')?.0.strip_prefix("0x")?, 16).ok()
}

impl AllocationSites {
    /// Converts a heap profile, during which `commits` commands were committed, to counts per commit.
    pub fn of(heap: &SeenHeap, profiled: ProfiledWorkload, commits: u64) -> AllocationSites {
        let per_commit = |count: u64| count as f64 / commits.max(1) as f64;
        let all: u64 = heap.by_site.values().map(|(blocks, _)| blocks).sum();
        let mut sites: Vec<_> = heap.by_site.iter().collect();
        sites.sort_by_key(|(_, (blocks, _))| std::cmp::Reverse(*blocks));
        let site = |((krate, function), &(blocks, bytes)): (&(String, String), &(u64, u64))| AllocationSite {
            krate: krate.clone(),
            function: function.clone(),
            share: blocks as f64 / all.max(1) as f64,
            allocations_per_commit: per_commit(blocks),
            bytes_per_commit: per_commit(bytes),
        };
        AllocationSites {
            schema_version: ALLOCATIONS_SCHEMA_VERSION,
            profiled,
            commits,
            allocations_per_commit: per_commit(all),
            bytes_per_commit: per_commit(heap.by_site.values().map(|(_, bytes)| bytes).sum()),
            sites: sites.into_iter().take(MAX_SITES).map(site).collect(),
        }
    }

    /// Reads an `allocations.json`.
    pub fn read(path: &Path) -> Result<AllocationSites, FileError> {
        DOCUMENT.read(path)
    }

    /// Writes `allocations.json` into `folder` and returns its path.
    pub fn write(&self, folder: &Path) -> Result<PathBuf, FileError> {
        let path = folder.join(ALLOCATIONS_FILE);
        let refused = |error: serde_json::Error| FileError::NotReadableBack {
            path: path.clone(),
            reason: error.to_string(),
        };
        write_atomically(&path, &serde_json::to_vec_pretty(self).map_err(refused)?)?;
        Ok(path)
    }

    /// Returns the sites outside the harness, the most frequent first.
    pub fn beside_harness(&self) -> impl Iterator<Item = &AllocationSite> {
        self.sites.iter().filter(|site| kind_of_function(&site.function) != Some(WorkCategory::Harness))
    }

    /// Returns the profile's name, as `scenario/protocol`.
    pub fn name(&self) -> String {
        format!("{}/{}", self.profiled.scenario, self.profiled.protocol)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE_HEAP_JSON: &str = r#"{"dhatFileVersion":2,"mode":"rust-heap","pps":[
        {"tb":6400,"tbk":100,"tl":1,"fs":[1,2,2,3]},
        {"tb":1000,"tbk":300,"tl":1,"fs":[1,2,4]},
        {"tb":600,"tbk":100,"tl":1,"fs":[1,3]},
        {"tb":7,"tbk":1,"tl":1,"fs":[1]}],
        "ftbl":["[root]","0x1: alloc (benches/src/lib.rs:11:1)","0x2: grow_one (src/raw_vec/mod.rs:340:9)",
        "0x3a: send_append (raft-0.7.0/src/raft.rs:812:22)","0x4: bytes (src/rt.rs:12:5)"]}"#;

    fn functions(address: usize) -> Vec<Frame> {
        let frame = |function: &str, file: &str| Frame { function: function.into(), file: file.into() };
        match address {
            1 => vec![
                frame("alloc", "/w/harness/load/src/resources/allocator.rs"),
                frame("__rustc::__rust_alloc", "/w/benches/src/lib.rs"),
            ],
            2 => vec![
                frame("alloc", "/rustc/1/library/alloc/src/alloc.rs"),
                frame("grow_one", "/rustc/1/library/alloc/src/raw_vec/mod.rs"),
            ],
            0x3a => vec![frame("send_append", "/c/registry/src/i/raft-0.7.0/src/raft.rs")],
            _ => vec![frame("bytes", "/c/registry/src/i/protobuf-2.28.0/src/rt.rs")],
        }
    }

    #[test]
    fn sites_skip_the_allocator_and_the_standard_library() {
        let folder = tempfile::tempdir().unwrap();
        let heap = folder.path().join(DHAT_FILE);
        std::fs::write(&heap, SAMPLE_HEAP_JSON).unwrap();
        let heap = SeenHeap::read(&heap, functions).unwrap();
        let sites = AllocationSites::of(&heap, ProfiledWorkload::default(), 100);
        assert_eq!((sites.allocations_per_commit, sites.bytes_per_commit), (5.01, 80.07));
        let shown: Vec<_> = sites.sites.iter().map(|site| site.function.as_str()).collect();
        assert_eq!(shown[..2], ["protobuf/src/rt.rs: bytes", "raft/src/raft.rs: send_append"]);
        let raft = &sites.sites[1];
        assert_eq!(
            (raft.krate.as_str(), raft.allocations_per_commit, raft.bytes_per_commit),
            ("raft", 2.0, 70.0)
        );
        assert!((raft.share - 200.0 / 501.0).abs() < 1e-12);

        let path = sites.write(folder.path()).unwrap();
        assert_eq!(AllocationSites::read(&path).unwrap(), sites);
    }

    #[test]
    fn invalid_heap_profile_gives_a_one_line_error() {
        let folder = tempfile::tempdir().unwrap();
        let heap = folder.path().join(DHAT_FILE);
        std::fs::write(&heap, "{}").unwrap();
        let error = SeenHeap::read(&heap, functions).unwrap_err().to_string();
        assert!(
            error.contains("not a profile of the heap: missing field `pps`") && error.lines().count() == 1
        );
        let error = AllocationSites::read(&heap).unwrap_err().to_string();
        assert!(error.contains("invalid profile of allocations"), "{error}");
    }
}
