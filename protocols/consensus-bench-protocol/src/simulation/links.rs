//! The links of a simulated cluster. They use the same model as in real time, and each link has its own random stream.

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::network::{Degradation, Fate, LinkSpec, LinkState};
use crate::replica::ReplicaId;

#[derive(Debug)]
struct SimLink {
    base: LinkSpec,
    now: LinkSpec,
    cut: bool,
    state: LinkState,
    random: ChaCha8Rng,
    connection: u32,
}

/// All links, by sender and receiver.
#[derive(Debug)]
pub struct Links {
    replicas: usize,
    links: Vec<SimLink>,
}

impl Links {
    /// Creates links from specs indexed by sender and receiver, with random streams derived from `seed`.
    pub fn new(specs: &[Vec<LinkSpec>], seed: u64) -> Self {
        let links = specs.iter().flatten().zip(0..).map(|(&spec, stream)| {
            let mut random = ChaCha8Rng::seed_from_u64(seed);
            random.set_stream(stream);
            SimLink { base: spec, now: spec, cut: false, state: LinkState::default(), random, connection: 0 }
        });
        Links { replicas: specs.len(), links: links.collect() }
    }

    /// Returns the arrival times of a message of size `bytes` that is sent at `at` nanoseconds.
    pub fn pass(&mut self, from: ReplicaId, to: ReplicaId, at: u64, bytes: usize) -> Fate {
        let link = self.link(from, to);
        if link.cut {
            return Fate { arrival: None, again: None };
        }
        link.state.pass(&link.now, at, bytes, &mut link.random)
    }

    /// Returns the number of the current connection between two replicas.
    pub fn connection(&mut self, from: ReplicaId, to: ReplicaId) -> u32 {
        self.link(from, to).connection
    }

    /// Opens a new connection between two replicas. Messages on the old connection are lost, and do not delay new ones.
    pub fn reconnect(&mut self, one: ReplicaId, other: ReplicaId) {
        for (from, to) in [(one, other), (other, one)] {
            let link = self.link(from, to);
            link.connection += 1;
            link.state.reconnect();
        }
    }

    /// Opens new connections between a replica and all of its peers.
    pub fn reconnect_all(&mut self, id: ReplicaId) {
        ReplicaId::all(self.replicas).for_each(|peer| self.reconnect(id, peer));
    }

    /// Returns whether a link is cut.
    pub fn is_cut(&mut self, from: ReplicaId, to: ReplicaId) -> bool {
        self.link(from, to).cut
    }

    /// Drops all messages of a link from now on.
    pub fn cut(&mut self, from: ReplicaId, to: ReplicaId) {
        self.link(from, to).cut = true;
    }

    /// Adds delay and loss to a link, replacing an earlier degradation.
    pub fn degrade(&mut self, from: ReplicaId, to: ReplicaId, by: Degradation) {
        let link = self.link(from, to);
        link.now = link.base.degraded(by);
    }

    /// Ends all cuts and degradations, and returns the links that were down.
    pub fn heal(&mut self) -> Vec<(ReplicaId, ReplicaId)> {
        let mut healed = Vec::new();
        for from in ReplicaId::all(self.replicas) {
            for to in ReplicaId::all(self.replicas) {
                let link = self.link(from, to);
                let dead = std::mem::replace(&mut link.now, link.base).is_dead();
                if std::mem::take(&mut link.cut) || dead {
                    healed.push((from, to));
                }
            }
        }
        healed
    }

    fn link(&mut self, from: ReplicaId, to: ReplicaId) -> &mut SimLink {
        &mut self.links[from.index() * self.replicas + to.index()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn new_connection_does_not_wait_for_old_messages() {
        let slow = LinkSpec { delay: Duration::from_nanos(1000), ..LinkSpec::default() }.connection();
        let mut links = Links::new(&vec![vec![slow; 3]; 3], 1);
        let [one, other, third] = [0, 1, 2].map(ReplicaId);
        let by = Degradation { extra_delay: Duration::from_nanos(9000), loss: 0.0 };
        for (from, to) in [(one, other), (third, other)] {
            links.degrade(from, to, by);
            assert_eq!(links.pass(from, to, 0, 10).arrival, Some(10_000));
        }
        links.heal();
        links.reconnect(other, one);
        assert_eq!((links.connection(one, other), links.connection(other, one)), (1, 1));
        assert_eq!(links.pass(one, other, 0, 10).arrival, Some(1000));
        assert_eq!(links.connection(third, other), 0);
        assert_eq!(links.pass(third, other, 0, 10).arrival, Some(10_000), "it waits behind the first");
    }
}
