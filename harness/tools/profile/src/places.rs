//! The costs of the author's functions, with and without their callees. A *place* is one such function. Helpers such as
//! a signature library and the allocator count towards their callers, because only the callers can change their use.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use consensus_bench_data::files::{Document, FileError};
use consensus_bench_stats::wilson_interval;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::attribution::package_name;
use super::lines::SourceCache;
use super::names::short_name;
use super::sampling::{CountedEvent, LocatableSamples, SeenCauses};
use super::sensitivity::Sensitivity;
use super::work::{FunctionWork, classify_callees, heap_work, is_derived_method, is_encoder, to_shares};
use super::{
    EditablePackages, Frame, LineCost, Origin, SampledLines, Size, Stack, ValueWithInterval, WorkCategory,
};
use crate::rules::kind_of;

/// The number of functions that are kept, the most expensive first. Beyond it, only those with a cost of their own are.
const MAX_FUNCTIONS: usize = 100;
/// A function merely forwards to a callee if at most this share of its time is spent outside that callee.
const MAX_FORWARDER_SHARE: f64 = 0.02;
/// The share of a function's time that counts as nearly all of it.
const NEARLY_ALL: f64 = 0.9;
/// The minimum number of samples in each half of a profile for judging whether a cost grows.
const MIN_SAMPLES_PER_HALF: u64 = 10;
/// The crates of the harness that run the load. Their callers are not part of the protocol.
const HARNESS_CRATES: [&str; 4] =
    ["consensus-bench", "consensus-bench-common", "consensus-bench-load", "consensus-bench-run"];

const DOCUMENT: Document = Document { what: "profile of functions", version: 1 };

/// The costs of the author's functions: `places.json`. The costs overlap, because functions call each other.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionCosts {
    /// The total cost of the author's functions and their callees, if there are samples.
    pub all: Option<CpuCost>,
    /// The functions, by descending cost including callees.
    pub functions: Vec<CodePlace>,
    /// Messages and flushes per proposal, as multiples of their theoretical minimum, if that is known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub over_floor: BTreeMap<CountedEvent, f64>,
    /// The effect of CPU savings on throughput and latency. It is missing for an open loop, or if it was not measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sensitivity: Option<Sensitivity>,
}

/// A function that the author can change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CodePlace {
    /// The function.
    pub name: String,
    /// Its package.
    pub krate: String,
    /// The source file as the compiler recorded it; empty for packages built without line tables.
    pub file: String,
    /// The line of the declaration, or a sampled line if the source is missing. It is unknown without line tables.
    pub line: Option<u32>,
    /// The cost including all callees. A stack counts once, even if the function is on it several times.
    pub inclusive: CpuCost,
    /// The cost of the function's own code and of its calls to code that is not the author's.
    pub alone: CpuCost,
    /// The cost of the function's own code and of its calls to the standard library and the allocator.
    pub own: CpuCost,
    /// The most frequent call path through the author's functions, outermost first.
    pub path: Vec<String>,
    /// The callee in which nearly all of this function's time is spent, if there is one.
    pub passes_on_to: Option<String>,
    /// The index of a function that calls this one through several others and does almost nothing else. One change in
    /// that caller can save the cost of all those calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serves: Option<usize>,
    /// The kinds of work in `alone`, as shares of it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub work: BTreeMap<FunctionWork, f64>,
    /// The parts of `alone` by line, in ascending order; empty without line tables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<LineCost>,
    /// The events that the function causes per commit, excluding the author's other functions.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub causes: BTreeMap<CountedEvent, ValueWithInterval>,
    /// The ratio of the cost per commit in the profile's second half to that in the first, if there are enough commits
    /// and samples.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub growth: Option<ValueWithInterval>,
    /// The factor by which the cost per commit grows with four times as many clients, and the factor by which it
    /// exceeds the expected growth with more replicas. It is empty if such clusters were not profiled.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub growth_with: BTreeMap<Size, ValueWithInterval>,
}

/// A CPU cost, with 95 % confidence intervals.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Cost")]
pub struct CpuCost {
    /// Samples.
    pub samples: u64,
    /// Share of the CPU time, 0 to 1.
    pub share: ValueWithInterval,
    /// CPU time per commit, in nanoseconds; none where commits were not counted.
    pub ns_per_commit: Option<ValueWithInterval>,
}

/// The identity of a function. A closure counts as part of its enclosing function, if the source can be read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FunctionKey {
    krate: String,
    file: String,
    name: String,
    line: Option<u32>,
}

/// The sample counts of a function and of each of its callees.
#[derive(Default)]
struct FunctionSamples {
    inclusive: u64,
    alone: u64,
    /// The samples in `alone` that fall into the second half of the profile.
    late: u64,
    own: u64,
    work: BTreeMap<FunctionWork, u64>,
    lines: Vec<LineCost>,
    callees: BTreeMap<usize, u64>,
    /// The lowest sampled line, used if the line of the declaration is unknown.
    seen_line: Option<u32>,
}

/// The author's functions on a stack, innermost first. A recursive function appears only at its innermost position.
struct AuthorStack {
    functions: Vec<usize>,
    /// Whether the time was spent in the innermost function itself, or in the standard library on its behalf.
    is_own: bool,
    /// The kind of work done in the callees of the innermost function.
    work: FunctionWork,
    /// The line that the innermost function was executing.
    line: Option<u32>,
    /// Whether the work is the allocation for a copy.
    copies_to_heap: bool,
    samples: u64,
    late: u64,
}

/// The measurements of a load while it was sampled.
#[derive(Clone, Copy, Debug, Default)]
pub struct MeasuredLoad {
    /// CPU time per commit, in nanoseconds.
    pub cpu_ns_per_commit: Option<ValueWithInterval>,
    /// Commits in the first and in the second half of the CPU time.
    pub commits_of_halves: Option<[u64; 2]>,
}

impl FunctionCosts {
    /// Finds the author's functions on the stacks, and computes their costs from the load's measurements.
    pub fn of(
        sampled: &LocatableSamples,
        authors: &EditablePackages,
        measured: MeasuredLoad,
    ) -> FunctionCosts {
        FunctionCosts::from_stacks(&sampled.samples.stacks, &sampled.late, &sampled.lines, authors, measured)
    }

    /// Adds the events that each function causes per commit. Functions that are not yet listed, because they take
    /// almost no time, are appended.
    pub(crate) fn with_causes(
        mut self,
        seen: &[SeenCauses],
        authors: &EditablePackages,
        commits: u64,
    ) -> FunctionCosts {
        for one in seen {
            let all = one.all as f64 / commits.max(1) as f64;
            let found =
                FunctionCosts::from_stacks(&one.stacks, &[], &one.lines, authors, MeasuredLoad::default());
            for place in found.functions.into_iter().filter(|place| place.alone.samples > 0) {
                // A share's uncertainty depends on the number of samples, not on their weights.
                let share = place.alone.share.value;
                let (lower, upper) = wilson_interval((share * one.looks as f64).round() as u64, one.looks);
                let count =
                    ValueWithInterval { value: share, lower: lower.min(share), upper: upper.max(share) }
                        .times(ValueWithInterval::exactly(all));
                self.entry(&place).causes.insert(one.of, count);
                if one.of == CountedEvent::Allocations {
                    self.add_to_lines(&place, count.value, |line| &mut line.allocations);
                }
            }
        }
        self
    }

    /// Adds the sampled blocks, per commit, to the `count` of the lines that allocated them.
    pub(crate) fn add_blocks(
        &mut self,
        blocks: &SeenCauses,
        authors: &EditablePackages,
        commits: u64,
        count: fn(&mut LineCost) -> &mut f64,
    ) {
        let found =
            FunctionCosts::from_stacks(&blocks.stacks, &[], &blocks.lines, authors, MeasuredLoad::default());
        for place in found.functions.iter().filter(|place| place.alone.samples > 0) {
            self.add_to_lines(place, place.alone.samples as f64 / commits.max(1) as f64, count);
        }
    }

    /// Divides a function's events among the `count` of its lines, as its samples in `seen` are divided.
    fn add_to_lines(&mut self, seen: &CodePlace, events: f64, count: fn(&mut LineCost) -> &mut f64) {
        let known = self.entry(seen);
        for sampled in &seen.lines {
            let line = LineCost::entry(&mut known.lines, sampled.line);
            line.copies_to_heap |= sampled.copies_to_heap;
            *count(line) += events * sampled.samples() as f64 / seen.alone.samples as f64;
        }
    }

    /// Returns the entry for a function of another profile, and appends one without costs if it is missing.
    fn entry(&mut self, place: &CodePlace) -> &mut CodePlace {
        let index = self.functions.iter().position(|known| known.identity() == place.identity());
        let index = index.unwrap_or(self.functions.len());
        if index == self.functions.len() {
            self.functions.push(CodePlace {
                inclusive: CpuCost::NONE,
                alone: CpuCost::NONE,
                own: CpuCost::NONE,
                work: BTreeMap::new(),
                lines: Vec::new(),
                passes_on_to: None,
                serves: None,
                ..place.clone()
            });
        }
        &mut self.functions[index]
    }

    fn from_stacks(
        stacks: &[Stack],
        late: &[u64],
        lines: &SampledLines,
        authors: &EditablePackages,
        measured: MeasuredLoad,
    ) -> FunctionCosts {
        let total: u64 = stacks.iter().map(|stack| stack.samples).sum();
        if total == 0 {
            return FunctionCosts::default();
        }
        let mut table = FunctionTable::default();
        let late_of = |index: usize| late.get(index).copied().unwrap_or_default();
        let stacks: Vec<AuthorStack> = stacks
            .iter()
            .enumerate()
            .map(|(index, stack)| AuthorStack {
                late: late_of(index),
                ..table.author_stack(stack, |depth| lines.at(index, depth), authors)
            })
            .collect();
        let counts = count_samples(&stacks, table);
        let cost = |samples: u64| CpuCost::new(samples, total, measured.cpu_ns_per_commit);
        let all = stacks.iter().filter(|stack| !stack.functions.is_empty()).map(|stack| stack.samples).sum();
        let mut order: Vec<usize> = (0..counts.len()).collect();
        // In a chain of calls with equal inclusive costs, put the innermost first, because it is the most informative.
        order.sort_by_key(|&id| {
            (Reverse(counts[id].1.inclusive), Reverse(counts[id].1.alone), counts[id].0.clone())
        });
        let cheaper = order.split_off(MAX_FUNCTIONS.min(order.len()));
        order.extend(cheaper.into_iter().filter(|&id| counts[id].1.alone > 0));
        let place = |id: usize| {
            let (function, counts_of) = &counts[id];
            let passes_on = counts_of.callees.iter().find(|(_, samples)| {
                (counts_of.inclusive - **samples) as f64 <= MAX_FORWARDER_SHARE * counts_of.inclusive as f64
            });
            let path = most_frequent_path(id, &stacks);
            let served = find_common_caller(id, &path, &stacks, &counts);
            CodePlace {
                name: function.name.clone(),
                krate: function.krate.clone(),
                file: function.file.clone(),
                line: function.line.or(counts_of.seen_line),
                inclusive: cost(counts_of.inclusive),
                alone: cost(counts_of.alone),
                own: cost(counts_of.own),
                path: path.iter().map(|&id| counts[id].0.name.clone()).collect(),
                passes_on_to: passes_on.map(|(callee, _)| counts[*callee].0.name.clone()),
                serves: served.and_then(|served| order.iter().position(|&id| id == served)),
                work: to_shares(&counts_of.work),
                lines: counts_of.lines.clone(),
                causes: BTreeMap::new(),
                growth_with: BTreeMap::new(),
                growth: growth_between_halves(
                    counts_of.alone - counts_of.late,
                    counts_of.late,
                    measured.commits_of_halves,
                ),
            }
        };
        FunctionCosts {
            all: Some(cost(all)),
            functions: order.iter().copied().map(place).collect(),
            ..FunctionCosts::default()
        }
    }

    /// Reads a `places.json`.
    pub fn read(path: &Path) -> Result<FunctionCosts, FileError> {
        DOCUMENT.read(path)
    }

    /// Writes `places.json` atomically.
    pub fn write(&self, path: &Path) -> Result<(), FileError> {
        DOCUMENT.write(path, self)
    }

    /// Returns the functions worth optimising, ordered by the time spent outside the author's other functions. If a
    /// function `serves` another, that other function is listed in its place, with its cost.
    pub fn to_change(&self) -> Vec<CodePlace> {
        let spent = self.functions.iter().filter(|place| place.alone.samples > 0);
        let mut places: Vec<CodePlace> = spent.map(|place| self.credit_to_common_caller(place)).collect();
        places.sort_by_key(|place| Reverse(place.alone.samples));
        places
    }

    /// Returns the functions whose cost is spread over many callees: the function's inclusive share of the CPU time
    /// reaches `least`, but no callee's does. Each result has its inclusive cost in `alone`, and none calls another.
    pub fn with_spread_cost(&self, least: f64) -> Vec<CodePlace> {
        let is_costly = |place: &&CodePlace| place.inclusive.share.value >= least;
        let calls = |outer: &CodePlace, inner: &CodePlace| {
            inner.path.contains(&outer.name) || outer.passes_on_to.as_ref() == Some(&inner.name)
        };
        let costly = || self.functions.iter().filter(is_costly);
        costly()
            .filter(|place| place.alone.share.value < least && !costly().any(|inner| calls(place, inner)))
            .map(|place| CodePlace {
                alone: place.inclusive,
                work: BTreeMap::new(),
                lines: Vec::new(),
                ..place.clone()
            })
            .collect()
    }

    fn credit_to_common_caller(&self, place: &CodePlace) -> CodePlace {
        let Some(served) = place.serves.and_then(|index| self.functions.get(index)) else {
            return place.clone();
        };
        CodePlace {
            alone: place.alone,
            passes_on_to: Some(place.name.clone()),
            work: place.work.clone(),
            lines: Vec::new(),
            causes: place.causes.clone(),
            growth: place.growth,
            growth_with: place.growth_with.clone(),
            ..served.clone()
        }
    }
}

impl CodePlace {
    /// Returns the package, the file and the name, which identify the function in every profile of a program.
    pub fn identity(&self) -> (&str, &str, &str) {
        (&self.krate, &self.file, &self.name)
    }

    /// Returns the location, such as `hotstuff_rs/src/types/validators.rs:88`, or only the package if the file is
    /// unknown.
    pub fn place(&self) -> String {
        let frame = Frame { function: self.name.clone(), file: self.file.clone() };
        match (Origin::of(&frame).file, self.line) {
            ("", _) => self.krate.clone(),
            (file, Some(line)) => format!("{}/{file}:{line}", self.krate),
            (file, None) => format!("{}/{file}", self.krate),
        }
    }
}

/// Returns the ratio of the cost per commit in the second half of a profile to that in the first, from their sample
/// counts.
fn growth_between_halves(early: u64, late: u64, commits: Option<[u64; 2]>) -> Option<ValueWithInterval> {
    let [before, after] = commits.filter(|commits| !commits.contains(&0))?;
    if early.min(late) < MIN_SAMPLES_PER_HALF {
        return None;
    }
    let ratio = (late as f64 / after as f64) / (early as f64 / before as f64);
    // Samples are independent of each other.
    let error = (1.96 * (1.0 / early as f64 + 1.0 / late as f64).sqrt()).exp();
    Some(ValueWithInterval { value: ratio, lower: ratio / error, upper: ratio * error })
}

impl CpuCost {
    const NONE: CpuCost = CpuCost { samples: 0, share: ValueWithInterval::exactly(0.0), ns_per_commit: None };

    fn new(samples: u64, total: u64, cpu_ns_per_commit: Option<ValueWithInterval>) -> CpuCost {
        let (lower, upper) = wilson_interval(samples, total);
        let share = ValueWithInterval { value: samples as f64 / total as f64, lower, upper };
        CpuCost { samples, share, ns_per_commit: cpu_ns_per_commit.map(|cpu| share.times(cpu)) }
    }
}

/// The functions seen so far, with their ids.
#[derive(Default)]
struct FunctionTable {
    ids: BTreeMap<FunctionKey, usize>,
    seen_lines: BTreeMap<usize, u32>,
    /// The closures whose enclosing function is unknown, because their source is missing.
    closures: BTreeSet<usize>,
    sources: SourceCache,
}

impl FunctionTable {
    fn author_stack(
        &mut self,
        stack: &Stack,
        line: impl Fn(usize) -> Option<u32>,
        authors: &EditablePackages,
    ) -> AuthorStack {
        let mut result = AuthorStack {
            functions: Vec::new(),
            is_own: false,
            work: FunctionWork::Own,
            line: None,
            copies_to_heap: false,
            samples: stack.samples,
            late: 0,
        };
        // `of_caller` is a closure or encoder that counts towards its caller, unless no caller is the author's.
        let mut is_innermost = true;
        let mut of_caller = None;
        let mut seen = BTreeSet::new();
        for (depth, frame) in stack.frames.iter().enumerate() {
            let origin = Origin::of(frame);
            if authors.owns(frame, origin) && !is_derived_method(frame) {
                if result.functions.is_empty() {
                    result.work = classify_callees(&stack.frames[..depth]);
                    result.copies_to_heap =
                        result.work == FunctionWork::Copies && heap_work(&stack.frames[..depth]).is_some();
                }
                result.is_own |= is_innermost;
                let id = self.intern(frame, authors.manifest_name(origin), line(depth));
                // A closure was most likely created by its nearest caller outside the standard library.
                if self.closures.contains(&id) || is_encoder(frame) {
                    of_caller = of_caller.or(Some(id));
                } else if seen.insert(id) {
                    if result.functions.is_empty() {
                        result.line = line(depth);
                    }
                    result.functions.push(id);
                }
            } else if is_harness(frame, origin) {
                // Frames beyond this belong to the code that started the load, or to a replica that is answering a
                // client.
                break;
            }
            let is_shared_code = origin.krate.is_empty()
                || origin.is_standard()
                || is_derived_method(frame)
                || kind_of(frame, origin) == Some(WorkCategory::Allocation);
            is_innermost &= is_shared_code;
        }
        if result.functions.is_empty() {
            result.functions.extend(of_caller);
        }
        result
    }

    fn intern(&mut self, frame: &Frame, krate: String, line: Option<u32>) -> usize {
        let name = short_name(&frame.function);
        let declared = line.and_then(|line| self.sources.function_at(&frame.file, line, &name));
        let (name, declared) = declared.map_or((name, None), |(name, line)| (name, Some(line)));
        let is_closure = name.starts_with('{');
        let function = FunctionKey { krate, file: frame.file.clone(), name, line: declared };
        let next = self.ids.len();
        let id = *self.ids.entry(function).or_insert(next);
        if is_closure {
            self.closures.insert(id);
        }
        if let Some(line) = line {
            self.seen_lines.entry(id).and_modify(|first| *first = line.min(*first)).or_insert(line);
        }
        id
    }
}

/// Returns whether a function runs the load, or is a client or the application. The counting allocator is excluded, because it is
/// attributed to its caller.
pub(super) fn is_harness(frame: &Frame, origin: Origin<'_>) -> bool {
    let is_client = origin.krate == "protocol-core"
        && ["src/client", "src/applied"].iter().any(|file| origin.file.starts_with(file));
    (is_client || HARNESS_CRATES.contains(&package_name(origin).as_str()))
        && kind_of(frame, origin) != Some(WorkCategory::Allocation)
}

/// Returns the sample counts of all functions, indexed by id.
fn count_samples(stacks: &[AuthorStack], table: FunctionTable) -> Vec<(FunctionKey, FunctionSamples)> {
    let mut functions: Vec<(usize, FunctionKey)> =
        table.ids.into_iter().map(|(function, id)| (id, function)).collect();
    functions.sort();
    let counts_of = |(id, function): (usize, FunctionKey)| {
        (
            function,
            FunctionSamples { seen_line: table.seen_lines.get(&id).copied(), ..FunctionSamples::default() },
        )
    };
    let mut counts: Vec<(FunctionKey, FunctionSamples)> = functions.into_iter().map(counts_of).collect();
    for stack in stacks {
        for (place, &id) in stack.functions.iter().enumerate() {
            let of = &mut counts[id].1;
            of.inclusive += stack.samples;
            match place.checked_sub(1) {
                Some(inner) => *of.callees.entry(stack.functions[inner]).or_default() += stack.samples,
                None => {
                    of.alone += stack.samples;
                    of.late += stack.late;
                    *of.work.entry(stack.work).or_default() += stack.samples;
                    of.own += if stack.is_own { stack.samples } else { 0 };
                    if let Some(line) = stack.line {
                        let line = LineCost::entry(&mut of.lines, line);
                        *line.work.entry(stack.work).or_default() += stack.samples;
                        line.copies_to_heap |= stack.copies_to_heap;
                    }
                }
            }
        }
    }
    counts
}

/// Returns the most frequently sampled call path to function `id`, outermost first.
fn most_frequent_path(id: usize, stacks: &[AuthorStack]) -> Vec<usize> {
    let mut paths: BTreeMap<&[usize], u64> = BTreeMap::new();
    for stack in stacks {
        if let Some(place) = stack.functions.iter().position(|&function| function == id) {
            *paths.entry(&stack.functions[place + 1..]).or_default() += stack.samples;
        }
    }
    let usual = paths.into_iter().max_by_key(|(_, samples)| *samples);
    usual.map_or_else(Vec::new, |(path, _)| path.iter().rev().copied().collect())
}

/// Returns the function that calls `id` through several intermediate functions and does almost nothing else. `path` is
/// the usual call path to `id`.
fn find_common_caller(
    id: usize,
    path: &[usize],
    stacks: &[AuthorStack],
    counts: &[(FunctionKey, FunctionSamples)],
) -> Option<usize> {
    let mut through: BTreeMap<usize, u64> = BTreeMap::new();
    for stack in stacks.iter().filter(|stack| stack.functions.first() == Some(&id)) {
        stack.functions.iter().for_each(|&function| *through.entry(function).or_default() += stack.samples);
    }
    let is_nearly = |function: usize, all: u64| {
        through.get(&function).is_some_and(|samples| *samples as f64 >= NEARLY_ALL * all as f64)
    };
    let leads_there = |function: &usize| is_nearly(*function, counts[id].1.alone);
    let outwards = path.iter().rev().copied();
    let served = outwards.skip_while(leads_there).find(leads_there)?;
    is_nearly(served, counts[served].1.inclusive).then_some(served)
}

#[cfg(test)]
mod tests;
