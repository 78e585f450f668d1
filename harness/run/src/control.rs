//! The queries and the state with which the event runner and `explore` control a cluster.

use std::time::Duration;

use protocol_core::{Action, Change, DiskFault, Fault, Members, Observation, Protocol, ReplicaId};

/// Returns the leader, or `None` if there is none or it is not running.
pub fn live_leader(now: &Observation) -> Option<ReplicaId> {
    now.leader.filter(|leader| now.replicas.get(leader.index()).is_some_and(|one| one.live))
}

/// Returns the highest number of commands that any non-Byzantine replica has delivered.
pub(crate) fn max_delivered(now: &Observation) -> u64 {
    now.replicas.iter().filter(|one| !one.corrupted).map(|one| one.delivered).max().unwrap_or(0)
}

/// Returns the highest known view as a number.
pub(crate) fn view(now: &Observation) -> u64 {
    now.view.map_or(0, |view| view.0)
}

/// Returns whether a protocol changes its members on request.
pub fn can_change_members(protocol: &dyn Protocol) -> bool {
    protocol.supports(&Change::Members(Members::new()))
}

/// Returns whether a protocol moves its leader on request.
pub fn can_move_leader(protocol: &dyn Protocol) -> bool {
    protocol.supports(&Change::Leader(ReplicaId(0)))
}

/// The state of a replica's process.
#[derive(Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum RunState {
    Running,
    Paused,
    Down,
}

/// Updates the states of all replicas after the cluster has carried out an action.
pub fn update_run_states(states: &mut [RunState], action: Action) {
    let (id, state) = match action {
        Action::Fault(Fault::Crash(id)) | Action::Disk(id, DiskFault::PowerFailure) => (id, RunState::Down),
        Action::Fault(Fault::Pause(id)) => (id, RunState::Paused),
        Action::Fault(Fault::Restart(id) | Fault::Resume(id)) => (id, RunState::Running),
        _ => return,
    };
    states[id.index()] = state;
}

/// The timer for requesting a change. The same leader is asked periodically, and a new leader immediately, because it
/// does not know of the request.
#[derive(Default)]
pub struct RequestTimer {
    leader: Option<ReplicaId>,
    next_ns: u64,
}

impl RequestTimer {
    /// Makes a request due if the leader has changed.
    pub fn see_leader(&mut self, leader: Option<ReplicaId>) {
        if self.leader != leader {
            *self = RequestTimer { leader, next_ns: 0 };
        }
    }

    /// Makes the next leader that is seen count as a new one.
    pub fn forget_leader(&mut self) {
        self.leader = None;
    }

    /// Returns whether a request is due. If so, the next one is due after `interval`.
    pub fn poll(&mut self, now_ns: u64, interval: Duration) -> bool {
        let is_due = now_ns >= self.next_ns;
        if is_due {
            self.next_ns = now_ns + interval.as_nanos() as u64;
        }
        is_due
    }
}
