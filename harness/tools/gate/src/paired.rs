//! Tier 2: passes the programs of base and head to [the comparison](compare), and reports its findings on timings.

pub(crate) mod judging;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use consensus_bench_compare::edits::EditedFile;
use consensus_bench_compare::findings::{Findings, row_finding};
use consensus_bench_compare::observer::Observer;
use consensus_bench_compare::pairing::{CompareOptions, Pairing};
use consensus_bench_compare::policy::metric_names;
use consensus_bench_compare::stages::compare;
use consensus_bench_compare::timings::BlockQuantity;
use consensus_bench_compare::view::Value;
use consensus_bench_process::named_manifests;
use consensus_bench_process::output::note;
use consensus_bench_profile::Profiles;

use self::judging::consider_noise;
use crate::edits::edited_files;
use crate::error::GateError;
use crate::listings::Listings;
use crate::noise::{NOISE_FILE, Noise};
use crate::sides::{BuiltPrograms, is_same_program};
use crate::tiers::Gate;
use consensus_bench_compare::policy::row;
use consensus_bench_compare::verdict::{Fact, Omission, PROTOCOL_IS_GONE, Tier, TierReport, VerdictEffect};

impl Gate<'_> {
    pub(crate) fn paired(&mut self, progress: &impl Fn(&str)) -> Result<TierReport, GateError> {
        match self.build_programs(progress)? {
            // With manifests, identical copies of this program may start different replica programs.
            Some(built) if named_manifests::all().is_empty() && is_same_program(&built.base, &built.head) => {
                let [_, protocols] = Listings::of(&built)?.with_closed_loops();
                let judged = protocols.iter().filter(|name| self.is_reached(name)).count()
                    * BlockQuantity::LOAD_QUANTITIES.len();
                let notes =
                    vec!["base and head are the same program, byte for byte: nothing was measured".into()];
                Ok(TierReport { judged, notes, ..TierReport::new(Tier::Paired) })
            }
            Some(built) => Ok(self.compare_timings(&built, progress)?.timings),
            None => {
                let reason = "there is no base: give one with `--base`".into();
                self.nothing_to_compare(Tier::Paired, reason, false)
            }
        }
    }

    /// Returns the options with which a tier calls the comparison.
    pub(crate) fn options_of(&self, tier: Tier) -> CompareOptions<'_> {
        let until = self.time.deadline_for(if tier == Tier::Instructions { tier } else { Tier::Paired });
        CompareOptions {
            only: Some(tier),
            earlier: &self.earlier,
            budget: until.saturating_duration_since(Instant::now()) / 2,
            until: (tier != Tier::Exact).then_some(until),
            tolerates_known: self.tolerates_known(),
            is_timed_too: self.options.tiers.contains(&Tier::Paired),
            ..CompareOptions::new(&self.options.policy)
        }
    }

    /// Compares pairings with what the earlier tiers and the sources have shown.
    pub(crate) fn compare(
        &self,
        pairings: &mut [Pairing],
        options: &CompareOptions<'_>,
        progress: &impl Fn(&str),
    ) -> Findings {
        pairings.iter_mut().for_each(|pairing| pairing.edits = self.edits());
        let confirmed = |tier, finding: &_| note!("{}", Value { tier, finding }.announcement());
        let observer = Observer { announce: progress, progress, confirmed: &confirmed, profiler: &Profiles };
        compare(pairings, options, &self.surveys, observer).into_iter().collect()
    }

    /// Returns the files that the change edits.
    pub(crate) fn edits(&self) -> Arc<[EditedFile]> {
        self.edits.get_or_init(|| edited_files(&self.sides.commits)).clone()
    }

    /// Times the policy's benchmarks for the protocols that the change reaches.
    pub(crate) fn compare_timings(
        &mut self,
        built: &BuiltPrograms,
        progress: &impl Fn(&str),
    ) -> Result<Findings, GateError> {
        let policy = &self.options.policy;
        let listings = Listings::of(built)?;
        let benchmarks = policy.listed_benchmarks()?;
        let protocols = listings.names();
        let names = metric_names(&benchmarks, &protocols);
        let timed = names.iter().filter(|(tier, ..)| *tier == Tier::Paired);
        self.record_names(Tier::Paired, timed.map(|(_, row, metric)| (row.as_str(), metric.as_str())));
        let choose = |pairing: Pairing| vec![pairing.with_listed(&benchmarks)];
        let mut found = self.compare_reached(&listings, choose, &self.options_of(Tier::Paired), progress)?;
        for number in policy.rules_for_other_timings(&benchmarks, &protocols) {
            found.timings.notes.push(format!(
                "rule {number} of the policy names a scenario that only `compare` and `--baseline` time"
            ));
        }
        Ok(found)
    }

    /// Compares the protocols that the change reaches, on the benchmarks that `choose` gives each.
    pub(crate) fn compare_reached(
        &self,
        listings: &Listings<'_>,
        choose: impl Fn(Pairing) -> Vec<Pairing>,
        options: &CompareOptions<'_>,
        progress: &impl Fn(&str),
    ) -> Result<Findings, GateError> {
        let noise = Noise::read(&self.store.machine_file(NOISE_FILE), &self.store.fingerprint)?;
        let mut pairings = Vec::new();
        let mut of_one_side = Vec::new();
        for name in listings.names().into_iter().filter(|name| self.is_reached(name)) {
            let finding = |fact, reason| row_finding(Tier::Paired, &row(name), fact, reason, options.policy);
            match listings.pairing(name, self.suite.get(name).ok()) {
                Some(pairing) => pairings.extend(choose(pairing)),
                None if listings.removed().any(|removed| removed == name) => {
                    of_one_side.push(finding(Fact::Removal, PROTOCOL_IS_GONE))
                }
                None => {
                    of_one_side.push(finding(Fact::Omitted(Omission::New), "the base has no such protocol"))
                }
            }
        }
        let mut found = self.compare(&mut pairings, options, progress);
        let versions: BTreeSet<String> =
            pairings.iter().filter_map(|one| listings.note_on_versions(one)).collect();
        found.timings.notes.extend(versions);

        consider_noise(&mut found.timings, noise.as_ref(), options.policy);
        of_one_side.retain(|finding| finding.effect != VerdictEffect::Ignore);
        found.timings.judged += of_one_side.iter().filter(|one| one.fact == Fact::Removal).count();
        found.timings.findings.extend(of_one_side);
        Ok(found)
    }
}

#[cfg(test)]
mod agreement;
