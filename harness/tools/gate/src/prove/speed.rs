//! Counts the instructions of a proof, and times its benchmarks.

use consensus_bench_compare::benchmark::{Benchmark, commit};
use consensus_bench_compare::pairing::{CompareOptions, OTHER_HARNESS, Pairing, RuleOverrides};
use consensus_bench_data::metric::CPU_NS_PER_COMMIT;

use super::verdict::Proof;
use crate::error::GateError;
use crate::listings::Listings;
use crate::sides::BuiltPrograms;
use crate::tiers::Gate;
use consensus_bench_compare::policy::row;
use consensus_bench_compare::verdict::{Finding, FindingVerdict, Tier, TierReport, TierStatus, add_part};

/// The smallest gain of CPU time per commit that counts. Moved code alone causes smaller ones.
const SMALLEST_GAIN: f64 = 0.01;

impl Gate<'_> {
    /// Adds the instructions of the workloads to the proof's counts, or a note on why there are none.
    pub(super) fn add_instructions(
        &self,
        proof: &mut Proof,
        built: &BuiltPrograms,
        progress: &impl Fn(&str),
    ) -> Result<(), GateError> {
        if !self.options.policy.runs(Tier::Instructions) {
            proof.notes.push("the policy ignores instructions, so they are not counted".into());
            return Ok(());
        }
        let mut instructions = self.instructions_of_workloads(built, progress)?;
        if let TierStatus::NotRun { reason, .. } | TierStatus::Failed { reason, .. } = &instructions.status {
            proof.notes.push(reason.clone());
        }
        proof.notes.extend(instructions.notes.drain(..).filter(|note| note != OTHER_HARNESS));
        proof.counts.iter_mut().for_each(|counts| add_part(counts, instructions.clone()));
        Ok(())
    }

    /// Compares the timings like the gate. If that shows no change at all, the CPU time of `commit` is measured again for
    /// a gain below its tolerance, because every command has that gain.
    pub(super) fn measure_speed(
        &mut self,
        proof: &mut Proof,
        built: &BuiltPrograms,
        progress: &impl Fn(&str),
    ) -> Result<TierReport, GateError> {
        let other_harness =
            Listings::of(built)?.pairing(&proof.protocol, None).and_then(|pairing| pairing.note_on_harness());
        proof.notes.extend(other_harness);
        let mut found = self.compare_timings(built, progress)?;
        let is_change =
            |one: &Finding| matches!(one.verdict, FindingVerdict::Improved | FindingVerdict::Regressed);
        let is_cpu = |one: &Finding| one.row == row(&proof.protocol) && one.is_on(CPU_NS_PER_COMMIT);
        let has_changed =
            proof.counts.iter().flat_map(|counts| &counts.findings).chain(found.iter()).any(is_change);
        if let Some(cpu) = found.timings.findings.iter_mut().find(|one| is_cpu(one) && !has_changed) {
            let overrides = RuleOverrides { tolerance: Some(SMALLEST_GAIN), significance: None };
            let options = CompareOptions { overrides, ..self.options_of(Tier::Paired) };
            let choose = |pairing: Pairing| pairing.with_listed(&[Benchmark::of(commit())]);
            let closer = self.compare_reached(&Listings::of(built)?, choose, &options, progress)?;
            if let Some(gain) =
                closer.iter().find(|one| is_cpu(one) && one.verdict == FindingVerdict::Improved)
            {
                cpu.clone_from(gain);
            }
            found
                .timings
                .findings
                .extend(closer.iter().filter(|one| one.verdict == FindingVerdict::Unsafe).cloned());
        }
        Ok(found.tier_of_timings(&self.options.policy))
    }
}
