//! The result of a comparison. The grid, the comment, the page and the JSON are views of it.

use std::collections::BTreeMap;

use consensus_bench_paired::{ComparisonError, SideFailure};

use crate::benchmark::split_row;
use crate::policy::Policy;
use crate::report::{Finding, FindingVerdict, Tier, TierReport, VerdictEffect, add_part, empty_report};

/// The findings of a comparison.
#[derive(Clone, Debug, PartialEq)]
pub struct Findings {
    /// The findings on counts, including those that have passed.
    pub counts: TierReport,
    /// The findings on timings, including those that have passed.
    pub timings: TierReport,
    /// The timings that have no verdict, because other programs used the cores.
    pub busy: Vec<Finding>,
    /// The functions behind regressions, by row and metric. The reasons of the findings have them too, on one line.
    pub causes: BTreeMap<(String, String), Vec<String>>,
    /// The differential flame graphs of regressions as SVG, by row and metric.
    pub graphs: BTreeMap<(String, String), String>,
    /// The rows that did not finish, with their errors.
    pub failures: Vec<(String, ComparisonError)>,
    /// The rows that the head's protocol does not have.
    pub unsupported: Vec<String>,
    /// Whether a program is too old to have workloads.
    pub lacks_workloads: bool,
}

impl Default for Findings {
    fn default() -> Findings {
        Findings {
            counts: empty_report(Tier::Exact),
            timings: empty_report(Tier::Paired),
            busy: Vec::new(),
            causes: BTreeMap::new(),
            graphs: BTreeMap::new(),
            failures: Vec::new(),
            unsupported: Vec::new(),
            lacks_workloads: false,
        }
    }
}

impl Findings {
    /// Returns the findings on timings, and then those on counts.
    pub fn iter(&self) -> impl Iterator<Item = &Finding> {
        self.timings.findings.iter().chain(&self.counts.findings)
    }

    /// Adds the findings on other rows.
    pub fn include(&mut self, other: Findings) {
        add_part(&mut self.counts, other.counts);
        add_part(&mut self.timings, other.timings);
        self.busy.extend(other.busy);
        self.causes.extend(other.causes);
        self.graphs.extend(other.graphs);
        self.failures.extend(other.failures);
        self.unsupported.extend(other.unsupported);
        self.lacks_workloads |= other.lacks_workloads;
    }

    pub(crate) fn of_tier(&mut self, tier: Tier) -> &mut TierReport {
        if tier == Tier::Exact { &mut self.counts } else { &mut self.timings }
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

/// Returns the finding for a comparison that did not finish. It blocks if the head caused the failure.
pub fn unfinished_finding(tier: Tier, row: &str, failure: &ComparisonError, policy: &Policy) -> Finding {
    let verdict = match failure {
        ComparisonError::Head(SideFailure::Unsafe, _) => FindingVerdict::Unsafe,
        ComparisonError::Head(SideFailure::Failed | SideFailure::TimedOut, _) => FindingVerdict::Missing,
        _ => FindingVerdict::Inconclusive,
    };
    row_finding(tier, row, verdict, &failure.to_string(), policy)
}
