//! The data of a proof, and the rules for its verdict.

use consensus_bench_data::metric;
use consensus_bench_data::results::Machine;
use consensus_bench_process::exit::{EXIT_INCONCLUSIVE, EXIT_OK, EXIT_REGRESSION, EXIT_UNSAFE};
use serde::Serialize;

use super::conformance::Conformance;
use super::counts::{ChangedCount, changed_counts, is_worse};
use super::library::Library;
use consensus_bench_compare::verdict::{
    Finding, FindingVerdict, Report, Scope, SideDescription, TierReport, VerdictEffect, size_of_change,
    worsening_of,
};

/// Version of the schema of a proof's JSON.
pub(crate) const PROOF_SCHEMA_VERSION: u32 = 1;
/// The p-value from which an inconclusive count is a possible loss.
const UNLIKELY_P: f64 = 0.001;

/// The results for a change to one protocol. A missing result was not checked, because an earlier check had decided.
#[derive(Clone, Debug, PartialEq)]
pub struct Proof {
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
    /// The timings of all benchmarks.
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
    /// A cost is lower, none is higher, and no test or schedule found a violation.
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
    pub(crate) fn exit_code(self) -> u8 {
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
    pub(crate) fn judged(self) -> Proof {
        let verdict = if self.has_violation() {
            ProofVerdict::Unsafe
        } else if self.costs_more() {
            ProofVerdict::Worse
        } else if self.is_faster()
            && self.passed_all_checks()
            && self.speed.is_some()
            && self.possible_loss().is_none()
        {
            ProofVerdict::Proven
        } else {
            ProofVerdict::Undecided
        };
        Proof { verdict, ..self }
    }

    /// Returns the tiers that ran as a report.
    pub(crate) fn report(&self) -> Report {
        let tiers = [&self.safety, &self.counts, &self.speed].into_iter().flatten().cloned().collect();
        Report { scope: Scope::Programs, ..Report::new(Some(self.base.clone()), self.head.clone(), tiers) }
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
    pub(crate) fn changed_counts(&self) -> Vec<ChangedCount> {
        self.counts.as_ref().map(changed_counts).unwrap_or_default()
    }

    fn costs_more(&self) -> bool {
        self.worse_count().is_some() || self.worse_measurement().is_some()
    }

    /// Returns the first count that got worse.
    pub(crate) fn worse_count(&self) -> Option<ChangedCount> {
        self.changed_counts().into_iter().find(|count| is_worse(count.verdict))
    }

    /// Returns the first measured value that got worse.
    pub(crate) fn worse_measurement(&self) -> Option<&Finding> {
        let mut measured = self.speed.iter().flat_map(|speed| &speed.findings);
        measured.find(|finding| finding.effect == VerdictEffect::Block && is_worse(finding.verdict))
    }

    /// Returns the finding on the CPU time of `commit`, which is the first benchmark.
    pub(crate) fn cpu_time(&self) -> Option<&Finding> {
        self.speed.as_ref()?.findings.iter().find(|finding| finding.is_on(metric::CPU_NS_PER_COMMIT))
    }

    /// Returns the largest gain of a timing, or else of a count. A gain in the CPU time of `commit` comes first.
    pub(crate) fn gain(&self) -> Option<&Finding> {
        let is_gain = |finding: &&Finding| {
            finding.verdict == FindingVerdict::Improved && !self.is_contradicted(finding)
        };
        let mut largest = [&self.speed, &self.counts].into_iter().flatten().filter_map(|tier| {
            tier.findings
                .iter()
                .filter(is_gain)
                .max_by(|a, b| size_of_change(a).total_cmp(&size_of_change(b)))
        });
        self.cpu_time().filter(is_gain).or_else(|| largest.next())
    }

    /// Returns whether a gain is one in instructions, and its workload takes more CPU time even so.
    fn is_contradicted(&self, gain: &Finding) -> bool {
        let mut timings = self.speed.iter().flat_map(|speed| &speed.findings);
        gain.is_on(metric::TOTAL_INSTRUCTIONS)
            && timings
                .any(|timing| timing.row == gain.row && timing.shift.is_some_and(|shift| shift.lower > 0.0))
    }

    /// Returns whether any cost of any benchmark is lower.
    pub(crate) fn is_faster(&self) -> bool {
        self.gain().is_some()
    }

    /// Returns a cost whose estimate is worse by more than its tolerance, but that has no verdict, or a benchmark
    /// that could not be timed at all.
    pub(crate) fn possible_loss(&self) -> Option<&Finding> {
        let mut timings = self.speed.iter().flat_map(|tier| &tier.findings);
        // Among hundreds of counts that vary between seeds, some are beyond their tolerance by chance.
        let counts = self.counts.iter().flat_map(|tier| &tier.findings);
        let counts = counts.filter(|one| one.shift.is_none_or(|shift| shift.p <= UNLIKELY_P));
        let mut all = timings.clone().chain(counts);
        let is_open = |one: &Finding| one.verdict == FindingVerdict::Inconclusive;
        all.find(|one| is_open(one) && worsening_of(one) > Some(one.tolerance))
            .or_else(|| timings.find(|one| is_open(one) && one.metric.is_none()))
    }

    /// Returns whether all schedules and tests were run without a violation.
    pub(crate) fn passed_all_checks(&self) -> bool {
        let run = self.safety.as_ref().map_or(0, |safety| safety.judged as u64);
        self.schedules > 0 && run >= self.schedules && self.conformance.is_some() && !self.has_violation()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prove::samples;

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
        let messages = samples::with_count("messages_per_commit", 8.0, 9.0, FindingVerdict::Regressed);
        assert_eq!(messages.judged().verdict, ProofVerdict::Worse);
        let allocations = samples::with_count("allocations_per_commit", 8.0, 9.0, FindingVerdict::Regressed);
        assert_eq!(allocations.judged().verdict, ProofVerdict::Worse);
    }

    #[test]
    fn a_gain_on_any_benchmark_is_proven_unless_another_may_have_a_loss() {
        let verdict = |of_commit, change| {
            let mut proof = samples::with_cpu_time(of_commit, change);
            let gain = samples::proven().cpu_time().unwrap().clone();
            let gain = Finding {
                row: "snapshot/raft-rs".into(),
                metric: Some(metric::Key::parse("total_cpu_ns")),
                ..gain
            };
            proof.speed.as_mut().unwrap().findings.push(gain);
            proof.judged().verdict
        };
        assert_eq!(verdict(FindingVerdict::Passed, 0.0), ProofVerdict::Proven);
        assert_eq!(verdict(FindingVerdict::Inconclusive, 0.1), ProofVerdict::Undecided);
        assert_eq!(verdict(FindingVerdict::Regressed, 0.1), ProofVerdict::Worse);
    }

    #[test]
    fn fewer_instructions_are_proven_unless_their_workload_is_slower() {
        let verdict = |change_of_time| {
            let mut proof = samples::with_cpu_time(FindingVerdict::Passed, change_of_time);
            let gain = samples::proven().cpu_time().unwrap().clone();
            let gain = Finding { metric: Some(metric::TOTAL_INSTRUCTIONS.clone()), ..gain };
            proof.counts.as_mut().unwrap().findings.push(gain);
            proof.judged().verdict
        };
        assert_eq!([0.004, 0.02].map(verdict), [ProofVerdict::Proven, ProofVerdict::Undecided]);
    }

    #[test]
    fn benchmark_that_could_not_be_timed_prevents_a_proof() {
        let mut proof = samples::proven();
        let blank = Finding::about("long_life/raft-rs", proof.cpu_time().unwrap().effect);
        proof
            .speed
            .as_mut()
            .unwrap()
            .findings
            .push(Finding { verdict: FindingVerdict::Inconclusive, ..blank });
        assert_eq!(proof.judged().verdict, ProofVerdict::Undecided);
    }

    #[test]
    fn insignificant_speedup_is_undecided() {
        for (verdict, shift) in [(FindingVerdict::Inconclusive, -0.01), (FindingVerdict::Passed, -0.05)] {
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
