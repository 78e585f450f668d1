//! Generates histories by letting clients use a simulated object that sometimes misbehaves.

use proptest::prelude::RngExt;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::history::{Call, Fate, History, Keys, Kind, Operation};

/// The greatest value that clients write. Values are few, so that they repeat.
pub(super) const MAX_VALUE: i64 = 3;

struct Simulation {
    random: TestRng,
    history: History,
    /// The content of each key's object. A counter's is its sum, and a lock's is empty while it is free.
    objects: [Vec<i64>; 2],
    /// The probability that an operation misbehaves.
    fault_rate: f64,
    /// The number of entries so far.
    position: usize,
    /// The operations with unknown outcomes that may still take effect.
    delayed: Vec<usize>,
}

pub(super) fn random_history(kind: Kind, seed: u64) -> History {
    let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &[seed.to_le_bytes(); 4].concat());
    // The last read of a set and an inferred initial value depend on the order, so they are not defined within a tick.
    let tick = if kind != Kind::Set && random.random_bool(0.2) { random.random_range(2..5) } else { 1 };
    let content = match kind {
        _ if random.random_bool(0.6) => vec![],
        Kind::Set | Kind::Queue => vec![random.random_range(1..=MAX_VALUE), 1],
        _ => vec![random.random_range(1..=MAX_VALUE)],
    };
    let is_given = match kind {
        Kind::Register => tick > 1 || random.random_bool(0.4),
        Kind::Lock => false,
        _ => !content.is_empty(),
    };
    let history = History {
        kind,
        operations: Vec::new(),
        initial: is_given.then(|| content.clone()),
        tick,
        keys: [Keys::InField, Keys::BeforeValue]
            .get(random.random_range(0..8_usize))
            .copied()
            .unwrap_or(Keys::None),
        is_json: random.random_bool(0.5),
        has_times: tick > 1 || random.random_bool(0.3),
    };
    let fault_rate = [0.0, 0.2, 0.4, 0.6][random.random_range(0..4)];
    let clients = random.random_range(1..=4);
    let count = random.random_range(2..=7);
    let closing = random.random_range(0..=4);
    let objects = [content.clone(), content];
    let mut simulation =
        Simulation { random, history, objects, fault_rate, position: 0, delayed: Vec::new() };
    simulation.run(clients, count, false);
    simulation.run(clients, [0, 1, 1, 2, 2][closing], true);
    simulation.history
}

impl Simulation {
    /// Runs `count` operations in a random interleaving. A closing operation reads or drains everything.
    fn run(&mut self, clients: usize, mut count: usize, is_closing: bool) {
        // Each client's operation in progress, and whether it has reached the object.
        let mut open: Vec<Option<(usize, bool)>> = vec![None; clients];
        while count > 0 || open.iter().any(Option::is_some) {
            if !self.delayed.is_empty() && self.random.random_bool(0.1) {
                let index = self.delayed.remove(0);
                self.apply(index);
            }
            let client = self.random.random_range(0..clients);
            open[client] = match open[client] {
                None if count == 0 => None,
                None => {
                    count -= 1;
                    Some((self.invoke(client, is_closing), false))
                }
                Some((index, false)) => {
                    self.execute(index);
                    Some((index, true))
                }
                Some((index, true)) => {
                    self.complete(index);
                    None
                }
            };
        }
    }

    fn next_position(&mut self) -> usize {
        self.position += 1;
        self.position - 1
    }

    fn random_call(&mut self, is_closing: bool) -> Call {
        let [value, other] = [(); 2].map(|()| self.random.random_range(1..=MAX_VALUE));
        let amount = [1, 1, 2, 5, -1, -3][self.random.random_range(0..6)];
        // The first is a change, which shows the kind of the object, and the last is the closing one.
        let calls: &[Call] = match self.history.kind {
            Kind::Register => {
                &[Call::Write(value), Call::Write(other), Call::Cas(value, other), Call::Read, Call::Read]
            }
            Kind::Lock => &[Call::Acquire, Call::Release, Call::Acquire],
            Kind::Set => &[Call::Add(value), Call::Read],
            Kind::Counter => &[Call::Add(amount), Call::Read],
            Kind::Queue => &[
                Call::Enqueue(value),
                Call::Enqueue(other),
                Call::Dequeue,
                Call::Dequeue,
                Call::Enqueue(value),
                Call::Drain,
            ],
        };
        let index = if self.position == 0 { 0 } else { self.random.random_range(0..calls.len()) };
        calls[if is_closing { calls.len() - 1 } else { index }]
    }

    fn invoke(&mut self, client: usize, is_closing: bool) -> usize {
        // A process whose operation never completes is replaced, as in Jepsen.
        let is_busy = |process: &usize| {
            self.history.operations.iter().any(|one| one.process == *process && one.ended.is_none())
        };
        let process = (client..).step_by(10).find(|process| !is_busy(process)).unwrap();
        let call = self.random_call(is_closing);
        let operation = Operation {
            process,
            key: if self.history.keys == Keys::None { 0 } else { self.random.random_range(0..2) },
            call,
            is_final: is_closing && call == Call::Read && self.random.random_bool(0.5),
            fate: Fate::Ok,
            answer: Vec::new(),
            began: self.next_position(),
            ended: None,
        };
        self.history.operations.push(operation);
        self.history.operations.len() - 1
    }

    /// Decides an operation's outcome. A faulty one has the wrong effect, or returns the wrong values.
    fn execute(&mut self, index: usize) {
        let is_faulty = self.random.random_bool(self.fault_rate);
        let key = self.history.operations[index].key;
        let before = self.objects[key].clone();
        let (mut fate, mut answer) = match self.apply(index) {
            Some(answer) => (Fate::Ok, answer),
            None => (if is_faulty { Fate::Ok } else { Fate::Failed }, Vec::new()),
        };
        let is_undone = match self.random.random_range(0..10) {
            0 => {
                fate = Fate::Failed;
                !is_faulty
            }
            1 | 2 => {
                fate = Fate::Unknown;
                let is_delayed = self.random.random_bool(0.6);
                self.delayed.extend(is_delayed.then_some(index));
                is_delayed
            }
            3..=5 if is_faulty => {
                self.falsify(&mut answer, self.history.operations[index].call);
                false
            }
            _ => is_faulty,
        };
        if is_undone {
            self.objects[key] = before;
        }
        let operation = &mut self.history.operations[index];
        operation.fate = fate;
        operation.answer = answer;
    }

    fn falsify(&mut self, answer: &mut Vec<i64>, call: Call) {
        let value = self.random.random_range(1..=MAX_VALUE + 1);
        let is_list = self.history.kind == Kind::Set || call == Call::Drain;
        if self.history.kind == Kind::Counter {
            answer.iter_mut().for_each(|sum| *sum += [-2, -1, 1, 2][value as usize - 1]);
        } else if !answer.is_empty() && self.random.random_bool(0.5) {
            answer.remove(self.random.random_range(0..answer.len()));
        } else {
            answer.truncate(if is_list { usize::MAX } else { 0 });
            answer.push(value);
        }
    }

    /// Applies an operation to a correct object, and returns its answer, or `None` if the object refuses it.
    fn apply(&mut self, index: usize) -> Option<Vec<i64>> {
        let Operation { key, call, .. } = self.history.operations[index];
        let content = &mut self.objects[key];
        let kind = self.history.kind;
        match call {
            Call::Read if kind == Kind::Counter => return Some(vec![content.iter().sum()]),
            Call::Read => return Some(content.clone()),
            Call::Dequeue => return Some(content.drain(..content.len().min(1)).collect()),
            Call::Drain => return Some(std::mem::take(content)),
            Call::Cas(old, _) if *content != [old] => return None,
            Call::Write(value) | Call::Cas(_, value) => *content = vec![value],
            Call::Acquire if content.is_empty() => content.push(1),
            Call::Release if !content.is_empty() => content.clear(),
            Call::Acquire | Call::Release => return None,
            Call::Add(value) if kind == Kind::Set && content.contains(&value) => {}
            Call::Add(value) | Call::Enqueue(value) => content.push(value),
        }
        Some(Vec::new())
    }

    fn complete(&mut self, index: usize) {
        if self.history.operations[index].fate != Fate::Unknown || self.random.random_bool(0.7) {
            self.history.operations[index].ended = Some(self.next_position());
        }
    }
}
