//! Prints an adaptation: its result, a table of its runs, and a chart of their intervals.

use std::fmt::{Display, Formatter, Result};

use consensus_bench_run::LiveStep;
use consensus_bench_table::quantity::{NOTHING, count, in_unit, share};
use consensus_bench_table::{Table, distinct, wrapped};

use super::Adaptation;
use super::course::Course;
use crate::tune::verdict::{MIN_JUDGED_REQUESTS, TargetVerdict};

const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const INTERRUPTED: &str = "The comparison with fixed values was interrupted.";
/// The mark of an interval that missed the target.
const MISSED: char = 'x';
/// The most characters in a line of the chart.
const CHART_WIDTH: usize = 60;
const LINE_WIDTH: usize = 100;
/// With fewer requests, the p99 of an interval is mostly chance.
const MIN_REQUESTS: f64 = 20.0;

impl Adaptation {
    /// The values of a tunable that does not matter are arbitrary.
    fn shows_adapted(&self) -> bool {
        self.matters || self.defaults.is_none()
    }

    fn courses(&self) -> impl Iterator<Item = (&'static str, &Course)> {
        let named = [
            ("adapted", self.shows_adapted().then_some(&self.adapted)),
            ("defaults", self.defaults.as_ref()),
            ("best fixed", self.best_fixed.as_ref()),
        ];
        named.into_iter().filter_map(|(name, course)| Some((name, course?)))
    }

    /// Returns the sentences that say why the target is not met, or none if it is.
    fn describe_unmet(&self) -> Vec<String> {
        let target = &self.run.target;
        match self.verdict {
            TargetVerdict::Met => Vec::new(),
            TargetVerdict::Unreachable => self.unreachable.iter().map(|one| one.describe(target)).collect(),
            TargetVerdict::Missed => vec![format!(
                "{target} is missed by {}. Another run met it, which may be chance: raise `--intervals`.",
                if self.matters { "the adapted run" } else { "the defaults" }
            )],
            TargetVerdict::NotJudged => vec![format!(
                "{target} was not judged: the second half of a phase has fewer than {MIN_JUDGED_REQUESTS} requests. Raise \
                 `--interval-duration` or `--intervals`."
            )],
        }
    }

    /// Returns the sentences that say what adapting has achieved.
    fn result(&self) -> Vec<String> {
        let cost = self.cost.name();
        let Some(defaults) = &self.defaults else { return vec![INTERRUPTED.into()] };
        let mut sentences = self.describe_unmet();
        if self.verdict == TargetVerdict::NotJudged {
            return sentences;
        }
        if self.least_requests < MIN_REQUESTS {
            sentences.push(format!("Some intervals have fewer than {MIN_REQUESTS} requests, so this result is unreliable: raise `--interval-duration`."));
        }
        if !self.matters {
            let lead =
                if self.verdict == TargetVerdict::Met { "Keep the defaults: adapting" } else { "Adapting" };
            sentences
                .push(format!("{lead} gains nothing under this load. Tried: {}.", self.tried.join(", ")));
            return sentences;
        }
        let against = |other: &Course, name: &str| {
            let change = self.adapted.cost / other.cost - 1.0;
            match change {
                _ if other.missed_phases() > self.adapted.missed_phases() => {
                    format!("meets the target in more phases than {name}")
                }
                _ if other.missed_phases() < self.adapted.missed_phases() => {
                    format!(
                        "meets the target in fewer phases than {name}, and may need more `--intervals` to settle"
                    )
                }
                _ if self.adapted.comes_closer_than(other) => {
                    format!("comes closer to the target than {name}")
                }
                _ if other.comes_closer_than(&self.adapted) => {
                    format!("stays further from the target than {name}")
                }
                -0.01..=0.01 => format!("needs as many {cost} as {name}"),
                _ => format!(
                    "needs {} {} {cost} than {name}",
                    percent(change.max(-0.99).abs()),
                    if change < 0.0 { "fewer" } else { "more" }
                ),
            }
        };
        sentences.push(format!("The adapted run {}.", against(defaults, "the defaults")));
        sentences.extend(
            self.best_fixed
                .iter()
                .map(|fixed| format!("It {}.", against(fixed, "the best fixed value that was tried"))),
        );
        sentences.extend(self.best_fixed.is_none().then(|| INTERRUPTED.into()));
        sentences
    }

    /// Returns a row for each phase, with the settled value of each run and the share of its intervals that met the target.
    fn table(&self) -> Table {
        let name = |(name, course): (&str, &Course)| {
            format!("{name}{}", if course.disturbed.is_some() { "*" } else { "" })
        };
        let subject = if self.shows_adapted() { &self.run.tunable } else { "load" };
        let heads = [subject.to_string()].into_iter().chain(self.courses().map(name));
        let mut table = Table::with_heads(heads.map(Into::into));
        for (index, phase) in self.adapted.phases.iter().enumerate() {
            let cell = |(_, course): (&str, &Course)| match course
                .phases
                .get(index)
                .filter(|phase| phase.has_requests())
            {
                Some(phase) if self.shows_adapted() => {
                    format!("{}, met in {}", phase.value, share(phase.held))
                }
                Some(phase) => format!("met in {}", share(phase.held)),
                None => NOTHING.into(),
            };
            table.add_row(
                [format!("at {} requests/s", count(phase.rate_per_s))]
                    .into_iter()
                    .chain(self.courses().map(cell)),
            );
        }
        let costs = self.courses().map(|(_, course)| in_unit(course.cost, "1"));
        table.add_row([self.cost.name().to_string()].into_iter().chain(costs));
        table
    }
}

fn percent(share: f64) -> String {
    format!("{:.0} %", share * 100.0)
}

/// Returns a line of the chart. A full bar is `top`, a value that reaches a `limit` is marked instead, and
/// a missing value is blank.
fn bars(steps: &[LiveStep], of: fn(&LiveStep) -> f64, limit: Option<f64>) -> String {
    let highest = |steps: &[LiveStep]| steps.iter().map(of).fold(f64::NAN, f64::max);
    let top = limit.unwrap_or(highest(steps));
    let bar = |value: f64| match limit {
        Some(limit) if value >= limit => MISSED,
        _ if value.is_nan() => ' ',
        _ => BARS[((value / top * BARS.len() as f64) as usize).min(BARS.len() - 1)],
    };
    steps.chunks(steps.len().div_ceil(CHART_WIDTH).max(1)).map(highest).map(bar).collect()
}

impl Display for Adaptation {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let run = &self.run;
        let subject = if self.shows_adapted() { &run.tunable } else { "no tunable" };
        writeln!(
            f,
            "{}/{}: {subject} is adapted to meet {}; {}",
            run.scenario, run.protocol, run.target, run.place
        )?;
        for sentence in self.result() {
            writeln!(f, "{}", wrapped(&sentence, "", LINE_WIDTH).join("\n"))?;
        }
        writeln!(f, "{}", self.table().terminal())?;
        let steps = &self.adapted.steps;
        let load = ("requests/s".to_string(), bars(steps, |step| step.rate_per_s, None));
        let values = self
            .shows_adapted()
            .then(|| (run.tunable.clone(), bars(steps, |step| step.interval.value, None)));
        let p99 = |(name, course): (&str, &Course)| {
            (
                format!("p99, {name}"),
                bars(&course.steps, |step| step.interval.response_ns_p99, Some(self.target_ns)),
            )
        };
        let lines: Vec<(String, String)> =
            [load].into_iter().chain(values).chain(self.courses().map(p99)).collect();
        let width = lines.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
        lines.iter().try_for_each(|(name, bars)| writeln!(f, " {name:width$}  {bars}"))?;
        writeln!(
            f,
            " Time runs to the right, and {MISSED} misses the target. The table has the second half of each phase."
        )?;
        let reasons = distinct(self.courses().filter_map(|(_, course)| course.disturbed.as_deref()));
        reasons.first().map_or(Ok(()), |reason| writeln!(f, " * Disturbed: {reason}."))
    }
}
