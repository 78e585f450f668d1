//! Byzantine replicas: a wrapper around a correct state machine that alters its messages.
//!
//! A Byzantine replica has only its own keys, so the wrapper produces only messages that a single replica could
//! produce. Byzantine replicas do not collude, except by misbehaving in the same way at the same time.

use std::collections::VecDeque;
use std::task::Waker;
use std::time::Duration;

use crate::behaviour::Behaviour;
use crate::command::Command;
use crate::inner_state::InnerState;
use crate::replica::{AfterFailedFlush, Change, Effects, Input, Replica, ReplicaId, Slot, Time, TimerId};

/// A replica that can produce Byzantine versions of its own messages.
pub trait Corruptible: Replica {
    /// Returns a message of the same kind that contradicts `message`, with the best proofs that this replica can
    /// create. Returns `None` if there is nothing to contradict.
    fn contradict(&self, message: &Self::Message) -> Option<Self::Message>;

    /// Returns the message with invalid proofs, or `None` if it carries no proofs.
    fn spoil(&self, message: &Self::Message) -> Option<Self::Message>;

    /// Returns a message that hides or invents events of earlier views, with the best proofs that this replica can
    /// create. Returns `None` if `message` is not about earlier views.
    fn rewrite_history(&self, message: &Self::Message) -> Option<Self::Message>;

    /// Returns the message with a changed field, such as another round, and the best proofs that this replica can create.
    /// `choice` is an arbitrary number that selects the change. The default [contradicts](Corruptible::contradict) it.
    fn forge(&self, message: &Self::Message, _choice: u64) -> Option<Self::Message> {
        self.contradict(message)
    }
}

/// The number of messages that a Byzantine replica keeps for replaying.
const MAX_REPLAY_MESSAGES: usize = 64;
const RELEASE_TIMER: TimerId = TimerId(u32::MAX);
/// The slot that a Byzantine replica reports to clients. No run reaches it.
const WRONG_SLOT: Slot = Slot(u64::MAX);

/// A wrapper that keeps a replica honest until it receives [`Input::Corrupt`]. An honest replica pays one comparison
/// per input. The wrapped replica must not use the timer [`TimerId`]`(u32::MAX)`.
pub struct Byzantine<R: Corruptible> {
    core: R,
    me: ReplicaId,
    replicas: usize,
    behaviour: Behaviour,
    slow_by: Duration,
    delayed: VecDeque<(Time, ReplicaId, R::Message)>,
    replay_queue: VecDeque<R::Message>,
}

impl<R: Corruptible> Byzantine<R> {
    /// Wraps replica `me` of a cluster of size `replicas`. `slow_by` is the delay of [`Behaviour::Slow`], and should be
    /// slightly less than the time after which peers suspect a replica.
    pub fn new(core: R, me: ReplicaId, replicas: usize, slow_by: Duration) -> Self {
        Byzantine {
            core,
            me,
            replicas,
            behaviour: Behaviour::Honest,
            slow_by,
            delayed: VecDeque::new(),
            replay_queue: VecDeque::new(),
        }
    }

    /// Alters every message of the wrapped replica. A Byzantine replica does not wait for its disk.
    fn alter_messages(&mut self, now: Time, effects: &mut Effects<Self>) {
        let held = effects.held.drain(..).map(|(_, to, message)| (to, message));
        let said: Vec<_> = effects.sends.drain(..).chain(held).collect();
        for (to, message) in said {
            self.send_altered(now, to, message, effects);
        }
        self.mislead_clients(effects);
    }

    fn send_altered(&mut self, now: Time, to: ReplicaId, message: R::Message, effects: &mut Effects<Self>) {
        match self.behaviour {
            Behaviour::Honest => effects.send(to, message),
            Behaviour::Silent => {}
            Behaviour::Slow => self.delayed.push_back((now + self.slow_by, to, message)),
            Behaviour::Equivocate => {
                let other = if to.0.is_multiple_of(2) { None } else { self.core.contradict(&message) };
                effects.send(to, other.unwrap_or(message));
            }
            Behaviour::CorruptSignatures => {
                effects.send(to, self.core.spoil(&message).unwrap_or(message));
            }
            Behaviour::LyingViewChange => {
                effects.send(to, self.core.rewrite_history(&message).unwrap_or(message));
            }
            Behaviour::Replay => self.send_with_replay(to, message, effects),
            Behaviour::Forge => {
                // All peers of one round get the same forgery, and half of them get it first.
                let mut both = [self.core.forge(&message, now.0 / 1_000), Some(message)];
                both.rotate_left(to.index() % 2);
                both.into_iter().flatten().for_each(|version| effects.send(to, version));
            }
            Behaviour::SelectiveSending => {
                // Send only to the next replicas in the ring. They are fewer than half of the cluster, so no quorum is
                // reached.
                let distance = (to.index() + self.replicas - self.me.index()) % self.replicas;
                if distance <= (self.replicas - 1) / 2 {
                    effects.send(to, message);
                }
            }
        }
    }

    /// Sends an old message along with each new one, cycling through the old messages from the oldest.
    fn send_with_replay(&mut self, to: ReplicaId, message: R::Message, effects: &mut Effects<Self>) {
        let repeated = self.replay_queue.pop_front();
        if let Some(old) = &repeated {
            effects.send(to, old.clone());
        }
        self.replay_queue.extend(repeated);
        if self.replay_queue.len() < MAX_REPLAY_MESSAGES {
            self.replay_queue.push_back(message.clone());
        }
        effects.send(to, message);
    }

    fn mislead_clients(&self, effects: &mut Effects<Self>) {
        if self.behaviour == Behaviour::Equivocate {
            let delivered = effects.deliveries.iter().filter_map(|delivery| delivery.command());
            effects.replies.extend(delivered.map(|command| (command.id(), WRONG_SLOT, 0)));
            effects.replies.iter_mut().for_each(|reply| reply.1 = WRONG_SLOT);
        }
    }

    /// Sends the delayed messages that are due, and sets a timer for the rest.
    fn send_due(&mut self, now: Time, effects: &mut Effects<Self>) {
        while self.delayed.front().is_some_and(|delayed| delayed.0 <= now) {
            if let Some((_, to, message)) = self.delayed.pop_front() {
                effects.send(to, message);
            }
        }
        if let Some((due, ..)) = self.delayed.front() {
            effects.set_timer(RELEASE_TIMER, Duration::from_nanos(due.0.saturating_sub(now.0)));
        }
    }
}

impl<R: Corruptible> Replica for Byzantine<R> {
    type Message = R::Message;
    type Record = R::Record;

    const FIFO: bool = R::FIFO;

    fn step(&mut self, now: Time, input: Input<R::Message>, effects: &mut Effects<Self>) {
        match input {
            Input::Corrupt(behaviour) => self.behaviour = behaviour,
            // The flush of this round sends the messages that are due.
            Input::Timer(RELEASE_TIMER) => {}
            input => self.core.step(now, input, effects),
        }
    }

    fn read(&mut self, now: Time, reads: Vec<Command>, effects: &mut Effects<Self>) -> Vec<Command> {
        self.core.read(now, reads, effects)
    }

    fn wake_with(&mut self, waker: Waker) {
        self.core.wake_with(waker);
    }

    fn change(&mut self, now: Time, change: Change, effects: &mut Effects<Self>) {
        self.core.change(now, change, effects);
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.core.flush(now, effects);
        effects.mute = self.behaviour == Behaviour::Silent;
        if self.behaviour != Behaviour::Honest {
            self.alter_messages(now, effects);
        }
        if !self.delayed.is_empty() {
            self.send_due(now, effects);
        }
    }

    fn flush_failed(&mut self, now: Time) -> AfterFailedFlush {
        self.core.flush_failed(now)
    }

    fn show_state(&self, state: &mut InnerState) {
        self.core.show_state(state);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::command::CommandId;
    use crate::wire::{Message, Wire, WireError};

    #[derive(Clone, Debug, PartialEq)]
    struct Word(&'static str, u64);

    impl Wire for Word {
        fn encode(&self, _: &mut Vec<u8>) {}
        fn decode(_: Bytes) -> Result<Self, WireError> {
            Ok(Word("", 0))
        }
        fn encoded_len(&self) -> usize {
            0
        }
    }

    impl Message for Word {}

    /// A replica that broadcasts numbered messages, and delivers a command with each.
    struct Broadcaster(u64);

    impl Replica for Broadcaster {
        type Message = Word;
        type Record = Word;

        fn step(&mut self, _: Time, input: Input<Word>, effects: &mut Effects<Self>) {
            if let Input::Timer(TimerId(0)) = input {
                self.0 += 1;
                effects.broadcast(ReplicaId(0), 4, &Word("true", self.0));
                effects.deliver(Slot(self.0), Command::new(CommandId(self.0), b""));
            }
        }
    }

    impl Corruptible for Broadcaster {
        fn contradict(&self, message: &Word) -> Option<Word> {
            Some(Word("other", message.1))
        }
        fn spoil(&self, message: &Word) -> Option<Word> {
            Some(Word("spoilt", message.1))
        }
        fn rewrite_history(&self, message: &Word) -> Option<Word> {
            Some(Word("history", message.1))
        }
    }

    const SLOW_BY: Duration = Duration::from_nanos(100);

    /// Runs one round of the replica with this input at time `at`, and returns the effects.
    fn run_round(
        corrupted: &mut Byzantine<Broadcaster>,
        at: u64,
        input: Input<Word>,
    ) -> Effects<Broadcaster> {
        let mut effects = Effects::<Broadcaster>::default();
        corrupted.step(Time(at), input, &mut effects);
        corrupted.flush(Time(at), &mut effects);
        effects
    }

    fn corrupted(behaviour: Behaviour) -> Byzantine<Broadcaster> {
        let mut corrupted = Byzantine::new(Broadcaster(0), ReplicaId(0), 4, SLOW_BY);
        run_round(&mut corrupted, 0, Input::Corrupt(behaviour));
        corrupted
    }

    fn words(effects: &Effects<Broadcaster>) -> Vec<(u32, &'static str, u64)> {
        effects.sends.iter().map(|(to, word)| (to.0, word.0, word.1)).collect()
    }

    #[test]
    fn each_behaviour_alters_messages_as_specified() {
        let to_all = |word| vec![(1, word, 1), (2, word, 1), (3, word, 1)];
        for (behaviour, expected) in [
            (Behaviour::Honest, to_all("true")),
            (Behaviour::Silent, vec![]),
            (Behaviour::Slow, vec![]),
            (Behaviour::Equivocate, vec![(1, "other", 1), (2, "true", 1), (3, "other", 1)]),
            (Behaviour::CorruptSignatures, to_all("spoilt")),
            (Behaviour::LyingViewChange, to_all("history")),
            (Behaviour::SelectiveSending, vec![(1, "true", 1)]),
            (
                Behaviour::Forge,
                vec![
                    (1, "true", 1),
                    (1, "other", 1),
                    (2, "other", 1),
                    (2, "true", 1),
                    (3, "true", 1),
                    (3, "other", 1),
                ],
            ),
        ] {
            let said = run_round(&mut corrupted(behaviour), 1, Input::Timer(TimerId(0)));
            assert_eq!(words(&said), expected, "{behaviour:?}");
            assert_eq!(said.mute, behaviour == Behaviour::Silent);
            assert_eq!(!said.replies.is_empty(), behaviour == Behaviour::Equivocate);
        }
    }

    #[test]
    fn slow_replica_eventually_sends_every_message() {
        let mut corrupted = corrupted(Behaviour::Slow);
        assert!(words(&run_round(&mut corrupted, 1, Input::Timer(TimerId(0)))).is_empty());
        assert!(words(&run_round(&mut corrupted, 100, Input::Timer(RELEASE_TIMER))).is_empty());
        assert_eq!(words(&run_round(&mut corrupted, 101, Input::Timer(RELEASE_TIMER))).len(), 3);
        run_round(&mut corrupted, 102, Input::Timer(TimerId(0)));
        let honest = run_round(&mut corrupted, 103, Input::Corrupt(Behaviour::Honest));
        assert!(words(&honest).is_empty(), "what was held back stays late");
        assert_eq!(words(&run_round(&mut corrupted, 202, Input::Timer(RELEASE_TIMER))).len(), 3);
    }

    #[test]
    fn replay_sends_old_messages_along_with_new_ones() {
        let mut corrupted = corrupted(Behaviour::Replay);
        let first = run_round(&mut corrupted, 1, Input::Timer(TimerId(0)));
        let second = run_round(&mut corrupted, 2, Input::Timer(TimerId(0)));
        let count =
            |said: &Effects<Broadcaster>, number| words(said).iter().filter(|word| word.2 == number).count();
        assert!(count(&first, 1) > 3, "its own first words count as old");
        assert_eq!(count(&second, 2), 3);
        assert_eq!(count(&second, 1), 3);
    }
}
