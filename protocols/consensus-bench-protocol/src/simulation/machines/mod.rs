//! The machines of a simulated cluster: a network card for each replica, and clients in regions.
//!
//! A message leaves through its sender's card, crosses its link, and enters through the receiver's card in order of
//! arrival. It passes both cards like a stream of packets: the receiver takes the first bytes while the last ones are
//! still leaving.

mod uplink;

use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use self::uplink::Uplink;
use super::{Answered, Events, Links, Pending};
use crate::command::CommandId;
use crate::network::FRAME_HEADER_BYTES;
use crate::replica::{ReplicaId, Time};
use crate::wire::Wire;

/// The size of a replica's answer to a client without a value: the command's id, its slot and its output. A rejection
/// has the same size.
const ANSWER_BYTES: usize = FRAME_HEADER_BYTES + 3 * size_of::<u64>();

/// The rates of a network card, in bytes per second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Card {
    /// The rate for all incoming traffic.
    pub incoming: f64,
    /// The rate for all outgoing traffic.
    pub outgoing: f64,
}

/// The bytes that a card has carried.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CardBytes {
    /// The bytes received from peers and clients.
    pub incoming: u64,
    /// The bytes sent to peers and clients.
    pub outgoing: u64,
}

/// The machines on which a cluster is [deployed](super::Simulation::deploy).
#[derive(Clone, Debug)]
pub struct Machines {
    card: Card,
    /// One-way delays in nanoseconds, by the clients' region and by replica.
    client_delays: Vec<Vec<u64>>,
    values: ValueSizes,
}

/// A function that returns the bytes of the value in the answer to a command.
#[derive(Clone)]
struct ValueSizes(Arc<dyn Fn(CommandId) -> usize + Send + Sync + RefUnwindSafe>);

impl fmt::Debug for ValueSizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ValueSizes")
    }
}

impl Machines {
    /// Creates machines that each have this card, or an unlimited one for `None`. `client_delays` has one row for each
    /// region of clients, with the one-way delay to each replica, and must not be empty.
    pub fn new(card: Option<Card>, client_delays: &[Vec<Duration>]) -> Machines {
        let nanos = |delay: &Duration| u64::try_from(delay.as_nanos()).unwrap_or(u64::MAX);
        Machines {
            card: card.unwrap_or(Card { incoming: f64::INFINITY, outgoing: f64::INFINITY }),
            client_delays: client_delays.iter().map(|row| row.iter().map(nanos).collect()).collect(),
            values: ValueSizes(Arc::new(|_| 0)),
        }
    }

    /// Makes each successful answer carry a value of `value_bytes(id)` bytes, as the answer to a read does.
    #[doc(hidden)]
    pub fn with_values(
        self,
        value_bytes: impl Fn(CommandId) -> usize + Send + Sync + RefUnwindSafe + 'static,
    ) -> Machines {
        Machines { values: ValueSizes(Arc::new(value_bytes)), ..self }
    }

    fn replicas(&self) -> usize {
        self.client_delays[0].len()
    }

    /// Returns the delay between a replica and the client of a command. Regions take turns to send commands.
    /// Coordinators take turns too, so the rotation shifts periodically to pair each region with every coordinator.
    fn client_delay(&self, command: CommandId, replica: ReplicaId) -> u64 {
        let regions = self.client_delays.len() as u64;
        let shift = command.0 / (regions * self.replicas() as u64);
        self.client_delays[((command.0 % regions + shift) % regions) as usize][replica.index()]
    }
}

/// A packet that passes through a network card.
#[derive(Debug)]
#[allow(missing_docs)]
pub enum Packet<M> {
    /// A message between replicas, with its size on the wire and the number of its connection.
    Message { from: ReplicaId, to: ReplicaId, message: M, bytes: u32, connection: u32 },
    /// A client's command for a replica.
    Request(ReplicaId, Pending),
    /// A replica's rejection of a command, with the leader if it knows one.
    Refused(ReplicaId, Pending, Option<ReplicaId>),
    /// A replica's answer. Its arrival time at the client is filled in on the way.
    Answered(ReplicaId, Answered),
}

/// An opaque event that a simulation queues, and passes back to its [`Cards`] when it is due.
#[derive(Debug)]
pub struct CardEvent<M>(Box<Stage<M>>);

#[derive(Debug)]
enum Stage<M> {
    /// A replica gives its card a packet.
    Given(ReplicaId, Packet<M>),
    /// A packet may have left a replica's card.
    Left(ReplicaId),
    /// A packet has crossed its link.
    Reached(ReplicaId, Packet<M>),
}

/// The network cards of a cluster, with their packets in flight. A simulation [sends](Cards::send) packets through
/// them, and each packet appears in its event queue on arrival. Times are in nanoseconds.
#[derive(Debug)]
pub struct Cards<M> {
    machines: Machines,
    cards: Vec<CardState<M>>,
}

#[derive(Debug)]
struct CardState<M> {
    /// The outgoing side, with one connection to each replica and a last one for all clients.
    uplink: Uplink<Packet<M>>,
    /// The time at which the uplink is checked next.
    check_at: Option<u64>,
    received_until: u64,
    received: u64,
}

fn transfer_ns(bytes: usize, bytes_per_s: f64) -> u64 {
    (bytes as f64 * 1e9 / bytes_per_s).ceil() as u64
}

impl<M: Clone> Cards<M> {
    /// Creates idle cards.
    pub fn new(machines: Machines) -> Self {
        let card = |_| CardState {
            uplink: Uplink::new(machines.card.outgoing, machines.replicas() + 1),
            check_at: None,
            received_until: 0,
            received: 0,
        };
        Cards { cards: (0..machines.replicas()).map(card).collect(), machines }
    }

    /// Sends a packet from a replica or a client at `at`. Clients have no cards.
    #[inline(never)]
    pub fn send<E: From<CardEvent<M>>>(&self, at: u64, packet: Packet<M>, events: &mut Events<E>) {
        match packet {
            Packet::Request(to, ref pending) => {
                let delay = self.machines.client_delay(pending.command.id(), to);
                push_stage(events, at.saturating_add(delay), Stage::Reached(to, packet));
            }
            Packet::Message { from, .. } | Packet::Refused(from, ..) | Packet::Answered(from, _) => {
                push_stage(events, at, Stage::Given(from, packet));
            }
        }
    }

    /// Handles a card event that is due.
    pub fn handle<E>(&mut self, now: u64, event: CardEvent<M>, links: &mut Links, events: &mut Events<E>)
    where
        E: From<CardEvent<M>> + From<Packet<M>>,
    {
        self.handle_with(now, event, links, events, &mut E::from);
    }

    /// Handles a card event. `arrival` makes the event for a packet that has reached its receiver.
    #[inline(never)]
    pub(super) fn handle_with<E: From<CardEvent<M>>>(
        &mut self,
        now: u64,
        event: CardEvent<M>,
        links: &mut Links,
        events: &mut Events<E>,
        arrival: &mut impl FnMut(Packet<M>) -> E,
    ) {
        let id = match *event.0 {
            Stage::Reached(id, packet) => {
                return events.push(self.receive(now, id, &packet), arrival(packet));
            }
            Stage::Given(id, packet) => {
                let (connection, bytes) = match packet {
                    Packet::Message { to, bytes, .. } => (to.index(), bytes as usize),
                    Packet::Answered(_, Answered { id, outcome: Ok(_), .. }) => {
                        (self.cards.len(), ANSWER_BYTES + (self.machines.values.0)(id))
                    }
                    _ => (self.cards.len(), ANSWER_BYTES),
                };
                self.cards[id.index()].uplink.enqueue(now, connection, bytes, packet);
                id
            }
            Stage::Left(id) => {
                self.cards[id.index()].check_at.take_if(|at| *at == now);
                while let Some(packet) = self.cards[id.index()].uplink.take_departed(now) {
                    self.cross_link(now, packet, links, events, arrival);
                }
                id
            }
        };
        let card = &mut self.cards[id.index()];
        if let Some(at) = card.uplink.next_at().filter(|&at| card.check_at.is_none_or(|planned| at < planned))
        {
            card.check_at = Some(at);
            push_stage(events, at, Stage::Left(id));
        }
    }

    /// Returns the bytes that each replica's card has carried by `now`.
    pub fn carried(&self, now: u64) -> Vec<CardBytes> {
        let of = |card: &CardState<M>| {
            let queued = card.received_until.saturating_sub(now) as f64 * self.machines.card.incoming / 1e9;
            // With an infinite rate the product is NaN, which the cast turns into 0.
            CardBytes {
                incoming: card.received.saturating_sub(queued as u64),
                outgoing: card.uplink.sent_bytes(now),
            }
        };
        self.cards.iter().map(of).collect()
    }

    /// Sends a packet that has left its card to the other end.
    fn cross_link<E: From<CardEvent<M>>>(
        &self,
        now: u64,
        mut packet: Packet<M>,
        links: &mut Links,
        events: &mut Events<E>,
        arrival: &mut impl FnMut(Packet<M>) -> E,
    ) {
        let heard_at = |command, of| now.saturating_add(self.machines.client_delay(command, of));
        match packet {
            Packet::Message { from, to, ref message, bytes, connection } => {
                let fate = links.pass(from, to, now, bytes as usize);
                if let Some(due) = fate.again {
                    let twin = Packet::Message { from, to, message: message.clone(), bytes, connection };
                    push_stage(events, due, Stage::Reached(to, twin));
                }
                if let Some(due) = fate.arrival {
                    push_stage(events, due, Stage::Reached(to, packet));
                }
            }
            Packet::Answered(by, ref mut answer) => {
                answer.answered = Time(heard_at(answer.id, by));
                events.push(answer.answered.0, arrival(packet));
            }
            Packet::Refused(by, ref pending, _) | Packet::Request(by, ref pending) => {
                events.push(heard_at(pending.command.id(), by), arrival(packet));
            }
        }
    }

    /// Receives a packet whose last byte reaches the card at `now`, and returns the time at which the replica gets it.
    fn receive(&mut self, now: u64, id: ReplicaId, packet: &Packet<M>) -> u64 {
        let Card { incoming, outgoing } = self.machines.card;
        let (bytes, first_byte_at) = match packet {
            Packet::Message { bytes, .. } => {
                (*bytes as usize, now.saturating_sub(transfer_ns(*bytes as usize, outgoing)))
            }
            Packet::Request(_, pending) => (FRAME_HEADER_BYTES + pending.command.encoded_len(), now),
            Packet::Refused(..) | Packet::Answered(..) => (ANSWER_BYTES, now),
        };
        let card = &mut self.cards[id.index()];
        card.received += bytes as u64;
        card.received_until =
            card.received_until.max(first_byte_at).saturating_add(transfer_ns(bytes, incoming));
        card.received_until.max(now)
    }
}

fn push_stage<M, E: From<CardEvent<M>>>(events: &mut Events<E>, at: u64, stage: Stage<M>) {
    events.push(at, CardEvent(Box::new(stage)).into());
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: ReplicaId = ReplicaId(1);
    const MESSAGE: Packet<()> =
        Packet::Message { from: ReplicaId(0), to: ONE, message: (), bytes: 100, connection: 0 };

    /// Returns cards on which a byte takes 10 ns to leave, and `ns_per_byte_in` to enter.
    fn cards(ns_per_byte_in: f64) -> Cards<()> {
        let regions = [1, 2, 3].map(|ms| vec![Duration::from_millis(ms); 3]);
        Cards::new(Machines::new(Some(Card { incoming: 1e9 / ns_per_byte_in, outgoing: 1e8 }), &regions))
    }

    #[test]
    fn an_idle_card_adds_time_only_if_it_is_slower_than_the_sender() {
        assert_eq!(
            [5.0, 10.0, 40.0].map(|ns| cards(ns).receive(9_000, ONE, &MESSAGE)),
            [9_000, 9_000, 12_000]
        );
    }

    #[test]
    fn simultaneous_packets_queue_and_are_counted_as_they_pass() {
        let mut cards = cards(10.0);
        assert_eq!([(); 2].map(|()| cards.receive(9_000, ONE, &MESSAGE)), [9_000, 10_000]);
        assert_eq!([9_000, 9_500, 20_000].map(|now| cards.carried(now)[1].incoming), [100, 150, 200]);
    }

    #[test]
    fn regions_have_equal_shares_and_each_asks_every_coordinator() {
        let machines = cards(10.0).machines;
        let region = |id| machines.client_delay(CommandId(id), ONE) / 1_000_000;
        assert_eq!([0, 1, 2].map(region), [1, 2, 3]);
        let pairs: std::collections::BTreeSet<_> = (0..27).map(|id| (region(id), id % 3)).collect();
        assert_eq!(pairs.len(), 9);
    }
}
