//! A replica, which stores the registers and coordinates the commands that clients send it.
//!
//! References: "ABD" is H. Attiya, A. Bar-Noy, D. Dolev, *Sharing Memory Robustly in Message-Passing
//! Systems*, 1995; "LS" is N. Lynch, A. Shvartsman, *Robust Emulation of Shared Memory Using Dynamic
//! Quorum-Acknowledged Broadcasts*, 1997; "Dynamo" is G. DeCandia et al., *Dynamo: Amazon's Highly
//! Available Key-value Store*, 2007.

use std::collections::{BTreeMap, VecDeque};

use protocol_core::{
    Boot, Command, CommandId, Effects, Input, Operation, Rejection, Replica, ReplicaId, Slot, StorageSpec,
    SyncToken, Time, TimerId, Timing, Wire,
};

use crate::messages::{Found, Query, Record, RegisterMessage, Stored};
use crate::setup::RegisterSetup;
use crate::store::Store;
use crate::tag::Tag;
use crate::trip::{Completion, RoundTrip};

const RETRY: TimerId = TimerId(0);
/// The longest retry interval, in heartbeats. The interval starts at one heartbeat and doubles with each retry.
const MAX_RETRY_HEARTBEATS: u32 = 8;

/// The latest answers from another replica.
#[derive(Clone, Copy, Debug, Default)]
struct Peer {
    /// The time of the peer's last answer.
    at: Time,
    /// The latest trip that the peer answered.
    trip: u64,
}

/// One replica.
#[derive(Debug)]
pub struct RegisterReplica {
    me: ReplicaId,
    replicas: usize,
    setup: RegisterSetup,
    incarnation: u32,
    store: Store,
    /// The commands that arrive before the incarnation number is durable. `None` once it is.
    early: Option<Vec<Command>>,
    trips: BTreeMap<u64, RoundTrip>,
    peers: Vec<Peer>,
    last_trip: u32,
    retry_is_set: bool,
    /// Whether this round wrote records that need a sync.
    dirty: bool,
    asked: SyncToken,
    durable: SyncToken,
    /// The replica's answers to itself that wait for a sync.
    own: VecDeque<(SyncToken, u64, Vec<Found>)>,
    log_bytes: usize,
    compaction_bytes: usize,
}

impl RegisterReplica {
    /// Creates a replica and recovers its state from the records in `boot`.
    pub fn new(boot: Boot<Record>, setup: RegisterSetup) -> Self {
        let mut store = Store::default();
        let mut incarnation = 0;
        for record in boot.records {
            match record {
                Record::Incarnation(number) => incarnation = number,
                Record::Stored(stored) => drop(store.put(stored, SyncToken(0))),
            }
        }
        RegisterReplica {
            me: boot.id,
            replicas: boot.replicas,
            compaction_bytes: StorageSpec::compaction_bytes(&setup.settings),
            setup,
            incarnation: incarnation + 1,
            store,
            early: None,
            trips: BTreeMap::new(),
            peers: vec![Peer::default(); boot.replicas],
            last_trip: 0,
            retry_is_set: false,
            dirty: false,
            asked: SyncToken(0),
            durable: SyncToken(0),
            own: VecDeque::new(),
            log_bytes: 0,
        }
    }

    /// Starts a new incarnation. Its number must be durable before it is sent in a tag or a trip id.
    fn start(&mut self, effects: &mut Effects<Self>) {
        for (tag, value) in self.store.values() {
            effects.deliver(Slot(tag.counter), value.clone());
        }
        if self.setup.durable {
            self.persist(Record::Incarnation(self.incarnation), effects);
            self.early = Some(Vec::new());
        }
    }

    /// Starts a batch, with one request to each replica for all its commands.
    fn begin(&mut self, now: Time, commands: Vec<Command>, effects: &mut Effects<Self>) {
        if let Some(early) = &mut self.early {
            return early.extend(commands);
        }
        let mut reads = Vec::new();
        let mut writes = Vec::new();
        let mut wanted: BTreeMap<u64, bool> = BTreeMap::new();
        for command in commands {
            match Operation::on_register(command.id(), &self.setup.settings) {
                Operation::Read { key } => {
                    wanted.insert(key, true);
                    reads.push((command.id(), key));
                }
                Operation::Write { key } => {
                    if self.setup.rules.writes_query {
                        wanted.entry(key).or_insert(false);
                    }
                    writes.push((command, key));
                }
                Operation::Append => effects.reject(Rejection { command: command.id(), leader: None }),
            }
        }
        if reads.is_empty() && writes.is_empty() {
            return;
        }
        effects.proposed();
        let places: BTreeMap<u64, usize> = wanted.keys().copied().zip(0..).collect();
        let place = |key: u64| places.get(&key).copied().unwrap_or(0);
        let queries = wanted.into_iter().map(|(key, value)| Query { key, value }).collect();
        let mut stores = Vec::new();
        let mut completions = Vec::new();
        if !self.setup.rules.writes_query {
            // Dynamo section 6, reconciliation by timestamps: the last writer wins. They are logical (Lamport 1978).
            for (command, key) in writes.drain(..) {
                let counter = self.store.highest_counter() + 1;
                self.write(key, counter, command, &mut stores, &mut completions, effects);
            }
        }
        let mut trip = self.new_trip(now, queries, stores);
        trip.reads = reads.into_iter().map(|(id, key)| (id, place(key))).collect();
        trip.writes = writes.into_iter().map(|(command, key)| (command, place(key))).collect();
        trip.completions = completions;
        self.ask(now, trip, effects);
    }

    /// Assigns a tag to a write. The write is stored locally at once, so that the register's next tag is higher.
    fn write(
        &mut self,
        key: u64,
        counter: u64,
        command: Command,
        stores: &mut Vec<Stored>,
        completions: &mut Vec<Completion>,
        effects: &mut Effects<Self>,
    ) {
        let tag = Tag { counter, writer: self.me.0, incarnation: self.incarnation };
        let stored = Stored { key, tag, value: command.clone() };
        self.put(stored.clone(), effects);
        stores.push(stored);
        // The coordinator delivers the write only when it completes, because a delivery answers the client.
        completions.push(Completion::Write { slot: Slot(counter), command });
    }

    /// Creates a trip with a unique id. The id includes the incarnation, because a request sent before a crash may be
    /// answered after it.
    fn new_trip(&mut self, now: Time, queries: Vec<Query>, stores: Vec<Stored>) -> RoundTrip {
        self.last_trip += 1;
        let trip = u64::from(self.incarnation) << 32 | u64::from(self.last_trip);
        let ask = RegisterMessage::Ask { trip, queries, stores };
        RoundTrip::new(ask, self.replicas, now, self.setup.timing.heartbeat)
    }

    fn ask(&mut self, now: Time, trip: RoundTrip, effects: &mut Effects<Self>) {
        let RegisterMessage::Ask { trip: name, queries, stores } = trip.ask.clone() else { return };
        effects.broadcast(self.me, self.replicas, &trip.ask);
        self.trips.insert(name, trip);
        if !self.retry_is_set {
            self.retry_is_set = true;
            effects.set_timer(RETRY, self.setup.timing.heartbeat);
        }
        let (found, token) = self.serve(&queries, stores, effects);
        if token > self.durable {
            self.own.push_back((token, name, found));
        } else {
            self.on_answer(now, self.me, name, found, effects);
        }
    }

    /// Serves a request of either phase (ABD, LS): stores the newer values and looks up the queried registers. The
    /// answer must wait for the returned sync. This also covers values that other coordinators stored, because a read
    /// counts equal answers towards a write quorum.
    fn serve(
        &mut self,
        queries: &[Query],
        stores: Vec<Stored>,
        effects: &mut Effects<Self>,
    ) -> (Vec<Found>, SyncToken) {
        let asked_for = queries.iter().map(|query| query.key);
        let keys: Vec<u64> = asked_for.chain(stores.iter().map(|stored| stored.key)).collect();
        self.store_newer(stores, effects);
        let found = queries.iter().map(|query| self.store.find(query)).collect();
        let token = keys.into_iter().map(|key| self.store.sync_token(key)).max();
        (found, token.unwrap_or(SyncToken(0)))
    }

    /// Stores and delivers those values that are newer than the local ones.
    fn store_newer(&mut self, stores: Vec<Stored>, effects: &mut Effects<Self>) {
        for stored in stores {
            if self.put(stored.clone(), effects) {
                effects.deliver(Slot(stored.tag.counter), stored.value);
            }
        }
    }

    fn put(&mut self, stored: Stored, effects: &mut Effects<Self>) -> bool {
        // The token of the sync that this round will request.
        let token = if self.setup.durable { SyncToken(self.asked.0 + 1) } else { SyncToken(0) };
        let is_newer = self.store.put(stored.clone(), token);
        if is_newer && self.setup.durable {
            self.persist(Record::Stored(stored), effects);
        }
        is_newer
    }

    fn persist(&mut self, record: Record, effects: &mut Effects<Self>) {
        self.log_bytes += record.encoded_len();
        self.dirty = true;
        effects.persist(record);
    }

    fn receive(&mut self, now: Time, from: ReplicaId, message: RegisterMessage, effects: &mut Effects<Self>) {
        match message {
            RegisterMessage::Ask { trip, queries, stores } => {
                let (found, token) = self.serve(&queries, stores, effects);
                let answer = RegisterMessage::Answer { trip, found };
                if token > self.durable {
                    effects.send_after_sync(token, from, answer);
                } else {
                    effects.send(from, answer);
                }
            }
            RegisterMessage::Answer { trip, found } => self.on_answer(now, from, trip, found, effects),
            RegisterMessage::Repair { stores } => self.store_newer(stores, effects),
        }
    }

    fn on_answer(
        &mut self,
        now: Time,
        from: ReplicaId,
        name: u64,
        found: Vec<Found>,
        effects: &mut Effects<Self>,
    ) {
        let rules = self.setup.rules;
        let peer = &mut self.peers[from.index()];
        *peer = Peer { at: now, trip: peer.trip.max(name) };
        let Some(mut trip) = self.trips.remove(&name) else { return };
        if trip.answer(from, found, rules.read_repair) {
            if !trip.queried && trip.answers >= rules.read_quorum {
                trip.queried = true;
                self.on_read_quorum(now, &mut trip, effects);
            }
            if !trip.stored && trip.answers >= rules.write_quorum {
                trip.stored = true;
                trip.completions.drain(..).for_each(|completion| finish(completion, effects));
            }
            if trip.queried {
                self.repair(&mut trip, effects);
            }
        }
        // Later answers may reveal replicas that need repair.
        let all_repaired = !rules.read_repair || trip.newest.is_empty() || trip.answers == self.replicas;
        if !(trip.queried && trip.stored && all_repaired) {
            self.trips.insert(name, trip);
        }
    }

    /// Continues a trip once a read quorum has answered.
    fn on_read_quorum(&mut self, now: Time, trip: &mut RoundTrip, effects: &mut Effects<Self>) {
        let rules = self.setup.rules;
        let RegisterMessage::Ask { queries, .. } = &trip.ask else { return };
        let mut back: BTreeMap<usize, Stored> = BTreeMap::new();
        let mut completions = Vec::new();
        for (command, place) in trip.reads.drain(..) {
            let newest = &trip.newest[place];
            let slot = Slot(newest.tag().counter);
            let value = newest.found.as_ref().and_then(|found| found.value.as_ref());
            let output = value.map_or(0, |value| value.id().0 + 1);
            let read = Completion::Read { command, slot, output };
            match value {
                // The reader's write-back (ABD), or a read's propagation phase (LS), ensures that no later read sees an
                // older value. It is skipped if a write quorum already has the value, or if the register was never
                // written.
                Some(value)
                    if rules.writes_back
                        && !(rules.one_round_reads && newest.holders >= rules.write_quorum) =>
                {
                    let key = queries[place].key;
                    back.insert(place, Stored { key, tag: newest.tag(), value: value.clone() });
                    completions.push(read);
                }
                _ => finish(read, effects),
            }
        }
        let mut stores: Vec<Stored> = back.into_values().collect();
        // A write moves from the query phase to the propagation phase (LS), with a tag higher than any in the quorum.
        let writes: Vec<(Command, u64, u64)> = trip
            .writes
            .drain(..)
            .map(|(command, place)| (command, queries[place].key, trip.newest[place].tag().counter))
            .collect();
        for (command, key, newest) in writes {
            let counter = newest.max(self.store.tag(key).counter) + 1;
            self.write(key, counter, command, &mut stores, &mut completions, effects);
        }
        if !stores.is_empty() {
            let mut second = self.new_trip(now, Vec::new(), stores);
            second.completions = completions;
            self.ask(now, second, effects);
        }
    }

    /// Sends the newest value to replicas that answered with a stale one (read repair, Dynamo section 5).
    fn repair(&mut self, trip: &mut RoundTrip, effects: &mut Effects<Self>) {
        let RegisterMessage::Ask { queries, .. } = &trip.ask else { return };
        for (replica, tags) in trip.tags.drain(..) {
            let mut stores = Vec::new();
            for ((query, newest), tag) in queries.iter().zip(&trip.newest).zip(tags) {
                let value = newest.found.as_ref().and_then(|found| found.value.clone());
                if let (Some(value), true) = (value, tag < newest.tag()) {
                    stores.push(Stored { key: query.key, tag: newest.tag(), value });
                }
            }
            match stores.is_empty() {
                true => {}
                false if replica == self.me => self.store_newer(stores, effects),
                false => effects.send(replica, RegisterMessage::Repair { stores }),
            }
        }
    }

    /// Resends requests whose answer seems lost: the peer has answered a later request, or none for a while. A peer
    /// that is only slow still answers earlier requests, and must not get more load. If no quorum answers any more,
    /// this replica may be cut off, and it rejects the commands that the client can safely retry.
    ///
    /// A peer that has long been silent gets only young requests again, and the newest. An answer releases the others.
    fn retry(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Timing { heartbeat, election_min, .. } = self.setup.timing;
        let me = self.me;
        let peers = &self.peers;
        let others = || ReplicaId::all(self.replicas).filter(|&peer| peer != me);
        let answering = others().filter(|peer| now < peers[peer.index()].at + election_min).count();
        let is_cut_off = 1 + answering < self.setup.rules.read_quorum;
        self.trips.retain(|_, trip| {
            if is_cut_off && now >= trip.begun + election_min {
                let reject = |command: CommandId| effects.reject(Rejection { command, leader: None });
                trip.take_retryable().into_iter().for_each(reject);
            }
            !trip.is_over()
        });
        for peer in others() {
            let Peer { at, trip: latest } = peers[peer.index()];
            let is_overdue =
                |trip: &RoundTrip| now >= at.max(trip.begun) + heartbeat * 2 * MAX_RETRY_HEARTBEATS;
            let unanswered = self.trips.iter().filter(|(_, trip)| !trip.has_answered(peer));
            let newest = unanswered.clone().next_back().map(|(&name, _)| name);
            for (&name, trip) in unanswered.filter(|(_, trip)| now >= trip.retry_at) {
                let seems_lost = latest > name || now >= at + heartbeat;
                if seems_lost && (Some(name) == newest || !is_overdue(trip)) {
                    effects.send(peer, trip.ask.clone());
                }
            }
        }
        for trip in self.trips.values_mut().filter(|trip| now >= trip.retry_at) {
            trip.retry_interval = (trip.retry_interval * 2).min(heartbeat * MAX_RETRY_HEARTBEATS);
            trip.retry_at = now + trip.retry_interval;
        }
        self.retry_is_set = !self.trips.is_empty();
        if self.retry_is_set {
            effects.set_timer(RETRY, heartbeat);
        }
    }

    /// Resends unanswered requests to a peer whose link is back up, without waiting for the timer.
    fn ask_again(&mut self, peer: ReplicaId, effects: &mut Effects<Self>) {
        for trip in self.trips.values().filter(|trip| !trip.has_answered(peer)) {
            effects.send(peer, trip.ask.clone());
        }
    }

    fn synced(&mut self, now: Time, token: SyncToken, effects: &mut Effects<Self>) {
        self.durable = self.durable.max(token);
        while self.own.front().is_some_and(|&(waits_for, ..)| waits_for <= token) {
            if let Some((_, name, found)) = self.own.pop_front() {
                self.on_answer(now, self.me, name, found, effects);
            }
        }
        // The first sync makes the incarnation number durable.
        if let Some(early) = self.early.take().filter(|early| !early.is_empty()) {
            self.begin(now, early, effects);
        }
    }
}

fn finish(completion: Completion, effects: &mut Effects<RegisterReplica>) {
    match completion {
        Completion::Read { command, slot, output } => effects.reply(command, slot, output),
        Completion::Write { slot, command } => effects.deliver(slot, command),
    }
}

impl Replica for RegisterReplica {
    type Message = RegisterMessage;
    type Record = Record;

    fn step(&mut self, now: Time, input: Input<RegisterMessage>, effects: &mut Effects<Self>) {
        match input {
            Input::Start => self.start(effects),
            Input::Requests(commands) => self.begin(now, commands, effects),
            Input::Message { from, message } => self.receive(now, from, message, effects),
            Input::Timer(_) => self.retry(now, effects),
            Input::Link { peer, up: true } => self.ask_again(peer, effects),
            // The driver handles all tunables that change at run time.
            Input::Tune { .. } | Input::Link { up: false, .. } | Input::Corrupt(_) => {}
            Input::Synced(token) => self.synced(now, token, effects),
        }
    }

    fn flush(&mut self, _now: Time, effects: &mut Effects<Self>) {
        if !std::mem::take(&mut self.dirty) {
            return;
        }
        if self.log_bytes >= self.compaction_bytes {
            let mut records = vec![Record::Incarnation(self.incarnation)];
            records.extend(self.store.records());
            self.log_bytes = 0;
            effects.checkpoint(records);
        }
        self.asked = SyncToken(self.asked.0 + 1);
        effects.sync(self.asked);
    }
}
