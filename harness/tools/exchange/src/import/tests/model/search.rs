//! The statement of each verdict as a sequential model, and a search through all orders that real time allows.

use super::history::{Call, Fate, History, Kind, Operation};
use super::simulation::MAX_VALUE;

/// The result of the search.
#[derive(Debug)]
pub(super) struct Judgement {
    /// Whether the statement of a safe verdict is true.
    pub(super) holds: bool,
    /// Whether the history lacks operations that would confirm the others, which justifies "not checked".
    pub(super) has_gap: bool,
    /// Whether the statement is true only under an assumption that was not given.
    pub(super) needs_assumption: bool,
    /// The words of remarks, with whether a safe verdict has to contain one of them.
    pub(super) remarks: Vec<(&'static [&'static str], bool)>,
}

/// The operations on one key.
struct Object<'a> {
    history: &'a History,
    operations: Vec<&'a Operation>,
    initial: Vec<i64>,
}

pub(super) fn judge(history: &History) -> Judgement {
    let objects = (0..2).map(|key| Object {
        history,
        operations: history.operations.iter().filter(|one| one.key == key).collect(),
        initial: history.initial.clone().unwrap_or_default(),
    });
    let judgements =
        objects.filter(|object| !object.operations.is_empty()).map(|object| match history.kind {
            Kind::Register => object.judge_register(),
            Kind::Lock => object.judge_lock(),
            Kind::Set => object.judge_set(),
            Kind::Counter => object.judge_counter(),
            Kind::Queue => object.judge_queue(),
        });
    let both = |one: Judgement, other: Judgement| Judgement {
        holds: one.holds && other.holds,
        has_gap: one.has_gap || other.has_gap,
        needs_assumption: one.needs_assumption || other.needs_assumption,
        remarks: one
            .remarks
            .iter()
            .zip(other.remarks)
            .map(|(one, other)| (one.0, one.1 || other.1))
            .collect(),
    };
    judgements.reduce(both).unwrap()
}

impl Object<'_> {
    /// Returns whether some order of the chosen operations leads to an accepted state. An order has every successful
    /// operation, no failed one, and any of those with unknown outcomes. `step` returns the states that an operation
    /// may lead to, and none if the state does not explain its answer.
    fn has_order<S>(
        &self,
        is_chosen: impl Fn(&Operation) -> bool,
        start: S,
        step: impl Fn(&S, &Operation) -> Vec<S>,
        accepts: impl Fn(&S) -> bool,
    ) -> bool {
        let has_effect = |one: &Operation| one.is_ok() || one.fate == Fate::Unknown && one.call != Call::Read;
        let chosen = self.operations.iter().copied().filter(|one| has_effect(one) && is_chosen(one));
        let mut to_try = vec![(start, chosen.collect::<Vec<_>>())];
        while let Some((state, left)) = to_try.pop() {
            if !left.iter().any(|one| one.is_ok()) && accepts(&state) {
                return true;
            }
            for (index, next) in left.iter().enumerate() {
                if !left.iter().any(|other| self.history.precedes(other, next)) {
                    let rest = || [&left[..index], &left[index + 1..]].concat();
                    to_try.extend(step(&state, next).into_iter().map(|state| (state, rest())));
                }
            }
        }
        false
    }

    fn successful(&self, call: Call) -> impl Iterator<Item = &Operation> {
        self.operations.iter().copied().filter(move |one| one.is_ok() && one.call == call)
    }

    /// Returns whether nothing was acknowledged, or an addition does not precede any successful `closing` operation.
    fn has_unconfirmed_additions(&self, closing: Call) -> bool {
        let is_addition =
            |one: &&&Operation| one.is_ok() && matches!(one.call, Call::Add(_) | Call::Enqueue(_));
        let mut added = self.operations.iter().filter(is_addition).peekable();
        added.peek().is_none()
            || added.any(|add| !self.successful(closing).any(|one| self.history.precedes(add, one)))
    }

    /// A register is linearizable. Unless its initial value is given, that is any value except one whose write failed
    /// before the value was seen.
    fn judge_register(&self) -> Judgement {
        let step = |value: &Option<i64>, operation: &Operation| match operation.call {
            Call::Write(new) => vec![Some(new)],
            Call::Cas(old, new) if *value == Some(old) => vec![Some(new)],
            Call::Read if *value == operation.answer.first().copied() => vec![*value],
            _ => vec![],
        };
        let explains = |initial: Option<i64>| self.has_order(|_| true, initial, step, |_| true);
        let may_be_initial = |value: &i64| {
            let sees = |one: &Operation| {
                matches!(one.call, Call::Cas(old, _) if old == *value)
                    || one.call == Call::Read && one.answer == [*value]
            };
            let mut failed = self
                .operations
                .iter()
                .filter(|one| one.fate == Fate::Failed && one.call == Call::Write(*value));
            failed
                .all(|write| self.operations.iter().any(|one| sees(one) && self.history.precedes(one, write)))
        };
        let is_plain = explains(self.initial.first().copied());
        let mut others = (1..=MAX_VALUE + 1).filter(may_be_initial);
        Judgement {
            holds: is_plain || self.history.initial.is_none() && others.any(|value| explains(Some(value))),
            has_gap: !self.operations.iter().any(|one| one.is_ok() && !matches!(one.call, Call::Write(_))),
            needs_assumption: !is_plain,
            remarks: Vec::new(),
        }
    }

    /// A lock is linearizable, and is free or held at the start.
    fn judge_lock(&self) -> Judgement {
        let step = |is_held: &bool, operation: &Operation| {
            if *is_held == (operation.call == Call::Release) { vec![!is_held] } else { vec![] }
        };
        let [if_free, if_held] =
            [false, true].map(|is_held| self.has_order(|_| true, is_held, step, |_| true));
        Judgement {
            holds: if_free || if_held,
            has_gap: !self.operations.iter().any(|one| one.is_ok()),
            needs_assumption: !if_free,
            remarks: Vec::new(),
        }
    }

    /// Each element of a set has an order in which no read has more copies of it than were added, and in which the last
    /// read and the final ones have it if it was added. Every read after a final one that had it has it too. The last
    /// read may lag if a final one began after it.
    fn judge_set(&self) -> Judgement {
        let last = self.successful(Call::Read).map(|read| read.began).max();
        let last = last.filter(|&last| !self.operations.iter().any(|one| one.is_final && one.began > last));
        let explains = |may_lag: bool| {
            (1..=MAX_VALUE + 1).all(|element| {
                let copies = |elements: &[i64]| elements.iter().filter(|one| **one == element).count();
                let step = |&(added, has_converged): &(usize, bool), operation: &Operation| {
                    if operation.call != Call::Read {
                        return vec![(added + 1, has_converged)];
                    }
                    let has_converged = has_converged || operation.is_final && added > 0;
                    let may_miss = may_lag && !has_converged && Some(operation.began) != last;
                    let least = if may_miss { 0 } else { 1.min(added) };
                    let is_right = (least..=added).contains(&copies(&operation.answer));
                    Vec::from_iter(is_right.then_some((added, has_converged)))
                };
                let is_chosen = |one: &Operation| [Call::Read, Call::Add(element)].contains(&one.call);
                self.has_order(is_chosen, (copies(&self.initial), false), step, |_| true)
            })
        };
        let is_stale = !explains(false);
        Judgement {
            holds: explains(true),
            has_gap: is_stale || self.has_unconfirmed_additions(Call::Read),
            needs_assumption: false,
            remarks: vec![(&["stale"], is_stale)],
        }
    }

    /// For each read of a counter, there is an order in which the sum is at most its answer, and one in which it is at
    /// least that. If some reads are final, the others may miss any addition that no final read before them has
    /// followed. Two reads that may not lag differ by no more than the additions that may fall between them.
    fn judge_counter(&self) -> Judgement {
        let explains = |may_lag: bool| {
            self.successful(Call::Read).all(|read| {
                [i64::le, i64::ge].into_iter().all(|is_within| {
                    let step = |(sum, missed): &(i64, Vec<usize>), operation: &Operation| match operation.call
                    {
                        Call::Add(amount) => {
                            let lagging = (*sum, [&missed[..], &[operation.began]].concat());
                            let lagging = (may_lag && !read.is_final).then_some(lagging);
                            [(sum + amount, missed.clone())].into_iter().chain(lagging).collect()
                        }
                        _ if operation.began == read.began => {
                            Vec::from_iter(is_within(sum, &read.answer[0]).then_some((*sum, Vec::new())))
                        }
                        _ => {
                            let mut adds = self.operations.iter().filter(|add| missed.contains(&add.began));
                            let is_late = adds.any(|add| self.history.precedes(add, operation));
                            Vec::from_iter((!is_late).then(|| (*sum, missed.clone())))
                        }
                    };
                    let is_chosen =
                        |one: &Operation| one.call != Call::Read || one.is_final || one.began == read.began;
                    self.has_order(is_chosen, (self.initial.iter().sum::<i64>(), Vec::new()), step, |_| true)
                })
            })
        };
        let is_stale = !explains(false);
        let has_finals = self.operations.iter().any(|one| one.is_final);
        let strict = || self.successful(Call::Read).filter(|read| read.is_final || !has_finals);
        let adds = || {
            let possible = self.operations.iter().filter(|one| one.is_ok() || one.fate == Fate::Unknown);
            possible
                .filter_map(|&one| if let Call::Add(amount) = one.call { Some((one, amount)) } else { None })
        };
        let fit = |first: &Operation, second: &Operation| {
            let between = || {
                adds().filter(|(add, _)| {
                    !self.history.precedes(add, first) && !self.history.precedes(second, add)
                })
            };
            let is_certain = |add| self.history.precedes(first, add) && self.history.precedes(add, second);
            let [fall, rise] = [i64::min, i64::max].map(|part| {
                between()
                    .map(|(add, amount)| if is_certain(add) { amount } else { part(amount, 0) })
                    .sum::<i64>()
            });
            !self.history.precedes(first, second)
                || (fall..=rise).contains(&(second.answer[0] - first.answer[0]))
        };
        let has_units = [1, -1].iter().any(|unit| adds().all(|(_, amount)| amount == *unit));
        Judgement {
            holds: explains(has_finals) && strict().all(|first| strict().all(|second| fit(first, second))),
            has_gap: !has_units || is_stale || self.has_unconfirmed_additions(Call::Read),
            needs_assumption: false,
            remarks: vec![(&["stale"], is_stale)],
        }
    }

    /// A queue returns only elements that were enqueued, and in the end holds no copy that was acknowledged before a
    /// drain began. Dequeues and drains with unknown outcomes may have taken some, unless they began after that drain.
    fn judge_queue(&self) -> Judgement {
        let allowed = QueueRules { has_duplicates: true, is_all_due: false, may_take_unseen: true };
        Judgement {
            holds: self.explains_queue(allowed),
            has_gap: self.has_unconfirmed_additions(Call::Drain)
                || self.operations.iter().any(|one| one.call == Call::Drain && one.fate == Fate::Unknown),
            needs_assumption: !self.explains_queue(QueueRules { may_take_unseen: false, ..allowed }),
            remarks: vec![
                (&["duplicate"], !self.explains_queue(QueueRules { has_duplicates: false, ..allowed })),
                (&["leaving out"], !self.explains_queue(QueueRules { is_all_due: true, ..allowed })),
            ],
        }
    }

    fn explains_queue(&self, rules: QueueRules) -> bool {
        self.explains_drain(None, rules)
            && self.successful(Call::Drain).all(|drain| self.explains_drain(Some(drain), rules))
    }

    fn explains_drain(
        &self,
        drain: Option<&Operation>,
        QueueRules { has_duplicates, is_all_due, may_take_unseen }: QueueRules,
    ) -> bool {
        let step = |queue: &Queue, operation: &Operation| match (operation.call, operation.fate) {
            (Call::Enqueue(element), _) => {
                let is_due = drain.is_some_and(|drain| self.history.precedes(operation, drain));
                let mut queue = queue.clone();
                queue.copies.push((element, is_due || is_all_due && operation.is_ok()));
                queue.known.push(element);
                vec![queue]
            }
            (_, Fate::Ok) => operation.answer.iter().fold(vec![queue.clone()], |queues, element| {
                queues.iter().flat_map(|queue| queue.after_returning(*element, has_duplicates)).collect()
            }),
            (Call::Dequeue, _) => (0..queue.copies.len()).map(|index| queue.without(index)).collect(),
            _ => vec![Queue {
                copies: queue.copies.iter().map(|copy| (copy.0, false)).collect(),
                ..queue.clone()
            }],
        };
        let is_chosen = |one: &Operation| {
            let may_have_taken = may_take_unseen
                && !is_all_due
                && drain.is_some_and(|drain| !self.history.precedes(drain, one));
            one.is_ok() || matches!(one.call, Call::Enqueue(_)) || may_have_taken
        };
        let copies = self.initial.iter().map(|element| (*element, is_all_due || drain.is_some()));
        let start = Queue { copies: copies.collect(), known: self.initial.clone() };
        self.has_order(is_chosen, start, step, |queue| queue.copies.iter().all(|(_, is_due)| !is_due))
    }
}

#[derive(Clone, Copy)]
struct QueueRules {
    /// Whether an element may come out again.
    has_duplicates: bool,
    /// Whether every acknowledged element has to be seen to come out.
    is_all_due: bool,
    /// Whether operations with unknown outcomes may have taken elements.
    may_take_unseen: bool,
}

#[derive(Clone)]
struct Queue {
    /// The elements in the queue, each with whether it has to come out.
    copies: Vec<(i64, bool)>,
    /// The elements that were ever enqueued.
    known: Vec<i64>,
}

impl Queue {
    fn without(&self, index: usize) -> Queue {
        let mut queue = self.clone();
        queue.copies.remove(index);
        queue
    }

    fn after_returning(&self, element: i64, has_duplicates: bool) -> Vec<Queue> {
        // Equal copies are interchangeable.
        let copies =
            [true, false].map(|is_due| self.copies.iter().position(|copy| *copy == (element, is_due)));
        let mut queues: Vec<_> = copies.into_iter().flatten().map(|index| self.without(index)).collect();
        if queues.is_empty() && has_duplicates && self.known.contains(&element) {
            queues.push(self.clone());
        }
        queues
    }
}
