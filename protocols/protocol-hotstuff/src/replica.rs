//! One replica of the library as a [`Replica`]: inputs go to the library's threads, and their outputs become effects.

use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::task::Waker;

use hotstuff_rs::block_tree::pluggables::KVGet;
use hotstuff_rs::hotstuff::types::PhaseCertificate;
use hotstuff_rs::pacemaker::messages::ProgressCertificate;
use hotstuff_rs::replica::{Replica as Threads, ReplicaSpec};
use protocol_core::{
    Boot, ClusterSpec, Effects, Encoded, Input, Mempool, Replica, ReplicaId, SyncToken, Time, View, Wire,
};

use crate::app::{BlockApp, PendingCommands};
use crate::keys::Keys;
use crate::messages::{Packet, Writes};
use crate::network::LinkNetwork;
use crate::outbox::{Outbox, Output};
use crate::setup::configuration;
use crate::store::Store;

/// The store key of [`Node::advance`]. The library's keys begin with small numbers, so there is no conflict.
const ADVANCE_VIEW_KEY: &[u8] = b"advance";

pub(crate) struct Node {
    id: ReplicaId,
    replicas: usize,
    threads: Option<Threads<Store>>,
    store: Store,
    links: LinkNetwork,
    commands: Arc<PendingCommands>,
    outbox: Outbox,
    outputs: Receiver<Output>,
    /// The certificate that ended the last view. It is resent on every new connection, because the library sends it
    /// only once, and replicas in different views would wait for each other forever.
    advance: Encoded<Packet>,
    view: u64,
    synced: SyncToken,
    has_written: bool,
}

impl Node {
    pub(crate) fn new(boot: Boot<Encoded<Writes>>, spec: &ClusterSpec, keys: &Keys) -> Self {
        let (outbox, outputs) = Outbox::new();
        let store = Store::open(boot.records, &keys.public_keys(), outbox.clone());
        let links = LinkNetwork::new(boot.id, keys.public_keys(), outbox.clone(), spec.timing.election_min);
        let commands = Arc::new(PendingCommands::new(store.clone(), keys.mempool()));
        let app = BlockApp {
            commands: commands.clone(),
            outbox: outbox.clone(),
            largest_batch: spec.settings.get(&Mempool::LARGEST_BATCH) as usize,
            idle: spec.timing.heartbeat,
        };
        let library = ReplicaSpec::builder()
            .app(app)
            .network(links.clone())
            .kv_store(store.clone())
            .configuration(configuration(keys.replicas[boot.id.index()].clone(), spec));
        let genesis =
            Packet::advance_view(ProgressCertificate::PhaseCertificate(PhaseCertificate::genesis_pc()));
        let advance = store.get(ADVANCE_VIEW_KEY).and_then(|bytes| Encoded::decode(bytes.into()).ok());
        Node {
            id: boot.id,
            replicas: boot.replicas,
            threads: Some(library.build().start()),
            store,
            links,
            commands,
            outbox,
            outputs,
            advance: advance.unwrap_or_else(|| Encoded::new(genesis)),
            view: 0,
            synced: SyncToken(0),
            has_written: false,
        }
    }

    /// Sends a message once all earlier writes are durable, as if each write had been synchronous.
    fn send(&mut self, to: Option<ReplicaId>, packet: &Encoded<Packet>, effects: &mut Effects<Self>) {
        if std::mem::take(&mut self.has_written) {
            self.synced.0 += 1;
            effects.sync(self.synced);
        }
        match to {
            Some(to) if to == self.id => self.links.deliver(to, Packet::clone(packet)),
            Some(to) => effects.send_after_sync(self.synced, to, packet.clone()),
            None => ReplicaId::all(self.replicas)
                .filter(|&to| to != self.id)
                .for_each(|to| effects.send_after_sync(self.synced, to, packet.clone())),
        }
    }

    fn handle_output(&mut self, output: Output, effects: &mut Effects<Self>) {
        match output {
            Output::Send(to, packet) => {
                self.send(to, &packet, effects);
                if packet.is_vote() {
                    effects.signed(1);
                } else if packet.is_advance_view() {
                    effects.persist(Encoded::new(Writes(vec![(
                        ADVANCE_VIEW_KEY.into(),
                        Some(packet.bytes().to_vec()),
                    )])));
                    self.advance = packet;
                }
            }
            Output::Persist(writes) => {
                self.has_written = true;
                effects.persist(writes);
            }
            Output::Proposed(commands) => effects.proposed_batch(commands),
            Output::Panicked => panic!("hotstuff_rs panicked in replica {}", self.id),
        }
    }
}

impl Replica for Node {
    type Message = Encoded<Packet>;
    type Record = Encoded<Writes>;
    /// The library retransmits neither proposals nor votes, and drops votes that overtake their proposal.
    const FIFO: bool = true;

    fn wake_with(&mut self, waker: Waker) {
        self.outbox.wake_with(waker);
    }

    fn step(&mut self, _: Time, input: Input<Self::Message>, effects: &mut Effects<Self>) {
        match input {
            Input::Start => self.send(None, &self.advance.clone(), effects),
            Input::Link { peer, up: true } => self.send(Some(peer), &self.advance.clone(), effects),
            Input::Message { from, message } => self.links.deliver(from, message.into_content()),
            Input::Requests(commands) => self.commands.take_in(commands, effects),
            Input::Link { .. }
            | Input::Timer(_)
            | Input::Synced(_)
            | Input::Corrupt(_)
            | Input::Tune { .. } => {}
        }
    }

    fn flush(&mut self, _: Time, effects: &mut Effects<Self>) {
        while let Ok(output) = self.outputs.try_recv() {
            self.handle_output(output, effects);
        }
        self.commands.execute(effects);
        let view = self.store.view();
        if std::mem::replace(&mut self.view, view) != view {
            effects.new_view(View(view), Some(ReplicaId((view % self.replicas as u64) as u32)));
        }
    }
}

impl Drop for Node {
    #[expect(
        clippy::disallowed_methods,
        reason = "the library ends with its view, which other replicas can't wait for"
    )]
    fn drop(&mut self) {
        let threads = self.threads.take();
        std::thread::spawn(move || drop(threads));
    }
}
