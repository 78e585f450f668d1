//! A finding: what one check of a row has shown.

use consensus_bench_data::metric::Key;
use consensus_bench_data::results::Better;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::change::{Change, Explanation};
use super::omission::Omission;
use super::row_name::RowName;
use crate::shift::{FindingVerdict, Shift};

/// The row of the findings on the sources or the builds of the sides.
pub const SOURCES_ROW: &str = "sources";
/// The reason of a finding on a protocol that only the base has.
pub const PROTOCOL_IS_GONE: &str = "this protocol no longer exists";
/// The reason of a finding on any other row that only the base has.
pub(crate) const ROW_IS_GONE: &str = "this row no longer exists";

/// The result of a check.
#[derive(Clone, Debug, PartialEq)]
pub struct Finding {
    /// The row.
    pub row: RowName,
    /// What the check has shown.
    pub fact: Fact,
    /// Whether the finding may block the change.
    pub effect: VerdictEffect,
    /// The reason for the verdict, in words.
    pub reason: Option<String>,
    /// The reason why the finding does not block, although its like would.
    pub excuse: Option<Excuse>,
}

/// What a check has shown.
#[derive(Clone, Debug, PartialEq)]
pub enum Fact {
    /// A cost of both sides, or a value of the head against its threshold.
    Change(Change),
    /// Both sides are the same program, so that their counts are equal.
    SameCounts,
    /// A guarantee is violated, perhaps under a schedule of faults.
    Violation(Option<FailingSchedule>),
    /// The benchmark fails in the head.
    Failure,
    /// Only the base has the benchmark or the protocol.
    Removal,
    /// The head differs from the committed counts.
    Outdated(Drift),
    /// The change edits a file by which it is judged.
    Edit,
    /// Nothing, for this reason.
    Omitted(Omission),
}

/// A difference from the committed counts.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "a `Fact` is as large in any case")]
pub enum Drift {
    /// A count differs.
    Count(Change),
    /// Only one of the two has the row.
    Row,
    /// The row's scenario has changed.
    Scenario,
}

/// A schedule of faults under which a protocol fails.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FailingSchedule {
    /// The way in which the protocol fails.
    pub harm: Harm,
    /// The kinds of its failures, as an acceptance names them.
    pub kinds: Vec<String>,
    /// The command that repeats the schedule.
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

/// The reason why a finding does not block.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// The base has shown the same failure.
    Known,
    /// An entry of a file accepts it.
    Accepted {
        /// The file.
        file: &'static str,
        /// The entry's line.
        line: usize,
        /// The entry's reason.
        reason: String,
    },
    /// The change declares it, in the way that these words describe.
    Declared(String),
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
    /// Creates a finding without a reason.
    pub fn new(row: impl Into<RowName>, fact: Fact, effect: VerdictEffect) -> Finding {
        Finding { row: row.into(), fact, effect, reason: None, excuse: None }
    }

    /// Creates the finding of a check that has no verdict. It blocks unless the omission is excused.
    pub fn omitted(row: impl Into<RowName>, omission: Omission, reason: impl Into<String>) -> Finding {
        Finding::new(row, Fact::Omitted(omission), VerdictEffect::Block).because(reason)
    }

    /// Returns the finding with this reason.
    pub fn because(self, reason: impl Into<String>) -> Finding {
        Finding { reason: Some(reason.into()), ..self }
    }

    /// Returns the finding as one that does not block.
    pub fn excused(self, excuse: Excuse) -> Finding {
        Finding { effect: VerdictEffect::Warn, excuse: Some(excuse), ..self }
    }

    /// Returns the values, if the finding is on a metric.
    pub fn change(&self) -> Option<&Change> {
        match &self.fact {
            Fact::Change(change) | Fact::Outdated(Drift::Count(change)) => Some(change),
            _ => None,
        }
    }

    /// Returns the values for an update.
    pub fn change_mut(&mut self) -> Option<&mut Change> {
        match &mut self.fact {
            Fact::Change(change) | Fact::Outdated(Drift::Count(change)) => Some(change),
            _ => None,
        }
    }

    /// Returns the metric, or `None` if the finding is about the whole row.
    pub fn metric(&self) -> Option<&Key> {
        Some(&self.change()?.metric)
    }

    /// Returns whether the finding is on this metric.
    pub fn is_on(&self, key: &Key) -> bool {
        self.metric() == Some(key)
    }

    /// Returns the name by which a rule matches the metric. It is empty for a whole row.
    pub fn metric_name(&self) -> &str {
        self.metric().map_or("", Key::name)
    }

    /// Returns the change with its interval, if pairs were measured.
    pub fn shift(&self) -> Option<Shift> {
        self.change()?.shift
    }

    /// Returns what profiles have shown of a metric.
    pub fn explanation(&self) -> Option<&Explanation> {
        Some(&self.change()?.explanation)
    }

    /// Returns the function that is to blame, if one was found.
    pub fn function(&self) -> Option<&str> {
        self.explanation()?.function.as_deref()
    }

    /// Returns the schedule of faults behind a violation.
    pub fn schedule(&self) -> Option<&FailingSchedule> {
        if let Fact::Violation(schedule) = &self.fact { schedule.as_ref() } else { None }
    }

    /// Returns that schedule for an update.
    pub fn schedule_mut(&mut self) -> Option<&mut FailingSchedule> {
        if let Fact::Violation(schedule) = &mut self.fact { schedule.as_mut() } else { None }
    }

    /// Returns the way in which the protocol fails, if the finding is a violation.
    pub fn harm(&self) -> Option<Harm> {
        let Fact::Violation(schedule) = &self.fact else { return None };
        Some(schedule.as_ref().map_or(Harm::Violation, |schedule| schedule.harm))
    }

    /// Returns the reason why the check has no verdict, if it has none.
    pub fn omission(&self) -> Option<Omission> {
        if let Fact::Omitted(omission) = self.fact { Some(omission) } else { None }
    }

    /// Returns the one word that files and programs have for the finding.
    pub fn verdict(&self) -> FindingVerdict {
        match &self.fact {
            _ if self.is_for_reviewer() => FindingVerdict::Declared,
            Fact::Change(change) | Fact::Outdated(Drift::Count(change)) => change.verdict,
            Fact::SameCounts => FindingVerdict::Passed,
            Fact::Violation(_) => FindingVerdict::Unsafe,
            Fact::Failure | Fact::Removal | Fact::Outdated(Drift::Row) => FindingVerdict::Missing,
            Fact::Outdated(Drift::Scenario) => FindingVerdict::Changed,
            Fact::Edit => FindingVerdict::Declared,
            Fact::Omitted(Omission::New) => FindingVerdict::New,
            Fact::Omitted(_) => FindingVerdict::Inconclusive,
        }
    }

    /// Returns whether the change accepts or declares the finding, so that the reviewer decides.
    pub fn is_for_reviewer(&self) -> bool {
        self.excuse.as_ref().is_some_and(|excuse| *excuse != Excuse::Known)
    }

    /// Returns whether the finding is a confirmed loss, accepted or not.
    pub fn is_loss(&self) -> bool {
        matches!(&self.fact, Fact::Change(change) if change.verdict == FindingVerdict::Regressed)
    }

    /// Returns whether the finding is a loss that blocks.
    pub fn is_blocking_loss(&self) -> bool {
        self.is_loss() && self.effect == VerdictEffect::Block
    }

    /// Returns whether the finding is a confirmed gain.
    pub fn is_gain(&self) -> bool {
        matches!(&self.fact, Fact::Change(change) if change.verdict == FindingVerdict::Improved)
    }

    /// Returns whether a count has passed with the same value on both sides, in the library's own part too.
    pub fn is_equal_count(&self) -> bool {
        let is_same = |change: &Change| {
            change.base == change.head && change.explanation.library.is_none_or(|own| own.relative == 0.0)
        };
        self.verdict() == FindingVerdict::Passed && self.change().is_none_or(is_same)
    }

    /// Returns the relative change, which is positive if the value got worse.
    pub fn worsening(&self) -> Option<f64> {
        let change = self.change()?;
        change.relative().map(|relative| if change.better == Better::Higher { -relative } else { relative })
    }

    /// Returns the logarithm of the factor by which a value got worse or better, or 0 if it has no direction. A change from
    /// or to zero is the largest.
    pub fn size(&self) -> f64 {
        let relative =
            self.change().filter(|change| change.better != Better::Neither).and_then(Change::relative);
        relative.map(|relative| relative.ln_1p().abs()).filter(|size| !size.is_nan()).unwrap_or(0.0)
    }

    /// Returns whether the whole cost has passed, and the library's own change is worth showing even so.
    pub fn shows_library(&self) -> bool {
        self.explanation()
            .and_then(|explanation| explanation.library)
            .is_some_and(|library| library.is_notable)
    }

    /// Returns all words of the finding but its story, on one line.
    pub fn details(&self) -> Option<String> {
        let causes = self.explanation().map(|explanation| explanation.causes.join("; "));
        let mut parts = Vec::from_iter(causes.filter(|causes| !causes.is_empty()).or(self.reason.clone()));
        match &self.excuse {
            Some(Excuse::Known) => parts = vec![format!("known: {}", parts.concat())],
            Some(excuse) => parts.insert(0, excuse.sentence()),
            None => {}
        }
        if let Some(schedule) = self.schedule() {
            parts.extend(
                schedule.repeat.iter().map(|command| format!("`{command}`")).chain(schedule.remark.clone()),
            );
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

impl Excuse {
    /// Returns the excuse in words.
    pub fn sentence(&self) -> String {
        match self {
            Excuse::Known => "known".into(),
            Excuse::Accepted { file, line, reason } => format!("accepted in {file}, line {line}: {reason}"),
            Excuse::Declared(how) => format!("{how}: the reviewer decides"),
        }
    }
}
