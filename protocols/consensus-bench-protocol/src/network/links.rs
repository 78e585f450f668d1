//! The current conditions of all links of an open network, which faults change.
//!
//! Sending over a perfect link must be very cheap, so one flag for the whole network shows whether any link needs to be
//! checked. After a fault, the flag stays set as long as a FIFO link still holds a message, which later messages must
//! not overtake.

use std::sync::atomic::{
    AtomicBool,
    Ordering::{Acquire, Relaxed, Release},
};
use std::sync::{Mutex, MutexGuard};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::link::{Degradation, Fate, LinkSpec, LinkState};
use crate::lock::locked;
use crate::replica::ReplicaId;

/// One directed link.
pub(super) struct Link {
    /// The link's current conditions.
    spec: LinkSpec,
    state: LinkState,
    random: ChaCha8Rng,
    /// The number of this link's messages in the delay line.
    held: usize,
    /// The number of the current connection between the two replicas.
    pub(super) connection: u32,
}

impl Link {
    /// Returns whether a message may bypass the delay line.
    pub(super) fn passes_at_once(&self) -> bool {
        self.spec.passes_at_once(self.held)
    }

    /// Returns the arrival times of a message of this size, in nanoseconds on the network's clock. Each arrival must
    /// later be [released](NetworkLinks::note_released).
    pub(super) fn pass(&mut self, now: u64, bytes: usize) -> Fate {
        let fate = self.state.pass(&self.spec, now, bytes, &mut self.random);
        self.held += usize::from(fate.arrival.is_some()) + usize::from(fate.again.is_some());
        fate
    }
}

/// All links of a network.
pub(crate) struct NetworkLinks {
    replicas: usize,
    /// The conditions of every link without faults. `perfect` caches whether they are perfect.
    base: LinkSpec,
    perfect: bool,
    /// The links, indexed by `from * replicas + to`, like `cuts`.
    links: Vec<Mutex<Link>>,
    cuts: Vec<AtomicBool>,
    is_impaired: AtomicBool,
    /// Whether any fault is active. The lock is held while a fault begins or ends.
    faults: Mutex<bool>,
}

impl NetworkLinks {
    /// Creates the links between this many replicas. `seed` determines jitter, losses and duplicates.
    pub(super) fn new(replicas: usize, base: LinkSpec, seed: u64) -> Self {
        let links = replicas * replicas;
        let link = |index| {
            let mut random = ChaCha8Rng::seed_from_u64(seed);
            random.set_stream(index);
            Mutex::new(Link { spec: base, state: LinkState::default(), random, held: 0, connection: 0 })
        };
        NetworkLinks {
            replicas,
            base,
            perfect: base.is_perfect(),
            links: (0..links as u64).map(link).collect(),
            cuts: (0..links).map(|_| AtomicBool::new(false)).collect(),
            is_impaired: AtomicBool::new(false),
            faults: Mutex::new(false),
        }
    }

    /// Returns whether every link of the network delivers messages immediately.
    pub(super) fn all_perfect(&self) -> bool {
        // Acquire orders new messages after those that the delay line has already released.
        self.perfect && !self.is_impaired.load(Acquire)
    }

    /// Locks one link. Messages that are passed to the delay line under this guard stay in order.
    pub(super) fn link(&self, from: ReplicaId, to: ReplicaId) -> MutexGuard<'_, Link> {
        locked(&self.links[self.index(from, to)])
    }

    /// Records that a message of this link has left the delay line and has been forwarded.
    pub(super) fn note_released(&self, from: ReplicaId, to: ReplicaId) {
        let drained = {
            let mut link = self.link(from, to);
            link.held -= 1;
            link.held == 0
        };
        if drained && self.perfect {
            self.restore_fast_path();
        }
    }

    pub(crate) fn cut(&self, from: ReplicaId, to: ReplicaId) {
        let mut faults = locked(&self.faults);
        *faults = true;
        self.cuts[self.index(from, to)].store(true, Relaxed);
        self.is_impaired.store(true, Release);
    }

    pub(crate) fn is_cut(&self, from: ReplicaId, to: ReplicaId) -> bool {
        self.cuts[self.index(from, to)].load(Relaxed)
    }

    /// Opens a new connection between two replicas. Messages on the old connection are discarded, and do not delay new
    /// ones.
    pub(crate) fn reconnect(&self, one: ReplicaId, other: ReplicaId) {
        for (from, to) in [(one, other), (other, one)] {
            let mut link = self.link(from, to);
            link.connection += 1;
            link.state.reconnect();
        }
    }

    /// Degrades a link, replacing an earlier degradation. The delay line must be running.
    pub(super) fn degrade(&self, from: ReplicaId, to: ReplicaId, by: Degradation) {
        let mut faults = locked(&self.faults);
        *faults = true;
        self.link(from, to).spec = self.base.degraded(by);
        self.is_impaired.store(true, Release);
    }

    /// Ends all cuts and degradations, and returns the links that were down.
    pub(crate) fn heal(&self) -> Vec<(ReplicaId, ReplicaId)> {
        let cut = {
            let mut faults = locked(&self.faults);
            *faults = false;
            let revived: Vec<bool> = self
                .links
                .iter()
                .map(|link| std::mem::replace(&mut locked(link).spec, self.base).is_dead())
                .collect();
            let pairs = ReplicaId::all(self.replicas)
                .flat_map(|from| ReplicaId::all(self.replicas).map(move |to| (from, to)));
            let down = |&(from, to): &(ReplicaId, ReplicaId)| {
                let index = self.index(from, to);
                self.cuts[index].swap(false, Relaxed) || revived[index]
            };
            pairs.filter(down).collect()
        };
        self.restore_fast_path();
        cut
    }

    /// Clears the `is_impaired` flag if no fault is active and no message is delayed.
    fn restore_fast_path(&self) {
        let faults = locked(&self.faults);
        // Without a fault, an empty link stays empty, so the links can be checked one at a time.
        if !*faults && self.links.iter().all(|link| locked(link).held == 0) {
            self.is_impaired.store(false, Release);
        }
    }

    fn index(&self, from: ReplicaId, to: ReplicaId) -> usize {
        from.index() * self.replicas + to.index()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const A: ReplicaId = ReplicaId(0);
    const B: ReplicaId = ReplicaId(1);
    const SLOW: Degradation = Degradation { extra_delay: Duration::from_nanos(1000), loss: 0.0 };

    #[test]
    fn flag_stays_set_until_a_fifo_link_drains() {
        let links = NetworkLinks::new(2, LinkSpec { fifo: true, ..LinkSpec::default() }, 1);
        assert!(links.all_perfect());
        links.degrade(A, B, SLOW);
        assert!(!links.all_perfect() && links.link(B, A).passes_at_once());
        assert_eq!(links.link(A, B).pass(0, 10).arrival, Some(1000));
        assert!(links.heal().is_empty(), "a degraded link was not cut");
        assert!(!links.all_perfect() && !links.link(A, B).passes_at_once());
        assert_eq!(links.link(A, B).pass(10, 10).arrival, Some(1000), "it waits behind the first");
        links.note_released(A, B);
        assert!(!links.all_perfect() && !links.link(A, B).passes_at_once());
        links.note_released(A, B);
        assert!(links.all_perfect() && links.link(A, B).passes_at_once());
    }

    #[test]
    fn new_connection_does_not_wait_for_old_messages() {
        let links = NetworkLinks::new(2, LinkSpec { fifo: true, ..LinkSpec::default() }, 1);
        links.degrade(A, B, SLOW);
        assert_eq!(links.link(A, B).pass(0, 10).arrival, Some(1000));
        links.heal();
        links.reconnect(B, A);
        assert_eq!((links.link(A, B).connection, links.link(B, A).connection), (1, 1));
        assert_eq!(links.link(A, B).pass(10, 10).arrival, Some(10));
    }

    #[test]
    fn later_degradation_replaces_an_earlier_one() {
        let links = NetworkLinks::new(2, LinkSpec::default(), 1);
        links.degrade(A, B, SLOW);
        links.degrade(A, B, Degradation { extra_delay: 3 * SLOW.extra_delay, loss: 0.0 });
        assert_eq!(links.link(A, B).pass(0, 10).arrival, Some(3000));
        links.degrade(A, B, Degradation { extra_delay: Duration::ZERO, loss: 1.0 });
        assert_eq!(links.link(A, B).pass(0, 10).arrival, None);
        links.note_released(A, B);
        assert!(!links.all_perfect(), "the fault lasts, whatever is held");
        links.cut(B, A);
        assert_eq!(links.heal(), [(B, A)]);
        assert!(links.all_perfect());
    }

    #[test]
    fn imperfect_links_never_take_the_fast_path() {
        let links = NetworkLinks::new(2, LinkSpec { delay: SLOW.extra_delay, ..LinkSpec::default() }, 1);
        assert!(!links.all_perfect());
        assert_eq!(links.link(A, B).pass(0, 10).arrival, Some(1000));
        links.note_released(A, B);
        links.heal();
        assert!(!links.all_perfect());
    }
}
