//! Whether operations on one register are linearizable where writes may write the same value again, or only if they find
//! another one (compare-and-set). Then reads don't show which write they saw, and an order has to be searched for; where
//! they do show it, [`Register`](super::linearizable::Register) needs no search.
//!
//! The history is gone through once. What is kept are the states that the register may be in, each with the open operations
//! that took effect already. An operation takes effect when an answer needs it to, and no earlier (Lowe, "Testing for
//! linearizability", 2017).

use std::collections::{BTreeMap, VecDeque};

use super::linearizable::Value;

/// Open operations, a bit each.
type Bits = u128;
/// Operations open at once, at most.
const MOST_OPEN: usize = 128;
/// States that are kept at once, at most.
const MOST_STATES: usize = 200_000;
/// Times that two states are compared, at most: some seconds.
const MOST_COMPARED: u64 = 500_000_000;
/// States that are kept in a first attempt. Most histories have an order, and those that used the least of what was never
/// answered lead to one.
const FEW_STATES: usize = 20;

/// What an operation does, or what it saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Returned this value.
    Read(Value),
    /// Wrote this value.
    Write(Value),
    /// Found the first value, and wrote the second.
    CompareAndSet(Value, Value),
}

/// One end of an operation, by its place among the effects. One that may have taken effect, but was never answered, only
/// begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// A client asks.
    Begins(usize),
    /// It has its answer.
    Ends(usize),
}

/// What a search came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// There is an order that explains all answers.
    Linearizable,
    /// No order explains the answer to this operation, together with those before it.
    Broken(usize),
    /// Too many operations were open at once to look at all orders.
    Undecided,
}

/// What a register may hold, with the open operations that took effect already: those that will be answered, and those that
/// never are.
type State = (Value, Bits, Bits);

/// States of a register. Of two that differ only in what never is answered, the one with less is enough: it can do all that
/// the other can.
#[derive(Default)]
struct States {
    by_value: BTreeMap<(Value, Bits), Vec<Bits>>,
    count: usize,
    /// How often two were compared.
    compared: u64,
}

impl States {
    /// Whether it is new, and no other makes it needless.
    fn insert(&mut self, (value, done, unanswered): State) -> bool {
        let known = self.by_value.entry((value, done)).or_default();
        self.compared += known.len() as u64;
        if known.iter().any(|less| less & !unanswered == 0) {
            return false;
        }
        let before = known.len();
        known.retain(|more| unanswered & !more != 0);
        known.push(unanswered);
        self.count = self.count + known.len() - before;
        true
    }

    fn iter(&self) -> impl Iterator<Item = State> {
        let of = |(&(value, done), all): (&(Value, Bits), &Vec<Bits>)| {
            all.iter().map(|&unanswered| (value, done, unanswered)).collect::<Vec<_>>()
        };
        self.by_value.iter().flat_map(of)
    }

    /// As many as that, of those that used the least.
    fn least(self, most: usize) -> States {
        if self.count <= most {
            return self;
        }
        let mut all: Vec<State> = self.iter().collect();
        all.sort_by_key(|(.., unanswered)| unanswered.count_ones());
        let mut least = States::default();
        for state in all.into_iter().take(most) {
            least.insert(state);
        }
        least
    }
}

/// The operations that are under way.
struct Open<'a> {
    effects: &'a [Effect],
    /// Whether each operation is answered at some time.
    answered: Vec<bool>,
    /// The operation of each bit.
    places: Vec<Option<usize>>,
}

/// Looks for an order of the operations on a register that held 0 at first. The moments are in the order of time.
pub fn search(effects: &[Effect], moments: &[Moment]) -> Found {
    match search_among(effects, moments, FEW_STATES) {
        Found::Linearizable => Found::Linearizable,
        _ => search_among(effects, moments, usize::MAX),
    }
}

/// The same with so many states at once. Where some were left out, only an order that is found says something.
fn search_among(effects: &[Effect], moments: &[Moment], most: usize) -> Found {
    let mut compared = 0;
    let mut answered = vec![false; effects.len()];
    for moment in moments {
        if let Moment::Ends(operation) = *moment {
            answered[operation] = true;
        }
    }
    let mut open = Open { effects, answered, places: Vec::new() };
    let mut states = States::default();
    states.insert((0, 0, 0));
    for moment in moments {
        match *moment {
            Moment::Begins(operation) => {
                let place = open.places.iter().position(Option::is_none).unwrap_or(open.places.len());
                if place == MOST_OPEN {
                    return Found::Undecided;
                }
                open.places.resize(open.places.len().max(place + 1), None);
                open.places[place] = Some(operation);
                let mut after = States::default();
                for state in states.iter() {
                    after.insert(open.with_reads(state));
                }
                states = after;
            }
            Moment::Ends(operation) => {
                let Some(place) = open.places.iter().position(|one| *one == Some(operation)) else {
                    continue;
                };
                match open.answer(states, 1 << place, most, &mut compared) {
                    None => return Found::Undecided,
                    Some(left) if left.count == 0 => return Found::Broken(operation),
                    Some(left) => states = left.least(most),
                }
                open.places[place] = None;
            }
        }
    }
    Found::Linearizable
}

impl Open<'_> {
    /// The states in which the operation of this bit took effect, without the bit, at most about so many; none if there are too
    /// many to look at.
    fn answer(&self, states: States, bit: Bits, most: usize, compared: &mut u64) -> Option<States> {
        let mut after = States::default();
        // Those with the fewest effects come first, and make most of the others needless.
        let mut to_try: VecDeque<State> = states.iter().collect();
        let mut seen = States { compared: 0, ..states };
        while let Some((value, done, unanswered)) = to_try.pop_front() {
            if after.count >= most {
                break;
            }
            if done & bit != 0 {
                after.insert((value, done & !bit, unanswered));
                continue;
            }
            // Of those that are never answered and do the same, one is as good as another.
            let mut tried = Vec::new();
            for (place, operation) in self.places.iter().enumerate() {
                let own = 1 << place;
                let Some(operation) = operation.filter(|_| (done | unanswered) & own == 0) else { continue };
                let effect = self.effects[operation];
                let written = match effect {
                    Effect::Write(written) => written,
                    Effect::CompareAndSet(expected, written) if expected == value => written,
                    _ => continue,
                };
                let is_answered = self.answered[operation];
                if !is_answered && (written == value || tried.contains(&effect)) {
                    continue;
                }
                tried.extend((!is_answered).then_some(effect));
                let next = if is_answered {
                    (written, done | own, unanswered)
                } else {
                    (written, done, unanswered | own)
                };
                let next = self.with_reads(next);
                if seen.insert(next) {
                    to_try.push_back(next);
                }
            }
            if seen.count > MOST_STATES || *compared + seen.compared + after.compared > MOST_COMPARED {
                return None;
            }
        }
        *compared += seen.compared + after.compared;
        Some(after)
    }

    /// A state after all open reads that would return its value. They change nothing, so that they may as well be now.
    fn with_reads(&self, (value, done, unanswered): State) -> State {
        let reads =
            |operation: &Option<usize>| operation.is_some_and(|one| self.effects[one] == Effect::Read(value));
        let places = self.places.iter().enumerate().filter(|(_, operation)| reads(operation));
        (value, places.fold(done, |done, (place, _)| done | 1 << place), unanswered)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use Effect::{CompareAndSet, Read, Write};
    use Moment::{Begins, Ends};

    /// Operations one after the other.
    fn in_turn(effects: &[Effect]) -> Found {
        search(effects, &(0..effects.len()).flat_map(|one| [Begins(one), Ends(one)]).collect::<Vec<_>>())
    }

    #[test]
    fn one_after_the_other_each_sees_the_last() {
        assert_eq!(
            in_turn(&[Read(0), Write(1), Write(2), Write(1), Read(1), CompareAndSet(1, 3), Read(3)]),
            Found::Linearizable
        );
        assert_eq!(in_turn(&[Write(1), Write(2), Read(1)]), Found::Broken(2));
        assert_eq!(in_turn(&[Write(1), CompareAndSet(2, 3)]), Found::Broken(1));
    }

    #[test]
    fn an_open_write_may_take_effect_once_whenever_it_is_needed() {
        let effects = [Write(1), Write(2), Read(2), Read(1)];
        // The second write is never answered.
        let moments = [Begins(0), Ends(0), Begins(1), Begins(2), Ends(2), Begins(3), Ends(3)];
        assert_eq!(search(&effects, &moments), Found::Broken(3), "it can't be undone");
        let moments = [Begins(0), Ends(0), Begins(1), Begins(3), Ends(3), Begins(2), Ends(2)];
        assert_eq!(search(&effects, &moments), Found::Linearizable);
    }

    #[test]
    fn more_at_once_than_can_be_looked_at_is_not_a_verdict() {
        let effects = vec![Write(1); MOST_OPEN + 1];
        let moments: Vec<Moment> = (0..effects.len()).map(Begins).collect();
        assert_eq!(search(&effects, &moments), Found::Undecided);
    }

    #[test]
    fn many_unanswered_writes_of_few_values_are_not_a_hindrance() {
        // Each value comes back as often as there are writes of it that may still take effect.
        const UNANSWERED: usize = 60;
        let mut effects: Vec<Effect> = (0..UNANSWERED).map(|one| Write(1 + one as u64 % 3)).collect();
        effects.extend((0..UNANSWERED).map(|one| Read(1 + one as u64 % 3)));
        let mut moments: Vec<Moment> = (0..UNANSWERED).map(Begins).collect();
        moments.extend((UNANSWERED..2 * UNANSWERED).flat_map(|one| [Begins(one), Ends(one)]));
        assert_eq!(search(&effects, &moments), Found::Linearizable);
        moments.extend([Begins(2 * UNANSWERED), Ends(2 * UNANSWERED)]);
        effects.push(Read(1));
        assert_eq!(search(&effects, &moments), Found::Broken(2 * UNANSWERED), "none of its writes is left");
    }

    /// Operations that took effect one after the other; of those that change the register some are never answered, and half of
    /// these never happened.
    fn in_some_order(count: usize, random: &mut ChaCha8Rng) -> (Vec<Effect>, Vec<Moment>) {
        let (mut holds, mut effects, mut moments) = (0, Vec::new(), Vec::new());
        for one in 0..count {
            let (new, is_answered) = (random.random_range(1..5), random.random_bool(0.7));
            let effect = [Read(holds), Write(new), CompareAndSet(holds, new)][random.random_range(0..3)];
            effects.push(effect);
            let is_answered = is_answered || effect == Read(holds);
            let at = 1_000 + 100 * one;
            moments.push((at - random.random_range(0..1_000), Begins(one)));
            moments.extend(is_answered.then(|| (at + random.random_range(1..1_000), Ends(one))));
            if effect != Read(holds) && (is_answered || random.random_bool(0.5)) {
                holds = new;
            }
        }
        moments.sort_by_key(|(at, _)| *at);
        (effects, moments.into_iter().map(|(_, moment)| moment).collect())
    }

    #[test]
    fn an_order_is_found_where_there_are_too_many_to_look_at_all() {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        for _ in 0..10 {
            let (effects, moments) = in_some_order(400, &mut random);
            assert_eq!(search(&effects, &moments), Found::Linearizable);
        }
    }

    /// All orders tried one by one. What is never answered may be left over.
    fn by_force(value: Value, effects: &[Effect], spans: &[(usize, usize)], left: &[usize]) -> bool {
        let first_end = left.iter().map(|&one| spans[one].1).min().unwrap_or(usize::MAX);
        first_end == usize::MAX
            || left.iter().filter(|&&one| spans[one].0 < first_end).any(|&one| {
                let next = match effects[one] {
                    Read(seen) => (seen == value).then_some(value),
                    Write(written) => Some(written),
                    CompareAndSet(expected, written) => (expected == value).then_some(written),
                };
                let left: Vec<usize> = left.iter().copied().filter(|&other| other != one).collect();
                next.is_some_and(|next| by_force(next, effects, spans, &left))
            })
    }

    fn any_effect() -> impl Strategy<Value = Effect> {
        let value = 0u64..3;
        prop_oneof![
            value.clone().prop_map(Read),
            value.clone().prop_map(Write),
            (value.clone(), value).prop_map(|(from, to)| CompareAndSet(from, to)),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 3_000,
            rng_seed: prop::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn it_finds_an_order_exactly_when_there_is_one(
            operations in prop::collection::vec((any_effect(), 0usize..12, 1usize..6, prop::bool::weighted(0.8)), 0..7)
        ) {
            let effects: Vec<Effect> = operations.iter().map(|one| one.0).collect();
            // Ends and beginnings of different operations never coincide.
            let end = |from, length, answered: bool| if answered { 2 * (from + length) + 1 } else { usize::MAX };
            let spans: Vec<(usize, usize)> = operations
                .iter()
                .map(|&(_, from, length, answered)| (2 * from, end(from, length, answered)))
                .collect();
            let mut moments: Vec<(usize, Moment)> = Vec::new();
            for (one, span) in spans.iter().enumerate() {
                moments.push((span.0, Begins(one)));
                moments.extend((span.1 < usize::MAX).then_some((span.1, Ends(one))));
            }
            moments.sort_by_key(|(at, _)| *at);
            let moments: Vec<Moment> = moments.into_iter().map(|(_, moment)| moment).collect();
            let expected = by_force(0, &effects, &spans, &(0..effects.len()).collect::<Vec<_>>());
            prop_assert_eq!(search(&effects, &moments) == Found::Linearizable, expected);
        }
    }
}
