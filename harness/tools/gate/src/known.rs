//! Tells the violations that a change causes from those that its base has too.
//!
//! A change of timing moves an old bug to other seeds, so single seeds prove nothing. A change is blamed if clearly more
//! seeds fail with it, or if it shows a kind of violation that the base does not show in many more seeds.
//!
//! A kind is a guarantee, or the line at which a replica panics. A rare new bug of the same kind as a
//! frequent old one therefore passes.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_compare::verdict::{Excuse, Fact, Finding, VerdictEffect};
use consensus_bench_schedules::{FailingSeed, Violation};
use consensus_bench_table::quantity;

use crate::panic_places::{Place, Places};

/// The chance that the failures of a batch are called a rise although they have only moved.
const SIGNIFICANCE: f64 = 0.001;
/// The name under which schedules count that were cut off at the event limit.
const CUT_OFF: &str = "no verdict";

/// A kind of violation: a guarantee, and the place of a panic or `None` for all violations of the guarantee.
pub(crate) type Kind = (&'static str, Option<Place>);

/// The failing seeds of one program.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Failures {
    /// The seeds that show each kind.
    pub(crate) seeds: BTreeMap<Kind, BTreeSet<u64>>,
}

/// The reason why a change is blamed, with the seeds that show it.
#[derive(Debug, PartialEq)]
pub(crate) struct Blame {
    pub(crate) seeds: BTreeSet<u64>,
    pub(crate) reason: String,
}

impl Failures {
    /// Sorts the failures of one side into kinds.
    pub(crate) fn of(findings: &[FailingSeed], cut_off: &[u64], places: &Places, side: usize) -> Failures {
        let kinds_of = |violation: &Violation| {
            [None, places.place_of(violation, side)].map(|place| (violation.promise.name(), place))
        };
        let mut failures = Failures::default();
        for found in findings {
            for kind in found.violations.iter().flat_map(kinds_of) {
                failures.seeds.entry(kind).or_default().insert(found.seed);
            }
        }
        if !cut_off.is_empty() {
            failures.seeds.insert((CUT_OFF, None), cut_off.iter().copied().collect());
        }
        failures
    }

    /// Returns the seeds of a kind that is not among those `shown` by the base. If more edited lines panic than in the base, the
    /// rarest of them is the new one.
    pub(crate) fn of_new_kind(&self, shown: &BTreeSet<Kind>) -> Option<&BTreeSet<u64>> {
        let (edited, kept): (Vec<_>, Vec<_>) = self.seeds.iter().partition(|(kind, _)| is_edited(kind));
        let has_more = edited.len() > shown.iter().filter(|kind| is_edited(kind)).count();
        let rarest = edited.into_iter().filter(|_| has_more).min_by_key(|(_, seeds)| seeds.len());
        Some(kept.into_iter().find(|(kind, _)| !shown.contains(kind)).or(rarest)?.1)
    }

    pub(crate) fn all(&self) -> BTreeSet<u64> {
        self.seeds.values().flatten().copied().collect()
    }

    /// Returns the clearest rise of all failing seeds or those of one kind, if any. Both programs ran `count` seeds.
    pub(crate) fn rise_from(&self, base: &Failures, count: u64) -> Option<Blame> {
        let by_kind = self.seeds.iter().filter(|(kind, _)| !is_edited(kind)).map(|(kind, seeds)| {
            ("fail in this way", seeds.clone(), base.seeds.get(kind).cloned().unwrap_or_default())
        });
        let tested = by_kind.chain([("fail", self.all(), base.all())]).map(|(what, now, before)| {
            let gained = &now - &before;
            let lost = before.difference(&now).count();
            let reason =
                format!("{} of {count} such schedules {what}, and {} on the base", now.len(), before.len());
            (chance_of_at_least(gained.len(), gained.len() + lost), Blame { seeds: gained, reason })
        });
        let (chance, blame) = tested.min_by(|a, b| a.0.total_cmp(&b.0))?;
        (chance * (self.seeds.len() + 1) as f64 <= SIGNIFICANCE).then_some(blame)
    }
}

fn is_edited((_, place): &Kind) -> bool {
    matches!(place, Some(Place::Edited(..)))
}

/// Returns the chance of at least `heads` heads in `tosses` tosses of a fair coin.
fn chance_of_at_least(heads: usize, tosses: usize) -> f64 {
    // The terms are computed as logarithms, because 2⁻ⁿ is zero for more than a thousand tosses.
    let mut logarithm = tosses as f64 * 0.5_f64.ln();
    let mut chance = 0.0;
    for tails in 0..=tosses - heads {
        chance += logarithm.exp();
        logarithm += ((tosses - tails) as f64 / (tails + 1) as f64).ln();
    }
    chance
}

/// The known failures of one protocol, over all its batches.
#[derive(Default)]
pub(crate) struct KnownFailures {
    /// The number of seeds that were left out, because failing ones took too long.
    pub(crate) left_out: u64,
    /// The number of the head's failing seeds.
    failing: usize,
    /// The number of those that violate each guarantee.
    by_guarantee: BTreeMap<&'static str, usize>,
    /// The number of the base's failing seeds.
    of_base: usize,
    only_on_head: usize,
    /// The command that repeats the first failure.
    command: Option<String>,
}

impl KnownFailures {
    /// Adds the failures of a batch. `command_of` returns the command that repeats a seed.
    pub(crate) fn add(&mut self, head: &Failures, base: &Failures, command_of: impl Fn(u64) -> String) {
        for ((guarantee, _), seeds) in head.seeds.iter().filter(|((_, place), _)| place.is_none()) {
            *self.by_guarantee.entry(guarantee).or_default() += seeds.len();
        }
        self.failing += head.all().len();
        self.of_base += base.all().len();
        self.only_on_head += head.all().difference(&base.all()).count();
        self.command = self.command.take().or(head.all().first().copied().map(command_of));
    }

    /// Returns whether any of this many schedules has passed.
    pub(crate) fn has_a_pass_among(&self, schedules: u64) -> bool {
        schedules > self.failing as u64
    }

    /// Returns the finding on a protocol's failures among this many schedules, or `None` if there are none.
    pub(crate) fn finding(&self, protocol: &str, schedules: u64) -> Option<Finding> {
        let violation =
            Finding::new(format!("safety/{protocol}"), Fact::Violation(None), VerdictEffect::Warn);
        Some(violation.because(self.describe(schedules)?).excused(Excuse::Known))
    }

    /// Returns one line on the failures among this many schedules, or `None` if there are none.
    fn describe(&self, schedules: u64) -> Option<String> {
        let command = self.command.as_ref()?;
        let failing = self.failing;
        let guarantees = self
            .by_guarantee
            .iter()
            .map(|(name, seeds)| format!("{name} {seeds}"))
            .collect::<Vec<_>>()
            .join(", ");
        let base = match (self.of_base, self.only_on_head) {
            (before, 0) => format!("{before} fail on the base"),
            (before, moved) => format!(
                "{before} fail on the base, which passes {} of these",
                quantity::counted(moved, "seed")
            ),
        };
        let passing = schedules.saturating_sub(failing as u64);
        let left_out = match self.left_out {
            0 => String::new(),
            seeds => format!("; {seeds} more were not run, because the failing ones are too slow"),
        };
        Some(format!(
            "of {schedules} schedules, {passing} pass and {failing} fail ({guarantees}), and {base}{left_out}; \
             `cargo consensus-bench {command}`"
        ))
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_schedules::Promise;

    use super::*;

    fn failures(parts: &[(std::ops::Range<u64>, Promise, &str)]) -> Failures {
        let findings = parts.iter().flat_map(|(seeds, promise, what)| {
            let violations = vec![Violation { promise: *promise, what: what.to_string() }];
            seeds.clone().map(move |seed| FailingSeed { seed, violations: violations.clone(), shrunk: None })
        });
        Failures::of(&findings.collect::<Vec<_>>(), &[], &Places::default(), 0)
    }

    #[test]
    fn chances_are_those_of_the_binomial_distribution() {
        assert!((chance_of_at_least(8, 10) - 56.0 / 1024.0).abs() < 1e-12);
        assert!((chance_of_at_least(0, 0) - 1.0).abs() < 1e-12);
        assert!((chance_of_at_least(2_501, 5_001) - 0.5).abs() < 1e-6);
    }

    #[test]
    fn failures_that_move_are_no_rise_and_a_rise_of_one_kind_is_not_hidden_by_another() {
        let lost = Promise::Durability;
        let stalled = Promise::Liveness;
        let base = failures(&[(0..30, lost, "a"), (30..60, stalled, "b")]);
        assert_eq!(failures(&[(50..85, lost, "a"), (0..30, stalled, "b")]).rise_from(&base, 100), None);
        let blame = failures(&[(0..60, lost, "a")]).rise_from(&base, 100).unwrap();
        assert_eq!(blame.seeds, (30..60).collect::<BTreeSet<_>>());
        assert_eq!(blame.reason, "60 of 100 such schedules fail in this way, and 30 on the base");
    }

    #[test]
    fn a_guarantee_that_is_violated_after_a_known_stall_is_new() {
        let violations =
            [Promise::Liveness, Promise::Durability].map(|promise| Violation { promise, what: "a".into() });
        let found = FailingSeed { seed: 0, violations: violations.into(), shrunk: None };
        let head = Failures::of(&[found], &[], &Places::default(), 0);
        assert!(head.seeds.contains_key(&(Promise::Durability.name(), None)));
    }

    #[test]
    fn a_panic_is_known_by_its_place_and_not_by_its_wording() {
        let base = failures(&[(0..1, Promise::Health, "replica 1 panicked at src/log.rs:7:1: no entry")]);
        let new_kinds = |promise, what| {
            let head = failures(&[(0..1, promise, what)]);
            head.seeds.keys().filter(|kind| !base.seeds.contains_key(kind)).count()
        };
        assert_eq!(
            new_kinds(Promise::Health, "replica 2 panicked at src/log.rs:7:1: index 11 is missing"),
            0
        );
        assert_eq!(new_kinds(Promise::Health, "replica 1 panicked at src/log.rs:9:1: no entry"), 1);
        assert_eq!(new_kinds(Promise::Agreement, "two leaders"), 1);
    }

    #[test]
    fn a_known_panic_on_an_edited_line_hides_no_second_one() {
        let at = |line| (Promise::Health.name(), Some(Place::Edited("log.rs".into(), line)));
        let shown = BTreeSet::from([at(7)]);
        let mut head = Failures { seeds: [(at(9), (0..60).collect())].into() };
        assert_eq!(head.of_new_kind(&shown), None);
        head.seeds.insert(at(3), [70].into());
        assert_eq!(head.of_new_kind(&shown), Some(&[70].into()));
    }

    #[test]
    fn the_verdict_says_how_many_schedules_ran_and_passed() {
        let all = failures(&[(0..60, Promise::Liveness, "a")]);
        let mut known = KnownFailures { left_out: 900, ..KnownFailures::default() };
        known.add(&all, &all, |seed| format!("explore --first-seed {seed}"));
        assert_eq!(
            known.describe(100).unwrap(),
            "of 100 schedules, 40 pass and 60 fail (liveness 60), and 60 fail on the base; 900 more were not \
             run, because the failing ones are too slow; `cargo consensus-bench explore --first-seed 0`"
        );
        assert!(known.has_a_pass_among(61) && !known.has_a_pass_among(60));
    }
}
