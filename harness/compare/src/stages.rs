//! The one comparison. It counts the work of each protocol, runs the timings that can have changed interleaved, and has the largest
//! regressions profiled.

mod causes;
mod counted_rows;
mod counting;
mod counts;
mod timings;
mod trades;

pub use timings::Timing;
pub use trades::allow_trades;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use crate::sides::BASE;
use crate::timings::workloads::Surveyed;
use crate::timings::{PairedComparison, PairedResult, run_comparisons};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::rounded;
use consensus_bench_run::workloads::Workload;

use self::causes::{Candidate, add_causes};
use self::counting::{CountedPairing, Stages};
use crate::benchmark::Benchmark;
use crate::findings::Findings;
use crate::observer::Observer;
use crate::observer::Regression;
use crate::pairing::{CompareOptions, Host, Pairing};
use crate::surveys::Surveys;
use crate::verdict::{
    Explanation, Finding, FindingVerdict, RowName, Tier, TierStatus, VerdictEffect, size_of_change,
};

/// The share of the time limit that is kept for profiles.
const PROFILES_SHARE: f64 = 0.1;

/// Compares the sides of each pairing on its benchmarks, and returns the findings of each. A benchmark that fails does
/// not affect the others, except that a protocol which hangs in its survey is not run again. An interrupt and the time
/// limit keep the findings so far. `surveys` may be those of earlier calls.
pub fn compare(
    pairings: &[Pairing],
    options: &CompareOptions<'_>,
    surveys: &Surveys,
    observer: Observer<'_>,
) -> Vec<Findings> {
    let mut found = vec![Findings::default(); pairings.len()];
    let counted = count_all(pairings, &Stages { options, observer, surveys }, &mut found);
    let mut timings = Vec::new();
    let mut untimed = vec![Vec::new(); pairings.len()];
    for one in counted.iter().filter(|_| options.judges(Tier::Paired)) {
        let [own, same] = choose_timings(&pairings[one.index], one, options, surveys, &mut found[one.index]);
        untimed[one.index].extend(same.into_iter().flat_map(|timing| timing.blanks));
        timings.extend(own.into_iter().map(|timing| (one.index, timing)));
    }

    let measured = Measured::run(&timings, pairings, options, observer);
    let mut candidates = Vec::new();
    for ((index, timing), &place) in timings.iter().zip(&measured.places) {
        let spec = &measured.specs[place];
        let result = &measured.results[place];
        let first = found[*index].timings.findings.len();
        timing.add_findings(&spec.quantities, result, options, &mut found[*index]);
        let instructions =
            spec.workload().and_then(|workload| surveys.instructions_of(&pairings[*index], &workload));
        let named = instructions.filter(|one| one.is_loss() && one.explanation.function.is_some());
        let judged = spec.quantities.iter().filter_map(|one| Some((one, result.metrics.get(one.metric)?)));
        for (finding, (quantity, judged)) in (first..).zip(judged) {
            // Throughput and latency follow from the CPU time.
            if judged.verdict != FindingVerdict::Regressed || quantity.needs_quiet {
                continue;
            }
            match &named {
                Some(named) => {
                    found[*index].timings.findings[finding].explanation =
                        Explanation { library: None, ..named.explanation.clone() }
                }
                None => {
                    let regression = Regression::Timing { spec, quantity, result };
                    candidates.push(Candidate { pairing: *index, tier: Tier::Paired, finding, regression });
                }
            }
        }
    }
    for CountedPairing { index, surveyed, .. } in &counted {
        let pairing = &pairings[*index];
        found[*index].timings.findings.append(&mut untimed[*index]);
        candidates.extend(causes::of_counts(*index, pairing, surveyed, &found[*index]));
        if options.judges(Tier::Paired) {
            let flushes = pairing.judge_flushes(options, &mut found[*index]);
            found[*index].timings.findings.extend(flushes);
        }
    }
    add_causes(candidates, pairings, &mut found, |pairing, row, regression| {
        (observer.progress)(&format!("profiles of {row}"));
        let has_time = Instant::now() < measured.until && !interrupt::requested();
        if has_time { observer.profiler.explain(pairing, regression) } else { Explanation::default() }
    });
    for (pairing, found) in pairings.iter().zip(&mut found) {
        if !interrupt::requested() {
            found.timings.fine_print.extend(note_on_library(
                pairing,
                &found.timings.findings,
                surveys,
                observer,
            ));
        }
        allow_trades([&mut found.counts, &mut found.instructions, &mut found.timings], options.policy);
        found.timings.judged = found.timings.findings.iter().filter(|one| one.metric.is_some()).count();
    }
    found
}

/// Counts each protocol, and begins with those that the change reaches.
fn count_all(pairings: &[Pairing], stages: &Stages<'_>, found: &mut [Findings]) -> Vec<CountedPairing> {
    let mut protocols: Vec<Vec<usize>> = Vec::new();
    let code_of = |index: usize| pairings[index].sides.each_ref().map(|side| (&side.program, &side.protocol));
    for (index, pairing) in pairings.iter().enumerate() {
        match protocols.iter_mut().find(|indices| code_of(indices[0]) == code_of(index)) {
            _ if pairing.is_same => pass_unmeasured(pairing, stages.options, &mut found[index]),
            Some(indices) => indices.push(index),
            None => protocols.push(vec![index]),
        }
    }
    protocols.sort_by_key(|indices| !pairings[indices[0]].is_reached);
    let mut all = Vec::new();
    let mut of_head = Vec::new();
    for indices in protocols {
        let (counted, runs) = stages.count(&indices, pairings, found);
        all.extend(counted);
        of_head.extend(runs);
    }
    all.sort_by_key(|one| one.index);
    // A comparison of some workloads leaves much unmeasured on purpose.
    let whole = all.iter().find(|one| one.is_reached && pairings[one.index].has_all_paths());
    let is_complete =
        found.iter().all(|one| one.instructions.status == TierStatus::Ran) && !of_head.is_empty();
    if let Some(CountedPairing { index, .. }) = whole.filter(|_| is_complete) {
        found[*index]
            .instructions
            .notes
            .extend(stages.observer.profiler.note_on_unmeasured(&pairings[*index], &of_head));
    }
    all
}

/// Returns the timings of a pairing that can have changed, and those that cannot.
fn choose_timings(
    pairing: &Pairing,
    counted: &CountedPairing,
    options: &CompareOptions<'_>,
    surveys: &Surveys,
    found: &mut Findings,
) -> [Vec<Timing>; 2] {
    let has_same_instructions = |one: &Surveyed| {
        let instructions = surveys.instructions_of(pairing, &one.workload);
        one.behaves_alike() && instructions.is_some_and(|instructions| instructions.base == instructions.head)
    };
    let mut all: Vec<_> = pairing.timings(options, found).into_iter().map(|timing| (timing, false)).collect();
    let mut losses: Vec<Finding> =
        counted.surveyed.iter().filter_map(|one| surveys.instructions_of(pairing, &one.workload)).collect();
    // The gate can accept a loss of instructions, and must then still judge the time.
    losses.retain(|one| options.only.is_none() && one.is_loss() && one.effect == VerdictEffect::Block);
    let settled = without_largest(losses);
    found.timings.fine_print.extend((!settled.is_empty()).then(|| {
        format!(
            "{}: of the workloads that one function has made worse, only the worst is timed",
            pairing.name
        )
    }));
    for one in
        counted.surveyed.iter().filter(|one| !settled.contains(&pairing.row(one.workload.name()).into()))
    {
        all.extend(pairing.timing_of(one, options, found).map(|timing| (timing, has_same_instructions(one))));
    }
    let (same, open): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|(_, is_same)| *is_same || !counted.is_reached);
    found.unreached.extend((!counted.is_reached).then(|| pairing.sides[BASE].protocol.clone()));
    [open, same].map(|timings| timings.into_iter().map(|(timing, _)| timing).collect())
}

/// Returns the rows of the losses for which the same function has caused a larger one.
fn without_largest(mut losses: Vec<Finding>) -> Vec<RowName> {
    losses.sort_by(|a, b| size_of_change(b).total_cmp(&size_of_change(a)));
    let mut functions = BTreeSet::new();
    losses.retain(|one| one.explanation.function.clone().is_some_and(|function| !functions.insert(function)));
    losses.into_iter().map(|one| one.row).collect()
}

/// Says how much slower the library alone could be in the workloads whose CPU time has passed, unless their
/// instructions were counted.
fn note_on_library(
    pairing: &Pairing,
    timings: &[Finding],
    surveys: &Surveys,
    observer: Observer<'_>,
) -> Option<String> {
    let passed = |workload: &Workload| {
        let row = pairing.row(workload.name());
        timings
            .iter()
            .find(|one| one.row == row && one.verdict == FindingVerdict::Passed && one.shift.is_some())
            .filter(|_| surveys.instructions_of(pairing, workload).is_none())
    };
    let workloads: Vec<Workload> =
        pairing.workloads().iter().filter(|one| passed(one).is_some()).cloned().collect();
    let tolerance = workloads.iter().filter_map(passed).map(|one| one.tolerance).reduce(f64::min)?;
    let share = observer.profiler.library_share(pairing, &workloads).filter(|share| *share > 0.0)?;
    Some(format!(
        "{}: the library has {:.0} % of the workloads' CPU time, so it can become about {:.0} % slower within the tolerance",
        pairing.name,
        100.0 * share,
        100.0 * tolerance / share
    ))
}

/// Adds a passed finding without values for each timing, and one for the counts of each benchmark that has any.
fn pass_unmeasured(pairing: &Pairing, options: &CompareOptions<'_>, found: &mut Findings) {
    let of_blocks = pairing.timings(options, found).into_iter().flat_map(|timing| timing.blanks);
    found.timings.findings.extend(of_blocks);
    for benchmark in pairing.benchmarks.iter().filter(|one| !matches!(one, Benchmark::Timed { .. })) {
        let cpu = benchmark.workload().and_then(|workload| pairing.workload_cpu(workload, options));
        found.timings.findings.extend(cpu.map(|(_, blank)| blank));
        found.counts.findings.push(Finding::about(&pairing.row(benchmark.name()), VerdictEffect::Block));
        found.counts.judged += 1;
    }
}

/// The results of all timings. Timings with equal blocks share a result.
struct Measured {
    specs: Vec<PairedComparison>,
    results: Vec<PairedResult>,
    /// The index of each timing's result.
    places: Vec<usize>,
    /// The end of the time limit.
    until: Instant,
}

impl Measured {
    fn run(
        timings: &[(usize, Timing)],
        pairings: &[Pairing],
        options: &CompareOptions<'_>,
        observer: Observer<'_>,
    ) -> Measured {
        let mut specs = Vec::new();
        let mut known = BTreeMap::new();
        let mut places = Vec::new();
        for (_, Timing { spec, .. }) in timings {
            let blocks = format!("{:?}", PairedComparison { name: String::new(), ..spec.clone() });
            places.push(*known.entry(blocks).or_insert_with(|| {
                specs.push(spec.clone());
                specs.len() - 1
            }));
        }
        let is_server = |name: &str| {
            pairings.iter().any(|one| one.host == Host::Servers && one.sides[BASE].protocol == name)
        };
        let plan = options
            .sampling_plan()
            .fit_to_budget(options.budget, &specs)
            .adapted_to_servers(&mut specs, is_server);
        let started = Instant::now();
        let limit = match options.until {
            Some(until) => until.saturating_duration_since(started),
            None => plan.time_limit(options.policy.time_budget(), &specs),
        };
        if !specs.is_empty() {
            let [time, limit] =
                [plan.estimated_duration(&specs), limit].map(|time| rounded(time.as_secs_f64()));
            (observer.announce)(&format!(
                "running both programs: about {time} on one idle core if nothing has changed, and at most {limit}"
            ));
        }
        let plan = plan.ending_at(started + limit.mul_f64(1.0 - PROFILES_SHARE));
        let progress = |step: &str| {
            let left = rounded(limit.saturating_sub(started.elapsed()).as_secs_f64());
            (observer.progress)(&format!("{step}; at most {left} left"));
        };
        Measured { results: run_comparisons(&specs, &plan, progress), specs, places, until: started + limit }
    }
}
