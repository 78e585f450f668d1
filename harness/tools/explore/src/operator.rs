//! The operator of a schedule, who changes members while faults come and go.

use std::fmt;
use std::time::Duration;

use protocol_core::{Change, Members, Observation, Protocol, ReplicaId, Simulation, Time};
use serde::{Deserialize, Serialize};

/// Members that do not show by then are asked for again.
const ASK_AGAIN: Duration = Duration::from_millis(20);
/// Enough for a snapshot to show that it was cut short.
const STATE_BYTES: u64 = 100;

/// What the operator does to a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Task {
    Add,
    /// Where fewer than two members would be left, all others take its place.
    Remove,
    MoveLeader,
    Compact,
}

impl Task {
    /// In the order of their numbers.
    pub(super) const ALL: [Task; 4] = [Task::Add, Task::Remove, Task::MoveLeader, Task::Compact];

    pub(super) fn is_supported(self, protocol: &dyn Protocol) -> bool {
        protocol.supports(&match self {
            Task::Add | Task::Remove => Change::Members(Members::new()),
            Task::MoveLeader => Change::Leader(ReplicaId(0)),
            Task::Compact => Change::Compact { state_bytes: STATE_BYTES },
        })
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Task::Add => "add member",
            Task::Remove => "remove member",
            Task::MoveLeader => "move the leader to",
            Task::Compact => "compact the log of",
        })
    }
}

/// Asks for changes. One that is refused, as when replicas are down, is not a fault of the protocol.
pub(super) struct Operator {
    all: Members,
    /// None until it asks for other members.
    wanted: Option<Members>,
    fewest: usize,
    asks_at: Time,
}

impl Operator {
    pub(super) fn new(replicas: usize) -> Self {
        Operator { all: ReplicaId::all(replicas).collect(), wanted: None, fewest: replicas, asks_at: Time(0) }
    }

    pub(super) fn begin(&mut self, task: Task, id: ReplicaId, simulation: &mut dyn Simulation) {
        match task {
            Task::Add => self.wanted.iter_mut().for_each(|wanted| wanted.extend([id])),
            Task::Remove => {
                let without =
                    |members: &Members| Some(members - &Members::from([id])).filter(|left| left.len() > 1);
                self.wanted = self.wanted.as_ref().and_then(without).or_else(|| without(&self.all));
                self.fewest = self.fewest.min(self.wanted.as_ref().unwrap_or(&self.all).len());
            }
            Task::MoveLeader => {
                let leader = simulation.observe().leader.unwrap_or(id);
                simulation.change(leader, Change::Leader(id)).ok();
            }
            Task::Compact => drop(simulation.change(id, Change::Compact { state_bytes: STATE_BYTES })),
        }
    }

    /// Asks at the next look, as a new leader has not heard of the wanted members.
    pub(super) fn hurry(&mut self) {
        self.asks_at = Time(0);
    }

    /// The fewest members that it has ever asked for.
    pub(super) fn fewest_members(&self) -> usize {
        self.fewest
    }

    /// Whether all replicas have been members so far.
    pub(super) fn has_kept_all(&self) -> bool {
        self.wanted.is_none()
    }

    /// Wants all replicas back, so that each is owed every command.
    pub(super) fn add_all(&mut self) {
        self.wanted.iter_mut().for_each(|wanted| wanted.extend(&self.all));
    }

    /// Asks the leader for the members that are wanted, when it is time; whether it has them.
    pub(super) fn follow_up(&mut self, now: &Observation, simulation: &mut dyn Simulation) -> bool {
        let Some(wanted) = &self.wanted else { return true };
        let Some(leader) = now.leader else { return false };
        // Also when it has them: it may still work towards others.
        if simulation.now() >= self.asks_at {
            self.asks_at = simulation.now() + ASK_AGAIN;
            simulation.change(leader, Change::Members(wanted.clone())).ok();
        }
        simulation.standing(leader).has_members(wanted, self.all.len())
    }
}
