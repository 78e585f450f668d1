//! The workloads in the paired tier.

use consensus_bench_paired::counted_side::CountedSide;
use consensus_bench_paired::workloads::{Surveyed, survey};
use consensus_bench_paired::{BlockQuantity, PairedComparison};
use consensus_bench_run::workloads::{Workload, WorkloadOutcome};

use super::rows::{ProtocolSides, judged_quantities};
use crate::gate::seeds::judge_workload_counts;
use crate::gate::tiers::unfinished_finding;
use crate::gate::workloads::describe_unsupported;
use crate::report::{Finding, Tier, TierReport};

/// The comparisons of workloads, and what their surveys have found.
#[derive(Default)]
pub(super) struct TimedWorkloads {
    pub(super) comparisons: Vec<PairedComparison>,
    judges_counts: bool,
    /// Whether a violation that the base has too leaves its workload out instead of blocking.
    tolerates_known: bool,
    surveys: Vec<(String, Vec<Surveyed>)>,
    counted: Vec<TierReport>,
    findings: Vec<Finding>,
    notes: Vec<String>,
}

impl TimedWorkloads {
    pub(super) fn new(judges_counts: bool, tolerates_known: bool) -> TimedWorkloads {
        TimedWorkloads { judges_counts, tolerates_known, ..TimedWorkloads::default() }
    }

    /// Surveys the workloads of a protocol that the policy does not ignore, and adds their comparisons.
    pub(super) fn add(
        &mut self,
        sides: &ProtocolSides<'_>,
        workloads: &[Workload],
        progress: &impl Fn(&str),
    ) {
        let (protocol, both) = (&sides.head.protocol, [&sides.base, &sides.head]);
        let quantity = |one: &Workload| {
            judged_quantities(sides.policy, &one.row(protocol), &[BlockQuantity::WORKLOAD_CPU]).pop()
        };
        let workloads = Vec::from_iter(workloads.iter().filter(|one| quantity(one).is_some()).cloned());
        let Some(first) = workloads.first() else { return };
        progress(&format!("workloads of {protocol}"));
        let surveyed = match survey(both.map(CountedSide::Program), &workloads) {
            Ok(surveyed) => surveyed,
            Err(error) if error.is_unsupported() => {
                let note = "the workloads are not timed, because one of the programs has none or other ones";
                return self
                    .notes
                    .extend((!self.notes.iter().any(|known| known == note)).then(|| note.into()));
            }
            Err(failure) => {
                return self.findings.push(unfinished_finding(
                    Tier::Paired,
                    &first.row(protocol),
                    &failure,
                    sides.policy,
                ));
            }
        };
        for one in &surveyed {
            let row = one.workload.row(protocol);
            if self.tolerates_known
                && one.outcomes.iter().all(|side| matches!(side, WorkloadOutcome::Unsafe(_)))
            {
                self.notes.push(format!("{row} is not timed: it violates a guarantee on both sides"));
                continue;
            }
            self.findings.extend(
                one.failure().map(|failure| unfinished_finding(Tier::Paired, &row, &failure, sides.policy)),
            );
            self.notes.extend(one.reason_not_timed().map(|reason| format!("{row} is not timed: {reason}")));
            self.comparisons
                .extend(quantity(&one.workload).and_then(|cpu| one.comparison(both, sides.copy, cpu)));
        }
        if self.judges_counts {
            self.counted.push(judge_workload_counts(
                protocol,
                both.map(CountedSide::Program),
                &surveyed,
                sides.policy,
            ));
            self.surveys.push((protocol.clone(), surveyed));
        }
    }

    pub(super) fn add_to(self, report: &mut TierReport) {
        let all = self.surveys.iter().flat_map(|(protocol, surveyed)| {
            surveyed.iter().map(|one| (protocol.as_str(), &one.workload, &one.outcomes[1]))
        });
        report.notes.extend(self.notes.into_iter().chain(describe_unsupported(all)));
        report.findings.extend(self.findings);
        self.counted.into_iter().for_each(|part| report.include(part));
    }
}
