//! The validation of [changes](Change), and the state from which an operator sees their progress.
//!
//! A change has no response. The operator repeats its request until the leader's standing shows the change, so adapters
//! need no code for a change that a crash interrupts.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::replica::{Change, Members, ReplicaId};
use crate::state_data::MOST_STATE_BYTES;
use crate::tunable::Tunable;

/// The membership and compaction state of one replica since its last start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Standing {
    /// The members that the replica applied last, or `None` if they are still the initial members.
    pub members: Option<Members>,
    /// The number of requested compactions that the replica has finished.
    pub compactions: u64,
    /// The size of the data that the replica's application holds.
    pub state_bytes: u64,
}

impl Standing {
    /// Returns whether the members are `wanted`, in a cluster of size `replicas`.
    pub fn has_members(&self, wanted: &Members, replicas: usize) -> bool {
        self.members.as_ref().map_or(wanted.len() == replicas, |members| members == wanted)
    }
}

/// The reason why a change was not passed to a replica.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
#[allow(missing_docs)]
pub enum ChangeError {
    #[error("unsupported by its adapter")]
    Unsupported,
    #[error("there is no replica {0}")]
    Unknown(ReplicaId),
    #[error("replica {0} is down")]
    Down(ReplicaId),
    #[error(
        "only {running} of the {members} new members are running, which would leave no quorum: start more of them first"
    )]
    NoQuorum { running: usize, members: usize },
    #[error("a state of {0} bytes is too large; at most {MOST_STATE_BYTES}")]
    TooLarge(u64),
}

impl Change {
    /// The tunable that keeps removed members as learners, for libraries that can replicate to non-voting members.
    pub const LASTING_LEARNERS: Tunable = Tunable::flag("lasting_learners_flag", false)
        .about("1: a removed member stays as a learner, which receives all entries but does not vote")
        .trades("messages to replicas that are not members");

    /// Checks that replica `at` may be asked for this change. `live` tells for each replica whether it is running.
    pub fn check(&self, at: ReplicaId, live: &[bool]) -> Result<(), ChangeError> {
        let runs = |id: ReplicaId| live.get(id.index()).copied().ok_or(ChangeError::Unknown(id));
        let must_run = |id| runs(id)?.then_some(()).ok_or(ChangeError::Down(id));
        must_run(at)?;
        match *self {
            Change::Members(ref members) => {
                let running =
                    members.iter().map(|&id| runs(id).map(usize::from)).sum::<Result<usize, _>>()?;
                let members = members.len();
                if 2 * running > members { Ok(()) } else { Err(ChangeError::NoQuorum { running, members }) }
            }
            Change::Leader(next) => must_run(next),
            Change::Compact { state_bytes } if state_bytes > MOST_STATE_BYTES => {
                Err(ChangeError::TooLarge(state_bytes))
            }
            Change::Compact { .. } | Change::Leave => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_that_would_stop_the_cluster_is_refused() {
        let check = |change: Change| change.check(ReplicaId(0), &[true, true, false]);
        let members = |ids: &[u32]| check(Change::Members(ids.iter().copied().map(ReplicaId).collect()));
        assert_eq!([members(&[0, 1, 2]), members(&[1])], [Ok(()), Ok(())]);
        assert_eq!(members(&[0, 2]), Err(ChangeError::NoQuorum { running: 1, members: 2 }));
        assert_eq!(members(&[]), Err(ChangeError::NoQuorum { running: 0, members: 0 }));
        assert_eq!(members(&[0, 1, 3]), Err(ChangeError::Unknown(ReplicaId(3))));
        assert_eq!(check(Change::Leader(ReplicaId(2))), Err(ChangeError::Down(ReplicaId(2))));
        assert_eq!(check(Change::Compact { state_bytes: u64::MAX }), Err(ChangeError::TooLarge(u64::MAX)));
    }
}
