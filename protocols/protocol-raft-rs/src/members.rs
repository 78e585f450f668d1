//! Membership changes, one replica at a time or by joint consensus (Ongaro, *Consensus: Bridging Theory and Practice*,
//! 2014, chapter 4).
//!
//! A new member is a learner until it has caught up, and is added before another member leaves. The library panics if a
//! leader commits after its own removal. A leader that is being removed therefore transfers the leadership first, or
//! steps down when the joint configuration ends.

use protobuf::Message as _;
use protocol_core::{Members, ReplicaId};
use raft::eraftpb::{
    ConfChange, ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState, Entry,
    EntryType,
};
use raft::{INVALID_ID, Progress, ProgressState, RawNode, StateRole, Storage};

/// The maximum number of entries that a learner may lack and still count as caught up.
const CAUGHT_UP_ENTRIES: u64 = 1_000;

/// The options for membership changes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MembershipRules {
    pub(crate) is_joint: bool,
    pub(crate) keeps_learners: bool,
}

/// Converts a replica's id to the library's node id. Replicas are numbered from 0, and nodes from 1.
pub(crate) fn node_id(replica: ReplicaId) -> u64 {
    u64::from(replica.0) + 1
}

pub(crate) fn replica_of(node: u64) -> Option<ReplicaId> {
    (node != INVALID_ID).then(|| ReplicaId((node - 1) as u32))
}

/// Returns the voters of a configuration.
pub(crate) fn voters(configuration: &ConfState) -> Members {
    configuration.voters.iter().copied().filter_map(replica_of).collect()
}

/// Takes the next step towards the `wanted` members, if one is possible now. Returns `false` if this replica has
/// nothing more to do.
pub(crate) fn step_towards(
    node: &mut RawNode<impl Storage>,
    wanted: &Members,
    rules: MembershipRules,
) -> bool {
    let raft = &node.raft;
    if raft.state != StateRole::Leader {
        return false;
    }
    // A change before the first commit of a term could conflict with a change by an earlier leader.
    if raft.has_pending_conf() || !raft.commit_to_current_term() || raft.lead_transferee.is_some() {
        return true;
    }
    // The library leaves a joint configuration by itself.
    if *raft.prs().conf().auto_leave() {
        return true;
    }
    let progress = |id: ReplicaId| raft.prs().get(node_id(id));
    let known: Members = raft.prs().iter().filter_map(|(&node, _)| replica_of(node)).collect();
    if let Some(&new) = wanted.difference(&known).next() {
        return propose(node, ConfChangeType::AddLearnerNode, new);
    }
    let votes = |id: &ReplicaId| raft.prs().conf().voters().contains(node_id(*id));
    // After a lost link, only a new entry ends the probing state, so a learner that has all entries counts in any
    // state.
    let has_caught_up = |progress: &Progress| {
        let is_near = progress.matched + CAUGHT_UP_ENTRIES >= raft.raft_log.committed;
        progress.matched == raft.raft_log.last_index()
            || progress.state == ProgressState::Replicate && is_near
    };
    let lags = |&learner: &ReplicaId| !progress(learner).is_some_and(has_caught_up);
    let learners = wanted.iter().copied().filter(|id| !votes(id));
    if learners.clone().take(if rules.is_joint { usize::MAX } else { 1 }).any(|learner| lags(&learner)) {
        return true;
    }
    let leave =
        if rules.keeps_learners { ConfChangeType::AddLearnerNode } else { ConfChangeType::RemoveNode };
    let leaving = known.difference(wanted).copied().filter(|old| votes(old) || !rules.keeps_learners);
    let changes = learners.map(|id| (ConfChangeType::AddNode, id)).chain(leaving.map(|id| (leave, id)));
    if rules.is_joint {
        let changes: Vec<_> = changes.collect();
        return !changes.is_empty() && propose_jointly(node, &changes);
    }
    if let Some((change_type, id)) = changes.clone().find(|&(_, id)| node_id(id) != raft.id) {
        return propose(node, change_type, id);
    }
    let successor = wanted.iter().max_by_key(|&&id| progress(id).map(|progress| progress.matched));
    if let Some(&successor) = successor.filter(|_| changes.count() > 0) {
        node.transfer_leader(node_id(successor));
    }
    false
}

fn propose(node: &mut RawNode<impl Storage>, change_type: ConfChangeType, id: ReplicaId) -> bool {
    let change = ConfChange { change_type, node_id: node_id(id), ..ConfChange::default() };
    try_propose(node, |node| node.propose_conf_change(Vec::new(), change))
}

fn propose_jointly(node: &mut RawNode<impl Storage>, changes: &[(ConfChangeType, ReplicaId)]) -> bool {
    let single = |&(change_type, id)| ConfChangeSingle {
        change_type,
        node_id: node_id(id),
        ..ConfChangeSingle::default()
    };
    let changes = changes.iter().map(single).collect();
    let change =
        ConfChangeV2 { transition: ConfChangeTransition::Implicit, changes, ..ConfChangeV2::default() };
    try_propose(node, |node| node.propose_conf_change(Vec::new(), change))
}

/// Proposes a change, and returns whether it was accepted. On failure it resets the pending change: the library counts
/// a change as pending even if the limit on uncommitted bytes rejects it, and would accept no other.
fn try_propose<S: Storage>(
    node: &mut RawNode<S>,
    propose: impl FnOnce(&mut RawNode<S>) -> raft::Result<()>,
) -> bool {
    let pending = node.raft.pending_conf_index;
    propose(node).inspect_err(|_| node.raft.pending_conf_index = pending).is_ok()
}

/// Applies a committed change, and returns the configuration after it.
pub(crate) fn apply(node: &mut RawNode<impl Storage>, entry: &Entry) -> raft::Result<ConfState> {
    let configuration = match entry.entry_type {
        EntryType::EntryConfChangeV2 => {
            node.apply_conf_change(&ConfChangeV2::parse_from_bytes(&entry.data)?)?
        }
        _ => node.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data)?)?,
    };
    let raft = &mut node.raft;
    // Step down if this node campaigned with its own removal in its log, or led the joint configuration that it has now
    // left.
    if raft.state != StateRole::Follower && !raft.promotable() {
        raft.become_follower(raft.term, INVALID_ID);
    }
    Ok(configuration)
}
