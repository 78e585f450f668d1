//! What a proof is, as plain data, and what follows from it.

use consensus_bench_data::exit::{EXIT_INCONCLUSIVE, EXIT_OK, EXIT_REGRESSION, EXIT_UNSAFE};
use consensus_bench_data::results::Machine;
use serde::Serialize;

use super::conformance::Conformance;
use super::counts::{ChangedCount, Role, changed_counts, is_worse};
use super::library::Library;
use crate::report::{Effect, Finding, FindingVerdict, Shift, Side, TierReport};

/// Version of the schema of [`Proof`].
pub const PROOF_SCHEMA_VERSION: u32 = 1;
/// What has to improve.
const CPU_TIME: &str = "cpu_ns_per_commit";

/// A change to one protocol, and what was found of it. What is not there was not looked at, because something before it
/// had decided.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Proof {
    /// [`PROOF_SCHEMA_VERSION`] of the writer.
    pub schema_version: u32,
    /// What follows.
    pub verdict: ProofVerdict,
    /// The protocol, by its name in the suite.
    pub protocol: String,
    /// The library behind it, with its version.
    pub implementation: String,
    /// What the change is compared with.
    pub base: Side,
    /// The change.
    pub head: Side,
    /// Libraries that only the head has changed.
    pub libraries: Vec<Library>,
    /// Where it was measured.
    pub machine: Machine,
    /// Whether both commits make the same program.
    pub same_program: bool,
    /// Counts of virtual time.
    pub counts: Option<TierReport>,
    /// Tests that every adapter has to pass.
    pub conformance: Option<Conformance>,
    /// Schedules of faults.
    pub safety: Option<TierReport>,
    /// How many of them there should be.
    pub schedules: u64,
    /// The plain ones among them that have a Byzantine replica; none where the protocol tolerates none.
    pub byzantine_schedules: u64,
    /// CPU time, throughput and latency. The largest shift of its control is that of CPU time.
    pub speed: Option<TierReport>,
    /// What else a reader should know, a sentence each.
    pub notes: Vec<String>,
    /// Commands that do the same again, in order.
    pub reproduce: Vec<String>,
}

/// What follows from a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ProofVerdict {
    /// The change is faster, and no test or schedule found a violation.
    Proven,
    /// It was not shown to be faster, or not looked at long enough.
    Undecided,
    /// It is slower, or costs more elsewhere.
    Worse,
    /// It breaks a promise.
    Unsafe,
}

impl ProofVerdict {
    /// The exit code.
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
    /// The same with the verdict that follows from all of it.
    pub(in crate::gate) fn judged(self) -> Proof {
        let verdict = if self.breaks_a_promise() {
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

    /// Findings of broken promises.
    fn broken(&self) -> impl Iterator<Item = &Finding> {
        let tiers = [&self.counts, &self.safety, &self.speed].into_iter().flatten();
        tiers.flat_map(|tier| &tier.findings).filter(|finding| finding.verdict == FindingVerdict::Unsafe)
    }

    pub(super) fn breaks_a_promise(&self) -> bool {
        self.broken().next().is_some()
            || self.conformance.as_ref().is_some_and(|tests| !tests.failed.is_empty())
    }

    /// Counts that changed, in plain words.
    pub(in crate::gate) fn changed_counts(&self) -> Vec<ChangedCount> {
        self.counts.as_ref().map(changed_counts).unwrap_or_default()
    }

    fn costs_more(&self) -> bool {
        self.worse_count().is_some() || self.slower().is_some()
    }

    /// The first count that speaks against the change. Allocations may rise if CPU time, which includes them, falls.
    pub(in crate::gate) fn worse_count(&self) -> Option<ChangedCount> {
        let excuses_allocations = self.speed.is_none() || self.is_faster();
        let is_excused = |count: &ChangedCount| count.role == Role::CpuTime && excuses_allocations;
        self.changed_counts().into_iter().find(|count| is_worse(count.verdict) && !is_excused(count))
    }

    /// The first measured value that got worse.
    pub(in crate::gate) fn slower(&self) -> Option<&Finding> {
        let mut measured = self.speed.iter().flat_map(|speed| &speed.findings);
        measured.find(|finding| finding.effect == Effect::Block && is_worse(finding.verdict))
    }

    /// The change of CPU time per commit.
    pub(in crate::gate) fn cpu_time(&self) -> Option<(&Finding, Shift)> {
        let findings = &self.speed.as_ref()?.findings;
        let finding = findings.iter().find(|finding| finding.metric == CPU_TIME)?;
        Some((finding, finding.shift?))
    }

    /// Whether CPU time surely fell, and by more than two copies of the same program differ here.
    pub(in crate::gate) fn is_faster(&self) -> bool {
        let noise = self.speed.as_ref().and_then(|speed| speed.control.as_ref());
        let noise = noise.map_or(0.0, |control| control.largest_shift.abs());
        self.cpu_time().is_some_and(|(finding, shift)| {
            finding.verdict == FindingVerdict::Improved && shift.upper < 0.0 && -shift.upper > noise
        })
    }

    /// Whether all schedules were run and nothing was broken.
    pub(in crate::gate) fn passed_all_checks(&self) -> bool {
        let run = self.safety.as_ref().map_or(0, |safety| safety.judged as u64);
        self.schedules > 0 && run >= self.schedules && self.conformance.is_some() && !self.breaks_a_promise()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::prove::samples;

    #[test]
    fn what_is_faster_and_passes_all_checks_is_proven() {
        let proof = samples::proven().judged();
        assert_eq!((proof.verdict, proof.verdict.exit_code()), (ProofVerdict::Proven, 0));
    }

    #[test]
    fn a_count_below_what_any_protocol_needs_refuses_what_is_faster() {
        let proof = samples::below_the_floor().judged();
        assert!(proof.is_faster() && !proof.passed_all_checks());
        assert_eq!((proof.verdict, proof.verdict.exit_code()), (ProofVerdict::Unsafe, 6));
    }

    #[test]
    fn a_failing_test_refuses_what_is_faster() {
        let proof = samples::failing_test().judged();
        assert_eq!(proof.verdict.exit_code(), 6);
    }

    #[test]
    fn what_is_slower_is_worse_and_so_is_one_message_more() {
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
    fn what_does_not_show_is_undecided() {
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
