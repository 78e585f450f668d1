//! The procedures of an operator.

/// An operation that an operator performs on a cluster under load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Procedure {
    /// Adds a member.
    Add,
    /// Removes a follower.
    RemoveFollower,
    /// Removes the leader.
    RemoveLeader,
    /// Replaces a follower that is dead.
    ReplaceDead,
    /// Transfers leadership to a follower.
    MoveLeader,
    /// Adds a member, and the leader crashes meanwhile.
    AddWithCrash,
    /// Adds a member, and the leader is cut off meanwhile.
    AddWithCut,
    /// Adds a member that needs a snapshot of the given number of megabytes.
    Join(u64),
    /// Restarts a member that needs a snapshot of the given number of megabytes.
    Return(u64),
}

impl Procedure {
    /// The procedures that transfer no application state.
    pub(super) const CHANGES: [Procedure; 7] = {
        use Procedure::*;
        [Add, RemoveLeader, ReplaceDead, MoveLeader, RemoveFollower, AddWithCrash, AddWithCut]
    };

    /// Returns the name used in tables and metrics.
    pub fn name(self) -> String {
        match self {
            Procedure::Add => "add_member".into(),
            Procedure::RemoveFollower => "remove_follower".into(),
            Procedure::RemoveLeader => "remove_leader".into(),
            Procedure::ReplaceDead => "replace_dead".into(),
            Procedure::MoveLeader => "move_leader".into(),
            Procedure::AddWithCrash => "add_with_crash".into(),
            Procedure::AddWithCut => "add_with_cut".into(),
            Procedure::Join(megabytes) => format!("join_{megabytes}mb"),
            Procedure::Return(megabytes) => format!("return_{megabytes}mb"),
        }
    }

    /// Returns the size of the application's state, if the procedure transfers one.
    pub fn state_bytes(self) -> Option<u64> {
        match self {
            Procedure::Join(megabytes) | Procedure::Return(megabytes) => {
                Some(megabytes.saturating_mul(1_000_000))
            }
            _ => None,
        }
    }

    /// Returns whether the procedure needs a spare replica in addition to the members.
    pub fn needs_spare(self) -> bool {
        use Procedure::*;
        matches!(self, Add | ReplaceDead | AddWithCrash | AddWithCut | Join(_))
    }
}
