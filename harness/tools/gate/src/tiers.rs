//! Decides which tiers run on which protocols, and handles tiers that have nothing to judge. Each tier is implemented
//! in the module of its name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use consensus_bench_compare::edits::EditedFile;
pub(crate) use consensus_bench_compare::findings::status_after_skipping;
use consensus_bench_compare::stages::allow_trades;
use consensus_bench_compare::surveys::Surveys;
use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_load::interrupt;
use consensus_bench_run::suite::Suite;
use consensus_bench_store::Store;

use crate::accepted::Acceptances;
use crate::error::GateError;
use crate::options::{GateOptions, HEAD};
use crate::sides::{BuiltPrograms, Checkouts};
use crate::time::TimeBudget;
use consensus_bench_compare::policy::Policy;
use consensus_bench_compare::verdict::{
    Fact, Finding, Harm, Omission, Tier, TierReport, TierStatus, split_row,
};

/// The reason why a tier has no protocol to judge.
pub(crate) const UNREACHED_REASON: &str = "the change reaches no protocol";

pub(crate) struct Gate<'a> {
    pub(crate) suite: &'a Suite,
    pub(crate) store: &'a Store,
    pub(crate) options: &'a GateOptions,
    pub(crate) sides: Checkouts<'a>,
    pub(crate) time: TimeBudget,
    /// The protocols that the change can reach, or `None` for all.
    pub(crate) reached: Option<Vec<String>>,
    pub(crate) accepted: Acceptances,
    /// The names of all protocols of the program, including those that are not selected.
    pub(crate) all_protocols: Vec<String>,
    pub(crate) surveys: Surveys,
    pub(crate) edits: OnceLock<Arc<[EditedFile]>>,
    /// The tiers that have ended.
    pub(crate) earlier: Vec<TierReport>,
    /// The rows and metrics that each tier has seen.
    known: BTreeMap<Tier, BTreeSet<(String, String)>>,
}

impl<'a> Gate<'a> {
    pub(crate) fn new(
        suite: &'a Suite,
        store: &'a Store,
        options: &'a GateOptions,
    ) -> Result<Self, GateError> {
        Ok(Gate::with_sides(suite, store, options, Checkouts::find(store, options)?))
    }

    /// Creates a gate for programs that are already built.
    pub(crate) fn from_programs(
        suite: &'a Suite,
        store: &'a Store,
        options: &'a GateOptions,
        built: BuiltPrograms,
    ) -> Self {
        Gate::with_sides(suite, store, options, Checkouts::from_programs(store, options, built))
    }

    pub(crate) fn with_sides(
        suite: &'a Suite,
        store: &'a Store,
        options: &'a GateOptions,
        sides: Checkouts<'a>,
    ) -> Self {
        let time = TimeBudget::new(options.policy.time_budget(), &options.tiers);
        Gate {
            suite,
            store,
            options,
            sides,
            time,
            reached: None,
            accepted: Acceptances::default(),
            all_protocols: Vec::new(),
            surveys: Surveys::default(),
            edits: OnceLock::new(),
            earlier: Vec::new(),
            known: BTreeMap::new(),
        }
    }

    /// Leaves out the protocols that the change cannot reach, unless protocols were selected by name. Named tiers
    /// always keep some protocols to judge.
    pub(crate) fn restrict_to_reached(&mut self) {
        let is_aimed = |tier: &Tier| matches!(tier, Tier::Safety | Tier::Paired | Tier::Targets);
        if !self.options.protocols.is_empty() || !self.options.tiers.iter().any(is_aimed) {
            return;
        }
        let started = Instant::now();
        let change = self.sides.change();
        self.time.excluded += started.elapsed();
        let Some(change) = change else { return };
        let (reached, note) = change.reached(self.suite, &self.sides.build_of(HEAD).program);
        // A gate that judged nothing does not pass.
        if !reached.is_empty() || !self.options.tiers_named && self.options.policy.runs(Tier::Exact) {
            self.sides.notes.push(note);
            self.reached = Some(reached).filter(|reached| reached.len() < self.suite.all().len());
        }
    }

    /// Returns whether only the violations block that the change causes.
    pub(crate) fn tolerates_known(&self) -> bool {
        let commits = &self.sides.commits;
        self.options.policy.tolerates_known() && (commits.base.is_some() || commits.adds_workspace)
    }

    /// Returns whether nothing needs to be measured, because only comments and documents have changed.
    pub(crate) fn is_same_code(&self) -> bool {
        !self.options.tiers_named && self.sides.commits.changed_code().is_some_and(|files| files.is_empty())
    }

    /// Returns whether a protocol gets seeds and timings.
    pub(crate) fn is_reached(&self, protocol: &str) -> bool {
        self.is_selected(protocol)
            && self.reached.as_ref().is_none_or(|reached| reached.iter().any(|name| name == protocol))
    }

    pub(crate) fn run_tier(
        &mut self,
        tier: Tier,
        progress: &(impl Fn(&str) + Sync),
    ) -> Result<TierReport, GateError> {
        if !self.options.policy.runs(tier) {
            return Ok(
                TierReport::new(tier).omitted(Omission::TurnedOff, "the policy ignores this whole tier")
            );
        }
        if self.reached.as_ref().is_some_and(Vec::is_empty) && matches!(tier, Tier::Paired | Tier::Targets) {
            return Ok(TierReport::new(tier).omitted(Omission::Unreached, UNREACHED_REASON));
        }
        let started = Instant::now();
        let left_out = self.time.excluded;
        let report = match tier {
            Tier::Safety => self.safety(progress),
            Tier::Exact => self.exact(progress),
            Tier::Instructions => self.instructions(progress),
            Tier::Paired => self.paired(progress),
            Tier::Targets => self.targets(progress),
        };
        if matches!(tier, Tier::Safety | Tier::Exact) {
            self.time.excluded = left_out + started.elapsed();
        }
        let mut report = report?.not_run_if_empty();
        // These tiers read files of the working tree, and the others only the checkouts.
        if matches!(tier, Tier::Safety | Tier::Exact) && self.sides.commits.has_head_moved(self.store) {
            report = report.omitted(
                Omission::Error,
                "the working tree changed while this tier read it; run the gate again",
            );
        }

        let is_whole = tier != Tier::Safety || self.options.policy.shard().is_none();
        self.accepted.apply(&mut report, |protocol| is_whole && self.is_reached(protocol));
        Ok(report)
    }

    /// Adds a tier that has ended. After an interrupt, it keeps only what the interrupt can't have caused.
    pub(crate) fn end_tier(&mut self, mut report: TierReport) {
        if interrupt::requested() {
            report.findings.retain(|one| is_certain_violation(one) || one.is_loss());
            report = TierReport { judged: report.findings.len(), ..report }
                .omitted(Omission::Interrupted, "interrupted");
        }
        match self.earlier.iter_mut().find(|earlier| earlier.tier == report.tier) {
            Some(earlier) => earlier.include(report),
            None => self.earlier.push(report),
        }
        allow_trades(&mut self.earlier, &self.options.policy);
    }

    /// Builds the programs of both commits, or returns `None` without a base. Builds do not count against the time
    /// budget.
    pub(crate) fn build_programs(
        &mut self,
        progress: &impl Fn(&str),
    ) -> Result<Option<BuiltPrograms>, GateError> {
        let started = Instant::now();
        let built = self.sides.build(progress);
        self.time.exclude_build(started);
        built
    }

    /// Adds a note for each rule without a tier that matches nothing. Such a typo can be detected only after all tiers
    /// have run.
    pub(crate) fn note_rules_without_effect(&mut self, tiers: &[TierReport]) {
        let whole =
            |tier: &Tier| tiers.iter().any(|report| report.tier == *tier && report.status == TierStatus::Ran);
        if !self.options.protocols.is_empty() || self.reached.is_some() || !Tier::ALL.iter().all(whole) {
            return;
        }
        let known: Vec<(Tier, &str, &str)> = self
            .known
            .iter()
            .flat_map(|(tier, names)| {
                names.iter().map(|(row, metric)| (*tier, row.as_str(), metric.as_str()))
            })
            .collect();
        for number in self.options.policy.rules_without_effect(&known) {
            let path = self.options.policy_path.display();
            self.sides.notes.push(format!("policy {path}: rule {number} matches nothing that was judged"));
        }
    }

    /// Records the rows and metrics of a tier.
    pub(crate) fn record_names<'n>(&mut self, tier: Tier, known: impl Iterator<Item = (&'n str, &'n str)>) {
        let names = known.map(|(row, metric)| (row.to_string(), metric.to_string()));
        self.known.entry(tier).or_default().extend(names);
    }

    /// Records the rows and metrics of a tier, and refuses rules that match none of them.
    pub(crate) fn check_names<'n>(
        &mut self,
        tier: Tier,
        known: impl Iterator<Item = (&'n str, &'n str)>,
    ) -> Result<(), GateError> {
        self.record_names(tier, known);
        self.check_recorded_names(tier)
    }

    /// Refuses the rules of a tier that match none of its recorded rows and metrics.
    pub(crate) fn check_recorded_names(&self, tier: Tier) -> Result<(), GateError> {
        let known =
            self.known.get(&tier).into_iter().flatten().map(|(row, metric)| (row.as_str(), metric.as_str()));
        Ok(self.options.policy.check_names(&self.options.policy_path, tier, known)?)
    }

    /// Returns whether a protocol is selected. This does not consult the suite, which lacks protocols that the change
    /// removes.
    pub(crate) fn is_selected(&self, protocol: &str) -> bool {
        let asked = &self.options.protocols;
        asked.is_empty() || asked.iter().any(|name| name == protocol)
    }

    /// Returns the values without the rows of unselected protocols.
    pub(crate) fn only_selected(&self, values: ExactValues) -> ExactValues {
        values.only(|row| split_row(row).1.is_none_or(|name| self.is_selected(name)))
    }

    /// Handles a tier that has nothing to compare with. That is an error if the tier was named, and otherwise the tier
    /// is skipped.
    pub(crate) fn nothing_to_compare(
        &self,
        tier: Tier,
        reason: String,
        forbidden: bool,
    ) -> Result<TierReport, GateError> {
        match self.options.tiers_named {
            true => Err(GateError::NothingToCompare(format!("{tier}: {reason}"))),
            false => Ok(TierReport::new(tier).omitted(Omission::New.unless_required(forbidden), reason)),
        }
    }
}

/// Returns whether a finding is a violation that an interrupt can't have caused. Ctrl-C may end the program of a
/// replica, which then seems to have crashed.
pub(crate) fn is_certain_violation(finding: &Finding) -> bool {
    finding.harm().is_some_and(|harm| harm != Harm::Crash)
}

/// Returns the report for a run that violated a guarantee. The run has no numbers, so the policy's rules on metrics
/// cannot let it pass.
pub(crate) fn violation_report(tier: Tier, row: &str, reason: String, policy: &Policy) -> TierReport {
    let finding = Finding::new(row, Fact::Violation(None), policy.safety.effect).because(reason);
    TierReport { judged: 1, findings: vec![finding], ..TierReport::new(tier) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use consensus_bench_compare::verdict::Objection;

    #[test]
    fn tier_fails_without_time_for_a_blocking_row() {
        let verdict = |policy: &str, rows: &[String]| {
            let policy = Policy::parse("p".as_ref(), policy).unwrap();
            Objection::of_tiers(&[TierReport {
                status: status_after_skipping(Tier::Paired, rows, &policy),
                judged: 1,
                ..TierReport::new(Tier::Paired)
            }])
            .pop()
        };
        let rows = ["commit/a".to_string()];
        assert_eq!(verdict("", &rows), Some(Objection::Unfinished));
        assert_eq!([verdict("", &[]), verdict("[paired]\neffect = 'warn'", &rows)], [None; 2]);
    }
}
