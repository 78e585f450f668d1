//! Computes which replicas can reach each other while individual links are severed.

use std::collections::BTreeSet;

use consensus_bench_data::results::Strike;
use protocol_core::{Fault, Members, ReplicaId};

/// The directed links that pass no messages.
pub(super) struct SeveredLinks(BTreeSet<(ReplicaId, ReplicaId)>);

impl SeveredLinks {
    /// Returns the links that single-link faults sever at `at_ns`.
    pub(super) fn from_strikes(strikes: &[Strike], at_ns: u64) -> SeveredLinks {
        let in_force =
            strikes.iter().filter(|one| one.event.severs() && (one.held_ns..one.lifted_ns).contains(&at_ns));
        let faults = in_force.flat_map(|one| {
            one.event.on_links(0, None, &one.replicas.iter().copied().map(ReplicaId).collect::<Vec<_>>())
        });
        let link = |fault| match fault {
            Fault::Cut { from, to } | Fault::Degrade { from, to, .. } => Some((from, to)),
            _ => None,
        };
        SeveredLinks(faults.filter_map(link).collect())
    }

    /// Returns the largest number of `replicas` that one of them exchanges messages with directly, including itself.
    /// That replica could be the leader.
    pub(super) fn max_direct_peers(&self, replicas: &Members) -> usize {
        if self.0.is_empty() {
            return replicas.len();
        }
        let peers = |&one| {
            replicas.iter().filter(|&&other| self.is_open(one, other) && self.is_open(other, one)).count()
        };
        replicas.iter().map(peers).max().unwrap_or(0)
    }

    /// Returns the size of the largest connected component of `replicas`, ignoring the direction of links. No quorum
    /// can be larger.
    pub(super) fn largest_component(&self, replicas: &Members) -> usize {
        if self.0.is_empty() {
            return replicas.len();
        }
        let mut left: Vec<_> = replicas.iter().copied().collect();
        let mut largest = 0;
        while let Some(first) = left.pop() {
            let mut part = vec![first];
            let mut next = 0;
            while let Some(&one) = part.get(next) {
                part.extend(
                    left.extract_if(.., |other| self.is_open(one, *other) || self.is_open(*other, one)),
                );
                next += 1;
            }
            largest = largest.max(part.len());
        }
        largest
    }

    fn is_open(&self, from: ReplicaId, to: ReplicaId) -> bool {
        !self.0.contains(&(from, to))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns both measures for five replicas of which only the `open` pairs are connected.
    fn with_links(open: &[(u32, u32)]) -> [usize; 2] {
        let pairs = (0..5).flat_map(|from| (0..5).map(move |to| (from, to)));
        let cut = pairs
            .filter(|&(from, to)| from != to && !open.contains(&(from, to)) && !open.contains(&(to, from)));
        let severed = SeveredLinks(cut.map(|(from, to)| (ReplicaId(from), ReplicaId(to))).collect());
        let all = ReplicaId::all(5).collect();
        [severed.max_direct_peers(&all), severed.largest_component(&all)]
    }

    #[test]
    fn connectivity_of_a_star_a_chain_and_separate_pairs() {
        assert_eq!(with_links(&[(0, 1), (0, 2), (0, 3), (0, 4)]), [5, 5]);
        assert_eq!(with_links(&[(0, 1), (1, 2), (2, 3), (3, 4)]), [3, 5]);
        assert_eq!(with_links(&[(0, 1), (2, 3)]), [2, 2]);
    }
}
