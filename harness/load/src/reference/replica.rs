//! The planted node as a library's replica.

use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use protocol_core::{
    Command, CommandId, Effects, Input, Message, MessageKind, Rejection, Replica, ReplicaId, Slot, SyncToken,
    Time, TimerId, View, Wire, WireError,
};

use super::node::{Host, Node, Timer};
use super::settings::DELAY;
use super::shared_log::MemoryLog;

/// The final part of a wait that is polled, because real-time timers are up to 2 ms late.
const POLLED_NS: u64 = 3_000_000;

pub(super) struct ReferenceReplica {
    node: Node<MemoryLog>,
    /// The waker for polling, or `None` in virtual time, where timers are exact.
    waker: Option<Waker>,
}

impl ReferenceReplica {
    pub(super) fn new(node: Node<MemoryLog>) -> Self {
        ReferenceReplica { node, waker: None }
    }
}

impl Replica for ReferenceReplica {
    type Message = Packet;
    type Record = Command;

    fn step(&mut self, now: Time, input: Input<Packet>, effects: &mut Effects<Self>) {
        let host = &mut Driver { effects, waker: self.waker.as_ref() };
        match input {
            Input::Start => self.node.start(now.0, host),
            Input::Timer(id) => {
                if let Some(timer) = Timer::from_number(id.0.into()) {
                    self.node.on_timer(now.0, timer, host);
                }
            }
            Input::Requests(commands) => self.node.on_requests(now.0, commands, host),
            Input::Synced(token) => self.node.on_synced(token.0),
            Input::Link { peer, up } => self.node.on_link(now.0, peer, up, host),
            Input::Tune { name, value } if name == DELAY.name => {
                self.node.planted.delays_ns[0] = (value * 1e3).round() as u64;
            }
            _ => {}
        }
    }

    fn wake_with(&mut self, waker: Waker) {
        self.waker = Some(waker);
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.node.flush(now.0, &mut Driver { effects, waker: self.waker.as_ref() });
    }
}

/// The contract's driver, as the host of a node.
struct Driver<'a> {
    effects: &'a mut Effects<ReferenceReplica>,
    waker: Option<&'a Waker>,
}

impl Host for Driver<'_> {
    fn enter_view(&mut self, view: u64, leader: ReplicaId) {
        self.effects.new_view(View(view), Some(leader));
    }

    fn propose(&mut self, commands: u64, signatures: u64) {
        self.effects.proposed_batch(commands);
        if signatures > 0 {
            self.effects.signed(signatures);
            self.effects.verified(2 * signatures);
            self.effects.maced(3 * signatures);
        }
    }

    fn deliver(&mut self, slot: Slot, command: Command) {
        self.effects.deliver(slot, command);
    }

    fn acknowledge(&mut self, slot: Slot, command: Command) {
        self.effects.reply(command.id(), slot, 0);
    }

    fn reject(&mut self, command: CommandId, leader: Option<ReplicaId>) {
        self.effects.reject(Rejection { command, leader });
    }

    fn send(&mut self, to: ReplicaId, command: Option<&Command>) {
        self.effects.send(to, Packet(command.cloned()));
    }

    fn sync(&mut self, token: u64, command: &Command) {
        self.effects.persist(command.clone());
        self.effects.sync(SyncToken(token));
    }

    fn set_timer(&mut self, timer: Timer, mut after_ns: u64) {
        if let (Timer::Release, Some(waker)) = (timer, self.waker) {
            if after_ns <= POLLED_NS {
                return waker.wake_by_ref();
            }
            after_ns -= POLLED_NS;
        }
        self.effects.set_timer(TimerId(timer as u32), Duration::from_nanos(after_ns));
    }
}

/// A copy of a command, or an empty heartbeat.
#[derive(Clone)]
pub(super) struct Packet(Option<Command>);

impl Message for Packet {
    fn kind(&self) -> MessageKind {
        if self.0.is_some() { MessageKind::Protocol } else { MessageKind::Heartbeat }
    }
}

impl Wire for Packet {
    fn encode(&self, buffer: &mut Vec<u8>) {
        if let Some(command) = &self.0 {
            command.encode(buffer);
        }
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        Ok(Packet(if bytes.is_empty() { None } else { Some(Command::decode(bytes)?) }))
    }

    fn encoded_len(&self) -> usize {
        self.0.as_ref().map_or(0, Command::encoded_len)
    }
}
