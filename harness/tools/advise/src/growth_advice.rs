//! Advice on costs that grow with the size of a workload. It comes before all other advice, because such a cost has no bound.

use std::collections::BTreeSet;

use consensus_bench_data::results::{Change, Confidence, Evidence, Recommendation, Severity, Status};
use consensus_bench_run::workloads::growth::{Growth, TOLERATED_FACTOR};

/// The name of the rule.
pub(crate) const GROWING_WORK: &str = "growing-work";
/// The source of the evidence.
pub const SOURCE: &str = "the workload at three sizes";

/// Returns a recommendation for each cause of growth, with the workload in which it grows most.
pub fn of(all: &[Growth]) -> Vec<Recommendation> {
    let mut growing: Vec<&Growth> = all.iter().filter(|growth| growth.grows).collect();
    growing.sort_by(|a, b| factor_of(b).total_cmp(&factor_of(a)));
    let mut named = BTreeSet::new();
    growing.retain(|growth| named.insert((growth.protocol.clone(), place_of(growth))));
    growing.into_iter().map(recommend).collect()
}

/// Returns whether a recommendation is one of this module's.
pub fn is_growth(one: &Recommendation) -> bool {
    one.evidence.iter().any(|seen| seen.source == SOURCE)
}

fn factor_of(growth: &Growth) -> f64 {
    growth.factor().unwrap_or(TOLERATED_FACTOR)
}

fn place_of(growth: &Growth) -> String {
    growth.cause.clone().unwrap_or_else(|| format!("the code that `{}` runs", growth.workload))
}

fn recommend(growth: &Growth) -> Recommendation {
    // Sizes show that a cost grows, but not its mechanism, so there is no remedy.
    let action = "find out why this cost grows with the size";
    let evidence = Evidence {
        what: format!("factor of the {} at four times the size", growth.cost()),
        value: factor_of(growth),
        threshold: Some(TOLERATED_FACTOR),
        unit: "1".into(),
        source: SOURCE.into(),
    };
    Recommendation {
        rule: GROWING_WORK.into(),
        protocol: growth.protocol.clone(),
        scenario: growth.workload.clone(),
        cell: None,
        severity: Severity::High,
        impact: (1.0 - 1.0 / factor_of(growth)).max(0.0),
        change: Change::Code { place: place_of(growth), action: action.into() },
        with: Default::default(),
        reason: growth.describe(),
        evidence: vec![evidence],
        expected: None,
        confidence: Confidence::Medium,
        status: Status::Untested,
    }
}
