//! A replica's reports about its peers, as stored by the drivers of real and virtual time.

use std::collections::BTreeSet;

use crate::applied::Application;
use crate::cluster::ReplicaStatus;
use crate::replica::{Misbehaviour, ReplicaId};

const MAX_MISBEHAVIOUR_REPORTS: usize = 64;

/// The misbehaviour that a replica has reported, and the peers that it considers failed.
#[derive(Default)]
pub(crate) struct Accusations {
    misbehaviour: Vec<Misbehaviour>,
    suspects: BTreeSet<ReplicaId>,
}

impl Accusations {
    /// Moves the reports of one round out of the replica's effects.
    pub(crate) fn take_reports(
        &mut self,
        misbehaviour: &mut Vec<Misbehaviour>,
        suspicions: &mut Vec<(ReplicaId, bool)>,
    ) {
        let room = MAX_MISBEHAVIOUR_REPORTS.saturating_sub(self.misbehaviour.len());
        self.misbehaviour.extend(misbehaviour.drain(..).take(room));
        for (peer, failed) in suspicions.drain(..) {
            if failed {
                self.suspects.insert(peer);
            } else {
                self.suspects.remove(&peer);
            }
        }
    }

    /// Clears the suspicions, which do not survive a crash of the replica that held them.
    pub(crate) fn forget_suspects(&mut self) {
        self.suspects.clear();
    }

    /// Returns a status with the fields that come from these reports and from the application.
    pub(crate) fn status(&self, application: &Application) -> ReplicaStatus {
        let log = application.log();
        ReplicaStatus {
            delivered: log.delivered(),
            digest: log.digest(),
            suspects: self.suspects.iter().copied().collect(),
            misbehaviour: self.misbehaviour.clone(),
            ..ReplicaStatus::default()
        }
    }
}
