//! What a replica holds against others, as the drivers of both clocks keep it.

use std::collections::BTreeSet;

use crate::applied::Application;
use crate::cluster::ReplicaStatus;
use crate::replica::{Misbehaviour, ReplicaId};

const KEPT_MISBEHAVIOUR: usize = 64;

/// Who misbehaved, and who seems to have failed.
#[derive(Default)]
pub(crate) struct Accusations {
    misbehaviour: Vec<Misbehaviour>,
    suspects: BTreeSet<ReplicaId>,
}

impl Accusations {
    /// Takes over what a replica found in a round.
    pub(crate) fn take(
        &mut self,
        misbehaviour: &mut Vec<Misbehaviour>,
        suspicions: &mut Vec<(ReplicaId, bool)>,
    ) {
        let room = KEPT_MISBEHAVIOUR.saturating_sub(self.misbehaviour.len());
        self.misbehaviour.extend(misbehaviour.drain(..).take(room));
        for (peer, failed) in suspicions.drain(..) {
            if failed {
                self.suspects.insert(peer);
            } else {
                self.suspects.remove(&peer);
            }
        }
    }

    /// Suspicions end with the life of who had them.
    pub(crate) fn forget_suspects(&mut self) {
        self.suspects.clear();
    }

    /// The part of a status that these and the application decide.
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
