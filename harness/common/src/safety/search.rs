//! Checks linearizability on one register when writes may repeat a value or are conditional (compare-and-set). A read
//! then does not identify the write that it saw, so an order has to be searched for. If reads do identify their writes,
//! [`Register`](super::linearizable::Register) needs no search.
//!
//! The search makes one pass over the history. It keeps the register's possible states, each with the open operations
//! that have already taken effect. An operation takes effect only when an answer requires it (Lowe, "Testing for
//! linearizability", 2017).

use std::collections::{BTreeMap, VecDeque};

use super::linearizable::Value;

/// A set of open operations, with one bit for each.
type OperationSet = u128;
/// The maximum number of concurrently open operations.
const MAX_OPEN_OPERATIONS: usize = 128;
/// The maximum number of states kept at once.
const MAX_STATES: usize = 200_000;
/// The maximum number of comparisons between states, which take a few seconds.
const MAX_COMPARISONS: u64 = 500_000_000;
/// The number of states kept in the first attempt. Most histories have a valid order, and the states that used the
/// fewest unanswered operations lead to it.
const FIRST_ATTEMPT_STATES: usize = 20;

/// The effect or the result of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationEffect {
    /// A read that returned this value.
    Read(Value),
    /// A write of this value.
    Write(Value),
    /// A compare-and-set that found the first value and wrote the second.
    CompareAndSet(Value, Value),
}

/// The invocation or the response of an operation, identified by its index among the effects. An operation that may
/// have taken effect but was never answered has only an invocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HistoryEvent {
    /// A client sends the operation.
    Begins(usize),
    /// The client receives the answer.
    Ends(usize),
}

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// There is an order that explains all answers.
    Linearizable,
    /// No order explains the answer to this operation together with the earlier answers.
    Broken(usize),
    /// Too many operations were open at once to try all orders.
    Undecided,
}

/// A possible value of the register, and the open operations that have already taken effect: first those that will be
/// answered, then those that never are.
type State = (Value, OperationSet, OperationSet);

/// A set of possible states. If two states differ only in their unanswered operations, the state that has used a subset
/// is sufficient, because it can do everything that the other can.
#[derive(Default)]
struct StateSet {
    by_value: BTreeMap<(Value, OperationSet), Vec<OperationSet>>,
    count: usize,
    /// The number of comparisons between states.
    compared: u64,
}

impl StateSet {
    /// Inserts a state, and returns whether it is new and not subsumed by another.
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
        let of = |(&(value, done), all): (&(Value, OperationSet), &Vec<OperationSet>)| {
            all.iter().map(|&unanswered| (value, done, unanswered)).collect::<Vec<_>>()
        };
        self.by_value.iter().flat_map(of)
    }

    /// Keeps the `max_states` states that used the fewest unanswered operations.
    fn prune_to(self, max_states: usize) -> StateSet {
        if self.count <= max_states {
            return self;
        }
        let mut all: Vec<State> = self.iter().collect();
        all.sort_by_key(|(.., unanswered)| unanswered.count_ones());
        let mut least = StateSet::default();
        for state in all.into_iter().take(max_states) {
            least.insert(state);
        }
        least
    }
}

/// The operations in flight.
struct OpenOperations<'a> {
    effects: &'a [OperationEffect],
    /// Whether each operation is eventually answered.
    answered: Vec<bool>,
    /// The operation that each bit represents.
    places: Vec<Option<usize>>,
}

/// Searches for a valid order of the operations on a register that initially held 0. `moments` must be in chronological
/// order.
pub fn search(effects: &[OperationEffect], moments: &[HistoryEvent]) -> Found {
    match search_with_limit(effects, moments, FIRST_ATTEMPT_STATES) {
        Found::Linearizable => Found::Linearizable,
        _ => search_with_limit(effects, moments, usize::MAX),
    }
}

/// Searches while keeping at most `max_states` states. If states were dropped, only `Linearizable` is conclusive.
fn search_with_limit(effects: &[OperationEffect], moments: &[HistoryEvent], max_states: usize) -> Found {
    let mut compared = 0;
    let mut answered = vec![false; effects.len()];
    for moment in moments {
        if let HistoryEvent::Ends(operation) = *moment {
            answered[operation] = true;
        }
    }
    let mut open = OpenOperations { effects, answered, places: Vec::new() };
    let mut states = StateSet::default();
    states.insert((0, 0, 0));
    for moment in moments {
        match *moment {
            HistoryEvent::Begins(operation) => {
                let place = open.places.iter().position(Option::is_none).unwrap_or(open.places.len());
                if place == MAX_OPEN_OPERATIONS {
                    return Found::Undecided;
                }
                open.places.resize(open.places.len().max(place + 1), None);
                open.places[place] = Some(operation);
                let mut after = StateSet::default();
                for state in states.iter() {
                    after.insert(open.with_reads(state));
                }
                states = after;
            }
            HistoryEvent::Ends(operation) => {
                let Some(place) = open.places.iter().position(|one| *one == Some(operation)) else {
                    continue;
                };
                match open.states_after_answer(states, 1 << place, max_states, &mut compared) {
                    None => return Found::Undecided,
                    Some(left) if left.count == 0 => return Found::Broken(operation),
                    Some(left) => states = left.prune_to(max_states),
                }
                open.places[place] = None;
            }
        }
    }
    Found::Linearizable
}

impl OpenOperations<'_> {
    /// Returns up to about `max_states` states in which the operation `bit` has taken effect, with that bit cleared. Returns
    /// `None` if there are too many states to explore.
    fn states_after_answer(
        &self,
        states: StateSet,
        bit: OperationSet,
        max_states: usize,
        compared: &mut u64,
    ) -> Option<StateSet> {
        let mut after = StateSet::default();
        // Breadth-first order visits the states with the fewest effects first, and they subsume most of the others.
        let mut to_try: VecDeque<State> = states.iter().collect();
        let mut seen = StateSet { compared: 0, ..states };
        while let Some((value, done, unanswered)) = to_try.pop_front() {
            if after.count >= max_states {
                break;
            }
            if done & bit != 0 {
                after.insert((value, done & !bit, unanswered));
                continue;
            }
            // Unanswered operations with the same effect are interchangeable, so only one is tried.
            let mut tried = Vec::new();
            for (place, operation) in self.places.iter().enumerate() {
                let own = 1 << place;
                let Some(operation) = operation.filter(|_| (done | unanswered) & own == 0) else { continue };
                let effect = self.effects[operation];
                let written = match effect {
                    OperationEffect::Write(written) => written,
                    OperationEffect::CompareAndSet(expected, written) if expected == value => written,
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
            if seen.count > MAX_STATES || *compared + seen.compared + after.compared > MAX_COMPARISONS {
                return None;
            }
        }
        *compared += seen.compared + after.compared;
        Some(after)
    }

    /// Applies all open reads that would return the state's value. Reads change nothing, so they can take effect
    /// immediately.
    fn with_reads(&self, (value, done, unanswered): State) -> State {
        let reads = |operation: &Option<usize>| {
            operation.is_some_and(|one| self.effects[one] == OperationEffect::Read(value))
        };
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
    use HistoryEvent::{Begins, Ends};
    use OperationEffect::{CompareAndSet, Read, Write};

    /// Checks operations that run sequentially.
    fn check_sequential(effects: &[OperationEffect]) -> Found {
        search(effects, &(0..effects.len()).flat_map(|one| [Begins(one), Ends(one)]).collect::<Vec<_>>())
    }

    #[test]
    fn sequential_operations_see_the_latest_write() {
        assert_eq!(
            check_sequential(&[Read(0), Write(1), Write(2), Write(1), Read(1), CompareAndSet(1, 3), Read(3)]),
            Found::Linearizable
        );
        assert_eq!(check_sequential(&[Write(1), Write(2), Read(1)]), Found::Broken(2));
        assert_eq!(check_sequential(&[Write(1), CompareAndSet(2, 3)]), Found::Broken(1));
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
    fn too_many_concurrent_operations_are_undecided() {
        let effects = vec![Write(1); MAX_OPEN_OPERATIONS + 1];
        let moments: Vec<HistoryEvent> = (0..effects.len()).map(Begins).collect();
        assert_eq!(search(&effects, &moments), Found::Undecided);
    }

    #[test]
    fn many_unanswered_writes_of_few_values_are_decidable() {
        // Each value can reappear once for every unanswered write of that value.
        const UNANSWERED: usize = 60;
        let mut effects: Vec<OperationEffect> =
            (0..UNANSWERED).map(|one| Write(1 + one as u64 % 3)).collect();
        effects.extend((0..UNANSWERED).map(|one| Read(1 + one as u64 % 3)));
        let mut moments: Vec<HistoryEvent> = (0..UNANSWERED).map(Begins).collect();
        moments.extend((UNANSWERED..2 * UNANSWERED).flat_map(|one| [Begins(one), Ends(one)]));
        assert_eq!(search(&effects, &moments), Found::Linearizable);
        moments.extend([Begins(2 * UNANSWERED), Ends(2 * UNANSWERED)]);
        effects.push(Read(1));
        assert_eq!(search(&effects, &moments), Found::Broken(2 * UNANSWERED), "none of its writes is left");
    }

    /// Returns a random linearizable history. Some of its updates are never answered, and half of those never take
    /// effect.
    fn random_history(count: usize, random: &mut ChaCha8Rng) -> (Vec<OperationEffect>, Vec<HistoryEvent>) {
        let mut holds = 0;
        let mut effects = Vec::new();
        let mut moments = Vec::new();
        for one in 0..count {
            let new = random.random_range(1..5);
            let is_answered = random.random_bool(0.7);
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
    fn order_is_found_in_histories_too_large_to_enumerate() {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        for _ in 0..10 {
            let (effects, moments) = random_history(400, &mut random);
            assert_eq!(search(&effects, &moments), Found::Linearizable);
        }
    }

    /// Tries all orders by brute force. Unanswered operations may be left out.
    fn brute_force(
        value: Value,
        effects: &[OperationEffect],
        spans: &[(usize, usize)],
        left: &[usize],
    ) -> bool {
        let first_end = left.iter().map(|&one| spans[one].1).min().unwrap_or(usize::MAX);
        first_end == usize::MAX
            || left.iter().filter(|&&one| spans[one].0 < first_end).any(|&one| {
                let next = match effects[one] {
                    Read(seen) => (seen == value).then_some(value),
                    Write(written) => Some(written),
                    CompareAndSet(expected, written) => (expected == value).then_some(written),
                };
                let left: Vec<usize> = left.iter().copied().filter(|&other| other != one).collect();
                next.is_some_and(|next| brute_force(next, effects, spans, &left))
            })
    }

    fn any_effect() -> impl Strategy<Value = OperationEffect> {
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
        fn search_agrees_with_brute_force(
            operations in prop::collection::vec((any_effect(), 0usize..12, 1usize..6, prop::bool::weighted(0.8)), 0..7)
        ) {
            let effects: Vec<OperationEffect> = operations.iter().map(|one| one.0).collect();
            // Responses and invocations of different operations never coincide.
            let end = |from, length, answered: bool| if answered { 2 * (from + length) + 1 } else { usize::MAX };
            let spans: Vec<(usize, usize)> = operations
                .iter()
                .map(|&(_, from, length, answered)| (2 * from, end(from, length, answered)))
                .collect();
            let mut moments: Vec<(usize, HistoryEvent)> = Vec::new();
            for (one, span) in spans.iter().enumerate() {
                moments.push((span.0, Begins(one)));
                moments.extend((span.1 < usize::MAX).then_some((span.1, Ends(one))));
            }
            moments.sort_by_key(|(at, _)| *at);
            let moments: Vec<HistoryEvent> = moments.into_iter().map(|(_, moment)| moment).collect();
            let expected = brute_force(0, &effects, &spans, &(0..effects.len()).collect::<Vec<_>>());
            prop_assert_eq!(search(&effects, &moments) == Found::Linearizable, expected);
        }
    }
}
