//! The line that says whether a change is blocked, and why.

use crate::verdict::{
    Finding, FindingVerdict, Harm, Objection, Report, SAME_PROGRAM_ROW, Scope, Tier, TierStatus, Topic,
    UNJUDGED_ROW,
};
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_table::distinct;
use consensus_bench_table::quantity::counted;

use super::causes::{is_change, more_or_less};
use super::value::{Value, values};
use super::words::{harm_done, listed, sanitize};
use crate::rows::Verdict;

/// The objections that are about the change itself. All others say that the comparison is incomplete.
const AGAINST_CHANGE: [Objection; 5] =
    [Objection::Violation, Objection::Loss, Objection::Failure, Objection::Absence, Objection::Outdated];
/// The most reasons in the line.
const MAX_REASONS: usize = 2;

/// The decision on a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The decision and its reason, in one line.
    pub line: String,
    /// Whether the policy has an objection to the change itself.
    pub is_against_change: bool,
    /// The verdict whose mark the decision has on a page.
    pub mark: Verdict,
}

/// Returns the decision. A change that the policy blocks is called so in every command, also where no flag makes that fail.
pub fn decision(report: &Report) -> Decision {
    let all: Vec<Value<'_>> = values(report).collect();
    let reasons = reasons_against(&all, report, Value::is_blocking);
    let is_against_change = !reasons.is_empty();
    let (mark, line) = if is_against_change {
        (Verdict::Worse, format!("Blocked: {}", joined(reasons)))
    } else if let Some(reason) = lack_of_verdict(&all, report) {
        let opening = match (report.exit_code(), report.scope) {
            (EXIT_OK, Scope::Gate) => "Passed without a verdict",
            (EXIT_OK, _) => "No verdict",
            _ => "Blocked for lack of a verdict",
        };
        (Verdict::Unknown, format!("{opening}: {reason}"))
    } else {
        describe_pass(&all, report)
    };
    Decision { line: sanitize(&line), is_against_change, mark }
}

fn joined(mut reasons: Vec<String>) -> String {
    reasons.truncate(MAX_REASONS);
    reasons.join(", and ")
}

/// Returns a clause for each objection to the change among the chosen findings.
fn reasons_against<'a>(
    all: &[Value<'a>],
    report: &Report,
    is_chosen: impl Fn(&Value<'a>) -> bool,
) -> Vec<String> {
    let reason_for = |objection: Objection| {
        let found = all.iter().filter(|value| is_chosen(value) && value.objection() == Some(objection));
        let obstacle = report.obstacles.iter().find(|(other, _)| *other == objection);
        clause(objection, found.copied().collect()).or(obstacle.map(|(_, reason)| reason.clone()))
    };
    AGAINST_CHANGE.into_iter().filter_map(reason_for).collect()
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
        Objection::Failure => of_rows("fails", "fail"),
        Objection::Absence if first.finding.topic == Topic::Removal => of_rows("is missing", "are missing"),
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

/// Names the protocols that have changed, and the cost that users care about most if there is only one protocol.
fn describe_change(mut found: Vec<Value<'_>>, verdict: &str) -> Option<String> {
    found.sort_by(Value::by_importance);
    let first = found.first()?;
    Some(match &protocols_of(found.iter())[..] {
        [protocol] if first.finding.metric.is_none() => format!("{protocol} is {verdict}"),
        [protocol] => format!("{protocol} is {verdict} in {} ({})", first.cost(), first.change_text()),
        protocols => format!("{} are {verdict}", listed(protocols)),
    })
}

/// Returns the reason why the change is not judged in full, if it is not.
fn lack_of_verdict(all: &[Value<'_>], report: &Report) -> Option<String> {
    let has_row = |row| report.findings().any(|finding| finding.row == row);
    let unbuilt = has_row(SAME_PROGRAM_ROW).then(|| "the changed sources gave the base's program".into());
    let obstacle =
        report.obstacles.iter().min_by_key(|(objection, _)| *objection).map(|(_, reason)| reason.clone());
    let unfinished = report.tiers.iter().filter(|tier| Objection::of_status(&tier.status).is_some());
    let is_of_base =
        unfinished.clone().all(|tier| matches!(tier.status, TierStatus::Failed { of_baseline: true, .. }));
    let names: Vec<&str> = unfinished.map(|tier| tier.tier.name()).collect();
    let of_tiers = (!names.is_empty()).then(|| {
        let tiers = if names.len() == 1 { "tier" } else { "tiers" };
        format!(
            "the {tiers} {} {}",
            listed(&names),
            if is_of_base { "had nothing to judge by" } else { "did not finish" }
        )
    });
    let open = all.iter().filter(|value| value.finding.verdict == FindingVerdict::Inconclusive).count();
    let of_strict = (report.demands.is_strict && report.has(Objection::Inconclusive))
        .then(|| format!("a loss is not ruled out in {}", counted(open, "value")));
    let is_all_open = report.scope != Scope::Gate && open == all.len();
    unbuilt
        .or(obstacle)
        .or(of_tiers)
        .or(of_strict)
        .or(has_row(UNJUDGED_ROW).then(|| "the base's costs could not be counted".into()))
        .or(is_all_open.then(|| "nothing could be judged".into()))
}

/// Describes the largest change of a library's own work that the whole cost tolerates.
fn describe_library(all: &[Value<'_>]) -> Option<String> {
    let size =
        |value: &&Value<'_>| value.finding.explanation.library.map_or(0.0, |library| library.relative.abs());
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
        all.iter().filter(move |value| is_change(value) && value.finding.is_loss() == is_loss).copied()
    };
    let loss = describe_change(changed(true).collect(), "worse");
    let gain = describe_change(changed(false).collect(), "better");
    let warnings = reasons_against(all, report, |value| value.is_warning() && !is_change(value));
    let opening = if all.iter().any(|value| value.finding.verdict == FindingVerdict::Declared) {
        "Passed, if the reviewer agrees"
    } else if all.iter().any(Value::is_warning) {
        "Passed with a warning"
    } else {
        "Passed"
    };
    let mark = if gain.is_some() { Verdict::Better } else { Verdict::Same };
    let mark = if loss.is_some() { Verdict::Differs } else { mark };
    let mut reasons: Vec<String> = loss.into_iter().chain(gain).chain(warnings).collect();
    if reasons.is_empty() {
        reasons.push(describe_library(all).unwrap_or_else(|| describe_no_change(all, report)));
    }
    let new = report
        .findings()
        .filter(|finding| finding.verdict == FindingVerdict::New && finding.metric.is_none());
    let new = distinct(new.map(|finding| &*finding.row));
    if !new.is_empty() {
        reasons.insert(0, format!("the base has nothing to compare {} with", listed(&new)));
    }
    (mark, format!("{opening}: {}", joined(reasons)))
}

fn describe_no_change(all: &[Value<'_>], report: &Report) -> String {
    let judged = |is_meant: &dyn Fn(Tier) -> bool| -> usize {
        report.tiers.iter().filter(|tier| is_meant(tier.tier)).map(|tier| tier.judged).sum()
    };
    let costs = judged(&|tier| !matches!(tier, Tier::Safety | Tier::Targets));
    // Where both sides are the same program, the timings have findings and are not judged.
    let costs = costs.max(all.iter().filter(|value| value.is_cost()).count());
    let found = match (costs, judged(&|tier| tier == Tier::Safety)) {
        (0, 0) => format!("no objection to {}", counted(judged(&|_| true), "value")),
        (0, schedules) => format!("no violation was found in {}", counted(schedules, "schedule")),
        _ => format!("no change was found in {}", counted(costs, "value")),
    };
    let open = all.iter().filter(|value| value.finding.verdict == FindingVerdict::Inconclusive);
    match (open.clone().count(), open.clone().all(Value::is_unclear)) {
        (0, _) => found,
        (count, true) => format!("{found}, but a loss is not ruled out in {count}"),
        (_, false) => format!("{found}, but not all could be judged"),
    }
}
