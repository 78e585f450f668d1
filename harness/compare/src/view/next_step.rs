//! The next steps that a report suggests.

use crate::verdict::{FindingVerdict, Objection, Report, RowName, Scope, Tier};
use consensus_bench_data::escape::{as_typed, printable};
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::with_own_command;
use consensus_bench_run::workloads::CodePath;

use super::value::{Value, values};
use super::words::sanitize;

/// The command that measures one workload alone if its row is appended.
const COMMAND_FOR_WORKLOAD: &str = "cargo consensus-bench run --scenario";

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
pub struct Paste {
    /// The language, as Markdown names it.
    pub language: &'static str,
    /// The text.
    pub text: String,
}

impl Step {
    fn plain(text: &str) -> Step {
        Step { text: sanitize(text), paste: None }
    }

    fn with(text: &str, language: &'static str, paste: &str) -> Step {
        let lines: Vec<String> = paste.lines().map(printable).collect();
        Step { paste: Some(Paste { language, text: lines.join("\n") }), ..Step::plain(text) }
    }
}

/// Returns the next steps, which are none if nothing is left to do.
pub fn next_steps(report: &Report) -> Vec<Step> {
    let blocking = || values(report).filter(Value::is_blocking);
    let mut steps = Vec::new();
    if report.has(Objection::Violation) || report.has(Objection::Failure) {
        steps.push(step_for_bug(report));
    }
    if blocking().any(|value| value.objection() == Some(Objection::Loss)) {
        steps.push(step_for_loss(report));
    }
    if report.has(Objection::Absence) {
        steps.push(Step::plain("Restore what is missing."));
    }
    steps.extend(
        report.entry.iter().map(|entry| Step::with(&format!("Or, {}:", entry.purpose), "toml", &entry.text)),
    );
    let renew = if steps.is_empty() { "Renew" } else { "If the counts then still differ, renew" };
    for tier in [Tier::Exact, Tier::Instructions] {
        if blocking().any(|value| value.tier == tier && value.objection() == Some(Objection::Outdated)) {
            let command = with_own_command(format!("cargo consensus-bench baseline {tier}"));
            steps.push(Step::with(
                &format!("{renew} the committed counts, and commit the file:"),
                "sh",
                &command,
            ));
        }
    }
    if steps.is_empty() && report.exit_code() != EXIT_OK {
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
    if steps.is_empty() && report.findings().any(|finding| finding.verdict == FindingVerdict::Declared) {
        steps.push(Step::plain("Review what the change declares or accepts, before you merge it."));
    }
    steps.extend(report.advice.iter().map(|advice| Step::plain(advice)));
    if let Some(first) = steps.first_mut() {
        first.text.insert_str(0, "Next step: ");
    }
    steps
}

/// Returns the step for violations and failures, with a command if only another setting shows them.
fn step_for_bug(report: &Report) -> Step {
    let is_bug =
        |value: &Value<'_>| matches!(value.objection(), Some(Objection::Violation | Objection::Failure));
    let commands: Option<Vec<String>> = (values(report).filter(Value::is_blocking).filter(is_bug))
        .map(|value| command_with_setting(&value.finding.row))
        .collect();
    match commands.unwrap_or_default().first() {
        Some(command) => {
            Step::with("Fix the bug. This command runs its workload under that setting:", "sh", command)
        }
        None => Step::plain("Fix the bug."),
    }
}

/// Returns the step for losses, with the command that measures the largest one alone.
fn step_for_loss(report: &Report) -> Step {
    let is_gate = report.scope == Scope::Gate;
    let command = if is_gate { Some(COMMAND_FOR_WORKLOAD) } else { report.command_for_row.as_deref() };
    let command_for = |row: &RowName| {
        let can_be_typed = row.detail().is_none() && (!is_gate || CodePath::named(row.benchmark()).is_some());
        let plain = command.filter(|_| can_be_typed).map(|command| format!("{command} {}", typed(row)));
        plain.map(with_own_command).or_else(|| command_with_setting(row))
    };
    let mut losses: Vec<Value<'_>> = values(report)
        .filter(|value| value.is_cost() && value.objection() == Some(Objection::Loss))
        .collect();
    losses.sort_by(Value::by_size);
    match losses.iter().find_map(|value| command_for(&value.finding.row)) {
        Some(command) => {
            Step::with("Remove the loss. This command measures its benchmark alone:", "sh", &command)
        }
        None => Step::plain("Remove the loss."),
    }
}

/// Returns the command that runs a row under its setting, if it has one.
fn command_with_setting(row: &RowName) -> Option<String> {
    let (name, setting) = row.split_setting()?;
    Some(with_own_command(format!("{COMMAND_FOR_WORKLOAD} {} --set {}", typed(name), typed(setting))))
}

fn typed(word: &str) -> String {
    as_typed(&sanitize(word)).to_string()
}
