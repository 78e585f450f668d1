//! Shrinks a failing schedule by delta debugging (Zeller and Hildebrandt, 2002): first its settings, because one of them can make
//! all faults needless, then its faults and commands, and then its conditions.

use super::file::extract_numbers;
use super::outcome::{Promise, Violation};
use super::schedule::{Ending, Schedule};

/// Returns whether two violations differ only in their numbers, and in the details after their first clause.
pub fn are_alike(one: &Violation, other: &Violation) -> bool {
    let kind = |violation: &Violation| {
        // The first clause of a panic is only its file.
        let ends: &[char] = if violation.promise == Promise::Health { &[';'] } else { &[';', ':'] };
        let (shape, _) = extract_numbers(violation.what.split(ends).next().unwrap_or_default());
        let words = shape.split(|letter: char| !letter.is_alphabetic());
        (violation.promise, words.filter(|word| !["and", "more"].contains(word)).collect::<String>())
    };
    kind(one) == kind(other)
}

/// Removes the parts of a schedule that are not needed for `fails` to hold, in at most `budget` runs. Returns the
/// smallest failing schedule found, and the number of runs.
pub fn minimize(
    schedule: Schedule,
    budget: usize,
    fails: impl FnMut(&Schedule) -> bool,
) -> (Schedule, usize) {
    let mut shrinker = Shrinker { best: schedule, runs: 0, budget, fails };
    shrinker.remove_settings();
    loop {
        let size = shrinker.best.size();
        shrinker.remove_chunks(|schedule| &mut schedule.strikes);
        shrinker.remove_chunks(|schedule| &mut schedule.events);
        shrinker.remove_chunks(|schedule| &mut schedule.commands_us);
        // With fewer commands some faults may have become needless.
        if shrinker.best.size() == size || shrinker.runs >= budget {
            break;
        }
    }
    shrinker.remove_settings();
    shrinker.simplify_conditions();
    (shrinker.best, shrinker.runs)
}

struct Shrinker<F> {
    best: Schedule,
    runs: usize,
    budget: usize,
    fails: F,
}

impl<F: FnMut(&Schedule) -> bool> Shrinker<F> {
    /// Keeps the candidate if it fails too, and returns whether it was kept.
    fn attempt(&mut self, candidate: Schedule) -> bool {
        if self.runs >= self.budget || candidate == self.best {
            return false;
        }
        self.runs += 1;
        let taken = (self.fails)(&candidate);
        if taken {
            self.best = candidate;
        }
        taken
    }

    /// Tries to remove halves of a list, then quarters, down to single items. Starts at the end, because items after a
    /// failure are never needed.
    fn remove_chunks<T>(&mut self, list: impl Fn(&mut Schedule) -> &mut Vec<T>) {
        let mut chunk = list(&mut self.best).len().div_ceil(2);
        while chunk > 0 {
            let mut end = list(&mut self.best).len();
            while end > 0 {
                let start = end.saturating_sub(chunk);
                let mut candidate = self.best.clone();
                list(&mut candidate).drain(start..end);
                self.attempt(candidate);
                end = start;
            }
            chunk /= 2;
        }
    }

    /// Tries the default of each drawn setting.
    fn remove_settings(&mut self) {
        for name in self.best.variation.clone().iter().flat_map(|variation| variation.settings.keys()) {
            let mut candidate = self.best.clone();
            candidate.variation.as_mut().map(|variation| variation.settings.remove(name));
            self.attempt(candidate);
        }
    }

    /// Tries an easier ending, perfect links and accurate clocks, one after the other.
    fn simplify_conditions(&mut self) {
        let calmer: [fn(&mut Schedule); 8] = [
            |schedule| schedule.variation.iter_mut().for_each(|variation| variation.restarts_all = false),
            |schedule| {
                schedule.variation.iter_mut().for_each(|variation| variation.ending = Ending::Recovery)
            },
            |schedule| schedule.variation.iter_mut().for_each(|variation| variation.tests_durability = false),
            |schedule| schedule.conditions.loss = 0.0,
            |schedule| schedule.conditions.duplication = 0.0,
            |schedule| schedule.conditions.jitter_us = 0,
            |schedule| schedule.conditions.fifo = true,
            |schedule| schedule.clock_skew_ppm.fill(0),
        ];
        for change in calmer {
            let mut candidate = self.best.clone();
            change(&mut candidate);
            self.attempt(candidate);
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol_core::Fault;

    use crate::schedule::Variation;
    use crate::{Schedule, ScheduleEvent, ScheduleParameters, minimize};

    fn crashes(schedule: &Schedule) -> usize {
        schedule
            .events
            .iter()
            .filter(|timed| matches!(timed.event, ScheduleEvent::Fault(Fault::Crash(_))))
            .count()
    }

    fn busy() -> Schedule {
        (0..)
            .map(|seed| Schedule::draw(&ScheduleParameters { seed, ..ScheduleParameters::default() }))
            .find(|it| crashes(it) > 5)
            .unwrap()
    }

    #[test]
    fn shrinking_keeps_only_the_necessary_steps() {
        let (left, _) = minimize(busy(), 10_000, |it| crashes(it) >= 2 && it.commands_us.len() >= 3);
        assert_eq!((left.events.len(), crashes(&left), left.commands_us.len()), (2, 2, 3));
        assert_eq!((left.conditions.loss, left.conditions.fifo), (0.0, true));
    }

    #[test]
    fn settings_are_shrunk_before_the_budget_is_spent_on_faults() {
        let settings = ["a", "b", "c"].map(|name| (name.to_string(), 2.0)).into();
        let drawn = Schedule { variation: Some(Variation { settings, ..Variation::default() }), ..busy() };
        let (left, _) = minimize(drawn, 5, |it| it.variation.as_ref().unwrap().settings.contains_key("b"));
        assert_eq!(left.variation.unwrap().settings.into_keys().collect::<Vec<_>>(), ["b"]);
    }

    #[test]
    fn a_violation_stays_the_same_while_only_its_numbers_change() {
        use crate::{Promise, Violation};
        let alike = |promise, texts: [&str; 2]| {
            let [one, other] = texts.map(|what| Violation { promise, what: what.into() });
            super::are_alike(&one, &other)
        };
        let lost = "replica 1 did not apply acknowledged command 1, 2 and 3 more; replica 2 too";
        assert!(alike(Promise::Durability, [lost, "replica 0 did not apply acknowledged command 7"]));
        assert!(!alike(
            Promise::Agreement,
            ["replicas 0 and 1 both lead term 8", "replica 1 skipped slot 2"]
        ));
        assert!(!alike(Promise::Health, ["panicked at a.rs:1:2: no entry", "panicked at a.rs:7:2: no term"]));
    }

    #[test]
    fn shrinking_respects_its_budget_and_keeps_an_irreducible_schedule() {
        let mut runs = 0;
        let (left, counted) = minimize(busy(), 17, |_| {
            runs += 1;
            false
        });
        assert_eq!((counted, runs), (17, 17));
        assert_eq!(left, busy());
    }
}
