//! The first line of a report: the word of its [decision](Report::decision), and the reason for it.

use std::collections::BTreeSet;

use consensus_bench_table::distinct;
use consensus_bench_table::quantity::counted;

use super::causes::more_or_less;
use super::rivals;
use super::value::{Value, sort_by_importance, values};
use super::words::{harm_done, listed, sanitize};
use crate::rows::Verdict;
use crate::verdict::{
    Fact, Finding, FindingVerdict, Harm, Objection, Omission, Report, SOURCES_ROW, Scope, Tier, TierReport,
    VerdictEffect, Word,
};

/// The most reasons in the line.
const MAX_REASONS: usize = 2;
/// The most tolerated changes that a pass names.
const MAX_CHANGES: usize = 2;

/// The first line of a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Headline {
    /// The decision and its reason.
    pub line: String,
    /// The verdict whose mark the line has on a page.
    pub mark: Verdict,
}

/// Returns the first line.
pub fn headline(report: &Report) -> Headline {
    let all: Vec<Value<'_>> = values(report).collect();
    let decision = report.decision();
    let against = reasons_against(&all, Value::is_blocking);
    let answer = (report.scope == Scope::Protocols).then(|| answer_on_protocols(&all, report)).flatten();
    let (mark, line) = match (decision.word, answer) {
        (_, Some(answer)) => (Verdict::Differs, answer),
        (Word::Blocked, _) => (Verdict::Worse, format!("Blocked: {}", joined(against))),
        (Word::Worse, _) => (Verdict::Worse, format!("Worse: {}", joined(against))),
        (Word::NoVerdict, _) => {
            let reasons = [lack_of_verdict(&all, report, decision.objection)].into_iter().chain(against);
            (Verdict::Unknown, format!("No verdict: {}", joined(reasons.collect())))
        }
        (Word::NotProven, _) => (Verdict::Unknown, format!("Not proven: {}", lack_of_proof(report))),
        (Word::Proven, _) => (Verdict::Better, format!("Proven: {}", describe_proof(report))),
        (Word::Passed, _) => describe_pass(&all, report),
    };
    Headline { line: sanitize(&line), mark }
}

/// Returns the line on two protocols, or `None` if the usual line on a missing verdict suits them.
fn answer_on_protocols(all: &[Value<'_>], report: &Report) -> Option<String> {
    let bugs = reasons_against(all, |value| {
        value.is_blocking() && matches!(value.finding.fact, Fact::Violation(_) | Fact::Failure)
    });
    match report.decision().word {
        _ if !bugs.is_empty() => Some(joined(bugs)),
        _ if report.has(Objection::Interrupted) => {
            Some(format!("No verdict: {}", lack_of_verdict(all, report, Some(Objection::Interrupted))))
        }
        Word::NoVerdict => None,
        _ => rivals::answer(report),
    }
}

fn joined(mut reasons: Vec<String>) -> String {
    reasons.truncate(MAX_REASONS);
    reasons.join(", and ")
}

/// Returns a clause for each objection to the change among the chosen findings, the gravest first.
fn reasons_against<'a>(all: &[Value<'a>], is_chosen: impl Fn(&Value<'a>) -> bool) -> Vec<String> {
    let chosen: Vec<Value<'_>> = all.iter().copied().filter(is_chosen).collect();
    let objections: BTreeSet<Objection> = chosen.iter().filter_map(Value::objection).collect();
    let of = |objection| {
        clause(
            objection,
            chosen.iter().filter(|value| value.objection() == Some(objection)).copied().collect(),
        )
    };
    objections.into_iter().filter(|objection| objection.is_against_change()).filter_map(of).collect()
}

fn clause(objection: Objection, mut found: Vec<Value<'_>>) -> Option<String> {
    found.sort_by(Value::by_importance);
    let first = found.first()?;
    let rows = distinct(found.iter().map(|value| &*value.finding.row));
    let of_rows =
        |one: &str, many: &str| format!("{} {}", listed(&rows), if rows.len() == 1 { one } else { many });
    Some(match objection {
        Objection::Violation => {
            let harm = found.iter().filter_map(|value| value.finding.harm()).min().unwrap_or(Harm::Violation);
            let protocols = protocols_of(found.iter().filter(|value| value.finding.harm() == Some(harm)));
            format!("{} {}", listed(&protocols), harm_done(harm, protocols.len() > 1))
        }
        Objection::Loss if found.iter().all(|value| value.tier == Tier::Targets) => {
            of_rows("misses a target", "miss a target")
        }
        Objection::Loss => {
            found.retain(|value| value.tier != Tier::Targets);
            describe_change(found, "worse")?
        }
        Objection::Failure if first.finding.row == SOURCES_ROW => "the head does not build".into(),
        Objection::Failure => of_rows("fails", "fail"),
        Objection::Absence if first.finding.fact == Fact::Removal => of_rows("is missing", "are missing"),
        Objection::Absence => format!("a metric of {} is missing", listed(&rows)),
        _ => "the committed counts are out of date".into(),
    })
}

fn protocols_of<'a: 'b, 'b>(found: impl Iterator<Item = &'b Value<'a>>) -> Vec<&'a str> {
    let protocol = |finding: &'a Finding| {
        Some(finding.row.protocol()).filter(|name| !name.is_empty()).unwrap_or(&finding.row)
    };
    distinct(found.map(|value| protocol(value.finding)))
}

/// Names the protocols that have changed, and the leading cost if there is only one protocol.
fn describe_change(mut found: Vec<Value<'_>>, verdict: &str) -> Option<String> {
    sort_by_importance(&mut found);
    let first = found.first()?;
    Some(match &protocols_of(found.iter())[..] {
        [protocol] => format!("{protocol} is {verdict} in {} ({})", first.cost(), first.change_text()),
        protocols => format!("{} are {verdict}", listed(protocols)),
    })
}

/// Names the checks that have failed with this objection.
fn lack_of_verdict(all: &[Value<'_>], report: &Report, objection: Option<Objection>) -> String {
    let fails = |omission: Option<Omission>| omission.and_then(Objection::of_omission) == objection;
    let failed = all
        .iter()
        .map(|value| value.finding)
        .filter(|one| one.effect == VerdictEffect::Block && fails(one.omission()));
    let rows = distinct(failed.map(|finding| &*finding.row));
    let tiers: Vec<&str> =
        report.tiers.iter().filter(|tier| fails(tier.omission())).map(|tier| tier.tier.name()).collect();
    let kind = if tiers.len() == 1 { "tier" } else { "tiers" };
    match objection {
        Some(Objection::Interrupted) => "the comparison was interrupted".into(),
        Some(Objection::NoBaseline) if !tiers.is_empty() => {
            format!("the {kind} {} judged nothing", listed(&tiers))
        }
        _ if !tiers.is_empty() => format!("the {kind} {} did not finish", listed(&tiers)),
        _ if rows.contains(&SOURCES_ROW) => "the changed sources gave the base's program".into(),
        _ if !rows.is_empty() => format!("{} could not be judged", listed(&rows)),
        _ => describe_open(all)
            .filter(|_| objection == Some(Objection::Inconclusive))
            .unwrap_or("nothing could be judged".into()),
    }
}

fn lack_of_proof(report: &Report) -> String {
    match (report.gain(), report.possible_loss()) {
        _ if has_same_program(report) => "both sides build the same program".into(),
        (Some(_), Some((tier, finding))) => {
            format!("a cost is lower, but a loss is not ruled out in {}", Value { tier, finding }.describe())
        }
        _ => "no cost is shown to be lower".into(),
    }
}

/// Says what a proof has shown, and that no time is among it if that is so.
fn describe_proof(report: &Report) -> String {
    let Some(gain) = report.gain().map(|(tier, finding)| Value { tier, finding }) else {
        return String::new();
    };
    let has_known = report.findings().any(|finding| matches!(finding.fact, Fact::Violation(_)));
    format!(
        "{} is better in {} of {} ({}){}, with no loss, and {} in {}",
        gain.finding.row.protocol(),
        gain.cost(),
        gain.finding.row.without_protocol(),
        gain.change_text(),
        if gain.is_count() { " but in no timing" } else { "" },
        if has_known { "only known stalls" } else { "no violation" },
        counted(judged(report, |tier| tier.tier == Tier::Safety), "schedule"),
    )
}

fn has_same_program(report: &Report) -> bool {
    report.findings().any(|finding| finding.omission() == Some(Omission::SameProgram))
}

fn judged(report: &Report, is_meant: impl Fn(&&TierReport) -> bool) -> usize {
    report.tiers.iter().filter(is_meant).map(|tier| tier.judged).sum()
}

/// Describes the largest change of a library's own work that the whole cost tolerates.
fn describe_library(all: &[Value<'_>]) -> Option<String> {
    let size = |value: &&Value<'_>| {
        value.finding.explanation().and_then(|one| one.library).map_or(0.0, |one| one.relative.abs())
    };
    let largest = all
        .iter()
        .filter(|value| value.finding.shows_library())
        .max_by(|a, b| size(a).total_cmp(&size(b)))?;
    Some(format!(
        "the library of {} does {} work ({}), within the tolerance",
        largest.finding.row.protocol(),
        more_or_less(largest.finding),
        largest.library_text()?
    ))
}

fn describe_pass(all: &[Value<'_>], report: &Report) -> (Verdict, String) {
    let changed = |is_loss: bool| {
        all.iter().filter(|value| value.is_change() && value.finding.is_loss() == is_loss).copied().collect()
    };
    let loss = describe_change(changed(true), "worse");
    let gain = describe_change(changed(false), "better");
    let warnings = reasons_against(all, |value| value.is_warning() && !value.is_change());
    let opening = if all.iter().any(|value| value.finding.verdict() == FindingVerdict::Declared) {
        "Passed, if the reviewer agrees"
    } else if all.iter().any(Value::is_warning) {
        "Passed with a warning"
    } else {
        "Passed"
    };
    let mark = match (&loss, &gain) {
        (Some(_), _) => Verdict::Differs,
        (None, Some(_)) => Verdict::Better,
        (None, None) => Verdict::Same,
    };
    let is_any_beyond_tolerance = loss.is_some() || gain.is_some();

    let mut reasons: Vec<String> = loss.into_iter().chain(gain).chain(warnings).collect();
    if has_same_program(report) {
        reasons.push("the changed sources gave the base's program".into());
    } else if reasons.is_empty() {
        reasons.push(describe_library(all).unwrap_or_else(|| describe_no_change(all, report)));
    }
    let new =
        distinct(report.findings().filter(|one| one.omission() == Some(Omission::New)).map(|one| &*one.row));
    if !new.is_empty() {
        reasons.insert(0, format!("the base has nothing to compare {} with", listed(&new)));
    }

    let open = describe_open(all).map(|open| format!(", but {open}")).unwrap_or_default();
    let largest = describe_tolerated(all, is_any_beyond_tolerance).unwrap_or_default();
    (mark, format!("{opening}: {}{open}{largest}", joined(reasons)))
}

/// Names the values that have no verdict, with the most important one first.
fn describe_open(all: &[Value<'_>]) -> Option<String> {
    let is_open = |value: &&Value<'_>| value.finding.verdict() == FindingVerdict::Inconclusive;
    let open: Vec<&Value<'_>> =
        all.iter().filter(is_open).filter(|value| value.finding.row != SOURCES_ROW).collect();

    let of_costs = open.iter().filter(|value| value.is_cost());
    let Some(first) = of_costs.clone().min_by(|a, b| a.by_importance(b)) else {
        return (!open.is_empty()).then(|| "not all could be judged".into());
    };
    let others = match of_costs.count() - 1 {
        0 => String::new(),
        count => format!(" and in {}", counted(count, "more value")),
    };
    Some(format!("a loss is not ruled out in {} of {}{others}", first.cost(), first.place()))
}

/// Returns a further sentence with the largest changes that the tolerances allow, one for each cost. Beside a confirmed change, it
/// has only the losses.
fn describe_tolerated(all: &[Value<'_>], only_losses: bool) -> Option<String> {
    let mut changes: Vec<&Value<'_>> = all.iter().filter(|value| value.is_tolerated_change()).collect();
    changes.retain(|value| !only_losses || value.is_significant() && value.finding.worsening() > Some(0.0));
    // A count that only varies between seeds can differ more than a real change.
    changes.sort_by(|a, b| b.is_significant().cmp(&a.is_significant()).then(a.by_size(b)));
    let mut costs = BTreeSet::new();
    changes.retain(|value| costs.insert(value.cost()));
    changes.truncate(MAX_CHANGES);

    let describe =
        |value: &&Value<'_>| format!("{} {} in {}", value.cost(), value.change_text(), value.place());
    let described: Vec<String> = changes.iter().map(describe).collect();
    let subject = if only_losses { "tolerated losses" } else { "changes" };
    (!described.is_empty()).then(|| format!(". The largest {subject}: {}", described.join(", ")))
}

fn describe_no_change(all: &[Value<'_>], report: &Report) -> String {
    let costs = judged(report, |tier| !matches!(tier.tier, Tier::Safety | Tier::Targets));
    // Where both sides are the same program, the timings have findings and are not judged.
    let costs = costs.max(all.iter().filter(|value| value.is_cost()).count());
    let has_changes =
        all.iter().any(|value| value.is_tolerated_change() || value.is_cost() && value.is_significant());

    match (costs, judged(report, |tier| tier.tier == Tier::Safety)) {
        (0, 0) => format!("no objection to {}", counted(judged(report, |_| true), "value")),
        (0, schedules) => format!("no violation was found in {}", counted(schedules, "schedule")),
        _ if has_changes => "no loss beyond the tolerances".into(),
        _ => format!("no change was found in {}", counted(costs, "value")),
    }
}
