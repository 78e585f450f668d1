use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use protocol_core::*;
use protocol_tokio::{Library, Port};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

/// The most entries in one message.
const MAX_ENTRIES: usize = 256;

/// A term and a command. A new primary begins its term with an entry that has no command.
type Entry = (u64, Option<Command>);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind { Elect, Vote, Accept, Accepted, Refused }

/// A message, or a record of the log. It refers to the first `length` entries, the last of which has `last_term`.
#[derive(Clone)]
struct Packet { kind: Kind, term: u64, length: usize, last_term: u64, committed: usize, entries: Vec<Entry> }

// With serde, `postcard::to_io` and `postcard::from_bytes` do this.
impl Content for Packet {
    fn encode(&self, buffer: &mut Vec<u8>) {
        let numbers = [self.kind as u64, self.term, self.length as u64, self.last_term, self.committed as u64];
        numbers.into_iter().for_each(|number| buffer.put_u64(number));
        for (term, command) in &self.entries {
            buffer.put_u64(*term);
            buffer.put_u32(command.as_ref().map_or(0, |command| command.encoded_len() as u32));
            command.iter().for_each(|command| command.encode(buffer));
        }
    }
    fn decode(mut bytes: Bytes) -> Result<Self, WireError> {
        let damaged = || WireError::Malformed { what: "packet", reason: "it is damaged".into() };
        let mut number = || bytes.try_get_u64().map_err(|_| damaged());
        let kinds = [Kind::Elect, Kind::Vote, Kind::Accept, Kind::Accepted, Kind::Refused];
        let kind = *kinds.get(number()? as usize).ok_or_else(damaged)?;
        let term = number()?;
        let length = number()? as usize;
        let last_term = number()?;
        let committed = number()? as usize;
        let mut entries = Vec::new();
        while let Ok(term) = bytes.try_get_u64() {
            let size = bytes.try_get_u32().ok().filter(|&size| size as usize <= bytes.len()).ok_or_else(damaged)?;
            entries.push((term, (size > 0).then(|| Command::from_encoded(bytes.split_to(size as usize))).transpose()?));
        }
        Ok(Packet { kind, term, length, last_term, committed, entries })
    }
    fn variant(&self) -> Option<&'static str> {
        Some(["Elect", "Vote", "Accept", "Accepted", "Refused"][self.kind as usize])
    }
}

/// The storage and the transport that an adapter gives to a library whose methods are synchronous.
struct Io {
    port: Port<Node>,
    outbox: Vec<(ReplicaId, Packet)>,
    has_written: bool,
    /// Every flush that has not ended holds a clone.
    flushing: Arc<()>,
}

impl Io {
    /// A synchronous method can't await `Port::sync`. So it only writes, and `end_turn` holds the messages back.
    fn write(&mut self, record: impl FnOnce() -> Packet) {
        self.port.persist(|| Encoded::new(record()));
        self.has_written = true;
    }

    /// Sends the messages of this turn once all earlier records are durable.
    fn end_turn(&mut self) {
        let port = self.port.clone();
        let outbox = std::mem::take(&mut self.outbox);
        let must_wait = std::mem::take(&mut self.has_written) || !outbox.is_empty() && Arc::strong_count(&self.flushing) > 1;
        let flushing = self.flushing.clone();
        let send = move || {
            outbox.into_iter().for_each(|(to, packet)| port.send(to, Encoded::new(packet)));
            drop(flushing);
        };
        if must_wait { self.port.on_sync(send) } else { send() }
    }
}

enum Event { Commands(Vec<Command>), Message(ReplicaId, Packet) }

/// The task that stands in for your library. It elects a primary and copies its log, by the rules of Raft.
struct Member {
    id: ReplicaId,
    timing: Timing,
    io: Io,
    term: u64,
    has_voted: bool,
    log: Vec<Entry>,
    committed: usize,
    primary: Option<ReplicaId>,
    /// The replicas that have voted for this one in this term, if it is a candidate.
    voters: Vec<ReplicaId>,
    /// For each replica, the number of entries that a primary has sent to it, and the number that it has accepted.
    progress: Vec<(usize, usize)>,
    deadline: Instant,
}

impl Member {
    async fn run(mut self, mut queue: mpsc::UnboundedReceiver<Event>) {
        let mut events = Vec::new();
        self.restart_timer();
        // A crash closes the queue.
        while timeout_at(self.deadline, queue.recv_many(&mut events, 1024)).await != Ok(0) {
            for event in events.drain(..) {
                match event {
                    Event::Commands(commands) => self.propose(commands),
                    Event::Message(from, packet) => self.receive(from, packet),
                }
            }
            if Instant::now() >= self.deadline {
                self.on_timeout();
            }
            self.io.end_turn();
        }
    }

    fn propose(&mut self, commands: Vec<Command>) {
        if self.primary != Some(self.id) {
            return commands.iter().for_each(|command| self.io.port.reject(command.id(), self.primary));
        }
        self.io.port.proposed(commands.len() as u64);
        self.append(self.log.len(), commands.into_iter().map(|command| (self.term, Some(command))).collect());
        self.peers().for_each(|peer| self.send_entries(peer));
    }

    fn on_timeout(&mut self) {
        if self.primary == Some(self.id) {
            self.peers().for_each(|peer| self.send_entries(peer));
        } else {
            self.enter(self.term + 1, true);
            self.voters.push(self.id);
            self.peers().for_each(|peer| self.send(peer, Kind::Elect, self.log.len()));
        }
        self.restart_timer();
    }

    fn receive(&mut self, from: ReplicaId, packet: Packet) {
        if packet.term > self.term {
            self.enter(packet.term, false);
        }
        let is_primary = self.primary == Some(self.id);
        let length = self.log.len();
        match packet.kind {
            Kind::Accept if packet.term < self.term => self.send(from, Kind::Refused, length),
            _ if packet.term < self.term => {}
            Kind::Elect if !self.has_voted && (packet.last_term, packet.length) >= (self.term_at(length), length) => {
                self.enter(self.term, true);
                self.restart_timer();
                self.send(from, Kind::Vote, 0);
            }
            Kind::Vote if !self.voters.is_empty() && !self.voters.contains(&from) => {
                self.voters.push(from);
                if self.voters.len() > self.progress.len() / 2 {
                    self.follow(self.id);
                    self.progress.fill((length, 0));
                    self.append(length, vec![(self.term, None)]);
                    self.on_timeout();
                }
            }
            Kind::Accept => self.accept(from, packet),
            Kind::Accepted if is_primary => self.count_acceptance(from, packet.length),
            Kind::Refused if is_primary && packet.length < self.progress[from.index()].0 => {
                self.progress[from.index()].0 = packet.length.max(self.progress[from.index()].1);
                self.send_entries(from);
            }
            _ => {}
        }
    }

    fn accept(&mut self, from: ReplicaId, Packet { length, last_term, committed, mut entries, .. }: Packet) {
        self.follow(from);
        if length > self.log.len() || self.term_at(length) != last_term {
            return self.send(from, Kind::Refused, if length > self.log.len() { self.log.len() } else { self.committed });
        }
        let end = length + entries.len();
        let known = entries.iter().zip(&self.log[length..]).take_while(|(new, old)| new.0 == old.0).count();
        if known < entries.len() {
            self.append(length + known, entries.split_off(known));
        }
        self.commit(committed.min(end));
        self.send(from, Kind::Accepted, end);
    }

    fn count_acceptance(&mut self, from: ReplicaId, length: usize) {
        let (sent, accepted) = self.progress[from.index()];
        self.progress[from.index()].1 = accepted.max(length);
        // The primary saved these entries before it sent them, so half of the others complete a majority.
        let mut lengths: Vec<_> = self.peers().map(|peer| self.progress[peer.index()].1).collect();
        lengths.sort_unstable();
        let length = lengths[lengths.len() - self.progress.len() / 2];
        if self.term_at(length) == self.term {
            self.commit(length);
        }
        if sent < self.log.len() {
            self.send_entries(from);
        }
    }

    fn commit(&mut self, length: usize) {
        for slot in self.committed..length {
            self.log[slot].1.iter().for_each(|command| self.io.port.deliver(Slot(slot as u64), command.clone()));
        }
        self.committed = self.committed.max(length);
    }

    /// Saves the term and whether this replica has voted in it. A primary gives up its clients' commands.
    fn enter(&mut self, term: u64, has_voted: bool) {
        if term > self.term {
            self.primary = None;
            self.voters = Vec::new();
            self.io.port.new_view(View(term), None);
        }
        self.term = term;
        self.has_voted = has_voted;
        let record = self.packet(if has_voted { Kind::Vote } else { Kind::Elect }, 0);
        self.io.write(|| record);
    }

    fn follow(&mut self, primary: ReplicaId) {
        if self.primary.replace(primary).is_none() {
            self.voters.clear();
            self.io.port.new_view(View(self.term), Some(primary));
        }
        self.restart_timer();
    }

    /// Replaces the entries after the first `length`.
    fn append(&mut self, length: usize, entries: Vec<Entry>) {
        let record = self.packet(Kind::Accept, length);
        self.io.write(|| Packet { entries: entries.clone(), ..record });
        self.log.truncate(length);
        self.log.extend(entries);
    }

    /// Applies a record that was written before a crash. Committed entries are delivered again.
    fn recover(&mut self, record: Packet) {
        if record.kind == Kind::Accept {
            self.log.truncate(record.length);
            self.log.extend(record.entries);
        } else {
            self.term = record.term;
            self.has_voted = record.kind == Kind::Vote;
        }
    }

    fn send_entries(&mut self, to: ReplicaId) {
        let sent = self.progress[to.index()].0;
        let entries: Vec<_> = self.log[sent..].iter().take(MAX_ENTRIES).cloned().collect();
        self.progress[to.index()].0 += entries.len();
        self.io.outbox.push((to, Packet { entries, ..self.packet(Kind::Accept, sent) }));
    }

    fn send(&mut self, to: ReplicaId, kind: Kind, length: usize) {
        self.io.outbox.push((to, self.packet(kind, length)));
    }

    fn packet(&self, kind: Kind, length: usize) -> Packet {
        Packet { kind, term: self.term, length, last_term: self.term_at(length), committed: self.committed, entries: Vec::new() }
    }

    fn term_at(&self, length: usize) -> u64 {
        self.log[..length].last().map_or(0, |entry| entry.0)
    }

    fn peers(&self) -> impl Iterator<Item = ReplicaId> + use<> {
        let id = self.id;
        ReplicaId::all(self.progress.len()).filter(move |&peer| peer != id)
    }

    fn restart_timer(&mut self) {
        let Timing { heartbeat, election_min, election_max } = self.timing;
        // In virtual time, the host derives such random numbers from the seed.
        let share = (RandomState::new().hash_one(self.id) % 1000) as f64 / 1000.0;
        let election = election_min + (election_max - election_min).mul_f64(share);
        self.deadline = Instant::now() + if self.primary == Some(self.id) { heartbeat } else { election };
    }
}

/// One replica. A crash drops it, which closes the queue and so ends the task.
struct Node(mpsc::UnboundedSender<Event>);

impl Node {
    async fn start(timing: Timing, port: Port<Node>, boot: Boot<Encoded<Packet>>) -> Result<Node, LaunchError> {
        let mut member = Member {
            id: boot.id,
            timing,
            io: Io { port, outbox: Vec::new(), has_written: false, flushing: Arc::new(()) },
            term: 0,
            has_voted: false,
            log: Vec::new(),
            committed: 0,
            primary: None,
            voters: Vec::new(),
            progress: vec![(0, 0); boot.replicas],
            deadline: Instant::now(),
        };
        boot.records.into_iter().for_each(|record| member.recover(record.into_content()));
        let (sender, queue) = mpsc::unbounded_channel();
        tokio::spawn(member.run(queue));
        Ok(Node(sender))
    }
}

impl Library for Node {
    type Message = Encoded<Packet>;
    type Record = Encoded<Packet>;
    const FIFO: bool = true;
    // A library that awaits its answers uses `Port::call` and `Library::serve` instead.
    const MAKES_CALLS: bool = false;

    fn propose(&mut self, commands: Vec<Command>) {
        self.0.send(Event::Commands(commands)).ok();
    }

    fn receive(&mut self, from: ReplicaId, message: Encoded<Packet>) {
        self.0.send(Event::Message(from, message.into_content())).ok();
    }
}

struct PrimaryBackup;

impl Protocol for PrimaryBackup {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "the example of protocol-tokio",
            cluster_sizes: (2, 101),
            tolerates: |replicas, _| (replicas - 1) / 2,
            commit_means: "in the logs of a majority",
            quorums: |replicas, _| Ok(Quorums::from([("commit", replicas / 2 + 1), ("election", replicas / 2 + 1)])),
            floors: |replicas| Floors::without_cryptography(2.0 * (replicas - 1) as f64, 2.0),
            ..Descriptor::new("primary-backup", Family::Raft)
        }
    }
    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let descriptor = self.descriptor();
        let timing = spec.timing;
        protocol_tokio::replicas(&descriptor, &spec, DriverOptions::of(&descriptor), move |port, boot| Node::start(timing, port, boot))
    }
}
