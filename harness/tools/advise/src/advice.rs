//! From results to advice: rules look at the facts of every result, and what they find is ranked by what
//! fixing it could bring. Pure.

use consensus_bench_data::findings::{
    Background, Finding, GENERATOR_LIMITED, UNBATCHED, explains_disturbance, findings,
};
use consensus_bench_data::results::{
    Advice, Confidence, Outcome, Recommendation, RunResults, ScenarioResult, Severity, Status, Symptom,
    Withheld,
};
use consensus_bench_data::row::Row;
use protocol_core::Descriptor;

use crate::measured;

/// What could bring less than this is not worth a change.
const WORTH_IT: f64 = 0.05;
/// The rule that says which resource is exhausted, as one always is under enough load.
const EXHAUSTED: &str = "resource-constraint";

/// Advice on all results of a run. `descriptor` knows protocols by name: without its descriptor nothing is known of a
/// protocol's tunables.
pub fn advise(
    results: &RunResults,
    descriptor: impl Fn(&str) -> Option<Descriptor>,
    background: &Background,
) -> Advice {
    advise_rows(&Vec::from_iter(results.results.iter().cloned().map(Row::from)), descriptor, background)
}

/// As [`advise`], on rows.
pub fn advise_rows(
    rows: &[Row],
    descriptor: impl Fn(&str) -> Option<Descriptor>,
    background: &Background,
) -> Advice {
    let mut advice = Advice::default();
    for row in rows {
        let result = &row.result;
        let descriptor = descriptor(&result.protocol);
        let found = findings(row, descriptor.as_ref(), background);
        let reason = reason_to_withhold(result);
        let heard = match (&reason, &result.outcome) {
            (None, _) => found,
            // The generator is why it was disturbed, or time-outs why little or nothing was served.
            (Some(_), Outcome::Completed) => found.into_iter().filter(explains_disturbance).collect(),
            (Some(_), Outcome::Failed { .. }) => found,
            (Some(_), _) => Vec::new(),
        };
        match reason {
            Some(reason) if heard.is_empty() => advice.withheld.push(Withheld {
                protocol: result.protocol.clone(),
                scenario: result.scenario.name.clone(),
                reason,
            }),
            _ => heard.into_iter().for_each(|finding| add(&mut advice, result, finding)),
        }
    }
    rank(&mut advice.recommendations);
    advice
}

/// Why nothing may rest on a result; none when something may.
fn reason_to_withhold(result: &ScenarioResult) -> Option<String> {
    match &result.outcome {
        Outcome::Unsafe => Some("its safety check failed".into()),
        Outcome::Interrupted => Some("it was interrupted".into()),
        Outcome::Failed { reason } => Some(format!("it failed: {reason}")),
        Outcome::Completed if !result.disturbed.is_empty() => {
            Some(format!("it was disturbed: {}", result.disturbed.join("; ")))
        }
        Outcome::Completed => None,
    }
}

fn add(advice: &mut Advice, result: &ScenarioResult, finding: Finding) {
    let (protocol, scenario) = (result.protocol.clone(), result.scenario.name.clone());
    match finding.change {
        None => advice.symptoms.push(Symptom { protocol, scenario, bottleneck: finding.bottleneck() }),
        Some(_) if finding.impact < WORTH_IT => {}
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

/// Whether a finding without a recommendation names something that its owner can fix, such as a leader that keeps its place
/// with a stalled disk. The others only describe load, and are shown to nobody.
pub fn is_defect(symptom: &Symptom) -> bool {
    symptom.bottleneck.severity == Severity::High && symptom.bottleneck.rule != EXHAUSTED
}

/// Takes over from earlier advice on the same run what was tried.
pub fn carry_over(before: &Advice, advice: &mut Advice) {
    for one in &mut advice.recommendations {
        let same = |other: &&Recommendation| {
            (&other.rule, &other.protocol, &other.scenario, &other.cell, &other.change)
                == (&one.rule, &one.protocol, &one.scenario, &one.cell, &one.change)
        };
        if let Some(tried) = before.recommendations.iter().find(same) {
            one.status = tried.status.clone();
            one.evidence.retain(|seen| !measured::is_of_trial(seen));
            one.evidence.extend(tried.evidence.iter().filter(|seen| measured::is_of_trial(seen)).cloned());
        }
    }
}

/// Sorts by what a change could bring times how sure it is; an overloaded generator comes before all else. A linger, which
/// buys CPU time with response time, comes after what needs no such trade, and what was tried in vain comes last.
pub fn rank(recommendations: &mut [Recommendation]) {
    let score = |one: &Recommendation| {
        let sure = match one.confidence {
            Confidence::High => 1.0,
            Confidence::Medium => 0.6,
            Confidence::Low => 0.3,
        };
        match one.status {
            _ if one.rule == GENERATOR_LIMITED => f64::INFINITY,
            Status::Refuted { .. } | Status::Refused { .. } => -1.0,
            _ if one.rule == UNBATCHED => sure * one.impact - 1.0,
            _ => sure * one.impact,
        }
    };
    // Stable: of two that are worth the same, the one found first.
    recommendations.sort_by(|a, b| score(b).total_cmp(&score(a)));
}

#[cfg(test)]
mod tests;
