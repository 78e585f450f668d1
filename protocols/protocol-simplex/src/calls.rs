//! Converts the engine's calls to its application and its network into data for the replica.

use std::num::NonZeroUsize;
use std::sync::mpsc::Sender;
use std::time::SystemTime;

use commonware_actor::{Feedback, Unreliable};
use commonware_consensus::simplex::Plan;
use commonware_consensus::simplex::types::{Activity, Context};
use commonware_consensus::{Automaton, CertifiableAutomaton, Relay, Reporter, Viewable};
use commonware_cryptography::blake3::Digest;
use commonware_cryptography::ed25519::PublicKey;
use commonware_p2p::{BlockedSubscription, Blocker, CheckedSender, LimitedSender, Recipients};
use commonware_runtime::IoBufs;
use commonware_utils::channel::{oneshot, ring};

use crate::chain::Place;
use crate::keys::Keyring;
use crate::messages::{Channel, Packet};

pub(crate) enum Call {
    Send(Vec<PublicKey>, Packet),
    Propose(Place, oneshot::Sender<Digest>),
    Verify(Place, Digest, oneshot::Sender<bool>),
    /// The block with this digest must be sent to all replicas.
    Relay(Digest),
    /// This view has a certificate.
    Ended(u64),
    /// The block of this view is committed, together with all its ancestors.
    Finalized(u64, Digest),
    Accuse(PublicKey),
}

#[derive(Clone)]
pub(crate) struct Calls(pub(crate) Sender<Call>);

impl Calls {
    fn make(&self, call: Call) -> Feedback {
        self.0.send(call).map_or(Feedback::Closed, |()| Feedback::Ok)
    }
}

fn place(context: &Context<Digest, PublicKey>) -> Place {
    Place { view: context.round.view().get(), parent: context.parent.1 }
}

impl Automaton for Calls {
    type Context = Context<Digest, PublicKey>;
    type Digest = Digest;

    async fn propose(&mut self, context: Self::Context) -> oneshot::Receiver<Digest> {
        let (answer, receiver) = oneshot::channel();
        self.make(Call::Propose(place(&context), answer));
        receiver
    }

    async fn verify(&mut self, context: Self::Context, block: Digest) -> oneshot::Receiver<bool> {
        let (answer, receiver) = oneshot::channel();
        self.make(Call::Verify(place(&context), block, answer));
        receiver
    }
}

/// Every notarized block may be finalized, because the replicas that voted for it have it on their disks.
impl CertifiableAutomaton for Calls {}

impl Relay for Calls {
    type Digest = Digest;
    type PublicKey = PublicKey;
    type Plan = Plan<PublicKey>;

    /// Relays a block. Without forwarding and early hand-offs, the only possible plan is to propose.
    fn broadcast(&mut self, block: Digest, _: Self::Plan) -> Feedback {
        self.make(Call::Relay(block))
    }
}

impl Reporter for Calls {
    type Activity = Activity<Keyring, Digest>;

    fn report(&mut self, activity: Self::Activity) -> Feedback {
        let view = activity.view().get();
        match activity {
            Activity::Finalization(finalization) => {
                self.make(Call::Finalized(view, finalization.proposal.payload))
            }
            Activity::Notarization(_) | Activity::Nullification(_) => self.make(Call::Ended(view)),
            _ => Feedback::Ok,
        }
    }
}

/// A blocked peer is reported but stays connected, as with the other protocols.
impl Blocker for Calls {
    type PublicKey = PublicKey;

    fn block(&mut self, peer: PublicKey) -> Feedback {
        self.make(Call::Accuse(peer))
    }

    fn blocked(&mut self) -> BlockedSubscription<PublicKey> {
        ring::channel(NonZeroUsize::MIN).1
    }
}

/// The sending half of a channel, without a rate limit.
#[derive(Clone)]
pub(crate) struct Outgoing {
    pub(crate) calls: Calls,
    pub(crate) channel: Channel,
    pub(crate) others: Vec<PublicKey>,
}

impl LimitedSender for Outgoing {
    type PublicKey = PublicKey;
    type Checked<'a> = Addressed<'a>;

    fn check(&mut self, to: Recipients<PublicKey>) -> Result<Addressed<'_>, SystemTime> {
        Ok(Addressed { over: self, to })
    }
}

pub(crate) struct Addressed<'a> {
    over: &'a Outgoing,
    to: Recipients<PublicKey>,
}

impl CheckedSender for Addressed<'_> {
    type PublicKey = PublicKey;

    fn recipients(&self) -> Vec<PublicKey> {
        match &self.to {
            Recipients::All => self.over.others.clone(),
            Recipients::Some(some) => some.clone(),
            Recipients::One(one) => vec![one.clone()],
        }
    }

    fn send(self, message: impl Into<IoBufs> + Send, _: bool) -> Unreliable<Feedback> {
        let packet = Packet::Library(self.over.channel, message.into().coalesce().into());
        Unreliable::new(self.over.calls.make(Call::Send(self.recipients(), packet)))
    }
}
