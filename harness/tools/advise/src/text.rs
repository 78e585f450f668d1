//! Formats advice as text and as Markdown.

use std::collections::BTreeSet;
use std::fmt::Write;

use crate::advice::is_defect;
use crate::growth_advice::is_growth;
use crate::measured::{IN_PUBLISHED_CRATE, change_in_words, cpu_share, describe_trade_off, is_measured};
use consensus_bench_data::escape::as_typed;
use consensus_bench_data::results::{Advice, Confidence, Effect, Evidence, Recommendation, Status};
use consensus_bench_process::output::with_own_command;

use consensus_bench_table::{Table, markdown_text, waits};

/// Formats advice for a terminal, the most promising first.
pub fn text(advice: &Advice) -> String {
    let mut text: String = waits::lines(&advice.waits).into_iter().map(|line| line + "\n").collect();
    for (index, one) in advice.recommendations.iter().enumerate() {
        let place = index + 1;
        let _ = writeln!(text, "{place}. {}, {}: {}", one.protocol, one.scenario, change_in_words(one));
        if let Some(cell) = &one.cell {
            let _ = writeln!(text, "   where:    {cell}");
        }
        let _ = writeln!(text, "   why:      {} ({})", one.reason, one.rule);
        for seen in one.evidence.iter().filter(|seen| seen.what != IN_PUBLISHED_CRATE) {
            let _ = writeln!(text, "   evidence: {}", format_evidence(seen));
        }
        if let Some(expected) = format_prediction(one) {
            let _ = writeln!(text, "   expected: {expected}");
        }
        if let Some(outcome) = describe_trade_off(one) {
            let _ = writeln!(text, "   effect:   {outcome}");
        }
        let _ = writeln!(
            text,
            "   sure:     {}; {}",
            describe_confidence(one.confidence),
            describe_status(&one.status)
        );
        if cpu_share(one).is_some() || is_growth(one) {
            let _ = writeln!(text, "   verify:   {}", with_own_command(describe_proof(one)));
        }
    }
    if advice.recommendations.is_empty() {
        let _ = writeln!(text, "{}", no_advice_message(advice));
    }
    for defect in defect_lines(advice) {
        let _ = writeln!(text, "{defect}");
    }
    for withheld in &advice.withheld {
        let _ =
            writeln!(text, "no advice on {}, {}: {}", withheld.protocol, withheld.scenario, withheld.reason);
    }
    for unknown in advice.waits.iter().filter(|one| one.path().is_none()) {
        let _ = writeln!(text, "{}", waits::headline(unknown));
    }
    let rules = recommended_rules(advice);
    if !rules.is_empty() {
        let hint = with_own_command("`cargo consensus-bench explain RULE` explains these rules");
        let _ = writeln!(text, "{hint}: {}", rules.join(", "));
    }
    text.trim_end().into()
}

/// Says how to prove a change of code. A published crate can't be committed, and advice on growth does not know its crate.
fn describe_proof(one: &Recommendation) -> String {
    let prove = format!("cargo consensus-bench prove --protocol {}", as_typed(&one.protocol));
    let published = one.evidence.iter().find(|seen| seen.what == IN_PUBLISHED_CRATE).map(|seen| &seen.source);
    match published {
        Some(name) => format!(
            "change a copy of the crate in ../{name}, and run `{prove} --patch {}`",
            as_typed(&format!("{name}=../{name}"))
        ),
        None if is_growth(one) => format!(
            "commit the change, and run `{prove} --base HEAD^`; for a published crate, change a copy and pass `--patch CRATE=FOLDER` instead"
        ),
        None => format!("commit the change, and run `{prove} --base HEAD^`"),
    }
}

/// Formats advice as Markdown.
pub fn markdown(advice: &Advice) -> String {
    let mut table =
        Table::new(&["", "protocol", "scenario", "change", "why", "effect", "sure"]).right_aligned(&[]);
    for (index, one) in advice.recommendations.iter().enumerate() {
        let cells = [
            (index + 1).to_string(),
            one.protocol.clone(),
            match &one.cell {
                Some(cell) => format!("{}: {cell}", one.scenario),
                None => one.scenario.clone(),
            },
            change_in_words(one),
            format!("{} ({})", one.reason, one.rule),
            format_effect_cell(one),
            format!("{}; {}", describe_confidence(one.confidence), describe_status(&one.status)),
        ];
        table.add_row(cells);
    }
    let mut text = String::new();
    for one in &advice.waits {
        if let Some(path) = one.path() {
            let _ = writeln!(
                text,
                "{}\n\n{}\n",
                markdown_text(&waits::headline(one)),
                waits::table(path).markdown()
            );
        }
    }
    let _ = writeln!(text, "{}", if table.is_empty() { no_advice_message(advice) } else { table.markdown() });
    if !advice.symptoms.is_empty() || !advice.withheld.is_empty() {
        text.push('\n');
    }
    for defect in defect_lines(advice) {
        let _ = writeln!(text, "- {}", markdown_text(&defect));
    }
    for withheld in &advice.withheld {
        let reason =
            format!("no advice on {}, {}: {}", withheld.protocol, withheld.scenario, withheld.reason);
        let _ = writeln!(text, "- {}", markdown_text(&reason));
    }
    text.trim_end().into()
}

fn defect_lines(advice: &Advice) -> impl Iterator<Item = String> {
    let defects = advice.symptoms.iter().filter(|one| is_defect(one));
    defects.map(|one| format!("defect of {}, {}: {}", one.protocol, one.scenario, one.bottleneck.evidence))
}

/// Returns the message that explains why there is nothing to recommend.
fn no_advice_message(advice: &Advice) -> String {
    if advice.waits.iter().any(|one| one.path().is_some()) {
        return "nothing else to recommend".into();
    }
    let reason = match (advice.withheld.is_empty(), advice.symptoms.is_empty()) {
        (false, _) => "some results are unreliable, and in the others no rule found a worthwhile change",
        (true, false) => "there is no known fix for what was observed",
        (true, true) => "no rule found anything that a change would fix",
    };
    format!("nothing to recommend: {reason}")
}

fn format_evidence(seen: &Evidence) -> String {
    let unit = if seen.unit == "1" { String::new() } else { format!(" {}", seen.unit) };
    let number =
        |value: f64| if value.abs() >= 100.0 { format!("{value:.0}") } else { format!("{value:.3}") };
    let against =
        seen.threshold.map_or_else(String::new, |value| format!(", threshold {}{unit}", number(value)));
    format!("{} = {}{unit}{against} ({})", seen.what, number(seen.value), seen.source)
}

/// Formats the predicted gain, unless a trial has measured it. Changes of code have no prediction.
fn format_prediction(one: &Recommendation) -> Option<String> {
    let predicted = one.expected.as_ref().filter(|_| !is_measured(one))?;
    Some(match predicted.lower < predicted.upper {
        true => format_effect(predicted),
        false => format!("{} × {:.3}, by: {}", predicted.metric, predicted.ratio, predicted.basis),
    })
}

/// Formats the predicted and the measured effect of a change for one table cell.
fn format_effect_cell(one: &Recommendation) -> String {
    let expected = format_prediction(one).map(|expected| format!("expected: {expected}"));
    let parts: Vec<_> = expected.into_iter().chain(describe_trade_off(one)).collect();
    if parts.is_empty() { "not predicted".into() } else { parts.join("; ") }
}

fn format_effect(effect: &Effect) -> String {
    format!(
        "{} × {:.3} ({:.3} to {:.3}), by: {}",
        effect.metric, effect.ratio, effect.lower, effect.upper, effect.basis
    )
}

/// Returns how well a cause explains the numbers, in words. No rule can exclude that there are further causes.
pub fn describe_confidence(confidence: Confidence) -> &'static str {
    match confidence {
        Confidence::High => "a cause that the numbers show",
        Confidence::Medium => "the likely cause",
        Confidence::Low => "one of several possible causes",
    }
}

fn describe_status(status: &Status) -> String {
    let mut text = match status {
        Status::Untested => "untested".into(),
        Status::Verified { effect: found, .. } => format!("verified: {}", format_effect(found)),
        Status::Refuted { effect: found, .. } => format!("refuted: {}", format_effect(found)),
        Status::Rescued { rounds, .. } => {
            format!("verified: commits in all {rounds} rounds, and in none without the change")
        }
        Status::Refused { reason } => format!("tested and rejected: {reason}"),
        Status::Inconclusive { effect: found, .. } => {
            format!("tested, inconclusive: {}", format_effect(found))
        }
    };
    for (reason, blocks) in status.disturbed().into_iter().flatten() {
        let _ = write!(text, "; disturbed in {blocks} of its blocks: {reason}");
    }
    text
}

fn recommended_rules(advice: &Advice) -> Vec<&str> {
    let recommended = advice.recommendations.iter().map(|one| one.rule.as_str());
    recommended.filter(|rule| !rule.is_empty()).collect::<BTreeSet<_>>().into_iter().collect()
}

#[cfg(test)]
mod tests {
    use crate::measured::{MedianShift, enter_trial};
    use consensus_bench_data::results::{
        Bottleneck, Cell, CellLoad, Change, Resource, Severity, Symptom, Withheld,
    };

    use super::*;

    fn effect(metric: &str, lower: f64, upper: f64, basis: &str) -> Effect {
        Effect { metric: metric.into(), ratio: (lower * upper).sqrt(), lower, upper, basis: basis.into() }
    }

    fn some_advice() -> Advice {
        let other = Recommendation {
            rule: "batch-too-small".into(),
            protocol: "raft-rs".into(),
            scenario: "high_load".into(),
            cell: None,
            severity: Severity::High,
            impact: 0.3,
            change: Change::Code { place: "some library 1.0".into(), action: "merge appends".into() },
            with: Default::default(),
            reason: "the window is full".into(),
            evidence: vec![Evidence {
                what: "proposals_under_way".into(),
                value: 1.0,
                threshold: Some(0.7),
                unit: "1".into(),
                source: "steady phase".into(),
            }],
            expected: None,
            confidence: Confidence::Low,
            status: Status::Untested,
        };
        let tried = Recommendation {
            rule: "window-too-small".into(),
            cell: Some(Cell { topology: "wan3".into(), replicas: 3, load: CellLoad::Clients(16) }),
            change: Change::Setting { name: "window_messages".into(), from: 1.0, to: 256.0 },
            with: [("batch_commands".to_string(), 64.0)].into(),
            expected: Some(effect("response_ns_p50", 0.5, 0.5, "the best case")),
            confidence: Confidence::High,
            status: Status::Inconclusive {
                effect: effect("response_ns_p99", 0.6, 0.7, "10 pairs in real time"),
                disturbed: [("threads waited … %".to_string(), 7)].into(),
            },
            ..other.clone()
        };
        let mut traded = Recommendation {
            rule: "unbatched-commands".into(),
            change: Change::Setting { name: "linger_us".into(), from: 0.0, to: 1_000.0 },
            ..other.clone()
        };
        let shifts = [("cpu_ns_per_commit", 12e3, 9e3), ("response_ns_p50", 20e3, 550e3)]
            .map(|(metric, before, after)| MedianShift { metric: metric.into(), before, after });
        let effect = effect("cpu_ns_per_commit", 0.72, 0.78, "8 pairs in real time");
        enter_trial(&mut traded, Status::Verified { effect, disturbed: Default::default() }, &shifts, 0);
        let bottleneck = Bottleneck {
            resource: Resource::System,
            severity: Severity::Low,
            value: 12.0,
            threshold: 10.0,
            unit: "1".into(),
            evidence: "one in a hundred takes long".into(),
            rule: "latency-tail".into(),
            impact: None,
        };
        Advice {
            waits: Vec::new(),
            recommendations: vec![tried, other, traded],
            symptoms: vec![Symptom { protocol: "raft-rs".into(), scenario: "high_load".into(), bottleneck }],
            withheld: vec![Withheld {
                protocol: "pbft".into(),
                scenario: "stress".into(),
                reason: "it was disturbed: threads waited".into(),
            }],
        }
    }

    #[test]
    fn advice_is_told_as_text_and_as_markdown() {
        insta::assert_snapshot!("text", text(&some_advice()));
        insta::assert_snapshot!("markdown", markdown(&some_advice()));
        let nothing = text(&Advice::default());
        assert_eq!(nothing, "nothing to recommend: no rule found anything that a change would fix");
    }

    #[test]
    fn markdown_escapes_names_in_advice() {
        let mut advice = some_advice();
        advice.recommendations[1].change = Change::Code { place: "Vec<T>::push".into(), action: "x".into() };
        advice.withheld[0].reason = "<img>".into();
        let shown = markdown(&advice);
        assert!(shown.contains(r"Vec\<T\>::push") && shown.contains(r"\<img\>"), "{shown}");
    }
}
