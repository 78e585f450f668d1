//! Changes of members, one replica at a time (Ongaro, *Consensus: Bridging Theory and Practice*, 2014, chapter 4).
//!
//! A new member is a learner until it has caught up, and is added before another one leaves. A leader that is to leave
//! hands over first: the library panics when a leader commits after its own removal.

use protobuf::Message as _;
use protocol_core::{Members, ReplicaId};
use raft::eraftpb::{ConfChange, ConfChangeType, ConfState, Entry};
use raft::{INVALID_ID, ProgressState, RawNode, StateRole, Storage};

/// A learner that lacks no more entries than these has caught up.
const CAUGHT_UP_ENTRIES: u64 = 1_000;

/// Replicas count from 0, the library from 1.
pub(crate) fn node_id(replica: ReplicaId) -> u64 {
    u64::from(replica.0) + 1
}

pub(crate) fn replica_of(node: u64) -> Option<ReplicaId> {
    (node != INVALID_ID).then(|| ReplicaId((node - 1) as u32))
}

/// The voters of a configuration.
pub(crate) fn voters(configuration: &ConfState) -> Members {
    configuration.voters.iter().copied().filter_map(replica_of).collect()
}

/// Takes the next step towards these members if it is time for one. False when this replica has no more to do.
pub(crate) fn step_towards(node: &mut RawNode<impl Storage>, wanted: &Members) -> bool {
    let raft = &node.raft;
    if raft.state != StateRole::Leader {
        return false;
    }
    // A change before the first commit of a term could meet one of an earlier leader.
    if raft.has_pending_conf() || !raft.commit_to_current_term() || raft.lead_transferee.is_some() {
        return true;
    }
    let progress = |id: ReplicaId| raft.prs().get(node_id(id));
    let known: Members = raft.prs().iter().filter_map(|(&node, _)| replica_of(node)).collect();
    let votes = |id: &&ReplicaId| raft.prs().conf().voters().contains(node_id(**id));
    let (change_type, id) = if let Some(&new) = wanted.difference(&known).next() {
        (ConfChangeType::AddLearnerNode, new)
    } else if let Some(&learner) = wanted.iter().find(|id| !votes(id)) {
        let follows = progress(learner).filter(|progress| progress.state == ProgressState::Replicate);
        if follows.is_none_or(|progress| progress.matched + CAUGHT_UP_ENTRIES < raft.raft_log.committed) {
            return true;
        }
        (ConfChangeType::AddNode, learner)
    } else if let Some(&old) = known.difference(wanted).find(|&&old| node_id(old) != raft.id) {
        (ConfChangeType::RemoveNode, old)
    } else {
        let successor = wanted.iter().max_by_key(|&&id| progress(id).map(|progress| progress.matched));
        if let Some(&successor) = successor.filter(|_| known != *wanted) {
            node.transfer_leader(node_id(successor));
        }
        return false;
    };
    let change = ConfChange { change_type, node_id: node_id(id), ..ConfChange::default() };
    node.propose_conf_change(Vec::new(), change).is_ok()
}

/// Applies a committed change, and returns the configuration after it.
pub(crate) fn apply(node: &mut RawNode<impl Storage>, entry: &Entry) -> raft::Result<ConfState> {
    let configuration = node.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data)?)?;
    let raft = &mut node.raft;
    // It stood for election with its own removal in its log.
    if raft.state != StateRole::Follower && !raft.promotable() {
        raft.become_follower(raft.term, INVALID_ID);
    }
    Ok(configuration)
}
