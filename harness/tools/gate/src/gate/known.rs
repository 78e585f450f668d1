//! Tells the violations that a change causes from those that its base has too.
//!
//! A change of timing moves an old bug to other seeds, so single seeds prove nothing. A change is blamed if clearly more
//! seeds fail with it, or if it shows a kind of violation that the base does not show in many more seeds.

use std::collections::{BTreeMap, BTreeSet};

use consensus_bench_explore::{FailingSeed, Violation};
use consensus_bench_table::quantity;

/// The chance that the failures of a batch are called a rise although they have only moved.
const SIGNIFICANCE: f64 = 0.001;
/// The seeds that must show a new wording before it counts as a new kind. One bug is worded in many ways, some of which
/// are rare. A guarantee that the base keeps needs only one seed.
const MIN_SEEDS_OF_WORDING: usize = 3;
/// The number of words that identify a wording.
const MAX_WORDS: usize = 12;
/// The name under which schedules count that were cut off at the event limit.
const CUT_OFF: &str = "no verdict";

/// A kind of violation: a guarantee, and a wording or an empty text for all its wordings.
pub(super) type Kind = (&'static str, String);

/// The failing seeds of one program.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Failures {
    /// The seeds that violate each guarantee, and those of each wording by their first violation.
    seeds: BTreeMap<Kind, BTreeSet<u64>>,
    /// The kinds of all violations, including those that followed another.
    shown: BTreeSet<Kind>,
}

/// The reason why a change is blamed, with the seeds that show it.
#[derive(Debug, PartialEq)]
pub(super) struct Blame {
    pub(super) seeds: BTreeSet<u64>,
    pub(super) reason: String,
}

/// Returns a violation's guarantee, and its wording without numbers, paths and plurals.
fn kinds_of(violation: &Violation) -> [Kind; 2] {
    let words = violation.what.split("; ").next().unwrap_or_default().split_whitespace();
    let words = words
        .map(|word| word.trim_matches(|letter: char| letter.is_ascii_punctuation()).trim_end_matches('s'));
    let words = words.filter(|word| !["", "and"].contains(word) && word.chars().all(char::is_alphabetic));
    [String::new(), Vec::from_iter(words.take(MAX_WORDS)).join(" ")]
        .map(|wording| (violation.promise.name(), wording))
}

impl Failures {
    pub(super) fn of(findings: &[FailingSeed], cut_off: &[u64]) -> Failures {
        let mut failures = Failures::default();
        for found in findings {
            failures.shown.extend(found.violations.iter().flat_map(kinds_of));
            // The first wording is the closest to the cause.
            let later =
                found.violations.iter().skip(1).map(|violation| (violation.promise.name(), String::new()));
            for kind in found.violations.iter().take(1).flat_map(kinds_of).chain(later) {
                failures.seeds.entry(kind).or_default().insert(found.seed);
            }
        }
        if !cut_off.is_empty() {
            failures.seeds.insert((CUT_OFF, String::new()), cut_off.iter().copied().collect());
            failures.shown.insert((CUT_OFF, String::new()));
        }
        failures
    }

    pub(super) fn all(&self) -> BTreeSet<u64> {
        self.seeds.values().flatten().copied().collect()
    }

    /// Returns the clearest rise of all failing seeds or those of one kind, if any. Both programs ran `count` seeds.
    pub(super) fn rise_from(&self, base: &Failures, count: u64) -> Option<Blame> {
        let by_kind = self.seeds.iter().map(|(kind, seeds)| {
            ("fail in this way", seeds.clone(), base.seeds.get(kind).cloned().unwrap_or_default())
        });
        let tested = by_kind.chain([("fail", self.all(), base.all())]).map(|(what, now, before)| {
            let (gained, lost) = (&now - &before, before.difference(&now).count());
            let reason =
                format!("{} of {count} such schedules {what}, and {} on the base", now.len(), before.len());
            (chance_of_at_least(gained.len(), gained.len() + lost), Blame { seeds: gained, reason })
        });
        let (chance, blame) = tested.min_by(|a, b| a.0.total_cmp(&b.0))?;
        (chance * (self.seeds.len() + 1) as f64 <= SIGNIFICANCE).then_some(blame)
    }

    /// Returns the kinds that count as new unless the base shows them, with their seeds.
    pub(super) fn distinct_kinds(&self) -> BTreeMap<Kind, BTreeSet<u64>> {
        let mut kinds = self.seeds.clone();
        kinds.retain(|(_, wording), seeds| wording.is_empty() || seeds.len() >= MIN_SEEDS_OF_WORDING);
        kinds
    }

    /// Returns the kinds of all violations.
    pub(super) fn into_kinds(self) -> BTreeSet<Kind> {
        self.shown
    }
}

/// Returns the chance of at least `heads` heads in `tosses` tosses of a fair coin.
fn chance_of_at_least(heads: usize, tosses: usize) -> f64 {
    // The terms are computed as logarithms, because 2⁻ⁿ is zero for more than a thousand tosses.
    let (mut logarithm, mut chance) = (tosses as f64 * 0.5_f64.ln(), 0.0);
    for tails in 0..=tosses - heads {
        chance += logarithm.exp();
        logarithm += ((tosses - tails) as f64 / (tails + 1) as f64).ln();
    }
    chance
}

/// The known failures of one protocol, over all its batches.
#[derive(Default)]
pub(super) struct KnownFailures {
    /// The number of the head's failing seeds.
    failing: usize,
    /// The number of those that violate each guarantee.
    by_guarantee: BTreeMap<&'static str, usize>,
    /// The number of the base's failing seeds, or `None` if the base lacks the protocol.
    of_base: Option<usize>,
    only_on_head: usize,
    /// The command that repeats the first failure.
    command: Option<String>,
}

impl KnownFailures {
    /// Adds the failures of a batch. `command_of` returns the command that repeats a seed.
    pub(super) fn add(
        &mut self,
        head: &Failures,
        base: Option<&Failures>,
        command_of: impl Fn(u64) -> String,
    ) {
        for ((guarantee, _), seeds) in head.seeds.iter().filter(|((_, wording), _)| wording.is_empty()) {
            *self.by_guarantee.entry(guarantee).or_default() += seeds.len();
        }
        self.failing += head.all().len();
        if let Some(base) = base {
            *self.of_base.get_or_insert(0) += base.all().len();
            self.only_on_head += head.all().difference(&base.all()).count();
        }
        self.command = self.command.take().or(head.all().first().copied().map(command_of));
    }

    /// Returns one line on the failures among this many schedules, or `None` if there are none.
    pub(super) fn describe(&self, schedules: u64) -> Option<String> {
        let (command, failing) = (self.command.as_ref()?, self.failing);
        let guarantees =
            Vec::from_iter(self.by_guarantee.iter().map(|(name, seeds)| format!("{name} {seeds}")))
                .join(", ");
        let base = match (self.of_base, self.only_on_head) {
            (None, _) => "there is no earlier program to compare with".into(),
            (Some(before), 0) => format!("{before} fail on the base"),
            (Some(before), moved) => format!(
                "{before} fail on the base, which passes {} of these",
                quantity::counted(moved, "seed")
            ),
        };
        Some(format!(
            "known: {failing} of {schedules} schedules fail ({guarantees}), and {base}; `cargo consensus-bench {command}`"
        ))
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_explore::Promise;

    use super::*;

    fn failures(parts: &[(std::ops::Range<u64>, Promise, &str)]) -> Failures {
        let findings = parts.iter().flat_map(|(seeds, promise, what)| {
            let violations = vec![Violation { promise: *promise, what: what.to_string() }];
            seeds.clone().map(move |seed| FailingSeed { seed, violations: violations.clone(), shrunk: None })
        });
        Failures::of(&Vec::from_iter(findings), &[])
    }

    #[test]
    fn chances_are_those_of_the_binomial_distribution() {
        assert!((chance_of_at_least(8, 10) - 56.0 / 1024.0).abs() < 1e-12);
        assert!((chance_of_at_least(0, 0) - 1.0).abs() < 1e-12);
        assert!((chance_of_at_least(2_501, 5_001) - 0.5).abs() < 1e-6);
    }

    #[test]
    fn failures_that_move_are_no_rise_and_a_rise_of_one_kind_is_not_hidden_by_another() {
        let (lost, stalled) = (Promise::Durability, Promise::Liveness);
        let base = failures(&[(0..30, lost, "a"), (30..60, stalled, "b")]);
        assert_eq!(failures(&[(50..85, lost, "a"), (0..30, stalled, "b")]).rise_from(&base, 100), None);
        let blame = failures(&[(0..60, lost, "a")]).rise_from(&base, 100).unwrap();
        assert_eq!(blame.seeds, BTreeSet::from_iter(30..60));
        assert_eq!(blame.reason, "60 of 100 such schedules fail in this way, and 30 on the base");
    }

    #[test]
    fn a_guarantee_that_is_violated_after_a_known_stall_is_new() {
        let violations =
            [Promise::Liveness, Promise::Durability].map(|promise| Violation { promise, what: "a".into() });
        let head = Failures::of(&[FailingSeed { seed: 0, violations: violations.into(), shrunk: None }], &[]);
        assert!(head.distinct_kinds().contains_key(&(Promise::Durability.name(), String::new())));
    }

    #[test]
    fn a_wording_ignores_numbers_and_needs_three_seeds() {
        let base = failures(&[(
            0..1,
            Promise::Health,
            "replica 1 panicked at /a/base/log.rs:7:1: index 4 is missing",
        )])
        .into_kinds();
        let new = |seeds, promise, what| {
            failures(&[(seeds, promise, what)])
                .distinct_kinds()
                .into_keys()
                .filter(|kind| !base.contains(kind))
                .count()
        };
        assert_eq!(new(0..9, Promise::Health, "replica 2 panicked at /b/log.rs:9:1: index 11 is missing"), 0);
        assert_eq!([new(0..2, Promise::Health, "it hangs"), new(0..3, Promise::Health, "it hangs")], [0, 1]);
        assert_eq!(new(0..1, Promise::Agreement, "two leaders"), 1);
    }
}
