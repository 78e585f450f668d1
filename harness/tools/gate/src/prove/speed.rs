//! Counts the instructions of a proof, and times its benchmarks.

use consensus_bench_compare::benchmark::{Benchmark, commit};
use consensus_bench_compare::pairing::{CompareOptions, Pairing, RuleOverrides};
use consensus_bench_data::metric::CPU_NS_PER_COMMIT;

use crate::error::GateError;
use crate::listings::Listings;
use crate::sides::BuiltPrograms;
use crate::tiers::Gate;
use consensus_bench_compare::policy::row;
use consensus_bench_compare::verdict::{Finding, Omission, Tier, TierReport};

/// The smallest gain of CPU time per commit that counts. Moved code alone causes smaller ones.
const SMALLEST_GAIN: f64 = 0.01;

impl Gate<'_> {
    /// Adds the instructions and the timings as the gate judges them. If they show no change at all, the CPU time of `commit` is
    /// measured again for a gain below its tolerance, because every command has that gain.
    pub(super) fn measure_speed(
        &mut self,
        protocol: &str,
        built: &BuiltPrograms,
        progress: &impl Fn(&str),
    ) -> Result<(), GateError> {
        let instructions = match self.options.policy.runs(Tier::Instructions) {
            true => self.instructions_of_workloads(built, progress)?,
            false => TierReport::new(Tier::Instructions)
                .omitted(Omission::TurnedOff, "the policy ignores instructions"),
        };
        self.end_tier(instructions);
        let mut found = self.compare_timings(built, progress)?;
        let is_cpu = |one: &Finding| one.row == row(protocol) && one.is_on(CPU_NS_PER_COMMIT);
        let mut all = self.earlier.iter().flat_map(|tier| &tier.findings).chain(found.iter());
        let has_changed = all.any(|one| one.is_gain() || one.is_loss());
        drop(all);
        if let Some(cpu) = found.timings.findings.iter_mut().find(|one| is_cpu(one) && !has_changed) {
            let overrides = RuleOverrides { tolerance: Some(SMALLEST_GAIN), significance: None };
            let options = CompareOptions { overrides, ..self.options_of(Tier::Paired) };
            let choose = |pairing: Pairing| vec![pairing.with_listed(&[Benchmark::of(commit())])];
            let closer = self.compare_reached(&Listings::of(built)?, choose, &options, progress)?;
            if let Some(gain) = closer.iter().find(|one| is_cpu(one) && one.is_gain()) {
                cpu.clone_from(gain);
            }
            found.timings.findings.extend(closer.iter().filter(|one| one.change().is_none()).cloned());
        }
        self.end_tier(found.timings);
        Ok(())
    }
}
