//! The queries and the state with which the event runner and schedules control a cluster.

use std::time::Duration;

use protocol_core::{
    Action, Change, Descriptor, DiskFault, Fault, Members, Observation, Protocol, ReplicaId, Settings,
};

/// The largest cluster size for which the tolerance is queried.
const MAX_CLUSTER_SIZE: usize = 1_000;

/// Returns the leader, or `None` if there is none or it is not running.
pub fn live_leader(now: &Observation) -> Option<ReplicaId> {
    now.leader.filter(|leader| now.replicas.get(leader.index()).is_some_and(|one| one.live))
}

/// Returns the highest number of commands that any non-Byzantine replica has delivered.
pub fn max_delivered(now: &Observation) -> u64 {
    now.replicas.iter().filter(|one| !one.corrupted).map(|one| one.delivered).max().unwrap_or(0)
}

/// Returns the highest known view as a number.
pub fn view(now: &Observation) -> u64 {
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

/// Returns the sender and the receiver of every link in a cluster, ordered by sender and then by receiver.
pub fn all_links(replicas: usize) -> impl Iterator<Item = (ReplicaId, ReplicaId)> {
    let all = move || ReplicaId::all(replicas);
    all().flat_map(move |from| all().filter(move |&to| to != from).map(move |to| (from, to)))
}

/// Returns whether a protocol tolerates a fault in this cluster, or in a cluster of any size. A protocol that never
/// does guarantees nothing about replicas that return, or about messages lost in a cut.
pub fn bears_faults(protocol: &Descriptor, replicas: usize, settings: &Settings) -> bool {
    let mut sizes = protocol.cluster_sizes.0..=protocol.cluster_sizes.1.min(MAX_CLUSTER_SIZE);
    // The settings may be valid only for this size, so other sizes use the defaults.
    let usual = Settings::default();
    (protocol.tolerates)(replicas, settings) > 0
        || sizes.any(|size| protocol.fits(size) && (protocol.tolerates)(size, &usual) > 0)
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
