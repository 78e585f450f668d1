//! The findings of an experiment.

use consensus_bench_data::results::{Number, NumberKind};

use super::answer::{Answer, Truth};

/// The results of one experiment.
pub(crate) struct Report {
    pub(super) experiment: String,
    pub(super) checks: Vec<Check>,
    /// The reasons why the run's times are unreliable.
    pub(super) disturbed: Vec<String>,
    /// The problems besides the checks, such as a run that failed.
    pub(super) problems: Vec<String>,
}

/// A planted answer with the number that was measured.
pub(super) struct Check {
    pub(super) answer: Answer,
    pub(super) tolerance: f64,
    pub(super) measured: Option<Number>,
    /// Whether the run says that other work on the machine may have changed this number.
    pub(super) is_disturbed: bool,
}

/// The relation of a measured number to the true value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Finding {
    /// The number is within the tolerance, or is a floor.
    Holds,
    /// The number is outside the tolerance, but is marked as disturbed, or is a true bound.
    Marked,
    /// The number is outside the tolerance or missing, without being marked.
    Wrong,
}

impl Report {
    /// Returns the worst finding.
    pub(crate) fn finding(&self) -> Finding {
        if !self.problems.is_empty() {
            return Finding::Wrong;
        }
        self.checks.iter().map(Check::finding).max().unwrap_or(Finding::Holds)
    }
}

impl Check {
    pub(super) fn finding(&self) -> Finding {
        let truth = self.answer.truth;
        if self.measured.as_ref().is_some_and(|number| truth.is_met_by(number, self.tolerance)) {
            Finding::Holds
        } else if self.is_disturbed || self.is_true_bound() {
            Finding::Marked
        } else {
            Finding::Wrong
        }
    }

    fn is_true_bound(&self) -> bool {
        let (Some(number), Truth::Value(truth)) = (&self.measured, self.answer.truth) else { return false };
        let (lower, upper) = number.ends();
        matches!(number.kind, NumberKind::AtLeast | NumberKind::BelowResolution)
            && (lower..=upper).contains(&truth)
    }
}
