//! The result of a comparison, and the report that it becomes.

use std::collections::{BTreeMap, BTreeSet};

use crate::sides::{ComparisonError, SideFailure};

use crate::benchmark::split_row;
use crate::policy::Policy;
use crate::verdict::{
    Finding, FindingVerdict, Objection, Report, Scope, SideDescription, Tier, TierReport, TierStatus, Topic,
    VerdictEffect, add_part, empty_report,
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
    /// The timings that have no verdict, because other programs used the cores.
    pub busy: Vec<Finding>,
    /// The rows that did not finish, with their errors.
    pub failures: Vec<(String, ComparisonError)>,
    /// The rows that the head's protocol does not have.
    pub unsupported: Vec<String>,
    /// The protocols that were not timed, because the change cannot reach them.
    pub unreached: Vec<String>,
    /// Whether the base refuses all workloads.
    pub lacks_workloads: bool,
}

impl Default for Findings {
    fn default() -> Findings {
        Findings {
            counts: empty_report(Tier::Exact),
            instructions: empty_report(Tier::Instructions),
            timings: empty_report(Tier::Paired),
            busy: Vec::new(),
            failures: Vec::new(),
            unsupported: Vec::new(),
            unreached: Vec::new(),
            lacks_workloads: false,
        }
    }
}

impl Findings {
    /// Returns the findings on timings, and then those on counts and instructions.
    pub fn iter(&self) -> impl Iterator<Item = &Finding> {
        self.timings.findings.iter().chain(&self.counts.findings).chain(&self.instructions.findings)
    }

    /// Adds the findings on other rows.
    pub fn include(&mut self, other: Findings) {
        add_part(&mut self.counts, other.counts);
        if self.instructions.status == TierStatus::Ran {
            self.instructions.status = other.instructions.status.clone();
        }
        add_part(&mut self.instructions, other.instructions);
        add_part(&mut self.timings, other.timings);
        self.busy.extend(other.busy);
        self.failures.extend(other.failures);
        self.unsupported.extend(other.unsupported);
        self.unreached.extend(other.unreached);
        self.lacks_workloads |= other.lacks_workloads;
    }

    /// Returns the tier of the timings, with its status.
    pub fn tier_of_timings(&self, policy: &Policy) -> TierReport {
        let late = self.failures.iter().filter(|(_, error)| *error == ComparisonError::OutOfTime);
        let late: Vec<String> = late.map(|(row, _)| row.clone()).collect();
        let status = match self.lack_of_room() {
            Some(reason) => TierStatus::Failed { reason, of_baseline: false },
            None => status_after_skipping(Tier::Paired, &late, policy),
        };
        let mut tier = TierReport { status, ..self.timings.clone() };
        let busy: Vec<String> =
            self.busy.iter().map(|one| format!("{} {}", one.row, one.metric_name())).collect();
        tier.fine_print.extend((!busy.is_empty()).then(|| {
            let percent = 100.0 * policy.paired.run_delay;
            format!(
                "not judged, because threads waited for a core for {percent:.1} % of the time or more: {}",
                busy.join(", ")
            )
        }));
        tier
    }

    /// Returns the report on two sides with these names. `not_judged` are the rows that could not be given to the
    /// comparison, each with the reason.
    pub fn report(
        &self,
        scope: Scope,
        sides: [String; 2],
        not_judged: &[(String, String)],
        policy: &Policy,
    ) -> Report {
        let mut timings = self.tier_of_timings(policy);
        timings.fine_print.extend(describe_unsupported(&self.unsupported));
        let unreached =
            Vec::from_iter(self.unreached.iter().map(String::as_str).collect::<BTreeSet<_>>()).join(", ");
        timings.notes.extend(
            (!unreached.is_empty())
                .then(|| format!("Not timed, because the change cannot reach them: {unreached}.")),
        );
        let left_out = |(row, reason): &(String, String)| {
            row_finding(Tier::Paired, row, FindingVerdict::Inconclusive, reason, policy)
        };
        timings.findings.extend(not_judged.iter().map(left_out));
        // Outside the gate, the timings stand in for instructions that can't be counted.
        if let TierStatus::NotRun { reason, .. } | TierStatus::Failed { reason, .. } =
            &self.instructions.status
        {
            timings.notes.push(reason.clone());
        }
        let instructions = TierReport { status: TierStatus::Ran, ..self.instructions.clone() };
        let instructions = Some(instructions).filter(|tier| *tier != empty_report(Tier::Instructions));
        let tiers = [self.counts.clone(), timings].into_iter().chain(instructions).collect();
        let [base, head] = sides.map(|name| SideDescription { name, commit: None });
        Report {
            scope,
            busy: self.busy.clone(),
            obstacles: self.lack_of_room().map(|reason| (Objection::NoRoom, reason)).into_iter().collect(),
            ..Report::new(Some(base), head, tiers)
        }
    }

    fn lack_of_room(&self) -> Option<String> {
        let mut errors = self.failures.iter().map(|(_, error)| error);
        errors.find(|error| matches!(error, ComparisonError::NoRoom(_))).map(ToString::to_string)
    }

    pub(crate) fn of_tier(&mut self, tier: Tier) -> &mut TierReport {
        match tier {
            Tier::Exact => &mut self.counts,
            Tier::Instructions => &mut self.instructions,
            _ => &mut self.timings,
        }
    }

    /// Records that a row did not finish, unless it has failed in that way before.
    pub(crate) fn add_failure(&mut self, tier: Tier, row: &str, error: &ComparisonError, policy: &Policy) {
        if self.failures.iter().all(|(other, known)| other != row || known.exit_code() != error.exit_code()) {
            self.of_tier(tier).findings.push(unfinished_finding(tier, row, error, policy));
            self.failures.push((row.into(), error.clone()));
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
pub fn row_finding(tier: Tier, row: &str, verdict: FindingVerdict, reason: &str, policy: &Policy) -> Finding {
    let effect = match verdict {
        FindingVerdict::Unsafe => policy.safety.effect,
        FindingVerdict::Inconclusive => VerdictEffect::Warn,
        _ => policy.ruling(tier, row, "").effect,
    };
    Finding { verdict, reason: Some(reason.into()), ..Finding::about(row, effect) }
}

/// Returns the finding on a row or a protocol that only the base has.
pub fn removal_finding(tier: Tier, row: &str, reason: &str, policy: &Policy) -> Finding {
    Finding { topic: Topic::Removal, ..row_finding(tier, row, FindingVerdict::Missing, reason, policy) }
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
    TierStatus::Failed { reason, of_baseline: false }
}

/// Returns the finding for a comparison that did not finish. It blocks if the head caused the failure.
pub(crate) fn unfinished_finding(
    tier: Tier,
    row: &str,
    failure: &ComparisonError,
    policy: &Policy,
) -> Finding {
    let verdict = match failure {
        ComparisonError::Head(SideFailure::Unsafe, _) => FindingVerdict::Unsafe,
        ComparisonError::Head(SideFailure::Failed | SideFailure::TimedOut, _) => FindingVerdict::Missing,
        _ => FindingVerdict::Inconclusive,
    };
    row_finding(tier, row, verdict, &failure.to_string(), policy)
}
