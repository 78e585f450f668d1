//! Decides whether a change is to blame for a workload that fails under a seed. A change of timing moves an old bug to
//! other seeds, so the failures of both sides are counted, whichever side has failed first.

use crate::counts::CountError;
use crate::sides::{BASE, ComparisonError, HEAD};
use crate::timings::workloads::SURVEY_SEEDS;
use consensus_bench_run::workloads::WorkloadOutcome;

use super::SeededRow;
use crate::findings::{fact_of, row_finding};
use crate::verdict::{Excuse, Fact, Finding, Omission};

/// The number of seeds under which the head's failures are counted.
const SEEDS: u64 = 72;
/// The base gets up to this many times as many seeds, in which it must fail as often.
const BATCHES_OF_BASE: u64 = 4;

/// A seed, with the outcome of a run that has no counts.
type Failure = (u64, WorkloadOutcome);

impl SeededRow<'_> {
    /// Returns the finding for a row whose judgement ended early. It blocks only if the change has caused the failure.
    pub(crate) fn failure(&self, error: CountError) -> Finding {
        let found = match error {
            CountError::Side(error) => Err(error),
            CountError::Seed { side: BASE, seed, outcome } => self.after_failure_of_base(&(seed, outcome)),
            CountError::Seed { seed, outcome, .. } => self.after_failure_of_head(&(seed, outcome)),
        };
        found.unwrap_or_else(|error| self.about(fact_of(&error), &error.to_string()))
    }

    /// Returns the finding that blocks if both sides fail under the plain seed, but the base far less often than the head.
    pub(crate) fn excess_of_head(&self, outcome: &WorkloadOutcome) -> Option<Finding> {
        // A base that fails under both seeds of a survey fails often, and failing seeds can be slow.
        let again = self.run(BASE, &SURVEY_SEEDS[1..]).ok()?;
        again.first()?.costs()?;
        let found =
            self.failure(CountError::Seed { side: HEAD, seed: SURVEY_SEEDS[0], outcome: outcome.clone() });
        (found.excuse.is_none() && found.omission() != Some(Omission::OldBase)).then_some(found)
    }

    fn after_failure_of_base(&self, of_base: &Failure) -> Result<Finding, ComparisonError> {
        let of_head = self.failures(HEAD, 0)?;
        match of_head.iter().min_by_key(|failure| !is_violation(failure)) {
            Some(worst) => self.after_failure_of_head(worst),
            None => Ok(self.about(Fact::Omitted(Omission::OldBase), &describe("base", of_base, ""))),
        }
    }

    fn after_failure_of_head(&self, failure: &Failure) -> Result<Finding, ComparisonError> {
        let is_unsafe = is_violation(failure);
        let fact = if is_unsafe { Fact::Violation(None) } else { Fact::Failure };
        if self.sides[BASE].is_none() && !is_unsafe {
            let reason = describe("head", failure, ", which the base can't run without its program");
            return Ok(self.about(Fact::Omitted(Omission::UnusableBase), &reason));
        }
        let may_be_known = self.sides[BASE].is_some() && (!is_unsafe || self.policy.tolerates_known());
        if may_be_known && self.fails_in_base_too(is_unsafe)? {
            let reason = describe("head", failure, ", and the base fails about as often");
            return Ok(self.about(fact, &reason).excused(Excuse::Known));
        }
        Ok(self.about(fact, &describe("head", failure, "")))
    }

    /// Returns a finding about the whole row.
    pub(crate) fn about(&self, fact: Fact, reason: &str) -> Finding {
        row_finding(self.tier, &self.name, fact, reason, self.policy)
    }

    /// Returns whether the base fails at least a quarter as often as the head.
    fn fails_in_base_too(&self, only_violations: bool) -> Result<bool, ComparisonError> {
        let count = |failures: Vec<Failure>| {
            failures.iter().filter(|one| !only_violations || is_violation(one)).count()
        };
        let mut of_head = None;
        let mut of_base = 0;
        for batch in 0..BATCHES_OF_BASE {
            of_base += count(self.failures(BASE, batch).unwrap_or_default());
            if of_base > 0 && of_head.is_none() {
                of_head = Some(count(self.failures(HEAD, 0)?));
            }
            if of_head.is_some_and(|of_head| of_base >= of_head) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the failures of a side under one batch of seeds.
    fn failures(&self, side: usize, batch: u64) -> Result<Vec<Failure>, ComparisonError> {
        let seeds: Vec<u64> = (batch * SEEDS..(batch + 1) * SEEDS).collect();
        let outcomes = self.run(side, &seeds)?;
        Ok(seeds.into_iter().zip(outcomes).filter(|(_, outcome)| outcome.costs().is_none()).collect())
    }
}

fn is_violation((_, outcome): &Failure) -> bool {
    matches!(outcome, WorkloadOutcome::Unsafe(_))
}

fn describe(side: &str, (seed, outcome): &Failure, excuse: &str) -> String {
    let cause = match outcome {
        WorkloadOutcome::Failed(cause) | WorkloadOutcome::Unsafe(cause) => cause,
        _ => "no replica was leader",
    };
    format!("the {side} fails under seed {seed}{excuse}: {cause}")
}
