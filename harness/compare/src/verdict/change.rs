//! The values of one metric on both sides, with their verdict and its explanation.

use consensus_bench_data::metric::Key;
use consensus_bench_data::results::Better;

use crate::shift::{FindingVerdict, Shift};

/// The values of one metric in base and head.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// The metric.
    pub metric: Key,
    /// The unit, which may be empty.
    pub unit: String,
    /// The direction in which the metric is better.
    pub better: Better,
    /// The verdict. It is `Missing` or `New` if only one side has the metric.
    pub verdict: FindingVerdict,
    /// The base's value. A threshold has none, and neither has a side that was not measured.
    pub base: Option<f64>,
    /// The head's value.
    pub head: Option<f64>,
    /// Whether the values of base and head are only lower bounds, as after time-outs.
    pub are_bounds: [bool; 2],
    /// The change with its interval, where there is one.
    pub shift: Option<Shift>,
    /// The tolerated relative change.
    pub tolerance: f64,
    /// The person or team responsible for the metric.
    pub owner: Option<String>,
    /// The result of profiling a loss.
    pub explanation: Explanation,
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

impl Change {
    /// Creates a change that has passed, without values. Its unit and its direction are those of the metric's quantity.
    pub fn of(metric: &Key) -> Change {
        let quantity = metric.quantity();
        Change {
            metric: metric.clone(),
            unit: quantity.unit.into(),
            better: quantity.better,
            verdict: FindingVerdict::Passed,
            base: None,
            head: None,
            are_bounds: [false; 2],
            shift: None,
            tolerance: 0.0,
            owner: None,
            explanation: Explanation::default(),
        }
    }

    /// Returns the change with a verdict on these values of base and head.
    pub fn judged(self, verdict: FindingVerdict, [base, head]: [f64; 2]) -> Change {
        Change { verdict, base: Some(base), head: Some(head), ..self }
    }

    /// Returns the relative change, which is infinite from zero. Returns `None` without both values.
    pub fn relative(&self) -> Option<f64> {
        let counted =
            self.base.zip(self.head).map(|(base, head)| if base == head { 0.0 } else { head / base - 1.0 });
        self.shift.map(|shift| shift.relative).or(counted)
    }
}
