//! The tiers of a gate: which of them run, on what, and what it means when one had nothing to judge. What a tier
//! does is beside its judging, in the module of its name.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use consensus_bench_compare::ExactValues;
use consensus_bench_data::store::Store;
use consensus_bench_run::suite::Suite;

use super::error::GateError;
use super::options::GateOptions;
use super::sides::{Built, Sides};
use super::time::TimeBudget;
use crate::policy::Policy;
use crate::report::{Finding, FindingVerdict, Tier, TierReport, TierStatus};

pub(super) struct Gate<'a> {
    pub(super) suite: &'a Suite,
    pub(super) store: &'a Store,
    pub(super) options: &'a GateOptions,
    pub(super) sides: Sides<'a>,
    pub(super) time: TimeBudget,
    /// Rows and metrics that each tier knew.
    known: BTreeMap<Tier, BTreeSet<(String, String)>>,
}

impl<'a> Gate<'a> {
    pub(super) fn new(
        suite: &'a Suite,
        store: &'a Store,
        options: &'a GateOptions,
    ) -> Result<Self, GateError> {
        let sides = Sides::find(store, options)?;
        Ok(Gate { suite, store, options, sides, time: time_of(options), known: BTreeMap::new() })
    }

    /// For programs that someone else built.
    pub(super) fn of_programs(
        suite: &'a Suite,
        store: &'a Store,
        options: &'a GateOptions,
        built: Built,
    ) -> Self {
        let sides = Sides::of_programs(store, options, built);
        Gate { suite, store, options, sides, time: time_of(options), known: BTreeMap::new() }
    }

    pub(super) fn tier(
        &mut self,
        tier: Tier,
        progress: &(impl Fn(&str) + Sync),
    ) -> Result<TierReport, GateError> {
        if !self.options.policy.runs(tier) {
            return Ok(not_run(tier, "the policy ignores all of it".into(), false));
        }
        let report = match tier {
            Tier::Safety => self.safety(progress),
            Tier::Exact => self.exact(progress),
            Tier::Instructions => self.instructions(progress),
            Tier::Paired => self.paired(progress),
            Tier::Targets => self.targets(progress),
        };
        report.map(or_not_run)
    }

    /// The programs of both commits; none without a base. Building them takes nothing from the time for judging.
    pub(super) fn built(&mut self, progress: &impl Fn(&str)) -> Result<Option<Built>, GateError> {
        let started = Instant::now();
        let built = self.sides.build(progress);
        self.time.add_build(started.elapsed());
        built
    }

    /// A slip in a rule for all tiers shows only when all have run: then nothing is left that it could mean.
    pub(super) fn note_rules_without_effect(&mut self, tiers: &[TierReport]) {
        let whole =
            |tier: &Tier| tiers.iter().any(|report| report.tier == *tier && report.status == TierStatus::Ran);
        if !self.options.protocols.is_empty() || !Tier::ALL.iter().all(whole) {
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

    /// Remembers what a tier knows.
    pub(super) fn remember<'n>(&mut self, tier: Tier, known: impl Iterator<Item = (&'n str, &'n str)>) {
        let names = known.map(|(row, metric)| (row.to_string(), metric.to_string()));
        self.known.entry(tier).or_default().extend(names);
    }

    /// Remembers what a tier knows, and refuses rules that name what it does not.
    pub(super) fn check_names<'n>(
        &mut self,
        tier: Tier,
        known: impl Iterator<Item = (&'n str, &'n str)> + Clone,
    ) -> Result<(), GateError> {
        self.remember(tier, known.clone());
        Ok(self.options.policy.check_names(&self.options.policy_path, tier, known)?)
    }

    /// Whether a protocol is to be judged; one that is gone is not in the suite any more.
    pub(super) fn asks_for(&self, protocol: &str) -> bool {
        let asked = &self.options.protocols;
        asked.is_empty() || asked.iter().any(|name| name == protocol)
    }

    /// Without the rows of protocols that were not asked for.
    pub(super) fn of_this_suite(&self, values: ExactValues) -> ExactValues {
        let protocol = |row: &str| row.split('/').nth(1).map(str::to_string);
        values.only(|row| protocol(row).is_none_or(|name| self.asks_for(&name)))
    }

    /// A tier that has nothing to compare with passes only if it was not asked for.
    pub(super) fn nothing_to_compare(
        &self,
        tier: Tier,
        reason: String,
        forbidden: bool,
    ) -> Result<TierReport, GateError> {
        match self.options.tiers_named {
            true => Err(GateError::NothingToCompare(format!("{tier}: {reason}"))),
            false => Ok(not_run(tier, reason, forbidden)),
        }
    }
}

fn time_of(options: &GateOptions) -> TimeBudget {
    TimeBudget::of(options.policy.budget.minutes, &options.tiers)
}

/// A tier that came to its end and had nothing to judge counts as one that did not run: the reason is what matters.
pub(super) fn or_not_run(report: TierReport) -> TierReport {
    if report.status != TierStatus::Ran || report.judged > 0 || !report.findings.is_empty() {
        return report;
    }
    let reason = nothing_to_judge(report.tier).to_string();
    TierReport { status: TierStatus::NotRun { reason, forbidden: false }, ..report }
}

/// Why a tier that came to its end has no finding and judged no metric.
fn nothing_to_judge(tier: Tier) -> &'static str {
    match tier {
        Tier::Safety => "none of these protocols runs in virtual time, which fault schedules need",
        Tier::Exact => "these protocols have no virtual-time counts, or the policy ignores all of them",
        Tier::Instructions => "no workload of these protocols is counted, or the policy ignores all of them",
        Tier::Paired => {
            "base and head have no benchmark in common that the policy covers; gossip has none with `--network` or `--storage`"
        }
        Tier::Targets => "nothing that was measured has a target",
    }
}

pub(super) fn ran(tier: Tier) -> TierReport {
    TierReport {
        tier,
        status: TierStatus::Ran,
        seconds: 0.0,
        judged: 0,
        findings: Vec::new(),
        control: None,
        notes: Vec::new(),
    }
}

pub(super) fn not_run(tier: Tier, reason: String, forbidden: bool) -> TierReport {
    TierReport { status: TierStatus::NotRun { reason, forbidden }, ..ran(tier) }
}

/// A run that broke a promise has no numbers, and nothing that a policy says of numbers makes it one that may pass.
pub(super) fn broken_promise(tier: Tier, row: &str, reason: String, policy: &Policy) -> TierReport {
    let finding = Finding {
        verdict: FindingVerdict::Unsafe,
        reason: Some(reason),
        ..Finding::about(row, policy.safety.effect)
    };
    TierReport { judged: 1, findings: vec![finding], ..ran(tier) }
}
