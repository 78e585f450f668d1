//! Classifies the times of a load in which requests got no answer. Such a request counts with the time-out, so every
//! statistic that it enters is only a lower bound.

use consensus_bench_load::quantity;

use super::short_loop::VIRTUAL_REMEDY;
use super::{Number, NumberKind};
use crate::metric;
use crate::results::declared::{Form, Kind};
use crate::results::key::{Key, Part};
use crate::results::{ExactCell, Metric};
use crate::scenario::ExactPlan;

pub(super) const UNANSWERED: &str = "requests failed or ran into the client's time-out";

impl Number {
    /// Returns the success that must be shown beside a time, as in `60 % success`, or `None` if no request failed.
    pub(super) fn success_text(&self) -> Option<String> {
        let success = self.success.filter(|&success| success < 1.0 && self.kind != NumberKind::Absent)?;
        Some(format!("{} success", quantity::share(success)))
    }

    /// Qualifies a time by the success of its requests and by the backlog of its cell, which `find` looks up among the
    /// metrics beside it.
    pub(super) fn with_success<'a>(mut self, find: impl Fn(&Key) -> Option<&'a Metric>) -> Number {
        let key = &self.metric.key;
        let is_partial = key.quantity().kind == Kind::PartialSpread;
        let is_of_cell = is_partial || key.quantity().kind == Kind::SimulatedResponse;
        if !is_of_cell && !matches!(key.quantity().kind, Kind::Response | Kind::Service | Kind::Stage) {
            return self;
        }
        let part = if matches!(key.part(), Part::Host(_)) { Part::Whole } else { key.part().clone() };
        let has_backlog = is_of_cell && find(&metric::BACKLOG_GROWTH_SHARE.at(part.clone())).is_some();
        self.success = find(&metric::SUCCESS_RATIO.at(part)).map(|success| success.value);
        if has_backlog {
            return self.behind_backlog();
        }
        let Some(success) = self.success.filter(|&success| success < 1.0 && self.kind.is_value()) else {
            return self;
        };
        let value = self.metric.value;
        let is_bound = match key.quantity().form {
            _ if key.has_quantity_of(metric::RESPONSE_NS_SD) => return self.into_absent(UNANSWERED),
            _ if is_partial => value >= ExactPlan::SPREAD_TIMEOUT.as_nanos() as f64,
            Form::Percentile(below) => is_of_cell && success < f64::from(below) / 1e4,
            _ => {
                key.has_quantity_of(metric::RESPONSE_NS_MEAN)
                    || key.has_quantity_of(metric::CLIENT_LATENCY_NS_MEAN)
            }
        };
        if is_bound { self.into_bound(NumberKind::AtLeast, value, UNANSWERED) } else { self }
    }
}

impl ExactCell {
    /// Returns the metric with this name as a classified number.
    pub fn number(&self, name: impl AsRef<str>) -> Option<Number> {
        let find = |key: &Key| self.metric(key);
        Some(Number::of(self.metric(name)?).with_success(find).despite_short_loop(find, VIRTUAL_REMEDY))
    }
}
