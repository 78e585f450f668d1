//! The client that all protocols share, so that none appears faster because of its client. It contacts the replicas
//! that the protocol's [`ClientRule`] selects, remembers the leader, follows redirects, collects answers, and retries
//! until a command's deadline.

mod gather;
mod votes;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use gather::Gather;
pub(crate) use votes::{Verdict, Votes};

use crate::client_rule::{ClientRule, Seal};
use crate::replica::ReplicaId;
use crate::request::{Request, SubmitError};
use crate::seat::Seat;

/// The delay before a retry when no leader is known.
const BACKOFF: Duration = Duration::from_millis(5);

/// A function that passes a request to one replica, or returns the request if that replica is down.
pub type Offer = dyn Fn(ReplicaId, Request) -> Result<(), Request> + Send + Sync;

/// A function that takes all requests for one replica from an iterator, or none if that replica is down.
type OfferAll<'a> = dyn Fn(ReplicaId, &mut dyn Iterator<Item = Request>) + 'a;

/// The client for all requests to a cluster. All requests share one assumption about which replica is the leader.
pub struct SharedClient {
    rule: ClientRule,
    /// The replica of this process, if each replica has its own process. Another process then chooses the replicas.
    only: Option<ReplicaId>,
    seal: Option<Seal>,
    replicas: u32,
    leader: AtomicU32,
    resubmissions: AtomicU64,
    offer: Box<Offer>,
    later: mpsc::UnboundedSender<(Instant, ReplicaId, Request)>,
}

impl std::fmt::Debug for SharedClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SharedClient").field("leader", &self.leader).finish_non_exhaustive()
    }
}

impl SharedClient {
    /// Starts a client that follows `rule`, and the task that delays its retries. Abort the task to stop it.
    pub fn start(
        replicas: usize,
        rule: ClientRule,
        seal: Option<Seal>,
        offer: Box<Offer>,
    ) -> (Arc<Self>, JoinHandle<()>) {
        let (later, mut due) = mpsc::unbounded_channel::<(Instant, ReplicaId, Request)>();
        let client = Arc::new(SharedClient {
            rule,
            only: Seat::current().map(|seat| seat.replica()),
            seal,
            replicas: replicas as u32,
            leader: AtomicU32::new(0),
            resubmissions: AtomicU64::new(0),
            offer,
            later,
        });
        // The task must not keep the client alive, and the client must not wait for the task.
        let weak = Arc::downgrade(&client);
        let task = tokio::spawn(async move {
            while let Some((at, to, request)) = due.recv().await {
                tokio::time::sleep_until(at.into()).await;
                match weak.upgrade() {
                    Some(client) => client.offer_to(to, request),
                    None => break,
                }
            }
        });
        (client, task)
    }

    /// Sends a request to the replicas that the rule selects.
    pub fn submit(&self, request: Request) {
        self.submit_all([request], &|_, _| ());
    }

    /// Sends requests with consecutive ids. Those that `offer_all` leaves are offered one by one.
    pub(crate) fn submit_all(
        &self,
        mut requests: impl AsMut<[Request]> + IntoIterator<Item = Request>,
        offer_all: &OfferAll<'_>,
    ) {
        let Some(first) = requests.as_mut().first().map(|request| request.command.id()) else { return };
        if let Some(seal) = &self.seal {
            requests.as_mut().iter_mut().for_each(|request| request.command = seal.apply(&request.command));
        }
        let offer = |to, requests: &mut dyn Iterator<Item = Request>| {
            offer_all(to, requests);
            requests.for_each(|request| self.offer_to(to, request));
        };
        let replicas = self.replicas as usize;
        let home = |request: &Request| ClientRule::home(request.command.id(), replicas);
        match (self.only, self.rule) {
            (Some(only), _) => offer(only, &mut requests.into_iter()),
            (_, ClientRule::Leader) => offer(ReplicaId(self.leader.load(Relaxed)), &mut requests.into_iter()),
            (_, ClientRule::Coordinator) => {
                requests.into_iter().for_each(|request| self.offer_to(home(&request), request))
            }
            (_, ClientRule::Everyone { .. } | ClientRule::Broadcast) => {
                let gather = Gather::of(requests.as_mut(), self.rule, replicas);
                // In a broadcast, the other replicas only watch for a command, and learn of it before its home does.
                let is_broadcast = self.rule == ClientRule::Broadcast;
                let last = if is_broadcast {
                    ClientRule::home(first, replicas)
                } else {
                    ReplicaId(self.replicas - 1)
                };
                let addressed = |to, request: Request| Request {
                    watches: request.watches || is_broadcast && to != home(&request),
                    ..request
                };
                for to in ReplicaId::all(replicas).filter(|&to| to != last) {
                    offer(
                        to,
                        &mut requests.as_mut().iter().map(|request| addressed(to, gather.copy(request))),
                    );
                }
                offer(last, &mut requests.into_iter().map(|request| addressed(last, request)));
            }
        }
    }

    /// Returns whether a replica that loses the leadership must return its pending commands.
    pub(crate) fn follows_leader(&self) -> bool {
        self.rule == ClientRule::Leader
    }

    /// Returns whether replicas take turns, each ordering the commands that it receives.
    pub(crate) fn rotates_replicas(&self) -> bool {
        matches!(self.rule, ClientRule::Coordinator | ClientRule::Broadcast)
    }

    /// Records a leader that was learned other than from a rejection.
    pub fn leader_is(&self, leader: ReplicaId) {
        self.leader.store(leader.0, Relaxed);
    }

    /// Handles a request that a replica rejected or lost. The request goes to the hinted leader at once. Without a hint
    /// it is retried after a pause, at the next replica or the same one, depending on the rule.
    pub fn refused(&self, by: ReplicaId, request: Request, hint: Option<ReplicaId>) {
        if !request.reply.is_wanted() {
            return;
        }
        if is_expired(&request) || request.watches || self.only.is_some() {
            request.reply.answer(Err(SubmitError::Redirected { leader: hint }));
            return;
        }
        self.resubmissions.fetch_add(1, Relaxed);
        request.reply.note_resubmission();
        match hint {
            Some(leader) if leader != by => {
                self.leader_is(leader);
                self.offer_to(leader, request);
            }
            _ => self.retry_after(by, request),
        }
    }

    /// Handles a request whose replica went down after accepting it. The request is retried unless it could then take
    /// effect twice.
    pub fn lost(&self, by: ReplicaId, request: Request) {
        match self.rule {
            ClientRule::Coordinator => request.reply.answer(Err(SubmitError::Lost)),
            _ => self.refused(by, request, None),
        }
    }

    /// Returns the number of times that a command was redirected or retried.
    pub fn resubmissions(&self) -> u64 {
        self.resubmissions.load(Relaxed)
    }

    fn offer_to(&self, to: ReplicaId, request: Request) {
        if let Err(request) = (self.offer)(to, request) {
            if is_expired(&request) || request.watches || self.only.is_some() || !request.reply.is_wanted() {
                request.reply.answer(Err(SubmitError::Unavailable));
            } else {
                self.resubmissions.fetch_add(1, Relaxed);
                self.retry_after(to, request);
            }
        }
    }

    fn retry_after(&self, failed: ReplicaId, request: Request) {
        let next = match self.rule {
            ClientRule::Leader => self.advance_leader(failed),
            ClientRule::Everyone { .. } => failed.0,
            ClientRule::Coordinator | ClientRule::Broadcast => (failed.0 + 1) % self.replicas,
        };
        // A closed channel drops the request, which answers it as unavailable.
        self.later.send((now() + BACKOFF, ReplicaId(next), request)).ok();
    }

    /// Moves the assumed leader to the next replica if it was `failed`, and returns the assumed leader.
    fn advance_leader(&self, failed: ReplicaId) -> u32 {
        let believed = self.leader.load(Relaxed);
        let next = if believed == failed.0 { (failed.0 + 1) % self.replicas } else { believed };
        self.leader.compare_exchange(failed.0, next, Relaxed, Relaxed).ok();
        next
    }
}

fn is_expired(request: &Request) -> bool {
    now() >= request.deadline
}

#[allow(clippy::disallowed_methods, reason = "a client of the real clock, not a replica")]
fn now() -> Instant {
    Instant::now()
}
