//! The clients of a simulated cluster. They follow redirects, collect answers and retry by the same rules as
//! [`SharedClient`](crate::SharedClient), except that their retries take turns during a long outage.

use std::collections::BTreeMap;
use std::time::Duration;

use super::retries::{BACKOFF_NS, Retries};
use super::{Answered, Spread};
use crate::backlog::Backlog;
use crate::client::{Verdict, Votes};
use crate::client_rule::ClientRule;
use crate::command::{Command, CommandId};
use crate::replica::{ReplicaId, Slot, Time};
use crate::request::SubmitError;

/// A command that has not been answered yet. Times are in nanoseconds.
#[derive(Clone, Debug)]
pub struct Pending {
    /// The command to commit.
    pub command: Command,
    /// The time at which the client first sent the command.
    pub submitted: u64,
    /// The time at which a replica last accepted the command.
    pub taken_up: u64,
    /// The time at which the client stops retrying.
    pub deadline: u64,
    /// The number of redirects since the last pause. It is limited, because replicas that redirect to each other could
    /// otherwise keep virtual time from advancing.
    pub(super) redirects: usize,
    /// Whether the replica should only report when it has delivered the command.
    pub(super) watches: bool,
}

impl Pending {
    /// Creates a pending command that a client sends at `at`.
    pub fn new(command: Command, at: u64, deadline: u64) -> Self {
        Pending { command, submitted: at, taken_up: at, deadline, redirects: 0, watches: false }
    }

    /// Returns the command's outcome, which the replica knew at `decided` and the client at `answered`.
    pub fn answer(&self, decided: u64, answered: u64, outcome: Result<Slot, SubmitError>) -> Answered {
        Answered {
            id: self.command.id(),
            submitted: Time(self.submitted),
            taken_up: Time(self.taken_up),
            decided: Time(decided),
            answered: Time(answered),
            outcome,
            output: 0,
            spread: None,
        }
    }

    /// Returns the command's outcome at a replica that will never answer.
    pub(super) fn unavailable_at(&self, at: u64) -> Answered {
        self.answer(at, at, Err(SubmitError::Unavailable))
    }
}

/// The way that a command took to its answer.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Route {
    /// The replica that acknowledged the command, or `None` if no single replica is known to have done so.
    pub acknowledged_by: Option<ReplicaId>,
    /// Whether the command was sent more than once, so that other replicas may have had it first.
    pub was_resubmitted: bool,
}

/// The answers of several replicas to one command.
#[derive(Debug)]
struct Tally {
    votes: Votes,
    submitted: Time,
    taken_up: Time,
    spread: Spread,
    /// The latest successful answer.
    committed: Option<(Slot, u64)>,
}

/// The state of all simulated clients: the leader that they assume, and their delay to each replica.
#[derive(Debug)]
pub struct Clients {
    pub(super) rule: ClientRule,
    delays: Vec<u64>,
    leader: ReplicaId,
    /// The number of times that a command was redirected or retried.
    pub resubmissions: u64,
    tallies: BTreeMap<CommandId, Tally>,
    pub(super) backlog: Backlog<Pending>,
    pub(super) retries: Retries<(ReplicaId, Pending)>,
    /// The routes of commands, or `None` unless they are recorded.
    pub(super) routes: Option<BTreeMap<CommandId, Route>>,
}

impl Clients {
    /// Creates clients with these one-way delays to the replicas. They initially assume that replica 0 is the leader.
    pub fn new(delays: &[Duration], rule: ClientRule) -> Self {
        let nanos = |delay: &Duration| u64::try_from(delay.as_nanos()).unwrap_or(u64::MAX);
        Clients {
            rule,
            delays: delays.iter().map(nanos).collect(),
            leader: ReplicaId(0),
            resubmissions: 0,
            tallies: BTreeMap::new(),
            backlog: Backlog::default(),
            retries: Retries::new(),
            routes: None,
        }
    }

    /// Returns the one-way delay between the clients and a replica, in nanoseconds.
    pub fn delay_to(&self, replica: ReplicaId) -> u64 {
        self.delays[replica.index()]
    }

    /// Returns the time at which a client learns of a replica's decision. The client of a broadcast observes all
    /// replicas without delay.
    pub(super) fn answer_arrival_time(&self, of: ReplicaId, decided: u64) -> u64 {
        if self.rule == ClientRule::Broadcast { decided } else { decided.saturating_add(self.delay_to(of)) }
    }

    /// Returns the replica to which a command should be sent, under rules that choose a single replica.
    pub fn believed(&self, id: CommandId) -> ReplicaId {
        match self.rule {
            ClientRule::Leader => self.leader,
            _ => ClientRule::home(id, self.delays.len()),
        }
    }

    /// Records a leader that was learned other than from a rejection.
    pub fn leader_is(&mut self, leader: ReplicaId) {
        self.leader = leader;
    }

    /// Handles a rejection, and returns the replica to try next and the pause before that, in nanoseconds.
    pub fn refused(
        &mut self,
        by: ReplicaId,
        pending: &mut Pending,
        hint: Option<ReplicaId>,
    ) -> (ReplicaId, u64) {
        self.resubmissions += 1;
        pending.redirects += 1;
        if let Some(route) = self.route(pending.command.id()) {
            route.was_resubmitted = true;
        }
        let next = ReplicaId((by.0 + 1) % self.delays.len() as u32);
        match (self.rule, hint) {
            (ClientRule::Everyone { .. }, _) => (by, BACKOFF_NS),
            (ClientRule::Coordinator | ClientRule::Broadcast, _) => (next, BACKOFF_NS),
            (ClientRule::Leader, Some(leader)) if leader != by && pending.redirects < self.delays.len() => {
                self.leader = leader;
                (leader, 0)
            }
            (ClientRule::Leader, _) => {
                pending.redirects = 0;
                if self.leader == by {
                    self.leader = next;
                }
                (self.leader, BACKOFF_NS)
            }
        }
    }

    /// Starts collecting the answers of all replicas to a command.
    pub(super) fn start_tally(&mut self, id: CommandId, submitted: u64) {
        let votes = Votes::new(self.rule, self.delays.len());
        let submitted = Time(submitted);
        let taken_up = Time(u64::MAX);
        let spread = Spread::default();
        self.tallies.insert(id, Tally { votes, submitted, taken_up, spread, committed: None });
    }

    /// Stops collecting answers to a command, and returns a timeout unless the command was already answered.
    pub(super) fn give_up(&mut self, id: CommandId, now: Time) -> Option<Answered> {
        let Tally { submitted, taken_up, spread, .. } = self.tallies.remove(&id)?;
        Some(Answered {
            id,
            submitted,
            taken_up: taken_up.min(now),
            decided: now,
            answered: now,
            outcome: Err(SubmitError::TimedOut),
            output: 0,
            spread: Some(spread),
        })
    }

    /// Returns whether a command needs more answers.
    pub(super) fn needs_answers(&self, id: CommandId) -> bool {
        self.tallies.contains_key(&id) || !self.gathers_answers()
    }

    /// Returns the route of a command, if routes are recorded and the answer of one replica is enough.
    pub(super) fn route(&mut self, id: CommandId) -> Option<&mut Route> {
        let gathers_answers = self.gathers_answers();
        self.routes.as_mut().filter(|_| !gathers_answers).map(|routes| routes.entry(id).or_default())
    }

    fn gathers_answers(&self) -> bool {
        matches!(self.rule, ClientRule::Everyone { .. } | ClientRule::Broadcast)
    }

    /// Records a replica's answer, and returns the combined answer if this one decides the outcome.
    pub(super) fn record_answer(&mut self, answered: Answered) -> Option<Answered> {
        let answered = if self.gathers_answers() { self.tally(answered)? } else { answered };
        self.backlog.record(answered.id, answered.answered.0, answered.outcome.as_ref().err());
        if answered.outcome.is_ok() {
            self.retries.lift_limit(answered.answered.0);
        }
        Some(answered)
    }

    /// Adds an answer to its command's tally, and returns the combined answer if that decides the outcome.
    fn tally(&mut self, answered: Answered) -> Option<Answered> {
        let replicas = self.delays.len();
        let gather = self.tallies.get_mut(&answered.id)?;
        gather.taken_up = gather.taken_up.min(answered.taken_up);
        let verdict = match answered.outcome {
            Ok(slot) => {
                gather.committed = Some((slot, answered.output));
                gather.votes.accept(slot, answered.output)
            }
            Err(_) => gather.votes.lose(),
        };
        gather.spread.record_progress(gather.votes.answer_count(), replicas, answered.decided);
        if verdict == Verdict::Open {
            return None;
        }
        let gather = self.tallies.remove(&answered.id)?;
        let spread = (self.rule == ClientRule::Broadcast).then_some(gather.spread);
        let (outcome, output) = match (verdict, gather.committed) {
            (Verdict::Settled, Some((slot, output))) => (Ok(slot), output),
            _ => (Err(answered.outcome.err().unwrap_or(SubmitError::Unavailable)), 0),
        };
        Some(Answered { taken_up: gather.taken_up, outcome, output, spread, ..answered })
    }
}

impl Spread {
    /// Records that `given` of the `replicas` had delivered the command at time `at`.
    fn record_progress(&mut self, given: usize, replicas: usize, at: Time) {
        for (percent, reached) in [(50, &mut self.half), (90, &mut self.most), (99, &mut self.nearly_all)] {
            if given == (replicas * percent).div_ceil(100) {
                *reached = at;
            }
        }
    }
}
