//! Chooses the timings of a pairing under the policy, and converts the engine's results to findings.

use crate::counts::CountRule;
use crate::request::ChildRequest;
use crate::sides::SideFailure;
use crate::sides::{BASE, ComparisonError, HEAD, SideSetup};
use crate::timings::workloads::Surveyed;
use crate::timings::{BlockQuantity, PairedComparison, PairedResult};
use consensus_bench_data::metric::{FLUSHES_IN_SEQUENCE, Key};
use consensus_bench_data::results::Better;
use consensus_bench_process::child::{QUICK, ask};
use consensus_bench_run::workloads::Workload;

use crate::benchmark::blocks::TimedScenario;
use crate::benchmark::{Benchmark, COMMIT, WITH_LOG, split_row};
use crate::findings::Findings;
use crate::pairing::{CompareOptions, Host, Pairing};
use crate::verdict::{Change, Fact, Finding, FindingVerdict, Omission, Tier, VerdictEffect};

/// The sequential flushes, which stand for the time that a cluster would wait for a real disk.
const FLUSHES: BlockQuantity = BlockQuantity::of(FLUSHES_IN_SEQUENCE);

/// The note on timings whose tolerances noise has widened.
const WIDENED_NOTE: &str = "The sides did not have their cores to themselves, so the tolerances of rates and response times \
    also allow what the base varies by.";

/// Blocks that the engine compares.
pub struct Timing {
    /// The blocks. Their name is their row.
    pub spec: PairedComparison,
    /// A finding for each quantity, with its rules but without values.
    pub(crate) blanks: Vec<Finding>,
}

impl Pairing {
    /// Returns the timings of the scenarios in real time, and adds a finding for each scenario that has none.
    pub fn timings(&self, options: &CompareOptions<'_>, found: &mut Findings) -> Vec<Timing> {
        let mut timings = Vec::new();
        for benchmark in &self.benchmarks {
            let Benchmark::Timed { scenario, stored } = benchmark else { continue };
            let row = self.row(&scenario.name);
            let is_library = self.host == Host::Library;
            let all =
                TimedScenario { scenario, stored: stored.as_deref(), is_gossip: self.is_gossip, is_library }
                    .blocks();
            if let Err(reason) = all {
                found.add(Tier::Paired, &row, Fact::Omitted(Omission::Unsupported), reason, options.policy);
            }
            let before = timings.len();
            for blocks in all.unwrap_or_default() {
                found.timings.notes.extend(blocks.why_without_p99().map(|reason| format!("{row}: {reason}")));

                let judged =
                    blocks.quantities.iter().filter_map(|(one, metric)| ruled(&row, *one, metric, options));
                let (quantities, blanks) = judged.unzip();
                let [base, head] = self.sides.clone();
                let spec = PairedComparison {
                    name: row.clone(),
                    cluster: blocks.cluster,
                    load: blocks.load,
                    whole_s: blocks.whole_s,
                    quantities,
                    base,
                    head,
                };
                // A policy that ignores all costs of a benchmark turns it off, unless it asks for its success.
                let is_asked_for = |one: &BlockQuantity| {
                    !one.is_share()
                        || !options.policy.has_default_ruling(Tier::Paired, &row, one.metric.name())
                };
                if spec.quantities.iter().any(is_asked_for) {
                    timings.push(Timing { spec, blanks });
                }
            }
            if timings.len() == before {
                found.excuse(Tier::Paired, &row, Omission::TurnedOff);
            }
        }
        timings
    }

    /// Returns the timing of a workload that both sides have completed, or excuses its check.
    pub(crate) fn timing_of(
        &self,
        surveyed: &Surveyed,
        has_same_instructions: bool,
        options: &CompareOptions<'_>,
        found: &mut Findings,
    ) -> Option<Timing> {
        let row = self.row(surveyed.workload.name());
        let (cpu, blank) =
            self.workload_cpu(&surveyed.workload, options).filter(|_| surveyed.costs().is_some())?;
        let Some(spec) = surveyed.comparison(self.sides.each_ref(), cpu, has_same_instructions) else {
            found
                .timings
                .notes
                .extend(surveyed.reason_not_timed().map(|reason| format!("{row} is not timed: {reason}")));
            found.excuse(Tier::Paired, &row, Omission::Unsupported);
            return None;
        };
        Some(Timing { spec: PairedComparison { name: row, ..spec }, blanks: vec![blank] })
    }

    /// Returns the rules for a workload's CPU time, or `None` if it is not judged.
    pub(crate) fn workload_cpu(
        &self,
        workload: &Workload,
        options: &CompareOptions<'_>,
    ) -> Option<(BlockQuantity, Finding)> {
        let cpu = BlockQuantity::WORKLOAD_CPU;
        ruled(&self.row(workload.name()), cpu, cpu.metric.name(), options)
            .filter(|_| self.measures_workloads())
    }

    /// Adds the finding on the sequential flushes of `with_log`, unless a side has no count of them.
    pub(crate) fn judge_flushes(&self, options: &CompareOptions<'_>, found: &mut Findings) {
        let row = self.row(WITH_LOG);
        let is_listed = self.benchmarks.iter().any(|one| one.name() == WITH_LOG);
        let Some((quantity, mut finding)) =
            ruled(&row, FLUSHES, FLUSHES.metric.name(), options).filter(|_| is_listed)
        else {
            return;
        };
        let count = |side: usize| {
            let SideSetup { program, protocol, settings } = self.sides[side].clone();
            ask::<Option<f64>>(&program, &ChildRequest::Flushes { protocol, settings: Some(settings) }, QUICK)
                .map_err(|error| ComparisonError::between(self.sides.each_ref(), side, error))
        };
        match count(BASE).and_then(|base| Ok(base.zip(count(HEAD)?))) {
            Ok(Some((base, head))) => {
                let rule = CountRule { better: Better::Lower, tolerance: quantity.tolerance, slack: 0.0 };
                let verdict = if rule.matters(base, head) {
                    rule.direction(base, head)
                } else {
                    FindingVerdict::Passed
                };
                finding
                    .change_mut()
                    .into_iter()
                    .for_each(|change| *change = change.clone().judged(verdict, [base, head]));
                found.timings.findings.push(finding);
            }
            Ok(None) => {}
            Err(error) => found.add_failure(Tier::Paired, &row, &error, options.policy),
        }
    }
}

/// Returns a quantity with its tolerance and its blank finding, or `None` if the policy ignores it.
fn ruled(
    row: &str,
    quantity: BlockQuantity,
    metric: &str,
    options: &CompareOptions<'_>,
) -> Option<(BlockQuantity, Finding)> {
    let ruling = options.policy.timing_ruling(row, &quantity, metric);
    let given = options.overrides.tolerance.filter(|_| !quantity.is_share());
    let tolerance = given.map_or(ruling.tolerance, |given| given.max(quantity.tolerance));
    let change = Change {
        unit: quantity.unit.into(),
        better: quantity.better,
        tolerance,
        owner: ruling.owner,
        ..Change::of(&Key::parse(metric))
    };
    let blank = Finding::new(row, Fact::Change(change), ruling.effect);
    (ruling.effect != VerdictEffect::Ignore).then_some((BlockQuantity { tolerance, ..quantity }, blank))
}

impl Timing {
    /// Adds the findings on a result. `applied` are the quantities with the tolerances under which it was judged.
    pub fn add_findings(
        &self,
        applied: &[BlockQuantity],
        result: &PairedResult,
        options: &CompareOptions<'_>,
        found: &mut Findings,
    ) {
        let row = &self.spec.name;
        for (quantity, mut finding) in applied.iter().zip(self.blanks.clone()) {
            let Some(change) = finding.change_mut() else { continue };
            if quantity.tolerance > change.tolerance {
                let percent = 100.0 * quantity.tolerance;
                found.timings.notes.push(format!(
                    "servers have a tolerance of at least {percent} %, whatever the policy says"
                ));
            }
            change.tolerance = result.widened.get(quantity.metric).copied().unwrap_or(quantity.tolerance);

            match result.metrics.get(quantity.metric) {
                Some(judged) => {
                    (change.base, change.head) = result.medians.get(quantity.metric).copied().unzip();
                    change.verdict = judged.verdict;
                    change.shift = Some(judged.shift);
                    found.timings.findings.push(finding);
                }
                // The failure of the row, below, ends the checks of all its metrics.
                None if result.failure.is_some() => {}
                None => add_unjudged(quantity, finding, result, found),
            }
        }
        if result.widened.keys().any(|metric| metric.quantity().needs_quiet) {
            found.timings.notes.push(WIDENED_NOTE.into());
        }

        match &result.failure {
            Some(stalls @ ComparisonError::Stalls(_)) => {
                found.timings.notes.push(format!("{row} is not timed: {stalls}"));
                found.excuse(Tier::Paired, row, Omission::Unsupported);
            }
            // Every release times `commit`, so a base that refuses it is no program of a suite.
            Some(refusal @ ComparisonError::Base(SideFailure::Unsupported, _))
                if split_row(row).0 == COMMIT =>
            {
                found.add(
                    Tier::Paired,
                    row,
                    Fact::Omitted(Omission::UnusableBase),
                    &refusal.to_string(),
                    options.policy,
                );
            }
            Some(failure) => found.add_failure(Tier::Paired, row, failure, options.policy),
            None => {}
        }
        found.timings.notes.extend(result.caveat.iter().map(|caveat| format!("{row}: {caveat}")));
    }
}

/// Ends the check of a quantity whose blocks have run without giving a verdict. It is excused only if the base has no value.
fn add_unjudged(quantity: &BlockQuantity, mut finding: Finding, result: &PairedResult, found: &mut Findings) {
    let Some(change) = finding.change_mut() else { return };
    let (verdict, reason) = match result.reported.get(quantity.metric).copied().unwrap_or_default() {
        [true, true] => (FindingVerdict::Inconclusive, "too few pairs of blocks have a value"),
        [true, false] => (FindingVerdict::Missing, "the head's blocks have no value"),
        // Without a failure, the head is as good as any base.
        [false, _] if quantity.is_share() && result.head_answered_all => return,
        [false, _] if quantity.is_share() => (
            FindingVerdict::Inconclusive,
            "requests of the head fail, and the base does not report its success",
        ),
        [false, _] => {
            let note = format!("{} is not compared where the base does not report it", change.metric);
            return found.timings.notes.push(note);
        }
    };

    change.verdict = verdict;
    found.timings.findings.push(finding.because(reason));
}
