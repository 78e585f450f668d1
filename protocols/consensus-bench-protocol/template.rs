use protocol_core::*;

use library::{Kind, Member, Packet};

/// This module stands in for your library. It elects a primary and copies its log, by the rules of Raft, and does no I/O.
mod library {
    use protocol_core::Command;

    /// The most entries in one message.
    const MAX_ENTRIES: usize = 256;

    /// A term and a command. A new primary begins its term with an entry that has no command.
    pub type Entry = (u64, Option<Command>);

    #[derive(Clone, Copy, Debug, PartialEq)]
    pub enum Kind { Elect, Vote, Append, Appended, Refused }

    /// A message, or a record of the log. It refers to the first `length` entries, the last of which has `last_term`.
    #[derive(Clone)]
    pub struct Packet { pub kind: Kind, pub term: u64, pub length: usize, pub last_term: u64, pub committed: usize, pub entries: Vec<Entry> }

    #[derive(Default)]
    pub struct Member {
        id: usize,
        pub term: u64,
        pub primary: Option<usize>,
        has_voted: bool,
        votes: usize,
        pub log: Vec<Entry>,
        pub committed: usize,
        /// For each member, the number of entries that a primary has sent to it, and the number that it has saved.
        progress: Vec<(usize, usize)>,
        election_ticks: std::ops::Range<u64>,
        ticks_left: u64,
        random: u64,
        /// The records that must be durable before any later message leaves.
        pub unsaved: Vec<Packet>,
        pub outbox: Vec<(usize, Packet)>,
    }

    impl Member {
        /// Creates a member from the records that it has saved before.
        pub fn new(id: usize, members: usize, election_ticks: std::ops::Range<u64>, seed: u64, saved: Vec<Packet>) -> Member {
            let mut member = Member { id, progress: vec![(0, 0); members], election_ticks, random: seed, ..Member::default() };
            for record in saved {
                member.restore(record);
            }
            member.wait_for_primary();
            member
        }

        pub fn is_primary(&self) -> bool {
            self.primary == Some(self.id)
        }

        /// Appends commands, which only the primary may do.
        pub fn propose(&mut self, commands: impl Iterator<Item = Option<Command>>) {
            let entries = commands.map(|command| (self.term, command)).collect();
            self.save(Packet { entries, ..self.packet(Kind::Append, self.log.len()) });
            self.peers().for_each(|peer| self.send_entries(peer));
        }

        pub fn tick(&mut self) {
            if self.is_primary() {
                return self.peers().for_each(|peer| self.send_entries(peer));
            }
            self.ticks_left -= 1;
            if self.ticks_left == 0 {
                self.save(Packet { term: self.term + 1, ..self.packet(Kind::Vote, 0) });
                self.votes = 1;
                self.peers().for_each(|peer| self.send(peer, Kind::Elect, self.log.len()));
                self.wait_for_primary();
            }
        }

        pub fn receive(&mut self, from: usize, packet: Packet) {
            if packet.term > self.term {
                self.save(Packet { term: packet.term, ..self.packet(Kind::Elect, 0) });
            }
            let length = self.log.len();
            match packet.kind {
                Kind::Append if packet.term < self.term => self.send(from, Kind::Refused, length),
                _ if packet.term < self.term => {}
                Kind::Elect if !self.has_voted && (packet.last_term, packet.length) >= (self.term_at(length), length) => {
                    self.save(self.packet(Kind::Vote, 0));
                    self.send(from, Kind::Vote, 0);
                    self.wait_for_primary();
                }
                Kind::Vote if self.votes > 0 && self.primary.is_none() => self.count_vote(),
                Kind::Append => self.append(from, packet),
                Kind::Appended if self.is_primary() => self.count_copy(from, packet.length),
                Kind::Refused if self.is_primary() && packet.length < self.progress[from].0 => {
                    self.progress[from].0 = packet.length;
                    self.send_entries(from);
                }
                _ => {}
            }
        }

        fn count_vote(&mut self) {
            self.votes += 1;
            if self.votes > self.progress.len() / 2 {
                self.primary = Some(self.id);
                self.progress.fill((self.log.len(), 0));
                self.propose([None].into_iter());
            }
        }

        fn append(&mut self, primary: usize, Packet { length, last_term, committed, mut entries, .. }: Packet) {
            self.primary = Some(primary);
            self.wait_for_primary();
            if length > self.log.len() || self.term_at(length) != last_term {
                return self.send(primary, Kind::Refused, if length > self.log.len() { self.log.len() } else { self.committed });
            }
            let end = length + entries.len();
            let known = entries.iter().zip(&self.log[length..]).take_while(|(new, old)| new.0 == old.0).count();
            if known < entries.len() {
                self.save(Packet { entries: entries.split_off(known), ..self.packet(Kind::Append, length + known) });
            }
            self.committed = self.committed.max(committed.min(end));
            self.send(primary, Kind::Appended, end);
        }

        fn count_copy(&mut self, from: usize, length: usize) {
            self.progress[from].1 = self.progress[from].1.max(length);
            // The primary saved these entries before it sent them, so it has a copy too.
            let copies = 1 + self.peers().filter(|&peer| self.progress[peer].1 >= length).count();
            if copies > self.progress.len() / 2 && self.term_at(length) == self.term {
                self.committed = self.committed.max(length);
            }
            if self.progress[from].0 < self.log.len() {
                self.send_entries(from);
            }
        }

        fn save(&mut self, record: Packet) {
            self.unsaved.push(record.clone());
            self.restore(record);
        }

        /// Applies a record: entries that replace those after the first `length`, or a term with or without a vote.
        fn restore(&mut self, record: Packet) {
            if record.kind == Kind::Append {
                self.log.truncate(record.length);
                return self.log.extend(record.entries);
            }
            if record.term > self.term {
                (self.term, self.primary, self.votes) = (record.term, None, 0);
            }
            self.has_voted = record.kind == Kind::Vote;
        }

        fn send_entries(&mut self, to: usize) {
            let sent = self.progress[to].0;
            let entries: Vec<_> = self.log[sent..].iter().take(MAX_ENTRIES).cloned().collect();
            self.progress[to].0 += entries.len();
            self.outbox.push((to, Packet { entries, ..self.packet(Kind::Append, sent) }));
        }

        fn send(&mut self, to: usize, kind: Kind, length: usize) {
            self.outbox.push((to, self.packet(kind, length)));
        }

        fn packet(&self, kind: Kind, length: usize) -> Packet {
            Packet { kind, term: self.term, length, last_term: self.term_at(length), committed: self.committed, entries: Vec::new() }
        }

        fn term_at(&self, length: usize) -> u64 {
            self.log[..length].last().map_or(0, |entry| entry.0)
        }

        fn peers(&self) -> impl Iterator<Item = usize> + use<> {
            let id = self.id;
            (0..self.progress.len()).filter(move |&peer| peer != id)
        }

        fn wait_for_primary(&mut self) {
            self.random = (self.random ^ self.id as u64).wrapping_mul(0x5851_F42D_4C95_7F2D).wrapping_add(1);
            self.ticks_left = self.election_ticks.start + (self.random >> 33) % (self.election_ticks.end - self.election_ticks.start);
        }
    }
}

// All that follows is the adapter. With serde, `postcard::to_io` and `postcard::from_bytes` encode and decode.
impl Content for Packet {
    fn encode(&self, buffer: &mut Vec<u8>) {
        let mut put = |number: u64| buffer.extend_from_slice(&number.to_be_bytes());
        [self.kind as u64, self.term, self.length as u64, self.last_term, self.committed as u64].into_iter().for_each(&mut put);
        for (term, command) in &self.entries {
            buffer.extend_from_slice(&term.to_be_bytes());
            buffer.extend_from_slice(&(command.as_ref().map_or(0, Command::encoded_len) as u64).to_be_bytes());
            command.iter().for_each(|command| command.encode(buffer));
        }
    }

    fn decode(mut bytes: bytes::Bytes) -> Result<Self, WireError> {
        let damaged = || WireError::Malformed { what: "packet", reason: "it is damaged".into() };
        let take = |bytes: &mut bytes::Bytes| bytes::Buf::try_get_u64(bytes).map_err(|_| damaged());
        let kinds = [Kind::Elect, Kind::Vote, Kind::Append, Kind::Appended, Kind::Refused];
        let kind = *kinds.get(take(&mut bytes)? as usize).ok_or_else(damaged)?;
        let [term, length, last_term, committed] = [(); 4].map(|()| take(&mut bytes));
        let mut entries = Vec::new();
        while !bytes.is_empty() {
            let term = take(&mut bytes)?;
            let command = match take(&mut bytes)? as usize {
                0 => None,
                size if size <= bytes.len() => Some(Command::from_encoded(bytes.split_to(size))?),
                _ => return Err(damaged()),
            };
            entries.push((term, command));
        }
        Ok(Packet { kind, term: term?, length: length? as usize, last_term: last_term?, committed: committed? as usize, entries })
    }

    // Heartbeats are counted apart from the cost of a commit, and stories leave them out.
    fn kind(&self) -> MessageKind {
        if self.kind == Kind::Append && self.entries.is_empty() { MessageKind::Heartbeat } else { MessageKind::Protocol }
    }

    fn variant(&self) -> Option<&'static str> {
        Some(["Elect", "Vote", "Append", "Appended", "Refused"][self.kind as usize])
    }

    fn describe(&self) -> Option<String> {
        Some(format!("{:?} of term {}: up to {}", self.kind, self.term, self.length + self.entries.len()))
    }
}

const TICK: TimerId = TimerId(0);

/// One replica. A crash drops it, and a restart makes a new one from the records that were durable.
struct Node {
    member: Member,
    syncs: Syncs,
    tick: std::time::Duration,
    /// Replicas that tick in step would become candidates together.
    first_tick: std::time::Duration,
    view: Option<(u64, Option<usize>)>,
    delivered: usize,
}

impl Node {
    fn new(spec: &ClusterSpec, boot: Boot<Encoded<Packet>>) -> Node {
        let tick = spec.timing.heartbeat;
        let [least, most] = [spec.timing.election_min, spec.timing.election_max].map(|time| time.div_duration_f64(tick).ceil() as u64);
        let first_tick = tick * (boot.id.0 + 1) / boot.replicas as u32;
        let saved = boot.records.into_iter().map(Encoded::into_content).collect();
        let member = Member::new(boot.id.index(), boot.replicas, least..most + 1, spec.seed, saved); // the library's
        // The application starts empty, so committed commands are delivered again.
        Node { member, syncs: Syncs::new(spec.durable), tick, first_tick, view: None, delivered: 0 }
    }

    fn primary(&self) -> Option<ReplicaId> {
        self.member.primary.map(|id| ReplicaId(id as u32))
    }
}

impl Replica for Node {
    type Message = Encoded<Packet>;
    type Record = Encoded<Packet>;
    // Links are connections. Without this line, they also reorder and duplicate messages.
    const FIFO: bool = true;

    fn step(&mut self, _now: Time, input: Input<Self::Message>, effects: &mut Effects<Self>) {
        match input {
            Input::Start => effects.set_timer(TICK, self.first_tick),
            Input::Timer(_) => {
                effects.set_timer(TICK, self.tick);
                self.member.tick(); // the library's
            }
            Input::Message { from, message } => self.member.receive(from.index(), message.into_content()), // the library's
            Input::Requests(commands) if self.member.is_primary() => {
                effects.proposed();
                self.member.propose(commands.into_iter().map(Some)); // the library's
            }
            Input::Requests(commands) => for command in commands {
                effects.reject(Rejection { command: command.id(), leader: self.primary() });
            },
            Input::Synced(token) => self.syncs.synced(token),
            // Messages are lost while a link is down. If your library does not send them again by itself, tell it here.
            Input::Link { .. } => {}
            Input::Tune { .. } | Input::Corrupt(_) => {}
        }
    }

    // After a round of steps, this carries out what the library wants done.
    fn flush(&mut self, _now: Time, effects: &mut Effects<Self>) {
        for record in self.member.unsaved.drain(..) {
            self.syncs.persist(effects, || Encoded::new(record));
        }
        // This line decides safety: a vote or an acknowledgement waits for the disk, with `send_after_sync`.
        // Replace it by `effects.send(…)`, and the schedules of `cargo test` show an acknowledged command that is lost.
        for (to, packet) in self.member.outbox.drain(..) {
            self.syncs.send(effects, ReplicaId(to as u32), Encoded::new(packet));
        }
        self.syncs.end_round(effects);
        for slot in self.delivered..self.member.committed {
            self.member.log[slot].1.iter().for_each(|command| effects.deliver(Slot(slot as u64), command.clone()));
        }
        self.delivered = self.member.committed;
        let view = Some((self.member.term, self.member.primary));
        if std::mem::replace(&mut self.view, view) != view {
            effects.new_view(View(self.member.term), self.primary());
        }
    }
}

struct PrimaryBackup;

impl Protocol for PrimaryBackup {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "the template of consensus-bench-protocol",
            cluster_sizes: (2, 101),
            tolerates: |replicas, _| (replicas - 1) / 2,
            commit_means: "in the logs of a majority",
            quorums: |replicas, _| Ok(Quorums::from([("commit", replicas / 2 + 1), ("election", replicas / 2 + 1)])),
            floors: |replicas| Floors::without_cryptography(2.0 * (replicas - 1) as f64, 2.0),
            ..Descriptor::new("primary-backup", Family::Raft)
        }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        Ok(Replicas::new(DriverOptions::of(&self.descriptor()), move |boot| Ok(Node::new(&spec, boot))))
    }
}
