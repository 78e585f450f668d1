//! Planted answers, and how a number is judged against one.

use consensus_bench_data::metric::{self, Form, Key, Part};
use consensus_bench_data::results::{Number, NumberKind};

use super::site::Clock;

/// The relative tolerance of a measured number.
const TOLERANCE: f64 = 0.10;
/// The tolerance of a median, and of a library's rate and CPU time at saturation.
pub(super) const TIGHT_TOLERANCE: f64 = 0.05;
/// The tolerance in virtual time, where only headers and the ends of a window separate a number from its answer.
const VIRTUAL_TOLERANCE: f64 = 0.02;
const SUCCESS_TOLERANCE: f64 = 0.01;

/// The true value or bound of a metric.
#[derive(Clone, Debug)]
pub(super) struct Answer {
    pub(super) key: Key,
    pub(super) truth: Truth,
    /// A tolerance that is tighter than the usual one.
    pub(super) tolerance: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Truth {
    /// The number is this value.
    Value(f64),
    /// A limit of the benchmark ends the observation at this value, so the number is shown as a lower bound.
    AtLeast(f64),
    /// The number is this value, but is shown as an upper bound.
    AtMost(f64),
    /// Nothing is planted, so the number is within the tolerance of zero, as a share of this value.
    Negligible(f64),
    /// The number is the harness's own overhead, which has no true value.
    Floor,
}

/// Returns the answer that a metric has this value.
pub(super) fn value(key: &Key, value: f64) -> Answer {
    Answer::new(key, Truth::Value(value))
}

impl Answer {
    pub(super) fn new(key: &Key, truth: Truth) -> Answer {
        Answer { key: key.clone(), truth, tolerance: None }
    }

    pub(super) fn at(self, part: &Part) -> Answer {
        Answer { key: self.key.at(part.clone()), ..self }
    }

    /// Converts a bound to its value, for a runner whose numbers do not say whether they are bounds.
    pub(super) fn unqualified(self) -> Answer {
        match self.truth {
            Truth::AtLeast(value) => Answer { truth: Truth::Value(value), ..self },
            _ => self,
        }
    }

    pub(super) fn tolerance(&self, clock: Clock) -> f64 {
        let usual = if self.key.has_quantity_of(metric::SUCCESS_RATIO) {
            SUCCESS_TOLERANCE
        } else if clock == Clock::Virtual {
            VIRTUAL_TOLERANCE
        } else if self.key.quantity().form == Form::Percentile(5_000) {
            TIGHT_TOLERANCE
        } else {
            TOLERANCE
        };
        self.tolerance.unwrap_or(usual).min(usual)
    }
}

impl Truth {
    /// Returns the value that the number should have, if there is one.
    pub(super) fn value(self) -> Option<f64> {
        match self {
            Truth::Value(value) | Truth::AtLeast(value) | Truth::AtMost(value) => Some(value),
            Truth::Negligible(_) | Truth::Floor => None,
        }
    }

    /// Returns whether a number has the right kind, and the right value within a relative tolerance.
    pub(super) fn is_met_by(self, number: &Number, tolerance: f64) -> bool {
        let shown = number.metric.value;
        let is_near = self.value().is_some_and(|truth| (shown - truth).abs() <= tolerance * truth);
        match self {
            Truth::Value(_) => number.kind.is_value() && is_near,
            Truth::AtLeast(_) => number.kind == NumberKind::AtLeast && is_near,
            Truth::AtMost(_) => number.kind == NumberKind::BelowResolution && is_near,
            Truth::Negligible(whole) => number.kind != NumberKind::Absent && shown <= tolerance * whole,
            Truth::Floor => true,
        }
    }
}
