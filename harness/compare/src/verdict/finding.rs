//! A finding: the verdict on one cost of a row, or on a whole row.

use crate::shift::{FindingVerdict, Shift};
use consensus_bench_data::metric::Key;
use consensus_bench_data::results::Better;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::row_name::RowName;

/// The row of the finding that says that no count could be compared with the base's.
pub const UNJUDGED_ROW: &str = "base/counts";
/// The row of the finding that says that changed sources gave the base's program.
pub const SAME_PROGRAM_ROW: &str = "sources/head";

/// The reason of a finding on a protocol that only the base has.
pub const PROTOCOL_IS_GONE: &str = "this protocol no longer exists";
/// The reason of a finding on any other row that only the base has.
pub(crate) const ROW_IS_GONE: &str = "this row no longer exists";

/// The result for one metric of a row, or for a whole row.
#[derive(Clone, Debug, PartialEq)]
pub struct Finding {
    /// The row.
    pub row: RowName,
    /// The metric, or none if the finding is about the whole row.
    pub metric: Option<Key>,
    /// The kind of thing that is compared.
    pub topic: Topic,
    /// The unit, which may be empty.
    pub unit: String,
    /// The direction in which the metric is better.
    pub better: Better,
    /// The verdict.
    pub verdict: FindingVerdict,
    /// Whether the finding may block the change.
    pub effect: VerdictEffect,
    /// The base's value.
    pub base: Option<f64>,
    /// The head's value.
    pub head: Option<f64>,
    /// The change with its interval, where there is one.
    pub shift: Option<Shift>,
    /// The tolerated relative change.
    pub tolerance: f64,
    /// The person or team responsible for the metric.
    pub owner: Option<String>,
    /// The reason for the verdict, in words.
    pub reason: Option<String>,
    /// The result of profiling a loss.
    pub explanation: Explanation,
    /// The schedule of faults behind a violation.
    pub schedule: Option<FailingSchedule>,
    /// Whether the base has this violation too.
    pub is_known: bool,
    /// The reason for leaving the finding to the reviewer, although it would block.
    pub excuse: Option<Excuse>,
}

/// The kind of thing that a finding compares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// A benchmark, as it ran.
    #[default]
    Benchmark,
    /// A benchmark or a protocol that only the base has.
    Removal,
    /// The head and the committed counts.
    Record,
    /// The sources or the builds of the sides. The row names no benchmark.
    Sources,
}

/// The result of profiling a loss.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Explanation {
    /// The bare name of the function that is to blame, if one was found.
    pub function: Option<String>,
    /// The bare names of further functions that share the loss.
    pub others: Vec<String>,
    /// A line for each function that has grown, with that function first.
    pub causes: Vec<String>,
    /// The differential flame graph as SVG, if both sides have reported their stacks.
    pub graph: Option<String>,
    /// The change of the library's own part of the cost, if that is known.
    pub library: Option<LibraryChange>,
}

/// The change of the library's own instructions. It never blocks, because a deployment pays the whole cost.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LibraryChange {
    /// The relative change.
    pub relative: f64,
    /// Whether a summary shows it although the whole cost is within its tolerance.
    pub is_notable: bool,
}

/// A schedule of faults under which a protocol fails.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FailingSchedule {
    /// The way in which the protocol fails.
    pub harm: Harm,
    /// The sentence or the command that repeats the schedule.
    pub repeat: Option<String>,
    /// A remark on the base under the same schedules.
    pub remark: Option<String>,
    /// The steps that led to the failure. The first line says what went wrong.
    pub story: Vec<String>,
}

/// The way in which a protocol fails under a schedule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Harm {
    /// A guarantee of safety is violated.
    #[default]
    Violation,
    /// A replica crashes.
    Crash,
    /// The cluster makes no progress.
    Stall,
}

/// The reason why a finding that would block is left to the reviewer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// An entry of a file accepts it.
    Accepted {
        /// The file.
        file: &'static str,
        /// The entry's line.
        line: usize,
        /// The entry's reason.
        reason: String,
    },
    /// This edit of the policy lets it pass.
    Policy(String),
}

/// The effect of a finding on the overall verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "Effect")]
pub enum VerdictEffect {
    /// The finding blocks the change.
    #[default]
    Block,
    /// The finding is only reported.
    Warn,
    /// The metric is not judged.
    Ignore,
}

impl Finding {
    /// Creates a finding about a whole row, with the verdict `Passed`.
    pub fn about(row: &str, effect: VerdictEffect) -> Finding {
        Finding {
            row: row.into(),
            metric: None,
            topic: Topic::Benchmark,
            unit: String::new(),
            better: Better::Neither,
            verdict: FindingVerdict::Passed,
            effect,
            base: None,
            head: None,
            shift: None,
            tolerance: 0.0,
            owner: None,
            reason: None,
            explanation: Explanation::default(),
            schedule: None,
            is_known: false,
            excuse: None,
        }
    }

    /// Returns whether the finding is on this metric.
    pub fn is_on(&self, key: &Key) -> bool {
        self.metric.as_ref() == Some(key)
    }

    /// Returns the name by which a rule matches the metric. It is empty for a whole row.
    pub fn metric_name(&self) -> &str {
        self.metric.as_ref().map_or("", Key::name)
    }

    /// Returns the way in which the protocol fails, if the finding is a violation.
    pub fn harm(&self) -> Option<Harm> {
        let harm = self.schedule.as_ref().map_or(Harm::Violation, |schedule| schedule.harm);
        (self.verdict == FindingVerdict::Unsafe).then_some(harm)
    }

    /// Returns whether the finding is a confirmed loss, accepted or not. An edit of the committed counts has no direction.
    pub fn is_loss(&self) -> bool {
        let is_declared = self.verdict == FindingVerdict::Declared
            && self.better != Better::Neither
            && worsening_of(self) > Some(0.0);
        self.verdict == FindingVerdict::Regressed || is_declared
    }

    /// Returns whether the whole cost has passed, and the library's own change is worth showing even so.
    pub fn shows_library(&self) -> bool {
        self.explanation.library.is_some_and(|library| library.is_notable)
    }

    /// Leaves the decision on this finding to the reviewer.
    pub fn excuse_with(&mut self, excuse: Excuse) {
        self.verdict = FindingVerdict::Declared;
        self.effect = VerdictEffect::Warn;
        self.excuse = Some(excuse);
    }

    /// Returns all words of the finding but its story, on one line.
    pub fn details(&self) -> Option<String> {
        let causes = Some(self.explanation.causes.join("; ")).filter(|causes| !causes.is_empty());
        let reason = causes.or(self.reason.clone());
        let reason =
            if self.is_known { Some(format!("known: {}", reason.unwrap_or_default())) } else { reason };
        let of_schedule =
            self.schedule.iter().flat_map(|schedule| [&schedule.repeat, &schedule.remark]).flatten();
        let excuse = self.excuse.iter().map(Excuse::sentence);
        let parts: Vec<String> = excuse.chain(reason).chain(of_schedule.cloned()).collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

impl Excuse {
    /// Returns the excuse in words.
    pub fn sentence(&self) -> String {
        match self {
            Excuse::Accepted { file, line, reason } => format!("accepted in {file}, line {line}: {reason}"),
            Excuse::Policy(edit) => {
                format!("it passes only because the change's policy {edit}: the reviewer decides")
            }
        }
    }
}

/// Returns the relative change, which is positive if the value got worse.
pub fn worsening_of(finding: &Finding) -> Option<f64> {
    let counted = finding.base.zip(finding.head).map(|(base, head)| head / base - 1.0);
    let change = finding.shift.map(|shift| shift.relative).or(counted)?;
    Some(if finding.better == Better::Higher { -change } else { change })
}

/// Returns the logarithm of the factor by which a value got worse or better, or 0 if it has no direction. A change from
/// or to zero is the largest.
pub fn size_of_change(finding: &Finding) -> f64 {
    let ratio = finding.base.zip(finding.head).map(|(base, head)| head / base);
    let size = finding.shift.map(|shift| 1.0 + shift.relative).or(ratio).map(|ratio| ratio.ln().abs());
    size.filter(|size| !size.is_nan() && finding.better != Better::Neither).unwrap_or(0.0)
}

/// Returns the finding that changed sources gave the base's program, so that no comparison can judge them. It
/// fails `--strict`.
pub fn same_program_finding(reason: String) -> Finding {
    let about = Finding::about(SAME_PROGRAM_ROW, VerdictEffect::Block);
    Finding { topic: Topic::Sources, verdict: FindingVerdict::Inconclusive, reason: Some(reason), ..about }
}

/// Returns a violation as one that the change has not caused.
pub fn as_known(finding: Finding) -> Finding {
    Finding { effect: VerdictEffect::Warn, is_known: true, ..finding }
}
