//! Derives the cluster's state at each moment from the events as they ran, and the behaviour that the protocol's
//! guarantee demands at that moment.

use consensus_bench_data::results::{Demand, Moment, Strike};
use consensus_bench_data::scenario::{DiskTrouble, EventKind, FaultKind, FaultTarget};
use protocol_core::{Members, ReplicaId};

use super::reach::SeveredLinks;
use super::tolerance::Tolerance;

/// The members of a cluster, according to the operator's changes.
#[derive(Clone)]
pub(super) struct Roster {
    pub(super) members: Members,
    /// The requested members. During a change, either set may be in force.
    pub(super) next: Members,
    /// The replicas that the operator has taken down.
    pub(super) down: Members,
}

/// An ability that a fault certainly takes from a replica. A replica that lacks one ability may still contribute the
/// others, so only replicas that lack the same ability are counted together.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ability {
    Receive,
    Send,
    Persist,
}

impl Roster {
    pub(super) fn new(members: Members) -> Roster {
        Roster { next: members.clone(), members, down: Members::new() }
    }
}

/// Returns the moments from time zero until the last event is over. Each roster is paired with its start, and the first
/// starts at zero.
pub(super) fn moments(tolerance: &Tolerance, strikes: &[Strike], rosters: &[(u64, Roster)]) -> Vec<Moment> {
    let last_ns = strikes.iter().map(|strike| strike.ended_ns).max().unwrap_or(0);
    let of_strikes = strikes.iter().flat_map(|one| [one.began_ns, one.held_ns, one.lifted_ns, one.ended_ns]);
    let mut times: Vec<_> = of_strikes.chain(rosters.iter().map(|(from_ns, _)| *from_ns)).collect();
    times.retain(|&time| time <= last_ns);
    times.sort_unstable();
    times.dedup();
    let moment = |pair: &[u64]| {
        let (_, roster) = rosters.iter().rfind(|(from_ns, _)| *from_ns <= pair[0])?;
        Some(moment(tolerance, strikes, roster, pair[0], pair[1]))
    };
    let mut moments: Vec<_> = times.windows(2).filter_map(moment).collect();
    moments.dedup_by(|next, last| {
        let is_same =
            (&next.members, &next.faulty, next.demand) == (&last.members, &last.faulty, last.demand);
        if is_same {
            last.until_ns = next.until_ns;
        }
        is_same
    });
    moments
}

fn moment(tolerance: &Tolerance, strikes: &[Strike], roster: &Roster, from_ns: u64, until_ns: u64) -> Moment {
    let is_in_force =
        |strike: &Strike| strike.silenced() && (strike.held_ns..strike.lifted_ns).contains(&from_ns);
    let out = |counts: &dyn Fn(&Strike) -> bool| -> Members {
        let hit = strikes
            .iter()
            .filter(|strike| is_in_force(strike) && counts(strike))
            .flat_map(|one| &one.replicas);
        hit.map(|&id| ReplicaId(id)).chain(roster.down.iter().copied()).collect()
    };
    let faulty = out(&|_| true);
    let all = &roster.members | &roster.next;
    let both = [&roster.members, &roster.next];
    let severed = SeveredLinks::from_strikes(strikes, from_ns);
    let is_tolerated = both.iter().all(|members| {
        members.len() - severed.max_direct_peers(&(*members - &faulty)) <= tolerance.tolerates(members.len())
    });
    // No election was in progress when the first fault removed the leader.
    let first = strikes.iter().find(|strike| strike.silenced());
    let leader_lost = first
        .filter(|one| one.hit_leader && one.event.target == Some(FaultTarget::Majority) && is_in_force(one));
    let joined = severed.largest_component(&(&all - &out(&|strike| is_absent(tolerance, strike))));
    let lacks_quorum = |ability| {
        let left = all.difference(&out(&|strike| removes_ability(tolerance, strike, ability))).count();
        let left = left.min(joined);
        let needs_leader = leader_lost.is_some_and(|strike| removes_ability(tolerance, strike, ability));
        both.iter().all(|members| tolerance.must_stop(members.len(), left, needs_leader))
    };
    // In real time, injecting or lifting one fault may lift the others for an instant.
    let is_in_flux = strikes.iter().any(|one| {
        (one.began_ns..one.held_ns).contains(&from_ns) || (one.lifted_ns..one.ended_ns).contains(&from_ns)
    });
    let demand = match is_tolerated {
        true => Demand::GoOn,
        false
            if !is_in_flux
                && [Ability::Receive, Ability::Send, Ability::Persist].into_iter().any(lacks_quorum) =>
        {
            Demand::MustStop
        }
        false => Demand::MayStop,
    };
    let ids = |members: &Members| members.iter().map(|id| id.0).collect();
    Moment { from_ns, until_ns, members: ids(&all), faulty: ids(&(&all & &faulty)), demand }
}

/// Returns whether a fault's replicas can neither receive nor send, and so cannot relay messages.
fn is_absent(tolerance: &Tolerance, strike: &Strike) -> bool {
    removes_ability(tolerance, strike, Ability::Receive) && removes_ability(tolerance, strike, Ability::Send)
}

/// Returns whether a fault that silences its replicas certainly takes this ability from them. A Byzantine replica may
/// still vote, a flush that failed once may be retried, and under partial connectivity every replica reaches the hub.
fn removes_ability(tolerance: &Tolerance, strike: &Strike, ability: Ability) -> bool {
    match strike.event.kind {
        EventKind::Fault(FaultKind::Crash | FaultKind::Pause | FaultKind::Cut | FaultKind::Loss)
        | EventKind::Disk(DiskTrouble::PowerFailure) => true,
        EventKind::Fault(FaultKind::CutIncoming) => ability == Ability::Receive,
        EventKind::Fault(FaultKind::CutOutgoing) => ability == Ability::Send,
        EventKind::Disk(DiskTrouble::Stall | DiskTrouble::Fail | DiskTrouble::Full) => {
            ability == Ability::Persist && tolerance.waits_for_disks()
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::Episode;
    use protocol_core::Quorums;

    use super::*;
    use crate::events::tolerance::tests::{
        LEADER_COMMITS_ALONE, LEADER_MAJORITY, LEADERLESS_MAJORITY, LEADERLESS_WRITES_ALONE, QuorumsFn,
        episode, tolerance,
    };

    /// Returns the demands if the events affect the replicas in `hit` as planned. Replica 0 is the leader.
    fn demands(
        episode: &Episode,
        quorums: QuorumsFn,
        hit: &[&[u32]],
        rosters: &[(u64, Roster)],
    ) -> Vec<Demand> {
        let strike = |(&event, replicas): (_, &&[u32])| {
            let span = episode.span_ns(&event);
            Strike {
                event,
                replicas: replicas.to_vec(),
                hit_leader: replicas.contains(&0),
                began_ns: span.start,
                held_ns: span.start,
                lifted_ns: span.end,
                ended_ns: span.end,
                met_no_flush: false,
            }
        };
        let strikes: Vec<_> = episode.events.iter().zip(hit).map(strike).collect();
        moments(&tolerance(episode, quorums), &strikes, rosters).iter().map(|moment| moment.demand).collect()
    }

    fn three() -> Roster {
        Roster::new(ReplicaId::all(3).collect())
    }

    #[test]
    fn each_moment_is_judged_by_its_faulty_replicas() {
        use Demand::*;
        for (first, second, other, expected) in [
            ("crash", "crash", 1, &[GoOn, MustStop, GoOn][..]),
            ("cut", "pause", 0, &[GoOn]),
            ("cut", "slow", 1, &[GoOn]),
            ("cut", "disk_stall", 1, &[GoOn, MustStop, GoOn]),
            ("cut_incoming", "cut_outgoing", 1, &[GoOn, MayStop, GoOn]),
            ("crash", "replay", 1, &[GoOn, MayStop, GoOn]),
            ("partial_connectivity", "crash", 2, &[GoOn, MayStop, GoOn]),
        ] {
            let events = format!(
                "{{ kind = '{first}', target = 'leader', for_s = 3 }}, {{ kind = '{second}', target = 'follower', at_s = 1, for_s = 1 }}"
            );
            assert_eq!(
                demands(&episode("event", &events), LEADER_MAJORITY, &[&[0], &[other]], &[(0, three())]),
                expected,
                "{events}"
            );
        }
    }

    #[test]
    fn a_cluster_must_stop_only_where_its_quorum_is_missing() {
        const FLEXIBLE: QuorumsFn = |_, _| Ok(Quorums::from([("commit", 2), ("election", 4)]));
        let majority = episode("fault", "{ kind = 'cut', target = 'majority' }");
        for (quorums, demand) in [
            (LEADER_MAJORITY, Demand::MustStop),
            (LEADER_COMMITS_ALONE, Demand::MayStop),
            (LEADERLESS_MAJORITY, Demand::MustStop),
            (LEADERLESS_WRITES_ALONE, Demand::MayStop),
        ] {
            assert_eq!(demands(&majority, quorums, &[&[0, 1]], &[(0, three())]), [demand]);
        }
        // The three remaining replicas can commit, but they cannot elect a leader.
        let five = [(0, Roster::new(ReplicaId::all(5).collect()))];
        assert_eq!(demands(&majority, FLEXIBLE, &[&[0, 1]], &five), [Demand::MustStop]);
        assert_eq!(demands(&majority, FLEXIBLE, &[&[1, 2]], &five), [Demand::MayStop]);
    }

    #[test]
    fn member_that_has_not_returned_counts_as_faulty() {
        let crash = episode("event", "{ kind = 'crash', target = 'leader', for_s = 2 }");
        let rosters =
            [(0, Roster { down: Members::from([ReplicaId(2)]), ..three() }), (1_000_000_000, three())];
        assert_eq!(demands(&crash, LEADER_MAJORITY, &[&[0]], &rosters), [Demand::MustStop, Demand::GoOn]);
    }
}
