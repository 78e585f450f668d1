//! The procedures of an operator.

/// What an operator does to a cluster under load.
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
    /// Has a follower lead.
    MoveLeader,
    /// Adds a member, and the leader crashes meanwhile.
    AddWithCrash,
    /// Adds a member, and the leader is cut off meanwhile.
    AddWithCut,
    /// Adds a member that needs a snapshot of so many megabytes.
    Join(u64),
    /// Restarts a member that needs one.
    Return(u64),
}

impl Procedure {
    /// Those that move no state.
    pub(super) const CHANGES: [Procedure; 7] = {
        use Procedure::*;
        [Add, RemoveLeader, ReplaceDead, MoveLeader, RemoveFollower, AddWithCrash, AddWithCut]
    };

    /// The name in tables and metrics.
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

    /// The size of the application's state, where it has one.
    pub fn state_bytes(self) -> Option<u64> {
        match self {
            Procedure::Join(megabytes) | Procedure::Return(megabytes) => {
                Some(megabytes.saturating_mul(1_000_000))
            }
            _ => None,
        }
    }

    /// Whether it needs one replica more than the cluster has members.
    pub fn needs_spare(self) -> bool {
        use Procedure::*;
        matches!(self, Add | ReplaceDead | AddWithCrash | AddWithCut | Join(_))
    }
}
