//! Faults of replicas: crashes and restarts, pauses, and Byzantine behaviours.

use super::cluster::SimulatedCluster;
use super::node::InboxItem;
use crate::behaviour::Behaviour;
use crate::client_rule::ClientRule;
use crate::cluster::{Fault, FaultError};
use crate::disk_fault::{DiskFault, DiskFaultError};
use crate::replica::{Replica, ReplicaId};
use crate::request::SubmitError;

impl<R: Replica> SimulatedCluster<R> {
    pub(super) fn crash(&mut self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        if self.nodes[id.index()].replica.is_none() {
            return Err(FaultError::is_down(fault, id));
        }
        self.stop_replica(id);
        Ok(())
    }

    /// Stops a replica, and notifies its clients and peers.
    #[cold]
    pub(super) fn stop_replica(&mut self, id: ReplicaId) {
        let (queued, taken_up) = self.nodes[id.index()].end_incarnation(&mut self.messages);
        queued.into_iter().for_each(|pending| self.return_to_client(id, self.now, pending, None));
        for pending in taken_up {
            if self.clients.rule == ClientRule::Coordinator {
                let answer = pending.answer(self.now, self.now, Err(SubmitError::Lost));
                self.clients.send_answer(id, answer, self.cards.as_deref(), &mut self.events);
            } else {
                self.return_to_client(id, self.now, pending, None);
            }
        }
        self.notify_peers(id, false);
    }

    #[cold]
    pub(super) fn break_disk(&mut self, id: ReplicaId, fault: DiskFault) -> Result<(), DiskFaultError> {
        let refused = |why: String| DiskFaultError::new(fault, id, why);
        let node =
            self.nodes.get_mut(id.index()).ok_or_else(|| refused("there is no such replica".into()))?;
        let Some(disk) = &mut node.disk else { return Err(refused("it keeps no log".into())) };
        if fault == DiskFault::PowerFailure {
            return self.crash(Fault::Crash(id), id).map_err(|error| refused(error.to_string()));
        }
        if disk.give(fault) {
            self.schedule_flush(id, self.now);
        }
        Ok(())
    }

    #[cold]
    pub(super) fn restart(&mut self, fault: Fault, id: ReplicaId) -> Result<(), FaultError> {
        if !self.durable && !self.forgets_safely {
            return Err(FaultError::forgotten(fault));
        }
        if self.nodes[id.index()].replica.is_some() {
            return Err(FaultError::is_running(fault, id));
        }
        self.clients.retries.lift_limit(self.now);
        if self.is_fifo {
            // A restart ends the replica's connections. Messages from the previous incarnation could arrive until now,
            // and messages to it are lost.
            self.links.reconnect_all(id);
        }
        self.boot(id).map_err(|error| FaultError::NotApplicable { fault, why: error.to_string() })?;
        self.notify_peers(id, true);
        Ok(())
    }

    pub(super) fn pause(&mut self, fault: Fault, id: ReplicaId, paused: bool) -> Result<(), FaultError> {
        let node = &mut self.nodes[id.index()];
        if node.replica.is_none() {
            return Err(FaultError::is_down(fault, id));
        }
        match (node.paused, paused) {
            (true, true) => return Err(FaultError::is_paused(fault, id)),
            (false, false) => return Err(FaultError::is_running(fault, id)),
            _ => node.paused = paused,
        }
        // A replica that is paused after its wake-up was scheduled ignores that wake-up, so there is nothing to cancel.
        self.schedule_wake_up(id);
        Ok(())
    }

    pub(super) fn corrupt(
        &mut self,
        fault: Fault,
        id: ReplicaId,
        behaviour: Behaviour,
    ) -> Result<(), FaultError> {
        FaultError::check_behaviour(fault, behaviour, self.behaviours)?;
        let node = &mut self.nodes[id.index()];
        if node.replica.is_none() {
            return Err(FaultError::is_down(fault, id));
        }
        node.corrupted = behaviour != Behaviour::Honest;
        self.post(id, InboxItem::Corrupt(behaviour));
        Ok(())
    }

    /// Notifies a replica's peers that their links to it went down or came up.
    #[cold]
    fn notify_peers(&mut self, id: ReplicaId, up: bool) {
        for peer in ReplicaId::all(self.nodes.len()).filter(|&peer| peer != id) {
            if !self.links.is_cut(id, peer) {
                self.post(peer, InboxItem::Link(id, up));
            }
            // Both ends of a new connection are notified.
            let connected = self.nodes[peer.index()].replica.is_some() && !self.links.is_cut(peer, id);
            if self.is_fifo && up && connected {
                self.post(id, InboxItem::Link(peer, true));
            }
        }
    }
}
