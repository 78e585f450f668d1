//! Gives each cause once. The losses that profiles blame on one function are one cause. If the edits are known, so are all losses
//! of a protocol that no second edited function explains. Failures are joined only if they have the same reason.

use std::collections::{BTreeMap, BTreeSet};

use crate::verdict::{
    Drift, Excuse, Fact, Finding, FindingVerdict, Omission, Report, SOURCES_ROW, Scope, Tier,
};
use consensus_bench_data::escape::printable;
use consensus_bench_table::distinct;
use consensus_bench_table::quantity::counted;

use super::value::{Value, sort_by_importance, values};
use super::words::{harm_done, listed, sanitize, verdict_name};

/// The most effects of one cause that a summary lists.
const MAX_EFFECTS: usize = 3;
/// The most causes of one severity that a summary lists. Each severity has its own limit, so that none crowds out another.
const MAX_CAUSES: usize = 8;
/// The most characters of a violation in a summary. A run lists every violation, but the first is enough here.
const MAX_VIOLATION_CHARS: usize = 400;
/// The words with which a run begins a violation.
const ALARM: &str = "SAFETY VIOLATION: ";

/// A cause with its effects.
#[derive(Clone, Debug)]
pub struct Cause<'a> {
    /// The verdict with its reason.
    pub heading: String,
    /// The largest effects, one line each. The last one counts the others.
    pub effects: Vec<String>,
    /// The findings, the most important first.
    pub values: Vec<Value<'a>>,
}

/// The property that the findings of one cause share.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Common<'a> {
    /// The protocol, the function that a profile blames, and whether the cost has risen.
    Function(&'a str, &'a str, bool),
    /// The protocol whose library has changed within the tolerance, and whether it does more work.
    Library(&'a str, bool),
    /// The protocol, the verdict and the excuse of changed costs without a function.
    Direction(&'a str, String, Option<&'a Excuse>),
    /// The protocol, the verdict and the excuse of failing schedules.
    Schedules(&'a str, String, Option<&'a Excuse>),
    /// The verdict and all other words.
    Reason(String, String),
}

impl<'a> Common<'a> {
    /// Returns the property of a value that is blamed on `function`.
    fn of(value: &Value<'a>, function: Option<&'a str>) -> Common<'a> {
        let Finding { row, excuse, .. } = value.finding;
        match function {
            Some(function) if value.is_change() || value.finding.shows_library() => {
                let has_risen =
                    if value.is_change() { value.finding.is_loss() } else { does_more(value.finding) };
                Common::Function(row.protocol(), function, has_risen)
            }
            None if value.finding.shows_library() => {
                Common::Library(row.protocol(), does_more(value.finding))
            }
            _ if value.is_change() => {
                Common::Direction(row.protocol(), value.verdict_text(), excuse.as_ref())
            }
            _ if value.finding.schedule().is_some() => {
                Common::Schedules(row.protocol(), value.verdict_text(), excuse.as_ref())
            }
            _ => Common::Reason(value.verdict_text(), value.remark()),
        }
    }
}

fn does_more(finding: &Finding) -> bool {
    finding.explanation().and_then(|one| one.library).is_some_and(|library| library.relative > 0.0)
}

/// Returns the word for the direction in which the library's own work has changed.
pub(super) fn more_or_less(finding: &Finding) -> &'static str {
    if does_more(finding) { "more" } else { "less" }
}

/// Returns the causes of a report, the worst first. A value that is merely inconclusive is none. Unless `is_whole`, only the
/// largest effects are listed, and further causes are counted.
pub fn causes(report: &Report, is_whole: bool) -> Vec<Cause<'_>> {
    let is_shown = |value: &Value<'_>| {
        value.finding.shows_library()
            || value.finding.verdict() != FindingVerdict::Passed
                && (!value.is_unclear() || report.demands.is_strict)
    };
    // The table of two protocols has their differences.
    let is_shown = |value: &Value<'_>| {
        is_shown(value) && !(report.scope == Scope::Protocols && value.finding.change().is_some())
    };
    let mut groups = BTreeMap::<_, Vec<Value<'_>>>::new();
    let mut shown: Vec<Value<'_>> = values(report).filter(is_shown).collect();
    shown.sort_by(Value::by_importance);
    // The same functions are one cause, whichever of them has most in a workload.
    let mut leading = BTreeMap::new();
    let mut culprits = BTreeMap::new();
    for value in shown {
        let all: BTreeSet<&String> = value
            .finding
            .explanation()
            .iter()
            .flat_map(|one| one.function.iter().chain(&one.others))
            .collect();
        let function = *leading.entry(all).or_insert(value.finding.function());
        let protocol = value.finding.row.protocol();
        let function = match culprits.entry(protocol).or_insert_with(|| edited_culprits(report, protocol))[..]
        {
            _ if !value.finding.is_loss() || report.edits.iter().all(|file| file.functions.is_empty()) => {
                function
            }
            [] => Some(""),
            [only] => Some(only),
            _ => function.filter(|name| is_edited(report, name)),
        };
        groups.entry(Common::of(&value, function)).or_default().push(value);
    }
    let explained: Vec<&str> = groups
        .keys()
        .filter_map(
            |common| if let Common::Function(protocol, _, true) = common { Some(*protocol) } else { None },
        )
        .collect();
    let mut causes: Vec<(bool, Cause<'_>)> = Vec::new();
    for (common, mut values) in groups {
        sort_by_importance(&mut values);
        let is_rest = matches!(common, Common::Direction(protocol, ..) if explained.contains(&protocol) && values[0].finding.is_loss());
        let (heading, mut effects) = match common {
            Common::Function(..) | Common::Library(..) | Common::Direction(..) => {
                (heading_of_change(&values, is_rest), effects(&values, is_whole))
            }
            Common::Schedules(..) => (describe_schedules(&values), Vec::new()),
            Common::Reason(..) => describe_others(&values, is_whole),
        };
        if values[0].is_change() && values[0].finding.is_loss() {
            effects.extend(describe_edits(report, &values));
        }
        causes.push((
            is_rest && !values[0].is_new_failure(),
            Cause { heading: sanitize(&heading), effects, values },
        ));
    }
    causes.sort_by(|(a_is_rest, a), (b_is_rest, b)| {
        let [a, b] = [a, b].map(|cause| cause.values[0]);
        (a.severity(), a_is_rest).cmp(&(b.severity(), b_is_rest)).then(a.by_importance(&b))
    });
    let causes: Vec<Cause<'_>> = causes.into_iter().map(|(_, cause)| cause).collect();
    let limit = if is_whole { usize::MAX } else { MAX_CAUSES };
    causes
        .chunk_by(|a, b| a.values[0].severity() == b.values[0].severity())
        .flat_map(|alike| first_of(alike, limit))
        .collect()
}

fn is_edited(report: &Report, name: &str) -> bool {
    report.edits.iter().flat_map(|file| &file.functions).any(|function| function.is_called(name))
}

/// Returns the edited functions that are blamed for losses of a protocol.
fn edited_culprits<'a>(report: &'a Report, protocol: &str) -> Vec<&'a str> {
    let losses = report.findings().filter(|one| one.is_loss() && one.row.protocol() == protocol);
    distinct(losses.filter_map(Finding::function).filter(|name| is_edited(report, name)))
}

/// Names the edited functions with their places: first those that are blamed for these values, and then the others, because a cost
/// can land far from its cause.
fn describe_edits(report: &Report, values: &[Value<'_>]) -> Option<String> {
    let explanations = values.iter().filter_map(|value| value.finding.explanation());
    let blamed: Vec<&String> = explanations.flat_map(|one| one.function.iter().chain(&one.others)).collect();
    let all =
        report.edits.iter().flat_map(|file| file.functions.iter().map(move |function| (file, function)));
    let mut named: Vec<_> = all.collect();
    named.sort_by_key(|(_, function)| !blamed.iter().any(|name| function.is_called(name)));
    let places: Vec<String> = named.iter().map(|(file, function)| function.describe(file)).collect();
    (!places.is_empty()).then(|| {
        sanitize(&format!("edited: {}", listed(&places.iter().map(String::as_str).collect::<Vec<_>>())))
    })
}

/// Returns the first causes, and one that counts the rest.
fn first_of<'a>(causes: &[Cause<'a>], limit: usize) -> Vec<Cause<'a>> {
    if causes.len() - 1 <= limit {
        return causes.into();
    }
    let values: Vec<Value<'_>> = causes[limit..].iter().flat_map(|cause| cause.values.clone()).collect();
    let protocols = distinct(values.iter().map(|value| value.finding.row.protocol())).join(", ");
    let heading = sanitize(&format!(
        "{}: {} of {protocols}",
        values[0].verdict_text(),
        counted(values.len(), "more value")
    ));
    causes[..limit].iter().cloned().chain([Cause { heading, effects: Vec::new(), values }]).collect()
}

/// Returns the words after a verdict that does not block.
fn reservation(value: &Value<'_>) -> String {
    match &value.finding.excuse {
        Some(excuse) => format!(" ({})", excuse.sentence()),
        None if value.is_warning() => " (warning)".into(),
        None => String::new(),
    }
}

fn heading_of_change(values: &[Value<'_>], is_rest: bool) -> String {
    let first = values[0].finding;
    let protocol = Some(first.row.protocol()).filter(|name| !name.is_empty()).unwrap_or(&first.row);
    let verdict = match first.shows_library() {
        true => format!("within its tolerance, but its library does {} work", more_or_less(first)),
        false => if first.is_loss() { "worse" } else { "better" }.into(),
    };
    let cause = values
        .iter()
        .filter_map(|value| Some(value.finding.explanation()?.causes.join(", and ")))
        .find(|cause| !cause.is_empty());
    let reservation = reservation(&values[0]);
    match cause {
        Some(cause) => format!("{protocol} is {verdict}{reservation}: {cause}"),
        None if is_rest => {
            format!("{protocol} is also {verdict}{reservation} in values whose cause is not known:")
        }
        None => format!("{protocol} is {verdict}{reservation}:"),
    }
}

/// Returns the largest change of each cost that users care about most. The largest of all changes is always among them.
fn effects(values: &[Value<'_>], is_whole: bool) -> Vec<String> {
    let mut shown = values.to_vec();
    if !is_whole {
        let mut costs = BTreeSet::new();
        shown.retain(|value| costs.insert(value.cost()));
        let size = |value: &Value<'_>| value.finding.size();
        let largest = (0..shown.len()).min_by(|&a, &b| size(&shown[b]).total_cmp(&size(&shown[a])));
        if let Some(largest @ MAX_EFFECTS..) = largest {
            shown.swap(MAX_EFFECTS - 1, largest);
        }
        shown.truncate(MAX_EFFECTS);
    }
    let line = |value: &Value<'_>| {
        let reason =
            value.finding.reason.iter().filter(|_| value.is_change()).map(|reason| format!("; {reason}"));
        let owner = value
            .finding
            .change()
            .into_iter()
            .flat_map(|change| &change.owner)
            .filter(|_| value.is_change())
            .map(|owner| format!("; owner: {owner}"));
        sanitize(&[value.describe()].into_iter().chain(reason).chain(owner).collect::<String>())
    };
    let mut lines: Vec<String> = shown.iter().map(line).collect();
    if let (Some(last), others @ 1..) = (lines.last_mut(), values.len() - shown.len()) {
        *last += &format!(", and {others} more");
    }
    lines
}

/// Describes the first failing schedule of a protocol, or the one that has a story.
fn describe_schedules(values: &[Value<'_>]) -> String {
    let value = values.iter().find(|value| !story_of(value.finding).is_empty()).unwrap_or(&values[0]);
    let Finding { row, reason, .. } = value.finding;
    let schedule = value.finding.schedule().cloned().unwrap_or_default();
    let what = schedule.story.first().filter(|_| value.is_blocking()).cloned().unwrap_or_else(|| {
        let harm = harm_done(schedule.harm, false);
        format!("{} {harm}{}: {}.", row.protocol(), reservation(value), reason.as_deref().unwrap_or_default())
    });
    let others = match values.len() - 1 {
        0 => String::new(),
        count => format!(" The gate found {}.", counted(count, "more failing schedule")),
    };
    // The next step has the command of one that blocks.
    let repeat = schedule
        .repeat
        .filter(|_| !value.is_blocking())
        .map(|repeat| format!(" To repeat it, run `{repeat}`."));
    let remark = schedule.remark.map(|remark| format!(" It is not known: {remark}."));
    format!("{what}{others}{}{}", repeat.unwrap_or_default(), remark.unwrap_or_default())
}

fn story_of(finding: &Finding) -> &[String] {
    finding.schedule().map_or(&[], |schedule| &schedule.story)
}

/// Describes findings that have one verdict and one reason.
fn describe_others(values: &[Value<'_>], is_whole: bool) -> (String, Vec<String>) {
    let first = values[0];
    let mut reason = first.remark().replace(ALARM, "");
    let is_cut = !is_whole && first.finding.harm().is_some();
    if let Some((end, _)) = reason.char_indices().nth(MAX_VIOLATION_CHARS).filter(|_| is_cut) {
        reason.replace_range(end.., "…");
    }
    let reason = if reason.is_empty() { reason } else { format!(": {reason}") };
    let verdict = match first.finding.verdict() {
        FindingVerdict::Regressed if first.tier == Tier::Targets => "target missed",
        _ => verdict_name(first.finding),
    };
    let verdict = if first.is_warning() { format!("{verdict} (warning)") } else { verdict.into() };
    let rows = listed(&distinct(values.iter().map(|value| &*value.finding.row)));
    match &first.finding.fact {
        Fact::Omitted(Omission::Settled) => (format!("{verdict}{reason}"), Vec::new()),
        _ if first.finding.row == SOURCES_ROW => (format!("{verdict}{reason}"), Vec::new()),
        Fact::Edit => (format!("{verdict}: {}{reason}", first.finding.row.protocol()), Vec::new()),
        // The size of a difference under one seed would mislead.
        Fact::Outdated(Drift::Count(_)) if first.tier == Tier::Exact => (
            format!(
                "{verdict}: {} of {rows} under the recorded seed{reason}",
                counted(values.len(), "count")
            ),
            Vec::new(),
        ),
        _ if first.finding.change().is_some() => (format!("{verdict}{reason}"), effects(values, is_whole)),
        _ => (format!("{verdict}: {rows}{reason}"), Vec::new()),
    }
}

impl Cause<'_> {
    /// Returns the row and the steps of each story, without the line that the heading has.
    pub fn stories(&self) -> impl Iterator<Item = (String, Vec<String>)> {
        let told = self.values.iter().filter(|value| value.finding.excuse.is_none());
        told.filter_map(|value| {
            let (_, steps) = story_of(value.finding).split_first()?;
            Some((value.place(), steps.iter().flat_map(|step| step.split('\n')).map(printable).collect()))
        })
    }
}
