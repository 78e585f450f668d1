//! Passes the workloads of both sides to the comparison, and reports its findings on instructions.

use consensus_bench_compare::benchmark::Benchmark;
use consensus_bench_compare::pairing::Pairing;

use super::{ROW_PREFIX, countable_protocols};
use crate::error::GateError;
use crate::listings::Listings;
use crate::sides::BuiltPrograms;
use crate::tiers::Gate;
use consensus_bench_compare::verdict::{Tier, TierReport, TierStatus};

impl Gate<'_> {
    /// Adds the workloads to the tier's report. They are judged only against a base.
    pub(super) fn add_workloads(
        &mut self,
        mut report: TierReport,
        progress: &impl Fn(&str),
    ) -> Result<TierReport, GateError> {
        if self.options.policy.listed_workloads()?.is_empty() || report.status != TierStatus::Ran {
            return Ok(report);
        }
        let Some(built) = self.build_programs(progress)? else { return Ok(report) };
        let of_workloads = self.instructions_of_workloads(&built, progress)?;
        for pairing in self.pairings_to_count(&built)? {
            let surveyed = self.surveys.of(&pairing).unwrap_or_default();
            if surveyed.iter().any(|one| one.costs().is_some() && !one.behaves_alike()) {
                leave_to_workloads(&mut report, &format!("{ROW_PREFIX}{}", pairing.name));
            }
        }

        report.include(of_workloads);
        Ok(report)
    }

    /// Judges the instructions of the workloads, for the protocols that the change reaches.
    pub(crate) fn instructions_of_workloads(
        &self,
        built: &BuiltPrograms,
        progress: &impl Fn(&str),
    ) -> Result<TierReport, GateError> {
        let found =
            self.compare(&mut self.pairings_to_count(built)?, &self.options_of(Tier::Instructions), progress);
        Ok(found.instructions.without_equal())
    }

    fn pairings_to_count(&self, built: &BuiltPrograms) -> Result<Vec<Pairing>, GateError> {
        let listings = Listings::of(built)?;
        let benchmarks: Vec<Benchmark> =
            self.options.policy.listed_workloads()?.into_iter().map(Benchmark::Workload).collect();
        let reached = countable_protocols(self.suite).into_iter().filter(|name| self.is_reached(name));
        let pairings = reached.filter_map(|name| listings.pairing(&name, self.suite.get(&name).ok()));
        Ok(pairings.map(|pairing| pairing.with_listed(&benchmarks)).collect())
    }
}

/// Withdraws the verdicts on a closed loop whose sides behave differently, because that loop has only one seed.
fn leave_to_workloads(report: &mut TierReport, row: &str) {
    let withdrawn = report
        .findings
        .extract_if(.., |found| found.row == row && (found.is_loss() || found.is_gain()))
        .count();
    if withdrawn > 0 {
        report.judged -= withdrawn;
        report.notes.push(format!(
            "{row} has one seed, and the sides behave differently, so the workloads decide instead"
        ));
    }
}
