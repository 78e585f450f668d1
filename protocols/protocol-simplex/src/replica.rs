//! One engine as a [`Replica`]: inputs go to its channels, its tasks run, and their calls become effects.

use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use commonware_cryptography::blake3::Digest;
use commonware_cryptography::certificate::Scheme;
use commonware_utils::channel::oneshot;
use protocol_core::{
    Boot, ClusterSpec, Input, Mempool, Misbehaviour, Replica, ReplicaId, Time, TimerId, View,
};

use crate::calls::{Call, CallSender};
use crate::chain::{Chain, ChainPosition};
use crate::engine::{self, Inboxes};
use crate::keys::Keyring;
use crate::messages::{LogRecord, Packet, SimplexEffects};
use crate::runtime::Runtime;
use crate::storage::Files;

/// The timer for the end of a sleep in the library, or of a leader's wait for commands.
const CLOCK_TIMER: TimerId = TimerId(0);
/// The timer for a fetch that gets no response.
const FETCH_TIMER: TimerId = TimerId(1);

pub(crate) struct Node {
    id: ReplicaId,
    replicas: usize,
    heartbeat: Duration,
    pub(crate) keys: Keyring,
    runtime: Runtime,
    files: Files,
    inboxes: Inboxes,
    calls: Receiver<Call>,
    chain: Chain,
    view: u64,
    /// The proposal that the engine waits for, and the time from which its block may be empty.
    proposing: Option<(ChainPosition, Time, oneshot::Sender<Digest>)>,
    /// The verifications that the engine waits for.
    verifying: Vec<(ChainPosition, Digest, oneshot::Sender<bool>)>,
    /// The replica from which blocks are fetched, as an offset from this replica's id.
    fetch_offset: usize,
    /// The block that is being fetched.
    fetching: Option<Digest>,
    /// The time to which [`CLOCK_TIMER`] is set.
    due: Option<Time>,
}

impl Node {
    pub(crate) fn new(boot: Boot<LogRecord>, spec: &ClusterSpec, keys: Keyring) -> Self {
        let files = Files::default();
        let runtime = Runtime::new(boot.now(), spec.seed ^ (u64::from(boot.id.0) << 32), files.clone());
        let mut chain = Chain::new(keys.mempool(), spec.settings.get(&Mempool::LARGEST_BATCH) as usize);
        for record in boot.records {
            match record {
                LogRecord::File(path, edit) => files.apply(&path, &edit),
                LogRecord::Block(block) => _ = chain.store_block(block, &mut SimplexEffects::default()),
            }
        }
        let (caller, calls) = channel();
        Node {
            id: boot.id,
            replicas: boot.replicas,
            heartbeat: spec.timing.heartbeat,
            inboxes: engine::start(runtime.context.clone(), boot.id, &keys, &CallSender(caller), spec.timing),
            keys,
            runtime,
            files,
            calls,
            chain,
            view: 0,
            proposing: None,
            verifying: Vec::new(),
            fetch_offset: 1,
            fetching: None,
            due: None,
        }
    }

    fn receive(&mut self, from: ReplicaId, packet: Packet, effects: &mut SimplexEffects) {
        match packet {
            Packet::Library(channel, bytes) => {
                let sent = self.inboxes[channel as usize]
                    .send((self.keys.participants()[from.index()].clone(), bytes.into()));
                assert!(sent.is_ok(), "the engine of replica {} has stopped", self.id);
            }
            Packet::Block(block) => _ = self.chain.store_block(block, effects),
            Packet::Fetch { digest, above } => {
                if let Some(answer) = self.chain.answer_fetch(Digest(digest), above) {
                    effects.send(from, answer);
                }
            }
            Packet::Fetched(blocks) => {
                blocks.into_iter().for_each(|block| _ = self.chain.store_block(block, effects));
            }
        }
    }

    fn handle_call(&mut self, now: Time, call: Call, effects: &mut SimplexEffects) {
        match call {
            Call::Send(to, packet) => {
                to.iter()
                    .filter_map(|key| self.keys.id_of(key))
                    .for_each(|to| effects.send(to, packet.clone()));
            }
            Call::Propose(position, answer) => {
                self.proposing = Some((position, now + self.heartbeat, answer))
            }
            Call::Verify(position, digest, answer) => self.verifying.push((position, digest, answer)),
            Call::Relay(digest) => {
                if let Some(block) = self.chain.encoded(digest) {
                    effects.broadcast(self.id, self.replicas, &Packet::Block(block));
                }
            }
            Call::ViewEnded(view) => self.enter_view(view + 1, effects),
            Call::Finalized(view, digest) => {
                self.chain.finalize(view, digest);
                self.enter_view(view + 1, effects);
            }
            Call::Accuse(key) => {
                if let Some(replica) = self.keys.id_of(&key) {
                    effects.misbehaviour(Misbehaviour {
                        replica,
                        what: "an invalid or conflicting message".into(),
                    });
                }
            }
        }
    }

    fn enter_view(&mut self, view: u64, effects: &mut SimplexEffects) {
        if view > self.view {
            self.view = view;
            effects.new_view(View(view), Some(ReplicaId((view % self.replicas as u64) as u32)));
        }
    }

    /// Answers the engine's pending proposal and verifications where possible. Returns whether any was answered.
    fn answer_pending(&mut self, now: Time, effects: &mut SimplexEffects) -> bool {
        let mut answered = false;
        if let Some((position, idle, answer)) =
            self.proposing.take().filter(|(.., answer)| !answer.is_closed())
        {
            match self.chain.propose(position, now >= idle, effects) {
                Some(digest) => answered |= answer.send(digest).is_ok(),
                None => self.proposing = Some((position, idle, answer)),
            }
        }
        for (position, digest, answer) in std::mem::take(&mut self.verifying) {
            match self.chain.verify_block(position, digest) {
                Some(verdict) => answered |= answer.send(verdict).is_ok(),
                None if answer.is_closed() => {}
                None => self.verifying.push((position, digest, answer)),
            }
        }
        answered
    }

    fn execute(&mut self, effects: &mut SimplexEffects) {
        if self.fetching.is_some_and(|digest| self.chain.encoded(digest).is_none()) {
            return;
        }
        self.fetching = None;
        if let Some(request @ Packet::Fetch { digest, .. }) = self.chain.execute(effects) {
            self.fetching = Some(Digest(digest));
            effects.send(ReplicaId(((self.id.index() + self.fetch_offset) % self.replicas) as u32), request);
            effects.set_timer(FETCH_TIMER, self.heartbeat);
        }
    }
}

impl Replica for Node {
    type Message = Packet;
    type Record = LogRecord;

    fn step(&mut self, _: Time, input: Input<Packet>, effects: &mut SimplexEffects) {
        match input {
            Input::Start => self.enter_view(1, effects),
            Input::Message { from, message } => self.receive(from, message, effects),
            Input::Requests(commands) => self.chain.mempool.take_in(commands, effects),
            Input::Synced(token) => self.files.synced(token),
            Input::Timer(CLOCK_TIMER) => self.due = None,
            Input::Timer(_) if self.fetching.take().is_some() => {
                self.fetch_offset = self.fetch_offset % (self.replicas - 1) + 1
            }
            Input::Timer(_) | Input::Link { .. } | Input::Corrupt(_) | Input::Tune { .. } => {}
        }
    }

    fn flush(&mut self, now: Time, effects: &mut SimplexEffects) {
        loop {
            self.runtime.run(now);
            while let Ok(call) = self.calls.try_recv() {
                self.handle_call(now, call, effects);
            }
            if !self.answer_pending(now, effects) {
                break;
            }
        }
        self.execute(effects);
        self.files.flush_to_driver(effects);
        self.keys.report_counts(effects);
        let next = self
            .runtime
            .next_wake_time()
            .into_iter()
            .chain(self.proposing.as_ref().map(|&(_, idle, _)| idle))
            .min();
        if let Some(next) = next.filter(|&next| self.due.is_none_or(|due| next < due)) {
            self.due = Some(next);
            effects.set_timer(CLOCK_TIMER, Duration::from_nanos(next.0.saturating_sub(now.0)));
        }
    }
}
