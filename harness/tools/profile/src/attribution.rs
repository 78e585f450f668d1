//! Attributes CPU time: every stack is assigned to one kind of work, one crate and one function.
//!
//! - *Kind*: that of the innermost function that matches the table of [rules](WorkCategory). A memory copy inside an encoder
//!   counts as encoding, but allocating counts as allocation regardless of the caller.
//! - *Crate and function*: the innermost function outside the standard library and the allocator, because that is the
//!   code that someone could change.

use std::collections::BTreeMap;
use std::path::Path;

use consensus_bench_data::files::{Document, FileError, write_atomically};
use consensus_bench_load::load_kind::{self, LoadKind};
use consensus_bench_stats::wilson_interval;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::rules::{is_general_purpose, kind_of};
use super::work::clones_or_drops;
use super::{Frame, Origin, RuntimeUse, Samples, Stack, Waits, WorkCategory};

/// Version of the schema of [`Attribution`]. Files of a later version are refused.
pub const PROFILE_SCHEMA_VERSION: u32 = 1;

/// The minimum number of samples for a useful profile. With this many, a share of 50 % is known only to within ten
/// percentage points.
pub const FEWEST_SAMPLES: u64 = 100;

/// The number of functions that are kept, the most expensive first.
const MAX_FUNCTIONS: usize = 40;

/// The crate name for time in the standard library or the C library without a known caller.
const NO_CRATE: &str = "(none)";

/// The sampling rate counts as capped by the system if it is below this share of the requested rate.
const MIN_UNCAPPED_SHARE: f64 = 0.8;

const DOCUMENT: Document = Document { what: "profile", version: PROFILE_SCHEMA_VERSION };

/// A profile's numbers: `profile.json`. Intervals are 95 % intervals.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Attribution {
    /// The [`PROFILE_SCHEMA_VERSION`] of the program that wrote the file.
    pub schema_version: u32,
    /// The workload that ran during the profile.
    pub profiled: ProfiledWorkload,
    /// The statistics of the sampling.
    pub sampling: SamplingFacts,
    /// CPU time of the whole process per commit; none where commits or CPU time are not known.
    pub cpu_ns_per_commit: Option<ValueWithInterval>,
    /// The share of each kind of work, the most expensive first. The shares add up to 1.
    pub kinds: Vec<CpuShare<WorkCategory>>,
    /// The share of each crate, the most expensive first. The shares add up to 1.
    pub crates: Vec<CpuShare<String>>,
    /// The functions with the most time in their own code and in their calls to the standard library.
    pub functions: Vec<CpuShare<String>>,
    /// The share of each thread name, the most expensive first. The shares add up to 1.
    pub threads: Vec<CpuShare<String>>,
    /// The breakdown of the requests' time, on and off the CPU, if it was recorded.
    pub waits: Option<Waits>,
    /// The activity of the async runtime on the cluster's thread; none if it was not measured.
    pub runtime: Option<RuntimeUse>,
    /// The reasons why the numbers are unreliable, if any.
    pub disturbed: Vec<String>,
}

/// The workload that ran during a profile.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Profiled")]
pub struct ProfiledWorkload {
    /// Scenario.
    pub scenario: String,
    /// Protocol.
    pub protocol: String,
    /// Settings that differ from the protocol's defaults.
    #[serde(default)]
    pub settings: BTreeMap<String, f64>,
    /// The load.
    pub load: ProfiledLoad,
    /// The number of commands committed during sampling; none if they were not counted.
    pub commits: Option<u64>,
    /// The machine's fingerprint. Times are compared only if their fingerprints are equal.
    #[serde(default)]
    pub machine: String,
    /// The git commit, with `+` if the working tree had changes; none outside git.
    #[serde(default)]
    pub commit: Option<String>,
}

/// A load that was profiled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum ProfiledLoad {
    /// Clients with one request in flight each.
    Closed {
        /// Clients.
        clients: usize,
    },
    /// Requests at a fixed rate, regardless of the responses.
    Open {
        /// Requests per second.
        rate_per_s: f64,
    },
    /// Another load, such as one that Criterion runs.
    #[default]
    Other,
}

/// The statistics of a sampling.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SamplingFacts {
    /// Samples.
    pub samples: u64,
    /// CPU time of the process, in seconds; none where the system does not report it.
    pub cpu_s: Option<f64>,
    /// The elapsed time in seconds.
    pub wall_s: f64,
    /// The requested samples per CPU second.
    pub asked_per_s: f64,
    /// The actual samples per CPU second.
    pub per_cpu_s: Option<f64>,
    /// Whether the actual rate is clearly below the requested one, because the kernel's clock tick caps it.
    pub capped: bool,
}

/// A number with its 95 % interval. If the error is unknown, both ends equal the number.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Bounded")]
pub struct ValueWithInterval {
    /// The number.
    pub value: f64,
    /// Lower end.
    pub lower: f64,
    /// Upper end.
    pub upper: f64,
}

/// A part of the CPU time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Share")]
pub struct CpuShare<N> {
    /// The kind of work, crate, function or thread.
    pub of: N,
    /// Samples.
    pub samples: u64,
    /// Share of all samples, 0 to 1.
    pub share: f64,
    /// The lower end of the share's Wilson interval, which covers the sampling error.
    pub lower: f64,
    /// Upper end.
    pub upper: f64,
    /// The share of the CPU time per commit, in nanoseconds; none where that is not known.
    pub ns_per_commit: Option<ValueWithInterval>,
}

impl Attribution {
    /// Reads a `profile.json`.
    pub fn read(path: &Path) -> Result<Attribution, FileError> {
        let read: Attribution = DOCUMENT.read(path)?;
        let unlikely = |of: &str| DOCUMENT.wrong(path, format!("`{of}`: a share outside of 0 to 1"));
        let is_share = |share: f64| (0.0..=1.0).contains(&share);
        match read.kinds.iter().find(|kind| !is_share(kind.share)) {
            Some(kind) => Err(unlikely(kind.of.name())),
            None => Ok(read),
        }
    }

    /// Writes the profile atomically.
    pub fn write(&self, path: &Path) -> Result<(), FileError> {
        let refused = |error: serde_json::Error| FileError::NotReadableBack {
            path: path.into(),
            reason: error.to_string(),
        };
        let mut bytes = serde_json::to_vec_pretty(self).map_err(refused)?;
        bytes.push(b'\n');
        write_atomically(path, &bytes)
    }

    /// Returns the profile's name, as `scenario/protocol`.
    pub fn name(&self) -> String {
        format!("{}/{}", self.profiled.scenario, self.profiled.protocol)
    }

    /// Returns the listed functions that do these kinds of work, the most expensive first.
    pub fn functions_of(&self, kinds: &[WorkCategory]) -> impl Iterator<Item = &CpuShare<String>> {
        let is_of = |function: &str| kind_of_function(function).is_some_and(|kind| kinds.contains(&kind));
        self.functions.iter().filter(move |share| is_of(&share.of))
    }

    /// Returns the share of one kind of work. Kinds without samples have a share too.
    pub fn kind(&self, kind: WorkCategory) -> Option<&CpuShare<WorkCategory>> {
        self.kinds.iter().find(|share| share.of == kind)
    }
}

/// Attributes samples. `cpu_ns_per_commit` is the load's measurement, if there is one.
pub fn attribute(
    samples: &Samples,
    profiled: ProfiledWorkload,
    cpu_ns_per_commit: Option<ValueWithInterval>,
) -> Attribution {
    let mut kinds = SampleCounts::default();
    let mut crates = SampleCounts::default();
    let mut functions = SampleCounts::default();
    let mut threads = SampleCounts::default();
    for kind in WorkCategory::ALL {
        kinds.add(kind, 0);
    }
    for stack in &samples.stacks {
        let owner = attribute_stack(stack);
        kinds.add(owner.kind, stack.samples);
        crates.add(owner.krate, stack.samples);
        functions.add(owner.function, stack.samples);
        threads.add(stack.thread.clone(), stack.samples);
    }
    let total = kinds.total;
    let per_cpu_s = samples.cpu_s.filter(|&cpu_s| cpu_s > 0.0).map(|cpu_s| total as f64 / cpu_s);
    Attribution {
        schema_version: PROFILE_SCHEMA_VERSION,
        profiled,
        sampling: SamplingFacts {
            samples: total,
            cpu_s: samples.cpu_s,
            wall_s: samples.wall_s,
            asked_per_s: samples.asked_per_s,
            per_cpu_s,
            capped: per_cpu_s.is_some_and(|rate| rate < MIN_UNCAPPED_SHARE * samples.asked_per_s),
        },
        cpu_ns_per_commit,
        kinds: kinds.shares(cpu_ns_per_commit, usize::MAX),
        crates: crates.shares(cpu_ns_per_commit, usize::MAX),
        functions: functions.shares(cpu_ns_per_commit, MAX_FUNCTIONS),
        threads: threads.shares(cpu_ns_per_commit, usize::MAX),
        waits: None,
        runtime: None,
        disturbed: samples.disturbed.clone(),
    }
}

/// The kind of work, the crate and the function that a stack is attributed to.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct StackOwner {
    pub(super) kind: WorkCategory,
    pub(super) krate: String,
    pub(super) function: String,
}

pub(super) fn attribute_stack(stack: &Stack) -> StackOwner {
    let mut kind = None;
    let mut owner: Option<(String, String)> = None;
    // `saw_unlisted`: a library outside the table was seen before any frame in the table. `saw_specific`: such a
    // library is not one of the general-purpose ones.
    let mut saw_unlisted = false;
    let mut saw_specific = false;
    // A message is not encoded when it is cloned or dropped, although its type belongs to an encoding library.
    let cloned_at = stack.frames.iter().rposition(clones_or_drops);
    for (depth, frame) in stack.frames.iter().enumerate() {
        let origin = Origin::of(frame);
        let of_frame =
            kind_of(frame, origin).filter(|kind| *kind != WorkCategory::Encoding || Some(depth) > cloned_at);
        let is_shared_code =
            origin.krate.is_empty() || origin.is_standard() || of_frame == Some(WorkCategory::Allocation);
        if owner.is_none() && !is_shared_code {
            owner = Some((package_name(origin), qualified_name(frame, origin)));
        }
        let is_unlisted = kind.is_none() && of_frame.is_none() && !is_shared_code;
        saw_unlisted |= is_unlisted;
        saw_specific |= is_unlisted && !is_general_purpose(origin);
        let drives_replicas = package_name(origin) == "protocol-core";
        kind = kind.or(match of_frame {
            // The driver calls almost nothing but replicas, so the library is the protocol's. The adapter between the
            // two may have been inlined.
            Some(_) if saw_specific && drives_replicas => Some(WorkCategory::ProtocolLogic),
            // A runtime polls arbitrary tasks, so it does not count as the library's caller.
            Some(WorkCategory::Runtime) if saw_unlisted && !origin.is_local && !drives_replicas => {
                Some(WorkCategory::Unknown)
            }
            known => known,
        });
        if kind.is_some() && owner.is_some() {
            break;
        }
    }
    let innermost = || stack.frames.iter().map(|frame| frame.function.as_str()).find(|name| !name.is_empty());
    let (krate, function) =
        owner.unwrap_or_else(|| (NO_CRATE.into(), innermost().unwrap_or(NO_CRATE).into()));
    StackOwner { kind: kind.unwrap_or(WorkCategory::Unknown), krate, function }
}

/// Returns the package name of a frame's crate. A crate known only from a function's name has underscores instead of
/// dashes, which are converted back.
pub(super) fn package_name(origin: Origin<'_>) -> String {
    if origin.file.is_empty() { origin.krate.replace('_', "-") } else { origin.krate.into() }
}

/// Returns a function's name with its crate and file, because the name of an inlined function has no path.
fn qualified_name(frame: &Frame, origin: Origin<'_>) -> String {
    let name = if frame.function.is_empty() { "(unnamed)" } else { &frame.function };
    if origin.file.is_empty() { name.into() } else { format!("{}/{}: {name}", origin.krate, origin.file) }
}

/// Returns the kind of work of a function named as by [`qualified_name`], or `None` if the name does not show it. A
/// function in a file that no rule matches counts as protocol logic, because protocols can be in any crate.
pub(super) fn kind_of_function(function: &str) -> Option<WorkCategory> {
    let in_file = function.split_once(": ").and_then(|(place, name)| Some((place.split_once('/')?, name)));
    let name = in_file.map_or(function, |(_, name)| name);
    let frame = Frame { function: name.into(), file: String::new() };
    let origin = match in_file {
        Some(((krate, file), _)) => Origin { krate, file, is_local: true },
        None => Origin::of(&frame),
    };
    kind_of(&frame, origin)
}

/// Samples by name.
struct SampleCounts<N> {
    by_name: BTreeMap<N, u64>,
    total: u64,
}

impl<N> Default for SampleCounts<N> {
    fn default() -> Self {
        SampleCounts { by_name: BTreeMap::new(), total: 0 }
    }
}

impl<N: Ord> SampleCounts<N> {
    fn add(&mut self, name: N, samples: u64) {
        *self.by_name.entry(name).or_default() += samples;
        self.total += samples;
    }

    /// Returns the `limit` largest shares, largest first. Ties are ordered by name.
    fn shares(self, cpu_ns_per_commit: Option<ValueWithInterval>, limit: usize) -> Vec<CpuShare<N>> {
        let total = self.total;
        let mut shares: Vec<CpuShare<N>> = self
            .by_name
            .into_iter()
            .map(|(of, samples)| CpuShare::new(of, samples, total, cpu_ns_per_commit))
            .collect();
        shares.sort_by_key(|share| std::cmp::Reverse(share.samples));
        shares.truncate(limit);
        shares
    }
}

/// Returns the total CPU time per commit in nanoseconds, or 0 if it is unknown.
pub(super) fn total_cpu_ns_per_commit(attribution: &Attribution) -> f64 {
    attribution.cpu_ns_per_commit.map_or(0.0, |cpu| cpu.value)
}

impl From<LoadKind> for ProfiledLoad {
    fn from(load: LoadKind) -> Self {
        match load {
            LoadKind::Closed { clients } => ProfiledLoad::Closed { clients },
            LoadKind::Open { rate_per_s } => ProfiledLoad::Open { rate_per_s },
        }
    }
}

impl ProfiledLoad {
    /// Returns the load as an open or a closed loop, or `None` if it is unknown.
    pub(crate) fn kind(self) -> Option<LoadKind> {
        match self {
            ProfiledLoad::Closed { clients } => Some(LoadKind::Closed { clients }),
            ProfiledLoad::Open { rate_per_s } => Some(LoadKind::Open { rate_per_s }),
            ProfiledLoad::Other => None,
        }
    }

    /// Describes the load for display.
    pub(crate) fn in_words(&self) -> String {
        match self.kind() {
            Some(load @ LoadKind::Closed { .. }) => format!("{} in a closed loop", load_kind::in_words(load)),
            Some(load @ LoadKind::Open { .. }) => format!("{} in an open loop", load_kind::in_words(load)),
            None => "the benchmark's own load".into(),
        }
    }
}

impl<N> CpuShare<N> {
    /// Returns a copy with another name.
    pub(super) fn with_name<M>(&self, name: M) -> CpuShare<M> {
        let CpuShare { samples, share, lower, upper, ns_per_commit, .. } = *self;
        CpuShare { of: name, samples, share, lower, upper, ns_per_commit }
    }

    fn new(of: N, samples: u64, total: u64, cpu_ns_per_commit: Option<ValueWithInterval>) -> CpuShare<N> {
        let (lower, upper) = wilson_interval(samples, total);
        let share = if total == 0 { 0.0 } else { samples as f64 / total as f64 };
        let bounded = ValueWithInterval { value: share, lower, upper };
        let ns_per_commit = cpu_ns_per_commit.map(|cpu| bounded.times(cpu));
        CpuShare { of, samples, share, lower, upper, ns_per_commit }
    }
}

impl ValueWithInterval {
    /// Returns a number whose error is unknown, so that both ends equal the value.
    pub const fn exactly(value: f64) -> ValueWithInterval {
        ValueWithInterval { value, lower: value, upper: value }
    }

    /// Multiplies two independent numbers. Their errors add in quadrature, separately for the lower and the upper side
    /// (G. Y. Zou and A. Donner, Statistics in Medicine 2008, for the interval of a combination).
    pub fn times(self, other: ValueWithInterval) -> ValueWithInterval {
        let value = self.value * other.value;
        let side = |own: f64, others: f64| (own * other.value).hypot(others * self.value);
        ValueWithInterval {
            value,
            lower: value - side(self.value - self.lower, other.value - other.lower),
            upper: value + side(self.upper - self.value, other.upper - other.value),
        }
    }

    /// Subtracts an independent number, combining the errors in the same way as `times`.
    pub(crate) fn minus(self, other: ValueWithInterval) -> ValueWithInterval {
        let value = self.value - other.value;
        ValueWithInterval {
            value,
            lower: value - (self.value - self.lower).hypot(other.upper - other.value),
            upper: value + (self.upper - self.value).hypot(other.value - other.lower),
        }
    }
}

#[cfg(test)]
mod tests;
