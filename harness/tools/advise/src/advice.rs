//! Turns results into advice. Rules examine every result, and their findings are ranked by the possible gain from a
//! fix. These are pure functions.

use std::collections::BTreeMap;

use consensus_bench_data::results::{
    Advice, Bottleneck, Confidence, Outcome, ProtocolWaits, Recommendation, Resource, ScenarioResult,
    Severity, Status, Symptom, Withheld, reason_not_to_compare,
};
use consensus_bench_run::bottlenecks::{
    Background, DISK_RULES, Finding, GENERATOR_LIMITED, LOAD_NOT_SERVED, LONG_LIFE, UNBATCHED,
    explains_disturbance, findings,
};
use protocol_core::Descriptor;

use crate::growth_advice::is_growth;
use crate::measured;

/// The minimum possible gain for which a change is recommended.
const MIN_IMPACT: f64 = 0.05;

/// Returns advice on all results of a run. `descriptor` looks up a protocol by name; without a descriptor, the
/// protocol's tunables are unknown.
pub fn advise(
    rows: &[ScenarioResult],
    descriptor: impl Fn(&str) -> Option<Descriptor>,
    background: &Background,
) -> Advice {
    let mut advice = Advice { waits: ProtocolWaits::of(rows), ..Advice::default() };
    for row in rows {
        let descriptor = descriptor(&row.protocol);
        let found = findings(row, descriptor.as_ref(), background);
        let reason = reason_to_withhold(row);
        let relevant = match (&reason, &row.outcome) {
            (None, _) => found,
            // Keep the findings that explain the problem: a late generator for a disturbed run, or timeouts for a run
            // that served little or nothing.
            (Some(_), Outcome::Completed) => found.into_iter().filter(explains_disturbance).collect(),
            (Some(_), Outcome::Failed { .. }) => found,
            (Some(_), _) => Vec::new(),
        };
        let mut own = Advice::default();
        match reason {
            Some(reason) if relevant.is_empty() => own.withheld.push(Withheld {
                protocol: row.protocol.clone(),
                scenario: row.scenario.name.clone(),
                reason,
            }),
            _ => relevant.into_iter().for_each(|finding| add_finding(&mut own, row, finding)),
        }
        name_variant(&mut own, row, &row.variant);
        advice.recommendations.append(&mut own.recommendations);
        advice.symptoms.append(&mut own.symptoms);
        advice.withheld.append(&mut own.withheld);
    }
    rank(&mut advice.recommendations);
    advice
}

/// Makes the advice on a row's protocol and scenario say that it holds with these settings or features.
pub fn name_variant(advice: &mut Advice, row: &ScenarioResult, variant: &[String]) {
    let recommended =
        advice.recommendations.iter_mut().map(|one| (&one.protocol, &one.scenario, &mut one.reason));
    let seen =
        advice.symptoms.iter_mut().map(|one| (&one.protocol, &one.scenario, &mut one.bottleneck.evidence));
    let withheld = advice.withheld.iter_mut().map(|one| (&one.protocol, &one.scenario, &mut one.reason));
    for (protocol, scenario, reason) in recommended.chain(seen).chain(withheld) {
        if !variant.is_empty() && *protocol == row.protocol && *scenario == row.scenario.name {
            reason.insert_str(0, &format!("with {}: ", variant.join(" and ")));
        }
    }
}

/// Returns the reason why no advice may be based on a result, or `None` if the result is usable.
fn reason_to_withhold(row: &ScenarioResult) -> Option<String> {
    match reason_not_to_compare(row) {
        None if !row.disturbed.is_empty() => Some(format!("it was disturbed: {}", row.disturbed.join("; "))),
        reason => reason,
    }
}

fn add_finding(advice: &mut Advice, row: &ScenarioResult, finding: Finding) {
    let protocol = row.protocol.clone();
    let scenario = row.scenario.name.clone();
    match finding.change {
        None => advice.symptoms.push(Symptom { protocol, scenario, bottleneck: finding.bottleneck() }),
        Some(_) if finding.impact < MIN_IMPACT => {}
        Some(change) => advice.recommendations.push(Recommendation {
            rule: finding.rule.into(),
            protocol,
            scenario,
            cell: finding.cell,
            severity: finding.severity,
            impact: finding.impact,
            change,
            with: finding.with,
            reason: finding.reason,
            evidence: finding.evidence,
            expected: finding.expected,
            confidence: finding.confidence,
            status: Status::Untested,
        }),
    }
}

/// Returns whether a finding without a recommendation is a defect of the protocol: a wrong reaction to an injected disk
/// fault, a cost or memory that grows with age, or a pause that breaks the latency target. The other findings describe
/// the load, the disk or the machine, and are not shown.
pub fn is_defect(symptom: &Symptom) -> bool {
    let Bottleneck { rule, resource, severity, .. } = &symptom.bottleneck;
    let ages = rule == LONG_LIFE && *severity == Severity::High && *resource != Resource::Fsync;
    ages || DISK_RULES.contains(&rule.as_str())
}

/// Copies the trial results from earlier advice on the same run.
pub fn carry_over(before: &Advice, advice: &mut Advice) {
    let mut earlier: BTreeMap<String, Vec<&Recommendation>> = BTreeMap::new();
    for one in &before.recommendations {
        earlier.entry(subject_of(one)).or_default().push(one);
    }
    for one in &mut advice.recommendations {
        // The rows of a sweep may get the same change, and then only their reasons differ.
        let Some(alike) = earlier.get(&subject_of(one)) else { continue };
        if let Some(tried) = alike.iter().find(|other| alike.len() == 1 || other.reason == one.reason) {
            one.status = tried.status.clone();
            one.evidence.retain(|seen| !measured::is_from_trial(seen));
            one.evidence.extend(tried.evidence.iter().filter(|seen| measured::is_from_trial(seen)).cloned());
        }
    }
}

/// Returns what a recommendation changes and where, as a key.
fn subject_of(one: &Recommendation) -> String {
    format!("{:?}", (&one.rule, &one.protocol, &one.scenario, &one.cell, &one.change))
}

/// Sorts by the possible gain times the confidence. An overloaded generator and a load that was not served come first,
/// and then costs that grow. A linger, which trades response time for CPU time, comes after changes without such a
/// trade-off. Changes that failed their trial come last.
pub fn rank(recommendations: &mut [Recommendation]) {
    let score = |one: &Recommendation| {
        let sure = match one.confidence {
            Confidence::High => 1.0,
            Confidence::Medium => 0.6,
            Confidence::Low => 0.3,
        };
        match one.status {
            _ if one.rule == GENERATOR_LIMITED => f64::INFINITY,
            _ if one.rule == LOAD_NOT_SERVED => f64::MAX,
            Status::Refuted { .. } | Status::Refused { .. } => -1.0,
            _ if is_growth(one) => 1.0 + one.impact,
            _ if one.rule == UNBATCHED => sure * one.impact - 1.0,
            _ => sure * one.impact,
        }
    };
    // The sort is stable, so ties keep the order in which they were found.
    recommendations.sort_by(|a, b| score(b).total_cmp(&score(a)));
}

#[cfg(test)]
pub(crate) mod tests;
