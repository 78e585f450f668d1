//! Follows the causes of an answer backwards to its request.
//!
//! The cause of a step is an input of its round, as in a story. That chain alone does not lead to the request: it leaves
//! for a timer, or for the answer to an earlier message. So the path follows only messages whose sender could already know
//! of the command. For any other input the replica has waited, from the moment when it last learnt something about the
//! command.
//!
//! A step does not say which commands a message is about, and under load a replica gets several inputs at one instant. The
//! messages of a lone commit therefore guide the choice, and a path that does not end with them is given up.

use std::time::Duration;

use consensus_bench_schedules::history::{LinkedEntry, is_input, is_routine, message_name};
use protocol_core::simulation::{Passed, Step};
use protocol_core::{Answered, CommandId, ReplicaId, SimulationSpec, Time};

/// One part of a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Leg {
    /// The replica at which the leg ends. For the answer it is the one that sends it.
    pub(super) replica: ReplicaId,
    pub(super) kind: LegKind,
    pub(super) duration_ns: u64,
}

/// The thing that takes a leg's time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum LegKind {
    Request,
    Message {
        name: String,
        from: ReplicaId,
    },
    Flush,
    /// The replica does nothing for the command until it gets the described input.
    Idle(String),
    Answer,
}

/// The way from a request to its answer.
pub(super) struct Path {
    pub(super) legs: Vec<Leg>,
    /// The reason why the path does not lead through a nearer replica, if its leader sent that one the command too late.
    pub(super) held_back: Option<String>,
}

/// The sequence of messages that a path is expected to end with.
pub(super) struct Pattern {
    /// The number of messages in sequence that the floor allows.
    pub(super) delays: usize,
    /// The names of that many last messages of a lone commit, or none if the path is itself that of a lone commit.
    pub(super) names: Vec<String>,
    /// Whether a lone commit has no other messages, so that any earlier ones belong to other commands.
    pub(super) is_whole: bool,
}

/// Returns the path, or `None` if the steps don't show it. `history` has the steps between the request and its answer.
pub(super) fn follow(
    history: &[LinkedEntry],
    answer: &Answered,
    spec: &SimulationSpec,
    pattern: &Pattern,
) -> Option<Path> {
    let last = answering_step(history, answer, &spec.client_delays)?;
    // Heartbeats count as carrying the command only if other messages can't have committed it.
    let path = [false, true].into_iter().find_map(|counts_heartbeats| {
        let knowledge = Knowledge::of(history, answer.id, pattern.delays, counts_heartbeats);
        let legs = knowledge.path_to(last, answer, pattern)?;
        let is_whole =
            counts_heartbeats || legs.iter().filter(|leg| leg.is_message()).count() >= pattern.delays;
        is_whole.then(|| Path { held_back: knowledge.held_back(&legs, spec, answer.decided), legs })
    })?;
    let names = path.message_names();
    // A flush serves many commands, so further messages between flushes may belong to any of them.
    let is_mixed =
        names.len() > pattern.names.len() && path.legs.iter().any(|leg| leg.kind == LegKind::Flush);
    (pattern.names.is_empty() || names.ends_with(&pattern.names) && !is_mixed).then_some(path)
}

impl Path {
    /// Returns the names of the messages in their order.
    pub(super) fn message_names(&self) -> Vec<String> {
        let names = self.legs.iter().filter_map(|leg| match &leg.kind {
            LegKind::Message { name, .. } => Some(name.clone()),
            _ => None,
        });
        names.collect()
    }
}

impl Leg {
    pub(super) fn is_message(&self) -> bool {
        matches!(self.kind, LegKind::Message { .. })
    }
}

/// Returns the step in which a replica gave the answer that the client was waiting for.
fn answering_step(history: &[LinkedEntry], answer: &Answered, client_delays: &[Duration]) -> Option<usize> {
    let is_in_time = |&index: &usize| {
        let LinkedEntry { at, replica, .. } = history[index];
        at == answer.decided && replica.is_some_and(|id| at + client_delays[id.index()] == answer.answered)
    };
    let was_asked = |&index: &usize| {
        let is_request = |one: &LinkedEntry| one.step() == Some(&Step::Requested(answer.id));
        history[..=index].iter().any(|one| one.replica == history[index].replica && is_request(one))
    };
    let applies = |&index: &usize| matches!(history[index].step(), Some(Step::Applied(_, command)) if command.id() == answer.id);
    let mut steps = (0..history.len()).rev().filter(is_in_time);
    // A replica may also reply without applying the command.
    steps.clone().filter(applies).find(was_asked).or_else(|| steps.find(was_asked))
}

/// The input that comes next on the way back to the request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expected<'a> {
    Anything,
    Message(&'a str),
    Request,
}

/// The knowledge of one command that each step's replica can have.
struct Knowledge<'a> {
    history: &'a [LinkedEntry],
    id: CommandId,
    counts_heartbeats: bool,
    /// For each step, the latest news that its replica has had of the command.
    news: Vec<Option<News>>,
}

/// An input that brought a replica the command, or a longer chain of messages since the command.
#[derive(Clone, Copy)]
struct News {
    step: usize,
    /// The number of messages in that chain.
    messages: usize,
}

impl<'a> Knowledge<'a> {
    fn of(history: &'a [LinkedEntry], id: CommandId, delays: usize, counts_heartbeats: bool) -> Self {
        let mut knowledge = Knowledge { history, id, counts_heartbeats, news: Vec::new() };
        let mut latest = std::collections::BTreeMap::new();
        for (step, entry) in history.iter().enumerate() {
            let before: Option<News> = latest.get(&entry.replica).copied();
            // Longer chains than the floor's are those of later commands, which go on for as long as there is load.
            let is_news =
                |&messages: &usize| before.is_none_or(|old| old.messages < messages && messages <= delays);
            if let Some(messages) = knowledge.chain_to(step).filter(is_news) {
                latest.insert(entry.replica, News { step, messages });
            }
            knowledge.news.push(latest.get(&entry.replica).copied());
        }
        knowledge
    }

    /// Returns the number of messages between the request and an input, or `None` if the input can't be about the command.
    fn chain_to(&self, input: usize) -> Option<usize> {
        match self.history[input].step()? {
            Step::Requested(id) if *id == self.id => Some(0),
            step @ Step::Received(_) if self.counts_heartbeats || !is_routine(step) => {
                Some(self.news[self.history[input].cause?]?.messages + 1)
            }
            _ => None,
        }
    }

    fn path_to(&self, last: usize, answer: &Answered, pattern: &Pattern) -> Option<Vec<Leg>> {
        let names = &pattern.names;
        let mut step = last;
        let mut legs =
            vec![leg(self.history[last].replica?, LegKind::Answer, answer.decided, answer.answered)];
        loop {
            let LinkedEntry { at, replica, .. } = self.history[step];
            let messages = legs.iter().filter(|leg| leg.is_message()).count();
            let expected = match names.iter().rev().nth(messages) {
                Some(name) => Expected::Message(name),
                None if names.is_empty() => Expected::Anything,
                None => Expected::Request,
            };
            let Some((kind, earlier)) = self.leg_before(step, expected, pattern.is_whole)? else {
                legs.push(leg(replica?, LegKind::Request, answer.submitted, at));
                legs.reverse();
                return Some(legs);
            };
            legs.push(leg(replica?, kind, self.history[earlier].at, at));
            step = earlier;
        }
    }

    /// Describes why a replica that is nearer to the leader than the path's follower could not answer by the time `decided`.
    fn held_back(&self, legs: &[Leg], spec: &SimulationSpec, decided: Time) -> Option<String> {
        let leader = legs.first()?.replica;
        let is_of_leader = |leg: &&Leg| matches!(leg.kind, LegKind::Message { from, .. } if from == leader);
        let follower = legs.iter().filter(is_of_leader).max_by_key(|leg| leg.duration_ns)?.replica;
        let round_trip = |peer: ReplicaId| {
            spec.links[leader.index()][peer.index()].delay + spec.links[peer.index()][leader.index()].delay
        };
        let mut nearer = ReplicaId::all(spec.replicas)
            .filter(|&peer| peer != leader && round_trip(peer) < round_trip(follower));
        nearer.find_map(|peer| {
            let Some((step, message)) = self.first_send(leader, peer) else {
                return Some(format!("replica {leader} sends nothing to the nearer replica {peer}"));
            };
            if self.history[step].at + round_trip(peer) <= decided {
                return None;
            }
            let input = self.describe_round(&self.round_of(step));
            let name = message_name(message);
            Some(format!(
                "replica {leader} waits for {input}, and only then sends {name} to the nearer replica {peer}"
            ))
        })
    }

    /// Returns the first message between two replicas that can be about the command, with its step.
    fn first_send(&self, from: ReplicaId, to: ReplicaId) -> Option<(usize, &'a Passed)> {
        self.history.iter().enumerate().find_map(|(index, entry)| match entry.step()? {
            step @ Step::Sent(message, _) if entry.replica == Some(from) && message.peer == to => self.news
                [index]
                .filter(|_| self.counts_heartbeats || !is_routine(step))
                .map(|_| (index, message)),
            _ => None,
        })
    }

    /// Returns what led to a step's round, with the earlier step at which that began. The inner `None` stands for the
    /// request itself.
    fn leg_before(
        &self,
        step: usize,
        expected: Expected,
        is_whole: bool,
    ) -> Option<Option<(LegKind, usize)>> {
        let round = self.round_of(step);
        let inputs = round
            .iter()
            .filter_map(|&input| Some((self.is_expected(input, expected), self.chain_to(input)?, input)));
        let has_all_messages = is_whole && expected == Expected::Request && self.was_asked_first(step);
        let best = inputs.max().filter(|&(is_expected, ..)| is_expected || !has_all_messages);
        // A message that leaves as a flush ends was held for it, whatever else arrives at that instant.
        let is_send = matches!(self.history[step].step(), Some(Step::Sent(..)));
        if (is_send || !best.is_some_and(|(is_expected, ..)| is_expected))
            && let Some(request) = self.flush_request(&round, expected)
        {
            return Some(Some((LegKind::Flush, request)));
        }
        let Some((.., input)) = best else {
            let since =
                if expected == Expected::Request { self.first_news(step)? } else { self.news[step]?.step };
            return Some(Some((LegKind::Idle(self.describe_round(&round)), since)));
        };
        let Step::Received(message) = self.history[input].step()? else { return Some(None) };
        let kind = LegKind::Message { name: message_name(message), from: message.peer };
        Some(Some((kind, self.history[input].cause?)))
    }

    fn is_expected(&self, input: usize, expected: Expected) -> bool {
        self.chain_to(input).is_some()
            && match (expected, self.history[input].step()) {
                (Expected::Message(name), Some(Step::Received(message))) => message_name(message) == name,
                (Expected::Request, Some(Step::Requested(_))) | (Expected::Anything, _) => true,
                _ => false,
            }
    }

    /// Returns whether a step's replica has learnt of the command from its client.
    fn was_asked_first(&self, step: usize) -> bool {
        self.first_news(step).is_some_and(|first| self.chain_to(first) == Some(0))
    }

    /// Returns the input from which a step's replica has first learnt of the command.
    fn first_news(&self, step: usize) -> Option<usize> {
        (0..=step).find(|&index| {
            self.history[index].replica == self.history[step].replica && self.news[index].is_some()
        })
    }

    /// Returns the inputs that a step's replica has handled at the same instant, up to that step. A flush that took no time
    /// is left out, because nothing has waited for it.
    fn round_of(&self, step: usize) -> Vec<usize> {
        let of = &self.history[step];
        let instant = (0..=step).rev().take_while(|&index| self.history[index].at == of.at);
        let is_awaited = |one: &LinkedEntry| match one.step() {
            Some(Step::Flushed(_)) => one.cause.is_none_or(|request| self.history[request].at < of.at),
            other => other.is_some_and(is_input),
        };
        instant
            .filter(|&index| self.history[index].replica == of.replica && is_awaited(&self.history[index]))
            .collect()
    }

    /// Returns the request of a flush that a round completes. One flush serves all requests that waited for it, so this is
    /// the first that follows the expected input, or else the first since the replica has learnt of the command.
    fn flush_request(&self, round: &[usize], expected: Expected) -> Option<usize> {
        let completed = |index: usize| match self.history[index].step() {
            Some(Step::Flushed(token)) => Some(token.0),
            _ => None,
        };
        let newest = round.iter().filter_map(|&input| completed(input)).max()?;
        let first = *round.last()?;
        let own = (self.first_news(first)?..first)
            .filter(|&index| self.history[index].replica == self.history[first].replica);
        let done_before = own.clone().filter_map(completed).max();
        let mut served = own.filter(|&index| {
            matches!(self.history[index].step(), Some(Step::Flushes(token)) if Some(token.0) > done_before && token.0 <= newest)
        });
        let follows_expected = |&request: &usize| {
            self.round_of(request).into_iter().any(|input| self.is_expected(input, expected))
        };
        served.clone().find(follows_expected).or_else(|| served.next())
    }

    /// Describes the most telling input of a round.
    fn describe_round(&self, round: &[usize]) -> String {
        let described = round.iter().filter_map(|&input| match self.history[input].step()? {
            step @ Step::Received(message) => {
                let words = format!("{} from replica {}", message_name(message), message.peer);
                Some((usize::from(is_routine(step)), words))
            }
            Step::Flushed(_) => Some((2, "a flush that it began earlier".into())),
            Step::Timer => Some((3, "a timer".into())),
            Step::Requested(_) => Some((4, "a later command".into())),
            _ => None,
        });
        // The end of a linger is the only input that no step records.
        described.min().map_or("its batch to fill".into(), |(_, words)| words)
    }
}

fn leg(replica: ReplicaId, kind: LegKind, from: Time, until: Time) -> Leg {
    Leg { replica, kind, duration_ns: until.0 - from.0 }
}
