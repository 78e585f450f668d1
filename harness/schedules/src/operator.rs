//! An operator's tasks, such as membership changes, which are requested while faults occur and never waited for.

use std::fmt;
use std::time::Duration;

use consensus_bench_common::control::{RequestTimer, can_change_members, can_move_leader};
use protocol_core::{Change, Members, Observation, Protocol, ReplicaId, Simulation};
use serde::Serialize;

/// The interval at which a membership request is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// The size of the application state in a snapshot, large enough to reveal truncation.
const STATE_BYTES: u64 = 100;

/// An operator's task for one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum OperatorTask {
    /// Adds the replica as a member.
    Add,
    /// Removes the replica. If fewer than two members would be left, all other replicas become the members.
    Remove,
    /// Makes the replica the leader.
    MoveLeader,
    /// Compacts the replica's log.
    Compact,
}

impl OperatorTask {
    /// All tasks, in the order of their discriminants.
    pub(super) const ALL: [OperatorTask; 4] =
        [OperatorTask::Add, OperatorTask::Remove, OperatorTask::MoveLeader, OperatorTask::Compact];

    pub(super) fn is_supported(self, protocol: &dyn Protocol) -> bool {
        match self {
            OperatorTask::Add | OperatorTask::Remove => can_change_members(protocol),
            OperatorTask::MoveLeader => can_move_leader(protocol),
            OperatorTask::Compact => protocol.supports(&Change::Compact { state_bytes: STATE_BYTES }),
        }
    }
}

impl fmt::Display for OperatorTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            OperatorTask::Add => "add member",
            OperatorTask::Remove => "remove member",
            OperatorTask::MoveLeader => "move the leader to",
            OperatorTask::Compact => "compact the log of",
        })
    }
}

/// Requests changes from the cluster. A refused request, for example while replicas are down, is not a violation.
pub(super) struct Operator {
    all: Members,
    /// The desired members, or `None` until the first removal.
    wanted: Option<Members>,
    min_members: usize,
    pub(super) timer: RequestTimer,
}

impl Operator {
    pub(super) fn new(replicas: usize) -> Self {
        Operator {
            all: ReplicaId::all(replicas).collect(),
            wanted: None,
            min_members: replicas,
            timer: RequestTimer::default(),
        }
    }

    pub(super) fn begin(&mut self, task: OperatorTask, id: ReplicaId, simulation: &mut dyn Simulation) {
        match task {
            OperatorTask::Add => self.wanted.iter_mut().for_each(|wanted| wanted.extend([id])),
            OperatorTask::Remove => {
                let without =
                    |members: &Members| Some(members - &Members::from([id])).filter(|left| left.len() > 1);
                self.wanted = self.wanted.as_ref().and_then(without).or_else(|| without(&self.all));
                self.min_members = self.min_members.min(self.wanted.as_ref().unwrap_or(&self.all).len());
            }
            OperatorTask::MoveLeader => {
                let leader = simulation.observe().leader.unwrap_or(id);
                simulation.change(leader, Change::Leader(id)).ok();
            }
            OperatorTask::Compact => {
                drop(simulation.change(id, Change::Compact { state_bytes: STATE_BYTES }))
            }
        }
    }

    /// Returns the smallest number of members that the operator has ever requested.
    pub(super) fn min_members(&self) -> usize {
        self.min_members
    }

    /// Returns whether all replicas have been members so far.
    pub(super) fn has_kept_all(&self) -> bool {
        self.wanted.is_none()
    }

    /// Requests all replicas as members again, so that each must receive every command.
    pub(super) fn add_all(&mut self) {
        self.wanted.iter_mut().for_each(|wanted| wanted.extend(&self.all));
    }

    /// Requests the desired members from the leader if a request is due. Returns whether the leader has these members.
    pub(super) fn request_members(&mut self, now: &Observation, simulation: &mut dyn Simulation) -> bool {
        let Some(wanted) = &self.wanted else { return true };
        let Some(leader) = now.leader else { return false };
        // Ask even if the leader has these members, because it may still be working on another change.
        if self.timer.poll(simulation.now().0, RETRY_INTERVAL) {
            simulation.change(leader, Change::Members(wanted.clone())).ok();
        }
        simulation.standing(leader).has_members(wanted, self.all.len())
    }
}
