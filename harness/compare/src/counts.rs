//! The one judge of counts. A simulation repeats exactly, but it is chaotic: a change that draws one more random number
//! gets another history, as if it had another seed. So a count that differs is only a suspect. It has changed if fresh
//! seeds confirm the difference, and if the difference is large enough to matter. It has passed if the seeds rule out a loss
//! that matters, and is inconclusive otherwise.
//!
//! Seed 0, the plain seed, runs a workload as it is written. The others delay its start and add jitter, so
//! that the phase of a timer and the order of peers stop deciding the counts. All seeds are fixed, so a
//! comparison repeats. A workload whose counts are equal under two seeds is done. Otherwise some seeds choose
//! the suspects, and only further ones can confirm them, by the t value of the differences seed by seed.
//!
//! # Limits
//!
//! - A cost is not seen if neither of the first two seeds shows any difference.
//! - Against a side without seeds, even a much longer outage can be inconclusive.
//! - A user's scenario gets neither the jitter nor the delayed start, so a timer's phase can move its counts
//!   under every seed. The first timer of a restarted replica can do the same in the workload `restart`.

pub mod forked_runs;
pub mod side;

use std::collections::BTreeMap;

use consensus_bench_data::results::Better;
use consensus_bench_run::workloads::WorkloadOutcome;
use consensus_bench_stats::Mean;

use crate::shift::{FindingVerdict, Shift, shift_of_differences};
use crate::sides::ComparisonError;
use crate::sides::run_concurrently;
use crate::sides::{BASE, HEAD};

/// The allowance for rounding errors in a relative change. It is far below a difference of one in any count.
const ROUNDING_TOLERANCE: f64 = 1e-12;
/// The t value from which a difference in the screening is a suspect.
const SUSPECT_T: f64 = 1.5;
/// A change must be this many times as large as the difference between two runs of one program under one seed.
const TIMES_UNREPEATED: f64 = 3.0;
/// If only one side has seeds, a change must be this many times as large as the range of that side's values.
const TIMES_RANGE: f64 = 2.0;
/// A count is a spike if one side reaches this many times the highest value of the other side.
const SPIKE_FACTOR: f64 = 2.0;
const NO_SEEDS: &str = "a side has no seeds that could confirm this difference";
const NOT_RULED_OUT: &str = "it varies too much between seeds to rule out a loss";

/// The counts of one run, by metric.
pub type Values = BTreeMap<String, f64>;
/// A function that runs a side under some seeds, and returns an outcome for each.
pub type RunSeeds<'a> = dyn Fn(usize, &[u64]) -> Result<Vec<WorkloadOutcome>, ComparisonError> + Sync + 'a;

/// The size and the direction of the changes that matter for a count.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CountRule {
    /// The direction in which the count is better.
    pub better: Better,
    /// The relative change that does not matter.
    pub tolerance: f64,
    /// The absolute change that does not matter, however small the count is.
    pub slack: f64,
}

impl CountRule {
    /// Returns whether a difference is large enough to matter. The tolerance refers to the better value, so that the
    /// repair of a regression is an improvement.
    pub fn matters(&self, base: f64, head: f64) -> bool {
        let reference = if self.direction(base, head) == FindingVerdict::Improved { head } else { base };
        (head - base).abs() > self.slack.max(reference.abs() * (self.tolerance + ROUNDING_TOLERANCE))
    }

    /// Returns whether no loss matters that is within `margin` of the head's value.
    fn rules_out_loss(&self, base: f64, head: f64, margin: f64) -> bool {
        let is_loss =
            |value| self.direction(base, value) == FindingVerdict::Regressed && self.matters(base, value);
        !is_loss(head - margin) && !is_loss(head + margin)
    }

    /// Returns the verdict on a difference that is real and matters.
    pub fn direction(&self, base: f64, head: f64) -> FindingVerdict {
        match (self.better, head > base) {
            (Better::Neither, _) => FindingVerdict::New,
            (Better::Lower, true) | (Better::Higher, false) => FindingVerdict::Regressed,
            _ => FindingVerdict::Improved,
        }
    }
}

/// The numbers of seeds that a judgement may use.
#[derive(Clone, Copy, Debug)]
pub struct Effort {
    /// The seeds that choose the suspects. Without any, the plain seed chooses them.
    screening: u64,
    looks: &'static [Look],
    /// The fresh seeds that run a second time, in another process.
    repeated: u64,
    /// The seeds that show the range of a count if only one side has seeds.
    of_one_side: u64,
}

/// A point at which the fresh seeds so far are judged.
#[derive(Clone, Copy, Debug)]
struct Look {
    seeds: u64,
    /// The t value that confirms a suspect. Chance exceeds it at most once in a thousand times.
    confirms: f64,
    /// The t value below which a suspect is cleared, unless it has a spike. It is infinite in the last usual look.
    clears: f64,
}

impl Effort {
    /// The effort for runs at full speed.
    pub const SIMULATION: Effort = Effort {
        screening: 8,
        looks: &[
            Look { seeds: 8, confirms: 8.0, clears: 0.0 },
            Look { seeds: 16, confirms: 5.0, clears: 1.0 },
            Look { seeds: 32, confirms: 4.0, clears: 2.0 },
            Look { seeds: 64, confirms: 3.75, clears: f64::INFINITY },
            Look { seeds: 256, confirms: 3.75, clears: f64::INFINITY },
        ],
        repeated: 2,
        of_one_side: 16,
    };
    /// The effort for runs under callgrind, which is about fifty times as slow. Each of its runs has a process of its
    /// own, so what a program does not repeat is part of the sample.
    pub const CALLGRIND: Effort = Effort {
        screening: 0,
        looks: &[
            Look { seeds: 3, confirms: 23.0, clears: 1.5 },
            Look { seeds: 6, confirms: 8.0, clears: 2.5 },
            Look { seeds: 12, confirms: 5.0, clears: f64::INFINITY },
        ],
        repeated: 0,
        of_one_side: 6,
    };

    /// Returns the fresh seeds that every suspect gets.
    pub fn first_fresh_seeds(&self) -> Vec<u64> {
        (1..=self.looks[0].seeds).map(|seed| self.screening + seed).collect()
    }
}

/// Two sides whose counts differ.
pub struct CountComparison<'a> {
    /// The counts of base and head under the plain seed.
    pub plain: [&'a Values; 2],
    /// Whether base and head can run under other seeds.
    pub has_seeds: [bool; 2],
    /// The rules of the counts that are judged.
    pub rules: BTreeMap<String, CountRule>,
    /// The numbers of seeds.
    pub effort: Effort,
    /// The function that runs a side.
    pub run: &'a RunSeeds<'a>,
}

/// The verdict on a count.
#[derive(Clone, Debug, PartialEq)]
pub struct JudgedCount {
    /// The name of the metric.
    pub metric: String,
    /// The verdict.
    pub verdict: FindingVerdict,
    /// The base's mean.
    pub base: Option<f64>,
    /// The head's mean.
    pub head: Option<f64>,
    /// The relative change of the mean, if both sides have seeds and the base is above zero.
    pub shift: Option<Shift>,
    /// The reason why the count is neither better nor worse.
    pub reason: Option<&'static str>,
}

impl JudgedCount {
    fn passed(self) -> JudgedCount {
        JudgedCount { verdict: FindingVerdict::Passed, reason: None, ..self }
    }
}

/// The reason why a judgement ended early.
#[derive(Clone, Debug, PartialEq)]
pub enum CountError {
    /// A side's program gave no answer.
    Side(ComparisonError),
    /// A side has no counts under a seed. A mean without that seed would flatter the side, so there is none.
    #[allow(missing_docs)]
    Seed { side: usize, seed: u64, outcome: WorkloadOutcome },
}

impl CountComparison<'_> {
    /// Returns the counts that were decided, and the error that kept the others from being decided.
    pub fn judge(&self) -> (Vec<JudgedCount>, Option<CountError>) {
        let mut found = Vec::new();
        let ended = match self.has_seeds {
            [true, true] => self.judge_by_means(&mut found),
            has_seeds => self.judge_by_range(has_seeds.iter().position(|&has| has), &mut found),
        };
        // A rare failure must not hide a large regression.
        if let (Err(CountError::Seed { side, .. }), [true, true]) = (&ended, self.has_seeds) {
            let mut large = Vec::new();
            self.judge_by_range(Some(if *side == BASE { HEAD } else { BASE }), &mut large).ok();
            large.retain(|one| {
                one.verdict == FindingVerdict::Regressed
                    && found.iter().all(|other| other.metric != one.metric)
            });
            found.extend(large);
        }
        (found, ended.err())
    }

    fn judge_by_means(&self, found: &mut Vec<JudgedCount>) -> Result<(), CountError> {
        let screened = self.run_both(1..1 + self.effort.screening)?;
        let mut suspects = self.screen(&screened, found);
        let first_fresh = 1 + self.effort.screening;
        let mut fresh = Runs::default();
        let mut repeated = None;
        for look in self.effort.looks {
            if suspects.is_empty() {
                break;
            }
            fresh.0.extend(self.run_both(first_fresh + fresh.0.len() as u64..first_fresh + look.seeds)?.0);
            // A mean that is within its error of the tolerance gets more seeds, as long as there are any.
            let doubt = if look.clears.is_finite() { 1.0 } else { 0.0 };
            for (metric, sign) in std::mem::take(&mut suspects) {
                let Some(difference) = fresh.difference(metric) else {
                    found.push(self.undecided(metric, "some seeds do not give this metric"));
                    continue;
                };
                let rule = &self.rules[metric];
                let exceeds = |t: f64| sign * difference.mean.value > t * difference.mean.error;
                if exceeds(look.confirms) && difference.matters(rule, -doubt) {
                    if repeated.is_none() {
                        repeated = Some(self.run_both(first_fresh..first_fresh + self.effort.repeated)?);
                    }
                    let unrepeated = repeated.as_ref().map_or(0.0, |again| fresh.largest_gap(again, metric));
                    found.push(match TIMES_UNREPEATED * unrepeated < difference.mean.value.abs() {
                        true => difference.confirmed(metric, rule),
                        false => self.undecided(metric, "one program does not repeat this count"),
                    });
                } else if exceeds(look.clears) && difference.matters(rule, 2.0)
                    || self.spike(metric, &[&screened, &fresh]) == Some(sign)
                {
                    suspects.push((metric, sign));
                }
            }
        }
        fresh.0.extend(screened.0);
        found.extend(self.unconfirmed(found, &fresh));
        Ok(())
    }

    /// Returns the counts that have no verdict in `found`, with their means in `runs` or else their plain values.
    fn unconfirmed(&self, found: &[JudgedCount], runs: &Runs) -> Vec<JudgedCount> {
        let others = self.rules.iter().filter(|(metric, _)| found.iter().all(|one| one.metric != **metric));
        others
            .map(|(metric, rule)| match runs.difference(metric) {
                Some(difference) => {
                    let Mean { value, margin, .. } = difference.mean;
                    let count = difference.confirmed(metric, rule);
                    match rule.rules_out_loss(difference.base, difference.base + value, margin) {
                        true => count.passed(),
                        false => JudgedCount {
                            verdict: FindingVerdict::Inconclusive,
                            reason: Some(NOT_RULED_OUT),
                            ..count
                        },
                    }
                }
                None => self.undecided(metric, "").passed(),
            })
            .collect()
    }

    /// Returns the suspects, each with the sign of its difference. Adds the metrics that the head has lost to `found`.
    fn screen(&self, runs: &Runs, found: &mut Vec<JudgedCount>) -> Vec<(&str, f64)> {
        if runs.0.is_empty() {
            return self
                .plain_values()
                .filter(|&(_, rule, [base, head])| rule.matters(base, head))
                .map(|(metric, _, [base, head])| (metric, (head - base).signum()))
                .collect();
        }
        let mut suspects = Vec::new();
        for (metric, rule) in &self.rules {
            let [in_base, in_head] =
                [BASE, HEAD].map(|side| runs.0.iter().filter(|both| both[side].contains_key(metric)).count());
            match runs.difference(metric) {
                Some(difference) => {
                    let Mean { value, error, .. } = difference.mean;
                    let is_suspect = value.abs() > SUSPECT_T * error && difference.matters(rule, 1.0);
                    let sign = is_suspect.then(|| value.signum()).or_else(|| self.spike(metric, &[runs]));
                    suspects.extend(sign.map(|sign| (metric.as_str(), sign)));
                }
                None if in_base == runs.0.len() && in_head == 0 => found.push(self.gone(metric)),
                None if in_head < in_base => {
                    found.push(self.undecided(metric, "some seeds do not give this metric"))
                }
                None => {}
            }
        }
        suspects
    }

    /// Returns the sign of the difference if one side has a spike. A large cost under few seeds brings its own variance, so
    /// only many seeds can confirm it.
    fn spike(&self, metric: &str, runs: &[&Runs]) -> Option<f64> {
        let [base, head] = [BASE, HEAD].map(|side| {
            let all = runs.iter().flat_map(|runs| &runs.0).map(|both| &both[side]).chain([self.plain[side]]);
            all.filter_map(|run| run.get(metric).copied()).fold(0.0, f64::max)
        });
        let is_spike =
            base.max(head) > SPIKE_FACTOR * base.min(head) && self.rules[metric].matters(base, head);
        is_spike.then(|| (head - base).signum())
    }

    /// Judges the plain seed's differences by how far the seeds of one side move each count.
    fn judge_by_range(&self, seeded: Option<usize>, found: &mut Vec<JudgedCount>) -> Result<(), CountError> {
        let is_gone = |metric: &&String| self.plain.map(|side| side.contains_key(*metric)) == [true, false];
        found.extend(self.rules.keys().filter(is_gone).map(|metric| self.gone(metric)));
        // Without screening, only a difference that matters is worth the runs.
        let is_doubted = |rule: &CountRule, [base, head]: [f64; 2]| {
            if self.effort.screening == 0 { rule.matters(base, head) } else { base != head }
        };
        let doubted: Vec<_> =
            self.plain_values().filter(|&(_, rule, values)| is_doubted(rule, values)).collect();
        let mut runs = Vec::new();
        let mut failure = None;
        if let Some(side) = seeded.filter(|_| !doubted.is_empty()) {
            (runs, failure) = self.run_side(side, &(0..=self.effort.of_one_side).collect::<Vec<_>>());
            // Too few values have no range worth the name.
            if 2 * runs.len() as u64 <= self.effort.of_one_side {
                return failure.map_or(Ok(()), Err);
            }
        }
        for (metric, rule, [base, head]) in doubted {
            let values: Option<Vec<f64>> = runs.iter().map(|run| run.get(metric).copied()).collect();
            let range = values.and_then(|values| {
                Some(values.iter().copied().reduce(f64::max)? - values.iter().copied().reduce(f64::min)?)
            });
            let open = self.undecided(metric, NO_SEEDS);
            found.push(match range {
                Some(range) if rule.matters(base, head) && (head - base).abs() > TIMES_RANGE * range => {
                    JudgedCount { verdict: rule.direction(base, head), reason: None, ..open }
                }
                Some(range) if rule.rules_out_loss(base, head, range) => open.passed(),
                _ => open,
            });
        }
        failure.map_or(Ok(()), Err)?;
        found.extend(self.unconfirmed(found, &Runs::default()));
        Ok(())
    }

    /// Returns the counts that both sides have under the plain seed, with their rules and the values of base and head.
    fn plain_values(&self) -> impl Iterator<Item = (&str, &CountRule, [f64; 2])> {
        self.rules.iter().filter_map(|(metric, rule)| {
            Some((metric.as_str(), rule, [*self.plain[BASE].get(metric)?, *self.plain[HEAD].get(metric)?]))
        })
    }

    fn undecided(&self, metric: &str, reason: &'static str) -> JudgedCount {
        let [base, head] = self.plain.map(|side| side.get(metric).copied());
        let verdict = FindingVerdict::Inconclusive;
        JudgedCount { metric: metric.into(), verdict, base, head, shift: None, reason: Some(reason) }
    }

    fn gone(&self, metric: &str) -> JudgedCount {
        let verdict = FindingVerdict::Missing;
        JudgedCount { verdict, head: None, ..self.undecided(metric, "this metric no longer exists") }
    }

    fn run_both(&self, seeds: std::ops::Range<u64>) -> Result<Runs, CountError> {
        let seeds: Vec<u64> = seeds.collect();
        let mut sides = run_concurrently(None, &[BASE, HEAD], |side| self.run_side(side, &seeds));
        let (head, failure_of_head) = sides.remove(HEAD);
        let (base, failure_of_base) = sides.remove(BASE);
        let runs = Runs(base.into_iter().zip(head).map(Into::into).collect());
        failure_of_head.or(failure_of_base).map_or(Ok(runs), Err)
    }

    /// Returns the counts of the runs that have any, and the first violation or else the first failure.
    fn run_side(&self, side: usize, seeds: &[u64]) -> (Vec<Values>, Option<CountError>) {
        let outcomes = match if seeds.is_empty() { Ok(Vec::new()) } else { (self.run)(side, seeds) } {
            Ok(outcomes) => outcomes,
            Err(error) => return (Vec::new(), Some(CountError::Side(error))),
        };
        let counts = outcomes.iter().filter_map(|outcome| Some(outcome.costs()?.counts.clone())).collect();
        let failed = seeds.iter().zip(outcomes).filter(|(_, outcome)| outcome.costs().is_none());
        let worst = failed.min_by_key(|(_, outcome)| !matches!(outcome, WorkloadOutcome::Unsafe(_)));
        (counts, worst.map(|(&seed, outcome)| CountError::Seed { side, seed, outcome }))
    }
}

/// The counts of base and head, seed by seed.
#[derive(Default)]
struct Runs(Vec<[Values; 2]>);

/// The differences of one count from the base to the head, seed by seed.
struct Difference {
    /// The base's mean.
    base: f64,
    by_seed: Vec<f64>,
    mean: Mean,
}

impl Runs {
    /// Returns the difference, or `None` unless every run has the metric.
    fn difference(&self, metric: &str) -> Option<Difference> {
        let by_seed = self.0.iter().map(|[base, head]| Some(head.get(metric)? - base.get(metric)?));
        let by_seed: Vec<f64> = by_seed.collect::<Option<_>>()?;
        let base = self.0.iter().map(|[base, _]| base[metric]).sum::<f64>() / by_seed.len() as f64;
        Some(Difference { base, mean: Mean::of(&by_seed)?, by_seed })
    }

    /// Returns the largest difference between a run and its repetition.
    fn largest_gap(&self, again: &Runs, metric: &str) -> f64 {
        let pairs = self.0.iter().flatten().zip(again.0.iter().flatten());
        pairs
            .filter_map(|(one, other)| Some((one.get(metric)? - other.get(metric)?).abs()))
            .fold(0.0, f64::max)
    }
}

impl Difference {
    /// Returns whether the difference would matter if it were larger by this many standard errors.
    fn matters(&self, rule: &CountRule, errors: f64) -> bool {
        let Mean { value, error, .. } = self.mean;
        rule.matters(self.base, self.base + value + errors * error.copysign(value))
    }

    fn confirmed(&self, metric: &str, rule: &CountRule) -> JudgedCount {
        let head = self.base + self.mean.value;
        let shift = shift_of_differences(self.base, &self.by_seed);
        let verdict = rule.direction(self.base, head);
        JudgedCount {
            metric: metric.into(),
            verdict,
            base: Some(self.base),
            head: Some(head),
            shift,
            reason: None,
        }
    }
}

#[cfg(test)]
mod tests;
