//! The checks of a comparison with their results, and the report that they become.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::edits::EditedFile;
use crate::policy::Policy;
use crate::sides::{ComparisonError, SideFailure};
use crate::verdict::{
    Fact, Finding, Omission, Report, RowName, Scope, SideDescription, Tier, TierReport, TierStatus,
    VerdictEffect, split_row,
};

/// The findings of a comparison.
#[derive(Clone, Debug, PartialEq)]
pub struct Findings {
    /// The findings on counts, including those that have passed.
    pub counts: TierReport,
    /// The findings on the instructions of workloads, including those that have passed.
    pub instructions: TierReport,
    /// The findings on timings, including those that have passed.
    pub timings: TierReport,
    /// The rows that the head's protocol does not have.
    pub unsupported: Vec<String>,
    /// The protocols that were not timed, because the change cannot reach them.
    pub unreached: Vec<String>,
    /// The files that the change edits, as far as they are known.
    pub edits: Arc<[EditedFile]>,
    /// The planned checks that are neither excused nor closed, each as its tier and its row.
    open: BTreeSet<(Tier, RowName)>,
}

impl Default for Findings {
    fn default() -> Findings {
        Findings {
            counts: TierReport::new(Tier::Exact),
            instructions: TierReport::new(Tier::Instructions),
            timings: TierReport::new(Tier::Paired),
            unsupported: Vec::new(),
            unreached: Vec::new(),
            edits: Arc::default(),
            open: BTreeSet::new(),
        }
    }
}

impl Findings {
    /// Returns the findings on timings, and then those on counts and instructions.
    pub fn iter(&self) -> impl Iterator<Item = &Finding> + Clone {
        self.timings.findings.iter().chain(&self.counts.findings).chain(&self.instructions.findings)
    }

    /// Adds the findings on other rows.
    pub fn include(&mut self, other: Findings) {
        self.counts.include(other.counts);
        self.instructions.include(other.instructions);
        self.timings.include(other.timings);
        self.unsupported.extend(other.unsupported);
        self.unreached.extend(other.unreached);
        if self.edits.is_empty() {
            self.edits = other.edits;
        }
    }

    /// Returns the report on two sides with these names.
    pub fn report(&self, scope: Scope, sides: [String; 2]) -> Report {
        let mut timings = self.timings.clone();
        timings.fine_print.extend(describe_unsupported(&self.unsupported));
        let unreached: BTreeSet<&str> = self.unreached.iter().map(String::as_str).collect();
        if !unreached.is_empty() {
            let names = Vec::from_iter(unreached).join(", ");
            timings.notes.push(format!("Not timed, because the change cannot reach them: {names}."));
        }
        let instructions =
            Some(self.instructions.clone()).filter(|tier| *tier != TierReport::new(Tier::Instructions));
        let tiers = [self.counts.clone(), timings].into_iter().chain(instructions).collect();
        let [base, head] = sides.map(SideDescription::named);
        Report { edits: self.edits.clone(), ..Report::new(scope, Some(base), head, tiers) }
    }

    pub(crate) fn of_tier(&mut self, tier: Tier) -> &mut TierReport {
        match tier {
            Tier::Exact => &mut self.counts,
            Tier::Instructions => &mut self.instructions,
            _ => &mut self.timings,
        }
    }

    /// Lists a check, which then fails unless it gets a finding or an excuse.
    pub(crate) fn plan(&mut self, tier: Tier, row: String) {
        self.open.insert((tier, row.into()));
    }

    /// Excuses a check without a line in the report.
    pub(crate) fn excuse(&mut self, tier: Tier, row: &str, omission: Omission) {
        if omission.is_excused() {
            self.open.remove(&(tier, row.into()));
        }
    }

    /// Excuses the checks of a row in all tiers, because one of them reports why it can't be judged.
    pub(crate) fn leave_to_other_tier(&mut self, row: &str) {
        self.open.retain(|(_, other)| *other != row);
    }

    /// Adds the finding on a whole row.
    pub fn add(&mut self, tier: Tier, row: &str, fact: Fact, reason: &str, policy: &Policy) {
        let finding = row_finding(tier, row, fact, reason, policy);
        if self.iter().all(|other| (&other.row, &other.fact) != (&finding.row, &finding.fact)) {
            self.of_tier(tier).findings.push(finding);
        }
    }

    /// Records that a row did not finish.
    pub(crate) fn add_failure(&mut self, tier: Tier, row: &str, error: &ComparisonError, policy: &Policy) {
        self.add(tier, row, fact_of(error), &error.to_string(), policy);
        self.leave_to_other_tier(row);
    }

    /// Fails each planned check that has neither a finding nor an excuse, with this omission.
    pub(crate) fn close(&mut self, omission: Omission, policy: &Policy) {
        for (tier, row) in std::mem::take(&mut self.open) {
            let report = self.of_tier(tier);
            // A scenario with reads has a row for each mode.
            let has_result = report
                .findings
                .iter()
                .any(|one| one.row.benchmark() == row.benchmark() && one.row.setting() == row.setting());
            if !has_result && report.status == TierStatus::Ran {
                let reason = match omission {
                    Omission::Interrupted => "interrupted",
                    _ => "the programs gave no value that can be judged",
                };
                report.findings.push(row_finding(tier, &row, Fact::Omitted(omission), reason, policy));
            }
        }
    }
}

impl FromIterator<Findings> for Findings {
    fn from_iter<T: IntoIterator<Item = Findings>>(parts: T) -> Findings {
        let mut all = Findings::default();
        parts.into_iter().for_each(|part| all.include(part));
        all
    }
}

/// Returns one line that names the benchmarks of these rows by protocol, or `None` if there are no rows.
pub fn describe_unsupported(rows: &[String]) -> Option<String> {
    let mut by_protocol = BTreeMap::<&str, Vec<&str>>::new();
    for (benchmark, protocol) in rows.iter().map(|row| split_row(row)) {
        by_protocol.entry(protocol.unwrap_or_default()).or_default().push(benchmark);
    }
    let lines: Vec<String> = by_protocol
        .iter()
        .map(|(protocol, names)| format!("{protocol} has no {}", names.join(", ")))
        .collect();
    (!lines.is_empty()).then(|| format!("Of the workloads, {}.", lines.join("; ")))
}

/// Returns a finding about a whole row, with the effect that the policy gives it.
pub fn row_finding(tier: Tier, row: &str, fact: Fact, reason: &str, policy: &Policy) -> Finding {
    let effect = match fact {
        Fact::Violation(_) => policy.safety.effect,
        Fact::Omitted(Omission::Interrupted) => VerdictEffect::Block,
        Fact::Omitted(_) if policy.row_may_block(tier, row) => VerdictEffect::Block,
        Fact::Omitted(_) => VerdictEffect::Warn,
        _ => policy.ruling(tier, row, "").effect,
    };
    Finding::new(row, fact, effect).because(reason)
}

/// Returns the status of a tier that had no time for these rows. The tier fails if any of them could block.
pub fn status_after_skipping(tier: Tier, rows: &[String], policy: &Policy) -> TierStatus {
    let rows: Vec<_> =
        rows.iter().filter(|row| policy.row_may_block(tier, row)).map(String::as_str).collect();
    if rows.is_empty() {
        return TierStatus::Ran;
    }
    let reason = format!(
        "incomplete: there was no time for {}; raise `minutes` in [budget] of the policy",
        rows.join(", ")
    );
    TierStatus::Omitted(Omission::Error, reason)
}

/// Returns what an error shows. Only a refusal, or work that can't be timed, excuses the check.
pub(crate) fn fact_of(error: &ComparisonError) -> Fact {
    Fact::Omitted(match error {
        ComparisonError::Head(SideFailure::Unsafe, _) => return Fact::Violation(None),
        ComparisonError::Head(SideFailure::Failed | SideFailure::TimedOut, _) => return Fact::Failure,
        ComparisonError::Head(SideFailure::Unsupported, _)
        | ComparisonError::TooSlow
        | ComparisonError::Stalls(_) => Omission::Unsupported,
        ComparisonError::Base(SideFailure::Unsupported, _) => Omission::OldBase,
        ComparisonError::Base(..) => Omission::UnusableBase,
        ComparisonError::OutOfTime
        | ComparisonError::Paused
        | ComparisonError::NoRoom(_)
        | ComparisonError::Killed(_) => Omission::Error,
        ComparisonError::Interrupted => Omission::Interrupted,
    })
}

#[cfg(test)]
mod tests;
