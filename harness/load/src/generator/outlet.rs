//! Submits the requests that had to wait in a tracker's backlog. They may outlast the phase that sent them.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use protocol_core::{Answers, Cluster, CommandId, CommandSource, Reply, Request};

use crate::command_maker::PayloadSizes;

/// The way from a backlog to its cluster. The references are weak, because the tracker owns the outlet, and the
/// cluster's requests own the tracker.
pub(super) struct Outlet {
    pub(super) cluster: Weak<dyn Cluster>,
    pub(super) answers: Weak<dyn Answers>,
    pub(super) commands: CommandSource,
    pub(super) payload: Vec<u8>,
    pub(super) sizes: PayloadSizes,
    pub(super) timeout: Duration,
}

impl Outlet {
    /// Submits requests, each of which is given as its id and the time at which its client sent it.
    pub(super) fn submit(&mut self, requests: Vec<(CommandId, Instant)>) {
        let Some((cluster, answers)) = self.cluster.upgrade().zip(self.answers.upgrade()) else { return };
        for (id, sent) in requests {
            let command = self.commands.command(id, self.sizes.payload_of(id, &self.payload));
            let reply = Reply::new(id, Arc::clone(&answers));
            cluster.submit(Request::new(command, sent, sent + self.timeout, reply));
        }
    }
}
