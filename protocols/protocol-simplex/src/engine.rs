//! Configures and starts the library's engine.

use std::io;
use std::num::NonZeroUsize;

use commonware_codec::Encode;
use commonware_consensus::simplex::Engine;
use commonware_consensus::simplex::config::{Config, Floor, ForwardPolicy, SkipBudget, SkipPolicy};
use commonware_consensus::simplex::elector::RoundRobin;
use commonware_consensus::simplex::types::{Nullify, Vote};
use commonware_consensus::types::{Epoch, Round, ViewDelta};
use commonware_cryptography::blake3::Digest;
use commonware_cryptography::certificate::Scheme;
use commonware_cryptography::ed25519::PublicKey;
use commonware_p2p::{Message, Receiver};
use commonware_parallel::Sequential;
use commonware_runtime::buffer::paged::CacheRef;
use commonware_utils::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use commonware_utils::{NZU16, NZUsize, NonZeroDuration};
use protocol_core::{ReplicaId, Timing};

use crate::calls::{CallSender, Outgoing};
use crate::chain::GENESIS;
use crate::keys::Keyring;
use crate::messages::Channel;
use crate::runtime::Context;

const MAILBOX_MESSAGES: NonZeroUsize = NZUsize!(1_024);

/// The engine's inbox for each [`Channel`].
pub(crate) type Inboxes = [UnboundedSender<Message<PublicKey>>; 3];

pub(crate) fn start(
    context: Context,
    me: ReplicaId,
    keys: &Keyring,
    calls: &CallSender,
    timing: Timing,
) -> Inboxes {
    let timeout = timing.election_min;
    let config = Config {
        scheme: keys.clone(),
        elector: <RoundRobin>::default(),
        blocker: calls.clone(),
        automaton: calls.clone(),
        relay: calls.clone(),
        reporter: calls.clone(),
        track_historical_votes: false,
        strategy: Sequential,
        partition: "votes".into(),
        mailbox_size: MAILBOX_MESSAGES,
        epoch: Epoch::zero(),
        floor: Floor::Genesis(GENESIS),
        replay_buffer: NZUsize!(4_096),
        write_buffer: NZUsize!(4_096),
        // A page and its checksum fill one sector. Every sync writes a whole page.
        page_cache: CacheRef::new(NZU16!(500), NZUsize!(64)),
        leader_timeout: timeout,
        certification_timeout: timeout * 2,
        timeout_retry: timeout,
        view_retention: ViewDelta::new(10),
        skip: SkipPolicy::Enabled { timeout: timeout * 3, budget: SkipBudget::Participants },
        fetch_timeout: NonZeroDuration::new_panic(timeout),
        fetch_retry_delay: timing.heartbeat,
        forward: ForwardPolicy::Disabled,
    };
    let mut others: Vec<_> = keys.participants().iter().cloned().collect();
    others.remove(me.index());
    let [votes, certificates, resolver] =
        [Channel::Votes, Channel::Certificates, Channel::Resolver].map(|channel| {
            let (inbox, arrived) = unbounded_channel();
            (inbox, (Outgoing { calls: calls.clone(), channel, others: others.clone() }, Incoming(arrived)))
        });
    // The engine skips a leader from which it has never received a message. If only some replicas do so, the first
    // views time out. A vote for the genesis view prevents that: the engine ignores the vote, but counts its sender as
    // active.
    if let Some(vote) = Nullify::sign::<Digest>(keys, Round::zero()) {
        let greeting = Vote::<Keyring, Digest>::Nullify(vote).encode();
        others.into_iter().for_each(|peer| _ = votes.0.send((peer, greeting.clone().into())));
    }
    Engine::new(context, config).start(votes.1, certificates.1, resolver.1);
    [votes.0, certificates.0, resolver.0]
}

#[derive(Debug)]
struct Incoming(UnboundedReceiver<Message<PublicKey>>);

impl Receiver for Incoming {
    type Error = io::Error;
    type PublicKey = PublicKey;

    async fn recv(&mut self) -> io::Result<Message<PublicKey>> {
        self.0.recv().await.ok_or_else(|| io::ErrorKind::BrokenPipe.into())
    }

    fn capacity(&self) -> NonZeroUsize {
        MAILBOX_MESSAGES
    }
}
