//! The data of a proof, and the rules for its verdict.

use consensus_bench_data::metric;
use consensus_bench_data::results::Machine;
use consensus_bench_process::exit::{EXIT_INCONCLUSIVE, EXIT_OK, EXIT_REGRESSION, EXIT_UNSAFE};
use serde::Serialize;

use super::conformance::Conformance;
use super::counts::{ChangedCount, Role, changed_counts, is_worse};
use super::library::Library;
use crate::report::{Finding, FindingVerdict, Shift, SideDescription, TierReport, VerdictEffect};

/// Version of the schema of [`Proof`].
pub const PROOF_SCHEMA_VERSION: u32 = 1;
/// The metric that has to improve.
const CPU_TIME: &str = metric::CPU_NS_PER_COMMIT.name();

/// The results for a change to one protocol. A missing result was not checked, because an earlier check had decided.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Proof {
    /// [`PROOF_SCHEMA_VERSION`] of the writer.
    pub schema_version: u32,
    /// The verdict.
    pub verdict: ProofVerdict,
    /// The protocol, by its name in the suite.
    pub protocol: String,
    /// The library behind it, with its version.
    pub implementation: String,
    /// The commit that the change is compared with.
    pub base: SideDescription,
    /// The change.
    pub head: SideDescription,
    /// The libraries that are patched in the head.
    pub libraries: Vec<Library>,
    /// The machine that ran the measurements.
    pub machine: Machine,
    /// Whether both commits build the same program.
    pub same_program: bool,
    /// The results of the counts in virtual time.
    pub counts: Option<TierReport>,
    /// The results of the conformance tests.
    pub conformance: Option<Conformance>,
    /// The results of the fault schedules.
    pub safety: Option<TierReport>,
    /// The number of schedules requested.
    pub schedules: u64,
    /// The number of plain schedules with a Byzantine replica, or zero if the protocol tolerates none.
    pub byzantine_schedules: u64,
    /// CPU time, throughput and latency. The largest shift of its control is that of CPU time.
    pub speed: Option<TierReport>,
    /// Additional notes, one sentence each.
    pub notes: Vec<String>,
    /// The commands that reproduce the proof, in order.
    pub reproduce: Vec<String>,
}

/// The verdict of a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ProofVerdict {
    /// The change is faster, and no test or schedule found a violation.
    Proven,
    /// The change was not shown to be faster, or not all checks were completed.
    Undecided,
    /// The change is slower, or costs more elsewhere.
    Worse,
    /// The change violates a guarantee.
    Unsafe,
}

impl ProofVerdict {
    /// Returns the exit code.
    pub fn exit_code(self) -> u8 {
        match self {
            ProofVerdict::Proven => EXIT_OK,
            ProofVerdict::Undecided => EXIT_INCONCLUSIVE,
            ProofVerdict::Worse => EXIT_REGRESSION,
            ProofVerdict::Unsafe => EXIT_UNSAFE,
        }
    }
}

impl Proof {
    /// Returns the proof with its verdict computed from the results.
    pub(in crate::gate) fn judged(self) -> Proof {
        let verdict = if self.has_violation() {
            ProofVerdict::Unsafe
        } else if self.costs_more() {
            ProofVerdict::Worse
        } else if self.is_faster() && self.passed_all_checks() {
            ProofVerdict::Proven
        } else {
            ProofVerdict::Undecided
        };
        Proof { verdict, ..self }
    }

    /// Returns the findings of violated guarantees.
    pub(super) fn violations(&self) -> impl Iterator<Item = &Finding> {
        let tiers = [&self.counts, &self.safety, &self.speed].into_iter().flatten();
        tiers.flat_map(|tier| &tier.findings).filter(|finding| finding.verdict == FindingVerdict::Unsafe)
    }

    pub(super) fn has_violation(&self) -> bool {
        self.violations().next().is_some()
            || self.conformance.as_ref().is_some_and(|tests| !tests.failed.is_empty())
    }

    /// Returns the changed counts, with plain names.
    pub(in crate::gate) fn changed_counts(&self) -> Vec<ChangedCount> {
        self.counts.as_ref().map(changed_counts).unwrap_or_default()
    }

    fn costs_more(&self) -> bool {
        self.worse_count().is_some() || self.worse_measurement().is_some()
    }

    /// Returns the first count that got worse and is not excused. Allocations may rise if CPU time, which includes
    /// them, falls.
    pub(in crate::gate) fn worse_count(&self) -> Option<ChangedCount> {
        let excuses_allocations = self.speed.is_none() || self.is_faster();
        let is_excused = |count: &ChangedCount| count.role == Role::CpuTime && excuses_allocations;
        self.changed_counts().into_iter().find(|count| is_worse(count.verdict) && !is_excused(count))
    }

    /// Returns the first measured value that got worse.
    pub(in crate::gate) fn worse_measurement(&self) -> Option<&Finding> {
        let mut measured = self.speed.iter().flat_map(|speed| &speed.findings);
        measured.find(|finding| finding.effect == VerdictEffect::Block && is_worse(finding.verdict))
    }

    /// Returns the change of CPU time per commit.
    pub(in crate::gate) fn cpu_time(&self) -> Option<(&Finding, Shift)> {
        let findings = &self.speed.as_ref()?.findings;
        let finding = findings.iter().find(|finding| finding.metric == CPU_TIME)?;
        Some((finding, finding.shift?))
    }

    /// Returns whether CPU time fell significantly, and by more than the difference between two copies of the same
    /// program.
    pub(in crate::gate) fn is_faster(&self) -> bool {
        let noise = self.speed.as_ref().and_then(|speed| speed.control.as_ref());
        let noise = noise.map_or(0.0, |control| control.largest_shift.abs());
        self.cpu_time().is_some_and(|(finding, shift)| {
            finding.verdict == FindingVerdict::Improved && shift.upper < 0.0 && -shift.upper > noise
        })
    }

    /// Returns whether all schedules and tests were run without a violation.
    pub(in crate::gate) fn passed_all_checks(&self) -> bool {
        let run = self.safety.as_ref().map_or(0, |safety| safety.judged as u64);
        self.schedules > 0 && run >= self.schedules && self.conformance.is_some() && !self.has_violation()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::prove::samples;

    #[test]
    fn faster_change_that_passes_all_checks_is_proven() {
        let proof = samples::proven().judged();
        assert_eq!((proof.verdict, proof.verdict.exit_code()), (ProofVerdict::Proven, 0));
    }

    #[test]
    fn count_below_the_floor_refuses_a_faster_change() {
        let proof = samples::below_the_floor().judged();
        assert!(proof.is_faster() && !proof.passed_all_checks());
        assert_eq!((proof.verdict, proof.verdict.exit_code()), (ProofVerdict::Unsafe, 6));
    }

    #[test]
    fn failing_test_refuses_a_faster_change() {
        let proof = samples::failing_test().judged();
        assert_eq!(proof.verdict.exit_code(), 6);
    }

    #[test]
    fn more_cpu_time_or_more_messages_is_worse() {
        assert_eq!(samples::with_cpu_time(FindingVerdict::Regressed, 0.05).judged().verdict.exit_code(), 3);
        let messages = samples::with_count("messages_per_commit", (8.0, 9.0), FindingVerdict::Regressed);
        assert_eq!(messages.judged().verdict, ProofVerdict::Worse);
        let allocations =
            samples::with_count("allocations_per_commit", (8.0, 9.0), FindingVerdict::Regressed);
        let not_faster = samples::with_cpu_time(FindingVerdict::Inconclusive, 0.001).speed;
        assert_eq!(Proof { speed: not_faster, ..allocations.clone() }.judged().verdict, ProofVerdict::Worse);
        assert_eq!(allocations.judged().verdict, ProofVerdict::Proven, "CPU time includes them");
    }

    #[test]
    fn insignificant_speedup_is_undecided() {
        for (verdict, shift) in [
            (FindingVerdict::Inconclusive, -0.01),
            (FindingVerdict::Passed, -0.05),
            // Two copies of the same program differ by as much.
            (FindingVerdict::Improved, -0.01),
        ] {
            let proof = samples::with_cpu_time(verdict, shift).judged();
            assert_eq!((proof.verdict, proof.verdict.exit_code()), (ProofVerdict::Undecided, 4), "{shift}");
        }
        let not_measured = Proof { speed: None, ..samples::proven() };
        assert_eq!(not_measured.judged().verdict, ProofVerdict::Undecided);
    }

    #[test]
    fn fewer_schedules_than_asked_for_prove_nothing() {
        for schedules in [20_001, 0] {
            let proof = Proof { schedules, ..samples::proven() }.judged();
            assert!(!proof.passed_all_checks());
            assert_eq!(proof.verdict, ProofVerdict::Undecided);
        }
    }
}
