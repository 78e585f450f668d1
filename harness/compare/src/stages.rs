//! The one comparison. It lists its checks, counts the work of each protocol, runs the timings that can have changed
//! interleaved, and has the largest regressions profiled.

mod causes;
mod counted_rows;
mod counting;
mod counts;
mod settlement;
mod timings;
mod trades;

pub use timings::Timing;
pub use trades::{allow_trades, is_outweighed};

use std::collections::BTreeMap;
use std::time::Instant;

use crate::sides::BASE;
use crate::timings::{PairedComparison, PairedResult, run_comparisons};
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::rounded;
use consensus_bench_run::workloads::Workload;

use self::causes::{Candidate, add_causes};
use self::counting::{CountedPairing, Stages};
use self::settlement::{is_needed, standing_losses};
use crate::benchmark::Benchmark;
use crate::findings::Findings;
use crate::observer::Observer;
use crate::observer::Regression;
use crate::pairing::{CompareOptions, Host, Pairing};
use crate::surveys::Surveys;
use crate::verdict::{
    Excuse, Explanation, Fact, Finding, FindingVerdict, Omission, Tier, TierStatus, VerdictEffect,
};

/// The benchmark of the finding on the timings that a loss has made needless.
const OTHERS: &str = "others";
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
    let mut found: Vec<Findings> = pairings.iter().map(|pairing| plan(pairing, options)).collect();
    let stages = Stages { options, observer, surveys };
    let counted = count_all(pairings, &stages, &mut found);
    let mut open = Vec::new();
    for one in counted.iter().filter(|_| options.judges(Tier::Paired)) {
        let found = &mut found[one.index];
        allow_trades([&mut found.counts, &mut found.instructions], options.policy);
        open.extend(
            choose_timings(&pairings[one.index], one, options, surveys, found)
                .into_iter()
                .map(|timing| (one.index, timing)),
        );
    }
    let mut passes = Vec::new();
    // A timing can outweigh a loss of instructions, and those that waited for that loss then run too.
    loop {
        let losses: Vec<_> = pairings
            .iter()
            .zip(&found)
            .map(|(pairing, found)| standing_losses(pairing, options, found))
            .collect();
        let is_due = |(index, timing): &mut (usize, Timing)| {
            losses[*index].is_empty() || passes.is_empty() && is_needed(timing, &losses[*index])
        };
        let due: Vec<_> = open.extract_if(.., is_due).collect();
        if due.is_empty() {
            break;
        }
        passes.push(Measured::run(due, pairings, options, observer, &mut found));
    }
    for one in &counted {
        stages.count_postponed(&pairings[one.index], one, &mut found[one.index]);
    }
    for (index, timing) in open {
        let reason = "the other benchmarks are not timed, because a loss is confirmed";
        found[index].excuse(Tier::Paired, &timing.spec.name, Omission::Settled);
        found[index].add(
            Tier::Paired,
            &pairings[index].row(OTHERS),
            Fact::Omitted(Omission::Settled),
            reason,
            options.policy,
        );
    }
    let mut candidates: Vec<_> =
        passes.iter().flat_map(|pass| pass.candidates(pairings, surveys, &mut found)).collect();
    for CountedPairing { index, surveyed, .. } in &counted {
        candidates.extend(causes::of_counts(*index, &pairings[*index], surveyed, &found[*index]));
        if options.judges(Tier::Paired) && !interrupt::requested() {
            pairings[*index].judge_flushes(options, &mut found[*index]);
        }
    }
    // Neither of two protocols is the cause of their difference.
    candidates.retain(|one| !pairings[one.pairing].has_two_protocols());
    let until = passes.last().map(|pass| pass.until).or(options.until);
    add_causes(candidates, pairings, &mut found, |pairing, row, regression| {
        (observer.progress)(&format!("profiles of {row}"));
        let has_time = until.is_none_or(|until| Instant::now() < until) && !interrupt::requested();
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
        conclude(options, found);
    }
    found
}

/// Lists the checks of a pairing: each of its benchmarks in each tier that can judge it, and in which the policy lets it block.
fn plan(pairing: &Pairing, options: &CompareOptions<'_>) -> Findings {
    let mut found = Findings::default();
    found.edits = pairing.edits.clone();
    for benchmark in &pairing.benchmarks {
        let tiers = match benchmark {
            Benchmark::Timed { .. } => vec![Tier::Paired],
            Benchmark::Counted(_) | Benchmark::Rows(_) => vec![Tier::Exact],
            Benchmark::Workload(workload) => {
                let instructions = pairing.has_instructions(workload, options).then_some(Tier::Instructions);
                let timing = pairing.workload_cpu(workload, options).map(|_| Tier::Paired);
                [Tier::Exact].into_iter().chain(instructions).chain(timing).collect()
            }
        };
        let row = pairing.row(benchmark.name());
        for tier in tiers
            .into_iter()
            .filter(|tier| options.judges(*tier) && options.policy.row_may_block(*tier, &row))
        {
            found.plan(tier, row.clone());
        }
    }
    found
}

/// Ends the checks of a pairing, and applies what its findings say about each other.
fn conclude(options: &CompareOptions<'_>, found: &mut Findings) {
    let is_stopped = interrupt::requested();
    let of_counts: Vec<Finding> = options
        .earlier
        .iter()
        .flat_map(|tier| &tier.findings)
        .chain(&found.counts.findings)
        .cloned()
        .collect();
    for tier in [&mut found.counts, &mut found.instructions, &mut found.timings] {
        // Ctrl-C also ends the running programs, which have not failed.
        tier.findings.retain(|one| !(is_stopped && one.fact == Fact::Failure));
        for finding in
            tier.findings.iter_mut().filter(|one| matches!(one.fact, Fact::Failure | Fact::Violation(_)))
        {
            if of_counts.iter().any(|known| {
                known.excuse == Some(Excuse::Known)
                    && (&known.row, &known.fact) == (&finding.row, &finding.fact)
            }) {
                *finding = finding.clone().excused(Excuse::Known);
            }
        }
    }
    found.close(if is_stopped { Omission::Interrupted } else { Omission::Error }, options.policy);
    if is_stopped {
        let tier = found
            .of_tier(options.first_tier().filter(|_| !options.judges(Tier::Paired)).unwrap_or(Tier::Paired));
        tier.status = TierStatus::Omitted(Omission::Interrupted, "interrupted".into());
    }
    allow_trades([&mut found.counts, &mut found.instructions, &mut found.timings], options.policy);
    found.timings.judged = found.timings.findings.iter().filter(|one| one.change().is_some()).count();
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
    let is_complete = found.iter().all(|one| one.instructions.status == TierStatus::Ran)
        && all.iter().all(|one| one.postponed.is_empty())
        && !of_head.is_empty();
    if let Some(CountedPairing { index, .. }) = whole.filter(|_| is_complete) {
        found[*index]
            .instructions
            .notes
            .extend(stages.observer.profiler.note_on_unmeasured(&pairings[*index], &of_head));
    }
    all
}

/// Returns the timings of a pairing. Those that the change cannot reach pass unmeasured.
fn choose_timings(
    pairing: &Pairing,
    counted: &CountedPairing,
    options: &CompareOptions<'_>,
    surveys: &Surveys,
    found: &mut Findings,
) -> Vec<Timing> {
    let mut all = pairing.timings(options, found);
    for one in &counted.surveyed {
        let instructions = surveys.instructions_of(pairing, &one.workload);
        let are_same =
            instructions.as_ref().and_then(Finding::change).is_some_and(|change| change.base == change.head);
        all.extend(pairing.timing_of(one, are_same, options, found));
    }
    if !counted.is_reached {
        found.unreached.push(pairing.sides[BASE].protocol.clone());
        found.timings.findings.extend(all.drain(..).flat_map(|timing| timing.blanks));
    }
    all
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
        let mut changes = timings.iter().filter(|one| one.row == row).filter_map(Finding::change);
        changes
            .find(|one| one.verdict == FindingVerdict::Passed && one.shift.is_some())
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
        let row = pairing.row(benchmark.name());
        found.excuse(Tier::Instructions, &row, Omission::Unreached);
        found.counts.findings.push(Finding::new(row, Fact::SameCounts, VerdictEffect::Block));
        found.counts.judged += 1;
    }
}

/// The results of all timings. Timings with equal blocks share a result.
struct Measured {
    specs: Vec<PairedComparison>,
    results: Vec<PairedResult>,
    /// The pairing of each timing, the index of its result, and that of its first finding.
    places: Vec<[usize; 3]>,
    /// The end of the time limit.
    until: Instant,
}

impl Measured {
    /// Runs timings, and adds their findings.
    fn run(
        timings: Vec<(usize, Timing)>,
        pairings: &[Pairing],
        options: &CompareOptions<'_>,
        observer: Observer<'_>,
        found: &mut [Findings],
    ) -> Measured {
        let mut specs = Vec::new();
        let mut known = BTreeMap::new();
        let mut places = Vec::new();
        for (_, Timing { spec, .. }) in &timings {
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
        let [time, most] = [plan.estimated_duration(&specs), limit].map(|time| rounded(time.as_secs_f64()));
        (observer.announce)(&format!(
            "running both programs: about {time} on one idle core if nothing has changed, and at most {most}"
        ));
        let plan = plan.ending_at(started + limit.mul_f64(1.0 - PROFILES_SHARE));
        let progress = |step: &str| {
            let left = rounded(limit.saturating_sub(started.elapsed()).as_secs_f64());
            (observer.progress)(&format!("{step}; at most {left} left"));
        };
        let results = run_comparisons(&specs, &plan, progress);
        let add = |((index, timing), place): ((usize, Timing), usize)| {
            let first = found[index].timings.findings.len();
            timing.add_findings(&specs[place].quantities, &results[place], options, &mut found[index]);
            [index, place, first]
        };
        let places = timings.into_iter().zip(places).map(add).collect();
        Measured { specs, results, places, until: started + limit }
    }

    /// Returns the losses that need a profile. Those whose instructions have named a function get that explanation.
    fn candidates(
        &self,
        pairings: &[Pairing],
        surveys: &Surveys,
        found: &mut [Findings],
    ) -> Vec<Candidate<'_>> {
        let mut candidates = Vec::new();
        for &[pairing, place, first] in &self.places {
            let spec = &self.specs[place];
            let result = &self.results[place];
            let instructions =
                spec.workload().and_then(|workload| surveys.instructions_of(&pairings[pairing], &workload));
            let named = instructions
                .as_ref()
                .filter(|one| one.is_loss() && one.function().is_some())
                .and_then(Finding::explanation);
            let judged =
                spec.quantities.iter().filter_map(|one| Some((one, result.metrics.get(one.metric)?)));
            let with_verdict = found[pairing].timings.findings.iter().enumerate().skip(first);
            let places: Vec<usize> =
                with_verdict.filter(|(_, one)| one.shift().is_some()).map(|(place, _)| place).collect();
            for (finding, (quantity, judged)) in places.into_iter().zip(judged) {
                // Throughput and latency follow from the CPU time, and no profile explains a failure.
                if judged.verdict != FindingVerdict::Regressed || quantity.needs_quiet || quantity.is_share()
                {
                    continue;
                }
                if let Some((named, change)) =
                    named.zip(found[pairing].timings.findings[finding].change_mut())
                {
                    change.explanation = Explanation { library: None, ..named.clone() };
                } else {
                    let regression = Regression::Timing { spec, quantity, result };
                    candidates.push(Candidate { pairing, tier: Tier::Paired, finding, regression });
                }
            }
        }
        candidates
    }
}
