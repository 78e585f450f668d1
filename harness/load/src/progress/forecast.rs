//! Says which step a command has reached, and how much time is left. All times count from the command's start.

use std::time::Duration;

/// The share of the planned time that counts as having run on time. It keeps one slow step from changing the whole forecast.
const TRUSTED_SHARE: f64 = 0.2;

/// A part of a command.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// The name under which the step begins.
    pub name: String,
    /// The expected duration on an idle machine, in seconds.
    pub seconds: f64,
}

impl Step {
    /// Creates a step that is expected to take `seconds`.
    pub fn new(name: impl Into<String>, seconds: f64) -> Step {
        Step { name: name.into(), seconds }
    }
}

/// The meaning of the steps' durations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Basis {
    /// They are estimates.
    Estimates,
    /// They are upper bounds.
    Limits,
    /// They only weigh the steps against each other.
    Weights,
}

/// The steps of a command, and its position among them.
#[derive(Debug)]
pub(super) struct Forecast {
    basis: Basis,
    steps: Vec<Step>,
    /// The number of steps that have begun or were skipped.
    begun: usize,
    /// The time at which the current step began.
    began_s: f64,
    /// The planned time of the steps that have ended. Skipped steps are not included.
    done_s: f64,
    /// The share of the current step that is done, if the step reports it.
    share: Option<f64>,
}

impl Forecast {
    pub(super) fn new(basis: Basis, steps: Vec<Step>) -> Forecast {
        Forecast { basis, steps, begun: 0, began_s: 0.0, done_s: 0.0, share: None }
    }

    /// Returns the words that follow a command's name at its start, or `None` if it has no steps.
    pub(super) fn announcement(&self) -> Option<String> {
        let time = rounded(self.planned_from(0));
        let steps = match self.steps.len() {
            0 => return None,
            1 => String::new(),
            count => format!(", in {count} steps"),
        };
        Some(match (self.basis, self.steps.len()) {
            (Basis::Estimates, _) if self.planned_from(0) < 1.0 => "takes a moment".into(),
            (Basis::Estimates, _) => format!("takes about {time}{steps}"),
            (Basis::Limits, _) => format!("takes at most {time}{steps}"),
            (Basis::Weights, 1) => "estimates its time as it runs".into(),
            (Basis::Weights, count) => format!("has {count} steps, and estimates its time as it runs"),
        })
    }

    /// Moves on to the next step with this name, and skips those before it. Work with another name belongs to the current step.
    pub(super) fn begin(&mut self, name: &str, now: Duration) {
        let Some(skipped) = self.steps[self.begun..].iter().position(|step| step.name == name) else {
            return;
        };
        self.done_s += self.current_s();
        self.begun += skipped + 1;
        self.began_s = now.as_secs_f64();
        self.share = None;
    }

    pub(super) fn reach(&mut self, share: f64) {
        self.share = Some(share.clamp(0.0, 1.0));
    }

    /// Returns a text such as `step 3 of 8, about 2 min left`. It is empty if neither part is known.
    pub(super) fn position(&self, now: Duration) -> String {
        let count = self.steps.len();
        let step = (count > 1 && self.begun > 0).then(|| format!("step {} of {count}", self.begun));
        let left = self.left_s(now.as_secs_f64()).map(|left_s| match self.basis {
            _ if left_s <= 0.0 => "longer than expected".to_string(),
            Basis::Limits => format!("at most {} left", rounded(left_s)),
            Basis::Estimates | Basis::Weights => format!("about {} left", rounded(left_s)),
        });
        step.into_iter().chain(left).collect::<Vec<_>>().join(", ")
    }

    /// Returns the time left at the pace so far, or `None` while nothing shows that pace.
    fn left_s(&self, now_s: f64) -> Option<f64> {
        if self.steps.is_empty() {
            return None;
        }
        if self.basis == Basis::Limits {
            return Some(self.planned_from(0) - now_s);
        }
        let trusted_s =
            if self.basis == Basis::Estimates { TRUSTED_SHARE * self.planned_from(0) } else { 0.0 };
        let pace = |spent_s: f64, planned_s: f64| {
            (planned_s + trusted_s > 0.0).then(|| (spent_s + trusted_s) / (planned_s + trusted_s))
        };
        let share = match self.share {
            Some(share) => share,
            None => ((now_s - self.began_s) / (pace(self.began_s, self.done_s)? * self.current_s())).min(1.0),
        };
        let reached_s = share * self.current_s();
        let ahead_s = self.current_s() - reached_s + self.planned_from(self.begun);
        Some(pace(now_s, self.done_s + reached_s)? * ahead_s)
    }

    fn current_s(&self) -> f64 {
        self.steps[..self.begun].last().map_or(0.0, |step| step.seconds)
    }

    fn planned_from(&self, index: usize) -> f64 {
        self.steps[index..].iter().map(|step| step.seconds).sum()
    }
}

/// Formats a time with no more digits than an estimate has.
pub fn rounded(seconds: f64) -> String {
    let in_steps_of = |step: f64, value: f64| (value / step).round() * step;
    match seconds {
        ..20.0 => format!("{:.0} s", seconds.max(1.0)),
        ..90.0 => format!("{} s", in_steps_of(5.0, seconds)),
        ..300.0 => format!("{} min", in_steps_of(0.5, seconds / 60.0)),
        ..7_200.0 => format!("{:.0} min", seconds / 60.0),
        _ => format!("{} h", in_steps_of(0.5, seconds / 3_600.0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn forecast(basis: Basis, seconds: &[f64]) -> Forecast {
        let steps = ["a", "b", "c", "d"].into_iter().zip(seconds);
        Forecast::new(basis, steps.map(|(name, &seconds)| Step::new(name, seconds)).collect())
    }

    #[test]
    fn a_command_on_time_counts_down_what_it_announced() {
        let mut forecast = forecast(Basis::Estimates, &[60.0, 120.0, 60.0]);
        assert_eq!(forecast.announcement().unwrap(), "takes about 4 min, in 3 steps");
        forecast.begin("a", at(0));
        assert_eq!(forecast.position(at(30)), "step 1 of 3, about 3.5 min left");
        forecast.begin("b", at(60));
        forecast.begin("not planned", at(100));
        assert_eq!(forecast.position(at(170)), "step 2 of 3, about 70 s left");
    }

    #[test]
    fn slow_steps_lengthen_the_rest_and_skipped_steps_do_not_shorten_it() {
        let mut forecast = forecast(Basis::Estimates, &[100.0, 100.0, 200.0, 100.0]);
        forecast.begin("a", at(0));
        assert_eq!(forecast.position(at(300)), "step 1 of 4, about 13 min left");
        forecast.begin("d", at(300));
        assert_eq!(forecast.position(at(320)), "step 4 of 4, about 3 min left");
        assert_eq!(forecast.position(at(600)), "step 4 of 4, longer than expected");
    }

    #[test]
    fn without_estimates_the_time_left_follows_from_the_work_done() {
        let mut forecast = forecast(Basis::Weights, &[1.0; 4]);
        assert_eq!(forecast.announcement().unwrap(), "has 4 steps, and estimates its time as it runs");
        forecast.begin("a", at(0));
        assert_eq!(forecast.position(at(10)), "step 1 of 4");
        forecast.reach(0.5);
        assert_eq!(forecast.position(at(10)), "step 1 of 4, about 70 s left");
        forecast.begin("b", at(20));
        assert_eq!(forecast.position(at(30)), "step 2 of 4, about 50 s left");
    }

    #[test]
    fn a_limit_is_counted_down_and_no_steps_say_nothing() {
        let limited = forecast(Basis::Limits, &[300.0]);
        assert_eq!(limited.announcement().unwrap(), "takes at most 5 min");
        assert_eq!(limited.position(at(180)), "at most 2 min left");
        let empty = forecast(Basis::Estimates, &[]);
        assert_eq!((empty.announcement(), empty.position(at(1))), (None, String::new()));
    }

    #[test]
    fn times_are_rounded() {
        let times = [0.1, 12.4, 43.0, 100.0, 290.0, 706.0, 9_000.0].map(rounded);
        assert_eq!(times, ["1 s", "12 s", "45 s", "1.5 min", "5 min", "12 min", "2.5 h"]);
    }
}
