//! The library's network. Two of the library's threads busy-wait, so this module makes them block.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ed25519_dalek::VerifyingKey;
use hotstuff_rs::block_sync::messages::{BlockSyncAdvertiseMessage, BlockSyncMessage};
use hotstuff_rs::networking::messages::{Message, ProgressMessage};
use hotstuff_rs::networking::network::Network;
use hotstuff_rs::types::update_sets::ValidatorSetUpdates;
use hotstuff_rs::types::validator_set::ValidatorSet;
use protocol_core::{Encoded, ReplicaId};

use crate::messages::Packet;
use crate::outbox::{Outbox, Output};

#[derive(Clone)]
pub(crate) struct LinkNetwork {
    me: ReplicaId,
    keys: Arc<[VerifyingKey]>,
    outbox: Outbox,
    inbox: Queue<(VerifyingKey, Message)>,
    /// One entry for each request that has been passed to the thread that serves blocks.
    requests: Queue<()>,
    /// Whether the last received message was such a request.
    gave_request: bool,
    /// The interval between advertisements, and between checks of whether the replica has stopped.
    interval: Duration,
}

impl LinkNetwork {
    pub(crate) fn new(me: ReplicaId, keys: Vec<VerifyingKey>, outbox: Outbox, interval: Duration) -> Self {
        let inbox = Queue::new();
        let requests = Queue::new();
        LinkNetwork { me, keys: keys.into(), outbox, inbox, requests, gave_request: false, interval }
    }

    /// Passes an incoming message to the library.
    pub(crate) fn deliver(&self, from: ReplicaId, mut packet: Packet) {
        for Packet(message) in packet.take_certificate().into_iter().chain([packet]) {
            self.inbox.put((self.keys[from.index()], message));
        }
    }
}

impl Network for LinkNetwork {
    fn init_validator_set(&mut self, _: ValidatorSet) {}

    fn update_validator_set(&mut self, _: ValidatorSetUpdates) {}

    fn broadcast(&mut self, message: Message) {
        let to_others = Output::Send(None, Encoded::new(Packet(message.clone())));
        if let Message::ProgressMessage(ProgressMessage::BlockSyncAdvertiseMessage(advertisement)) = &message
        {
            self.outbox.put(to_others);
            // Block here, because this is the last step in the serving thread's loop.
            if matches!(advertisement, BlockSyncAdvertiseMessage::AdvertiseBlock(_)) {
                self.requests.take(self.interval);
            }
        } else {
            // Deliver to this replica first. Otherwise the others could end the view before the leader has its own
            // block.
            self.deliver(self.me, Packet(message));
            self.outbox.put(to_others);
        }
    }

    fn send(&mut self, peer: VerifyingKey, message: Message) {
        if let Some(to) = self.keys.iter().position(|key| *key == peer) {
            self.outbox.put(Output::Send(Some(ReplicaId(to as u32)), Encoded::new(Packet(message))));
        }
    }

    fn recv(&mut self) -> Option<(VerifyingKey, Message)> {
        if self.gave_request {
            self.requests.put(());
        }
        let next = self.inbox.take(self.interval);
        self.gave_request =
            matches!(next, Some((_, Message::BlockSyncMessage(BlockSyncMessage::BlockSyncRequest(_)))));
        next
    }
}

/// A channel whose two ends can be cloned together. Only one thread receives from it.
#[derive(Clone)]
struct Queue<T>(Sender<T>, Arc<Mutex<Receiver<T>>>);

impl<T> Queue<T> {
    fn new() -> Self {
        let (sender, receiver) = channel();
        Queue(sender, Arc::new(Mutex::new(receiver)))
    }

    fn put(&self, value: T) {
        self.0.send(value).ok();
    }

    fn take(&self, timeout: Duration) -> Option<T> {
        self.1.lock().ok()?.recv_timeout(timeout).ok()
    }
}

#[cfg(test)]
mod tests {
    use std::task::Wake;

    use hotstuff_rs::hotstuff::types::PhaseCertificate;
    use hotstuff_rs::pacemaker::messages::ProgressCertificate;

    use super::*;
    use crate::keys::Keys;

    /// The waker runs as soon as other replicas could receive a message, so this replica's inbox must already have it.
    impl Wake for LinkNetwork {
        fn wake(self: Arc<Self>) {
            assert!(self.inbox.take(Duration::ZERO).is_some());
        }
    }

    #[test]
    fn a_replica_has_its_broadcast_before_the_others() {
        let (outbox, outputs) = Outbox::new();
        let mut links =
            LinkNetwork::new(ReplicaId(0), Keys::new(5, 1).public_keys(), outbox.clone(), Duration::ZERO);
        outbox.wake_with(Arc::new(links.clone()).into());
        links.broadcast(
            Packet::advance_view(ProgressCertificate::PhaseCertificate(PhaseCertificate::genesis_pc())).0,
        );
        assert!(matches!(outputs.try_recv(), Ok(Output::Send(None, _))) && links.recv().is_none());
    }
}
