//! The one comparison. It surveys the workloads, judges the counts, runs all timings interleaved, and has the largest
//! regressions profiled.

use std::collections::BTreeMap;
use std::time::Instant;

use consensus_bench_load::interrupt;
use consensus_bench_load::progress::rounded;
use consensus_bench_paired::workloads::Surveyed;
use consensus_bench_paired::{
    BASE, ComparisonError, HEAD, PairedComparison, PairedResult, SideSetup, run_comparisons,
};
use consensus_bench_run::workloads::{Workload, WorkloadOutcome};

use crate::benchmark::{Benchmark, PATHS_NAME};
use crate::causes::{self, Candidate, Regression, add_causes};
use crate::counts;
use crate::findings::Findings;
use crate::pairing::{CompareOptions, Host, Pairing, Surveys};
use crate::policy::time_of;
use crate::report::{Explanation, Finding, FindingVerdict, Tier, VerdictEffect};
use crate::timings::Timing;
use crate::trades::allow_trades;

/// The share of the time limit that is kept for profiles.
const PROFILES_SHARE: f64 = 0.1;
const OLDER_NOTE: &str = "the workloads are not compared, because one of the programs has none or other ones";

/// The caller's part in a comparison.
#[derive(Clone, Copy)]
pub struct Observer<'a> {
    /// Is called once, with the size and the time limit of the timings.
    pub announce: &'a dyn Fn(&str),
    /// Is called with the current step.
    pub progress: &'a dyn Fn(&str),
    /// Profiles a regression.
    pub explain: &'a dyn Fn(Regression<'_>) -> Explanation,
    /// Returns the library's share of the CPU time of workloads, if the program can tell.
    pub library_share: &'a dyn Fn(&SideSetup, &[Workload]) -> Option<f64>,
}

/// Compares the sides of each pairing on its benchmarks, and returns the findings of each. A benchmark that fails does
/// not affect the others, except that a protocol which hangs in its survey is not run again. An interrupt and the time
/// limit keep the findings so far.
pub fn compare(pairings: &[Pairing], options: &CompareOptions<'_>, observer: Observer<'_>) -> Vec<Findings> {
    let mut found = vec![Findings::default(); pairings.len()];
    let mut surveys = Vec::new();
    let mut timings = Vec::new();
    for (index, (pairing, found)) in pairings.iter().zip(&mut found).enumerate() {
        if pairing.is_same {
            pass_unmeasured(pairing, options, found);
            continue;
        }
        (observer.progress)(&format!(
            "counts of {}, protocol {} of {}",
            pairing.name,
            index + 1,
            pairings.len()
        ));
        let surveyed = survey(pairing, options, found);
        if let Some((_, error)) = found.failures.iter().find(|(_, error)| error.is_timeout()).cloned() {
            fail_unmeasured(pairing, &error, options, found);
            continue;
        }
        let first_tier = if options.judges(Tier::Exact) { Tier::Exact } else { Tier::Paired };
        found.of_tier(first_tier).notes.extend(pairing.note_on_harness());
        if options.judges(Tier::Exact) {
            counts::judge(pairing, &surveyed, options, found);
        }
        if options.judges(Tier::Paired) {
            let mut own = pairing.timings(options, found);
            own.extend(surveyed.iter().filter_map(|one| pairing.timing_of(one, options, found)));
            timings.extend(own.into_iter().map(|timing| (index, timing)));
        }
        surveys.push((index, surveyed));
    }

    let measured = Measured::run(&timings, pairings, options, observer);
    let mut candidates = Vec::new();
    for ((index, timing), &place) in timings.iter().zip(&measured.places) {
        let spec = &measured.specs[place];
        let result = &measured.results[place];
        let first = found[*index].timings.findings.len();
        timing.add_findings(&spec.quantities, result, options, &mut found[*index]);
        let judged = spec.quantities.iter().filter_map(|one| Some((one, result.metrics.get(one.metric)?)));
        for (finding, (quantity, judged)) in (first..).zip(judged) {
            // Throughput and latency follow from the CPU time.
            if judged.verdict == FindingVerdict::Regressed && !quantity.needs_quiet {
                let regression = Regression::Timing {
                    spec,
                    quantity,
                    result,
                    debug_program: &pairings[*index].debug_program,
                };
                candidates.push(Candidate { pairing: *index, tier: Tier::Paired, finding, regression });
            }
        }
    }
    for (index, surveyed) in &surveys {
        let pairing = &pairings[*index];
        candidates.extend(causes::of_counts(*index, pairing, surveyed, &found[*index]));
        if options.judges(Tier::Paired) {
            found[*index].timings.findings.extend(pairing.judge_flushes(options));
        }
    }
    add_causes(candidates, pairings, &mut found, |row, regression| {
        (observer.progress)(&format!("profiles of {row}"));
        let has_time = Instant::now() < measured.until && !interrupt::requested();
        if has_time { (observer.explain)(regression) } else { Explanation::default() }
    });
    for (pairing, found) in pairings.iter().zip(&mut found) {
        if !interrupt::requested() {
            found.timings.fine_print.extend(note_on_library(pairing, &found.timings.findings, observer));
        }
        allow_trades([&mut found.counts, &mut found.timings], options.policy);
        found.timings.judged = found.timings.findings.iter().filter(|one| one.metric.is_some()).count();
    }
    found
}

/// Says how much slower the library alone could be in the workloads whose CPU time has passed.
fn note_on_library(pairing: &Pairing, timings: &[Finding], observer: Observer<'_>) -> Option<String> {
    let passed = |workload: &Workload| {
        let row = pairing.row(workload.name());
        timings
            .iter()
            .find(|one| one.row == row && one.verdict == FindingVerdict::Passed && one.shift.is_some())
    };
    let workloads: Vec<Workload> =
        pairing.workloads().iter().filter(|one| passed(one).is_some()).cloned().collect();
    let tolerance = workloads.iter().filter_map(passed).map(|one| one.tolerance).reduce(f64::min)?;
    let head = SideSetup { program: pairing.debug_program.clone(), ..pairing.sides[HEAD].clone() };
    let share = (observer.library_share)(&head, &workloads).filter(|share| *share > 0.0)?;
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

/// Gives the error of a survey to the benchmarks that are no workloads.
fn fail_unmeasured(
    pairing: &Pairing,
    error: &ComparisonError,
    options: &CompareOptions<'_>,
    found: &mut Findings,
) {
    for benchmark in pairing.benchmarks.iter().filter(|one| one.workload().is_none()) {
        let tier = if matches!(benchmark, Benchmark::Timed { .. }) { Tier::Paired } else { Tier::Exact };
        if options.judges(tier) {
            found.add_failure(tier, &pairing.row(benchmark.name()), error, options.policy);
        }
    }
}

/// Runs the workloads once on both sides, and records those that can't run.
fn survey(pairing: &Pairing, options: &CompareOptions<'_>, found: &mut Findings) -> Vec<Surveyed> {
    let is_timed =
        || pairing.workloads().iter().any(|workload| pairing.workload_cpu(workload, options).is_some());
    let tier = match options.judges(Tier::Exact) {
        true => Tier::Exact,
        false if is_timed() => Tier::Paired,
        false => return Vec::new(),
    };
    match options.surveys.unwrap_or(&Surveys::default()).of(pairing) {
        Ok(surveyed) => {
            let lacking = surveyed.iter().filter(|one| one.outcomes[HEAD] == WorkloadOutcome::Unsupported);
            found.unsupported.extend(lacking.map(|one| pairing.row(one.workload.name())));
            return surveyed;
        }
        Err(error) if error.is_unsupported() => {
            found.lacks_workloads = true;
            found.of_tier(tier).notes.push(OLDER_NOTE.into());
        }
        Err(error) => found.add_failure(tier, &pairing.row(PATHS_NAME), &error, options.policy),
    }
    Vec::new()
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
            None => plan.time_limit(time_of(options.policy), &specs),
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
