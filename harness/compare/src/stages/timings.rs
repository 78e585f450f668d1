//! Chooses the timings of a pairing under the policy, and converts the engine's results to findings.

use crate::counts::CountRule;
use crate::request::ChildRequest;
use crate::shift::Judgement;
use crate::sides::{BASE, ComparisonError, HEAD, SideSetup};
use crate::timings::workloads::Surveyed;
use crate::timings::{BlockQuantity, PairedComparison, PairedResult};
use consensus_bench_data::metric::{FLUSHES_IN_SEQUENCE, Key};
use consensus_bench_data::results::Better;
use consensus_bench_process::child::{ChildError, QUICK, ask};
use consensus_bench_run::workloads::{Workload, WorkloadOutcome};

use crate::benchmark::blocks::TimedScenario;
use crate::benchmark::{Benchmark, WITH_LOG};
use crate::findings::{Findings, row_finding};
use crate::pairing::{CompareOptions, Host, Pairing};
use crate::verdict::{Finding, FindingVerdict, Tier, VerdictEffect};

/// The sequential flushes, which stand for the time that a cluster would wait for a real disk.
const FLUSHES: BlockQuantity = BlockQuantity { metric: FLUSHES_IN_SEQUENCE, unit: "1", ..BlockQuantity::CPU };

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
            let refusal = all.as_ref().err().map(|reason| {
                row_finding(Tier::Paired, &row, FindingVerdict::Inconclusive, reason, options.policy)
            });
            found.timings.findings.extend(refusal);
            for blocks in all.unwrap_or_default() {
                let judged =
                    blocks.quantities.iter().filter_map(|(one, metric)| ruled(&row, *one, metric, options));
                let (quantities, blanks) = judged.unzip();
                let [base, head] = self.sides.clone();
                let spec = PairedComparison {
                    name: row.clone(),
                    cluster: blocks.cluster,
                    load: blocks.load,
                    quantities,
                    base,
                    head,
                };
                timings.push(Timing { spec, blanks });
            }
        }
        timings.retain(|timing| !timing.blanks.is_empty());
        timings
    }

    /// Returns the timing of a workload, or adds the reason why it has none.
    pub(crate) fn timing_of(
        &self,
        surveyed: &Surveyed,
        options: &CompareOptions<'_>,
        found: &mut Findings,
    ) -> Option<Timing> {
        let row = self.row(surveyed.workload.name());
        let (cpu, blank) = self.workload_cpu(&surveyed.workload, options)?;
        let is_reported = surveyed.costs().is_none()
            && options.judges(Tier::Exact)
            && matches!(surveyed.workload, Workload::Path(_));
        if is_reported {
            return None;
        }
        if options.tolerates_known
            && surveyed.outcomes.iter().all(|side| matches!(side, WorkloadOutcome::Unsafe(_)))
        {
            found.timings.notes.push(format!("{row} is not timed: it violates a guarantee on both sides"));
            return None;
        }
        if let Some(failure) = surveyed.failure() {
            found.add_failure(Tier::Paired, &row, &failure, options.policy);
        }
        found
            .timings
            .notes
            .extend(surveyed.reason_not_timed().map(|reason| format!("{row} is not timed: {reason}")));
        let spec = PairedComparison { name: row, ..surveyed.comparison(self.sides.each_ref(), cpu)? };
        Some(Timing { spec, blanks: vec![blank] })
    }

    /// Returns the rules for a workload's CPU time, or `None` if it is not judged. That of a replica program would be
    /// only the harness's.
    pub(crate) fn workload_cpu(
        &self,
        workload: &Workload,
        options: &CompareOptions<'_>,
    ) -> Option<(BlockQuantity, Finding)> {
        let cpu = BlockQuantity::WORKLOAD_CPU;
        ruled(&self.row(workload.name()), cpu, cpu.metric.name(), options)
            .filter(|_| self.host == Host::Library)
    }

    /// Returns the finding on the sequential flushes of `with_log`, or `None` if a side has no count. A side that refuses
    /// the request is recorded in `found`.
    pub(crate) fn judge_flushes(
        &self,
        options: &CompareOptions<'_>,
        found: &mut Findings,
    ) -> Option<Finding> {
        self.benchmarks.iter().find(|one| one.name() == WITH_LOG)?;
        let row = self.row(WITH_LOG);
        let (_, blank) = ruled(&row, FLUSHES, FLUSHES.metric.name(), options)?;
        let mut count = |side: usize| {
            let SideSetup { program, protocol, settings } = self.sides[side].clone();
            match ask::<Option<f64>>(
                &program,
                &ChildRequest::Flushes { protocol, settings: Some(settings) },
                QUICK,
            ) {
                Err(error @ ChildError::NotUnderstood { .. }) => {
                    found.add_failure(
                        Tier::Paired,
                        &row,
                        &ComparisonError::between(self.sides.each_ref(), side, error),
                        options.policy,
                    );
                    None
                }
                // The timing of the row reports a cluster that fails.
                answer => answer.ok()?,
            }
        };
        let base = count(BASE)?;
        let head = count(HEAD)?;
        let rule = CountRule { better: Better::Lower, tolerance: blank.tolerance, slack: 0.0 };
        let verdict =
            if rule.matters(base, head) { rule.direction(base, head) } else { FindingVerdict::Passed };
        Some(Finding { verdict, base: Some(base), head: Some(head), ..blank })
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
    let tolerance =
        options.overrides.tolerance.map_or(ruling.tolerance, |given| given.max(quantity.tolerance));
    let blank = Finding {
        metric: Some(Key::parse(metric)),
        unit: quantity.unit.into(),
        better: quantity.better,
        tolerance,
        owner: ruling.owner,
        ..Finding::about(row, ruling.effect)
    };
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
        for (quantity, blank) in applied.iter().zip(&self.blanks) {
            let (base, head) = result.medians.get(quantity.metric).copied().unzip();
            let finding = |judged: &Judgement| Finding {
                verdict: judged.verdict,
                base,
                head,
                shift: Some(judged.shift),
                tolerance: quantity.tolerance,
                ..blank.clone()
            };
            match result.metrics.get(quantity.metric) {
                Some(judged) => found.timings.findings.push(finding(judged)),
                None if result.failure.is_some() => {}
                None if result.was_busy && quantity.needs_quiet => {
                    found.busy.push(Finding { verdict: FindingVerdict::Inconclusive, ..blank.clone() })
                }
                None => found.timings.notes.push(format!(
                    "{} is not compared where a program does not report it",
                    blank.metric_name()
                )),
            }
            if quantity.tolerance > blank.tolerance {
                let percent = 100.0 * quantity.tolerance;
                found.timings.notes.push(format!(
                    "servers have a tolerance of at least {percent} %, whatever the policy says"
                ));
            }
        }
        match &result.failure {
            Some(stalls @ ComparisonError::Stalls) => {
                found.timings.notes.push(format!("{row} is not timed: {stalls}"))
            }
            Some(failure) => found.add_failure(Tier::Paired, row, failure, options.policy),
            None => {}
        }
        found.timings.notes.extend(result.caveat.iter().map(|caveat| format!("{row}: {caveat}")));
    }
}
