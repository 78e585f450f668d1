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

use crate::chain::ChainPosition;
use crate::keys::Keyring;
use crate::messages::{Channel, Packet};

pub(crate) enum Call {
    Send(Vec<PublicKey>, Packet),
    Propose(ChainPosition, oneshot::Sender<Digest>),
    Verify(ChainPosition, Digest, oneshot::Sender<bool>),
    /// The block with this digest must be sent to all replicas.
    Relay(Digest),
    /// This view has a certificate.
    ViewEnded(u64),
    /// The block of this view is committed, together with all its ancestors.
    Finalized(u64, Digest),
    Accuse(PublicKey),
}

#[derive(Clone)]
pub(crate) struct CallSender(pub(crate) Sender<Call>);

impl CallSender {
    fn send_call(&self, call: Call) -> Feedback {
        self.0.send(call).map_or(Feedback::Closed, |()| Feedback::Ok)
    }
}

fn to_position(context: &Context<Digest, PublicKey>) -> ChainPosition {
    ChainPosition { view: context.round.view().get(), parent: context.parent.1 }
}

impl Automaton for CallSender {
    type Context = Context<Digest, PublicKey>;
    type Digest = Digest;

    async fn propose(&mut self, context: Self::Context) -> oneshot::Receiver<Digest> {
        let (answer, receiver) = oneshot::channel();
        self.send_call(Call::Propose(to_position(&context), answer));
        receiver
    }

    async fn verify(&mut self, context: Self::Context, block: Digest) -> oneshot::Receiver<bool> {
        let (answer, receiver) = oneshot::channel();
        self.send_call(Call::Verify(to_position(&context), block, answer));
        receiver
    }
}

/// Every notarized block may be finalized, because the replicas that voted for it have it on their disks.
impl CertifiableAutomaton for CallSender {}

impl Relay for CallSender {
    type Digest = Digest;
    type PublicKey = PublicKey;
    type Plan = Plan<PublicKey>;

    /// Relays a block. Without forwarding and early hand-offs, the only possible plan is to propose.
    fn broadcast(&mut self, block: Digest, _: Self::Plan) -> Feedback {
        self.send_call(Call::Relay(block))
    }
}

impl Reporter for CallSender {
    type Activity = Activity<Keyring, Digest>;

    fn report(&mut self, activity: Self::Activity) -> Feedback {
        let view = activity.view().get();
        match activity {
            Activity::Finalization(finalization) => {
                self.send_call(Call::Finalized(view, finalization.proposal.payload))
            }
            Activity::Notarization(_) | Activity::Nullification(_) => self.send_call(Call::ViewEnded(view)),
            _ => Feedback::Ok,
        }
    }
}

/// A blocked peer is reported but stays connected, as with the other protocols.
impl Blocker for CallSender {
    type PublicKey = PublicKey;

    fn block(&mut self, peer: PublicKey) -> Feedback {
        self.send_call(Call::Accuse(peer))
    }

    fn blocked(&mut self) -> BlockedSubscription<PublicKey> {
        ring::channel(NonZeroUsize::MIN).1
    }
}

/// The sending half of a channel, without a rate limit.
#[derive(Clone)]
pub(crate) struct Outgoing {
    pub(crate) calls: CallSender,
    pub(crate) channel: Channel,
    pub(crate) others: Vec<PublicKey>,
}

impl LimitedSender for Outgoing {
    type PublicKey = PublicKey;
    type Checked<'a> = AddressedSender<'a>;

    fn check(&mut self, to: Recipients<PublicKey>) -> Result<AddressedSender<'_>, SystemTime> {
        Ok(AddressedSender { outgoing: self, to })
    }
}

pub(crate) struct AddressedSender<'a> {
    outgoing: &'a Outgoing,
    to: Recipients<PublicKey>,
}

impl CheckedSender for AddressedSender<'_> {
    type PublicKey = PublicKey;

    fn recipients(&self) -> Vec<PublicKey> {
        match &self.to {
            Recipients::All => self.outgoing.others.clone(),
            Recipients::Some(some) => some.clone(),
            Recipients::One(one) => vec![one.clone()],
        }
    }

    fn send(self, message: impl Into<IoBufs> + Send, _: bool) -> Unreliable<Feedback> {
        let packet = Packet::Library(self.outgoing.channel, message.into().coalesce().into());
        Unreliable::new(self.outgoing.calls.send_call(Call::Send(self.recipients(), packet)))
    }
}
