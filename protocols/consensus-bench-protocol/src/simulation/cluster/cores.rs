//! The cores that replicas share, and the queue of replicas that are waiting for one.
//!
//! In real time, all replicas of a cluster are tasks of one runtime. A woken replica therefore waits until the replicas
//! before it are idle. A replica whose inbox keeps filling keeps its core, because the real driver checks the inbox
//! again before it yields.

use std::collections::VecDeque;
use std::f64::consts::LOG10_2;

use super::{SimEvent, SimulatedCluster};
use crate::replica::{Replica, ReplicaId};

/// Cores that the replicas of a simulated cluster share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharedCores {
    /// The number of cores; 0 counts as 1.
    pub count: usize,
    /// The time that an idle core needs to wake its thread and run a replica, in nanoseconds. The value applies after a
    /// sleep of [`USUAL_SLEEP_NS`], and [`waking_ns`] scales it for other sleeps.
    pub resume_ns: u64,
}

/// The sleep duration after which wake-up latencies are measured, in nanoseconds. It is the median gap between requests
/// that arrive randomly at 1,000 per second.
pub const USUAL_SLEEP_NS: u64 = 693_147;
/// The sleep duration beyond which no further increase in wake-up latency was measured.
const MAX_SLEEP_NS: u64 = 25_000_000;

/// Returns the wake-up latency after a sleep of `slept_ns`, given the latency `usual_ns` after [`USUAL_SLEEP_NS`].
/// Cores that sleep longer enter deeper sleep states and lose more of their caches, so a sleep ten times as long
/// doubles the latency.
pub fn waking_ns(usual_ns: u64, slept_ns: u64) -> u64 {
    let times_usual = slept_ns.min(MAX_SLEEP_NS) as f64 / USUAL_SLEEP_NS as f64;
    (usual_ns as f64 * times_usual.powf(LOG10_2)) as u64
}

/// The idle cores, and the queue of waiting replicas with their incarnation numbers.
pub(in crate::simulation) struct Cores {
    /// The time at which each idle core went to sleep. The most recent one is woken first.
    asleep_since: Vec<u64>,
    resume_ns: u64,
    queue: VecDeque<(ReplicaId, u32)>,
}

impl Cores {
    pub(in crate::simulation) fn new(shared: SharedCores) -> Self {
        let asleep_since = vec![0; shared.count.max(1)];
        Cores { asleep_since, resume_ns: shared.resume_ns, queue: VecDeque::new() }
    }

    /// Requests a core at `now`. Returns the nanoseconds until it is ready, or queues the replica and returns `None`.
    pub(in crate::simulation) fn request(
        &mut self,
        id: ReplicaId,
        incarnation: u32,
        now: u64,
    ) -> Option<u64> {
        let Some(since) = self.asleep_since.pop() else {
            self.queue.push_back((id, incarnation));
            return None;
        };
        Some(waking_ns(self.resume_ns, now.saturating_sub(since)))
    }

    /// Passes a core to the first replica in the queue without delay. If the queue is empty, the core goes to sleep.
    pub(in crate::simulation) fn release(&mut self, now: u64) -> Option<(ReplicaId, u32)> {
        let next = self.queue.pop_front();
        if next.is_none() {
            self.asleep_since.push(now);
        }
        next
    }
}

// These functions are not inlined, so that they do not enlarge the event loop.
impl<R: Replica> SimulatedCluster<R> {
    /// Requests a core for a woken replica, from time `ready` on. A replica that already has a core checks its inbox
    /// again before releasing it.
    #[inline(never)]
    pub(in crate::simulation) fn request_core(&mut self, id: ReplicaId, ready: u64) {
        let (Some(cores), node) = (&mut self.cores, &mut self.nodes[id.index()]) else { return };
        if node.has_core {
            return;
        }
        if let Some(after) = cores.request(id, node.incarnation, self.now) {
            node.has_core = true;
            self.events.push(ready.max(self.now + after), SimEvent::Wake(id, node.incarnation));
        }
    }

    /// Keeps a shared core until the replica's round is over, or releases it if no round ran.
    #[inline(never)]
    pub(in crate::simulation) fn keep_core(&mut self, id: ReplicaId, ran: bool) {
        let node = &mut self.nodes[id.index()];
        if ran {
            self.events.push(node.busy_until, SimEvent::RoundOver(id, node.incarnation, false));
        } else {
            node.has_core = false;
            self.release_core();
        }
    }

    /// Starts another round if more input has arrived, and releases the core otherwise. Other events of the same time
    /// are handled first, because the client that was just answered may have sent another request.
    #[inline(never)]
    pub(in crate::simulation) fn on_round_over(&mut self, id: ReplicaId, incarnation: u32, yielded: bool) {
        if !yielded && self.events.next_at() == Some(self.now) {
            return self.events.push(self.now, SimEvent::RoundOver(id, incarnation, true));
        }
        let node = &mut self.nodes[id.index()];
        if node.incarnation != incarnation {
            self.release_core();
        } else if node.woken {
            self.events.push(self.now, SimEvent::Wake(id, incarnation));
        } else {
            node.has_core = false;
            self.release_core();
        }
    }

    /// Gives a free core to the first waiting replica that has not crashed.
    #[inline(never)]
    pub(in crate::simulation) fn release_core(&mut self) {
        let Some(cores) = &mut self.cores else { return };
        while let Some((id, incarnation)) = cores.release(self.now) {
            let node = &mut self.nodes[id.index()];
            if node.incarnation == incarnation {
                node.has_core = true;
                return self.events.push(node.busy_until.max(self.now), SimEvent::Wake(id, incarnation));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cores_are_granted_fifo_and_only_idle_ones_add_latency() {
        let usual = USUAL_SLEEP_NS;
        let mut cores = Cores::new(SharedCores { count: 2, resume_ns: 30 });
        assert_eq!(
            [cores.request(ReplicaId(4), 0, usual), cores.request(ReplicaId(3), 1, 10 * usual)],
            [Some(30), Some(60)]
        );
        assert_eq!(
            [cores.request(ReplicaId(2), 0, usual), cores.request(ReplicaId(1), 5, usual)],
            [None, None]
        );
        let later = 11 * usual;
        assert_eq!(cores.release(later), Some((ReplicaId(2), 0)));
        assert_eq!(cores.release(later), Some((ReplicaId(1), 5)));
        assert_eq!(cores.release(later), None);
        assert_eq!(cores.request(ReplicaId(0), 0, later), Some(0), "it had no time to fall asleep");
    }

    #[test]
    fn wake_up_latency_grows_with_sleep_up_to_a_limit() {
        assert_eq!(
            [0, USUAL_SLEEP_NS, 10 * USUAL_SLEEP_NS].map(|slept| waking_ns(1_000, slept)),
            [0, 1_000, 2_000]
        );
        assert_eq!(waking_ns(1_000, u64::MAX), waking_ns(1_000, MAX_SLEEP_NS));
    }
}
