//! The next steps that a report suggests. A pass has none.

use consensus_bench_data::escape::{as_typed, printable};
use consensus_bench_process::output::with_own_command;
use consensus_bench_process::trouble::Trouble;
use consensus_bench_table::distinct;

use super::value::{Value, values};
use super::words::sanitize;
use crate::verdict::{FindingVerdict, Objection, Report, SOURCES_ROW, Scope, Tier, Word};

/// The most commands that repeat failing schedules.
const MAX_COMMANDS: usize = 3;

/// A sentence, with the text that it asks the reader to paste.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The sentence.
    pub text: String,
    /// The text to paste, which is never wrapped.
    pub paste: Option<Paste>,
}

/// A text to paste.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Paste {
    /// Commands for a shell.
    Commands(String),
    /// An acceptance, which a view folds if it can.
    Acceptance(String),
}

impl Step {
    fn plain(text: &str) -> Step {
        Step { text: sanitize(text), paste: None }
    }
}

/// Returns a command as it is pasted at the top of the repository.
pub(super) fn pasted(report: &Report, command: &str) -> String {
    printable(&match &report.folder {
        Some(folder) => format!("(cd {} && {})", as_typed(folder), command.trim()),
        None => command.trim().into(),
    })
}

/// Returns the next steps.
pub fn next_steps(report: &Report) -> Vec<Step> {
    if matches!(report.decision().word, Word::Passed | Word::Proven | Word::NotProven)
        || report.scope == Scope::Protocols
    {
        return Vec::new();
    }
    let with_commands = |text: &str, commands: &[&str]| {
        let commands: Vec<String> = commands.iter().map(|command| pasted(report, command)).collect();
        Step { paste: Some(Paste::Commands(commands.join("\n"))), ..Step::plain(text) }
    };
    let again = report.again.as_deref().unwrap_or(&report.reproduce);
    let shown_again = |text: &str| match again {
        "" => Step::plain(text),
        command => with_commands(&format!("{text} This command shows it again:"), &[command]),
    };
    let blocking = values(report).filter(Value::is_blocking);
    let mut steps = Vec::new();
    match report.gravest().and_then(|(_, finding)| Some((Objection::of_finding(finding)?, finding))) {
        Some((Objection::Violation | Objection::Failure, finding)) if finding.row == SOURCES_ROW => {
            steps.push(Step::plain("Fix the build."))
        }
        Some((Objection::Violation | Objection::Failure, _)) => {
            steps.push(match commands_of_schedules(blocking.clone())[..] {
                [] => shown_again("Fix the bug."),
                ref commands => with_commands("Fix the bug. To repeat its schedule, run:", commands),
            })
        }
        Some((Objection::Loss, _)) => steps.push(shown_again("Remove the loss.")),
        _ => {}
    }
    if report.has(Objection::Absence) {
        steps.push(Step::plain("Restore what is missing."));
    }
    if let Some(entries) = &report.acceptance {
        let text = "Or accept it: commit this in ci/accepted.toml, with your own reason.";
        let lines: Vec<String> = entries.lines().map(printable).collect();
        steps.push(Step { paste: Some(Paste::Acceptance(lines.join("\n"))), ..Step::plain(text) });
    }
    let renew = if steps.is_empty() { "Renew" } else { "If the counts then still differ, renew" };
    for tier in [Tier::Exact, Tier::Instructions] {
        if blocking.clone().any(|value| value.tier == tier && value.objection() == Some(Objection::Outdated))
        {
            let command = with_own_command(format!("cargo consensus-bench baseline {tier}"));
            steps.push(with_commands(
                &format!("{renew} the committed counts, and commit the file:"),
                &[&command],
            ));
        }
    }
    if steps.is_empty() {
        let has_bad_base =
            report.scope == Scope::Gate && report.base.is_some() && report.has(Objection::NoBaseline);
        let of_base = if has_bad_base {
            " If the change repairs a broken base, judge it with `--tier safety`."
        } else {
            ""
        };
        steps.push(Step::plain(&format!(
            "Resolve what prevents a verdict, and run the command again.{of_base}"
        )));
    }
    steps.extend(report.advice.iter().map(|advice| Step::plain(advice)));
    steps[0].text.insert_str(0, "Next step: ");
    steps
}

/// Returns the section of the troubleshooting page that explains the report's outcome, if one does.
pub(super) fn trouble(report: &Report) -> Option<Trouble> {
    let decision = report.decision();
    let has_schedule = values(report).any(|value| value.is_blocking() && value.finding.schedule().is_some());
    let has_open_value = report.findings().any(|finding| finding.verdict() == FindingVerdict::Inconclusive);
    match (decision.word, decision.objection) {
        (_, Some(Objection::Interrupted)) => None,
        (_, Some(Objection::Inconclusive)) => Some(Trouble::Inconclusive),
        (Word::NoVerdict, _) => Some(Trouble::NothingJudged),
        (Word::Blocked, _) if has_schedule => Some(Trouble::FailedSchedule),
        (Word::Blocked, _) if report.scope != Scope::Protocols => Some(Trouble::Blocked),
        (Word::Passed, _) if has_open_value => Some(Trouble::Inconclusive),
        _ => None,
    }
}

/// Returns a command for each protocol that fails under a schedule: that of the schedule with a story, or else of the first.
fn commands_of_schedules<'a>(blocking: impl Iterator<Item = Value<'a>>) -> Vec<&'a str> {
    let failing: Vec<_> = blocking
        .filter_map(|value| Some((value.finding.row.protocol(), value.finding.schedule()?)))
        .collect();
    let command_of = |protocol: &str| {
        let own = failing.iter().filter(|(other, _)| *other == protocol);
        own.min_by_key(|(_, schedule)| schedule.story.is_empty())?.1.repeat.as_deref()
    };
    distinct(failing.iter().map(|(protocol, _)| *protocol))
        .into_iter()
        .filter_map(command_of)
        .take(MAX_COMMANDS)
        .collect()
}
