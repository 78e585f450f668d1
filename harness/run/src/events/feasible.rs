//! Detects faults that cannot be injected as written into a protocol's clusters.

use consensus_bench_data::scenario::{Episode, Event, ExclusiveFault, FaultTarget, Procedure};

use super::tolerance::Tolerance;

/// Returns the reason why a fault would have no replicas to affect at its time, with its line and key, or `None` if all
/// faults are feasible.
pub(super) fn find_infeasible_fault(tolerance: &Tolerance) -> Option<String> {
    let episode = tolerance.episode;
    let faults: Vec<_> = episode.faults().collect();
    faults.iter().enumerate().find_map(|(index, event)| {
        let why = infeasibility_reason(tolerance, event, &faults[..=index])?;
        let target =
            event.target.filter(|_| episode.is_timeline()).map(|one| format!("target = {}: ", one.name()));
        Some(episode.about(event, &(target.unwrap_or_default() + &why)))
    })
}

/// Returns the reason why `event` is not feasible. `so_far` holds the faults that begin no later than `event`,
/// including itself.
fn infeasibility_reason(tolerance: &Tolerance, event: &Event, so_far: &[&Event]) -> Option<String> {
    let episode = tolerance.episode;
    let at_ns = episode.span_ns(event).start;
    let (members, down) = members_at(episode, at_ns);
    let tolerates = tolerance.tolerates(members);
    if event.target == Some(FaultTarget::Minority) && tolerates == 0 {
        return Some(match members == episode.members {
            true => {
                "it tolerates no fault in this cluster, so the target `minority` selects no replica".into()
            }
            false => format!(
                "the {members} members left by then tolerate no fault, so `minority` selects no replica; target a \
                 `follower`, or remove fewer members"
            ),
        });
    }
    let exclusive_fault = event.exclusive_fault()?;
    let alike = so_far.iter().filter(|other| {
        other.exclusive_fault() == Some(exclusive_fault) && episode.span_ns(other).end > at_ns
    });
    let mut leaders = 0;
    let mut followers = 0;
    // A fault on a named replica waits until an earlier fault of the same kind on it ends, so each replica counts once.
    let mut named: Vec<_> = alike.clone().filter_map(|other| other.replica).collect();
    named.sort_unstable();
    named.dedup();
    for other in alike.filter(|other| other.target.is_some()) {
        let (leads, count) =
            tolerance.hits(other.target?, members_at(episode, episode.span_ns(other).start).0);
        leaders += usize::from(leads);
        followers += count;
    }
    let hit = leaders + followers + named.len();
    let running = members - down;
    let what = match exclusive_fault {
        ExclusiveFault::Disk => "have a disk that stalls or fails",
        ExclusiveFault::Behaviour => "be Byzantine",
        ExclusiveFault::Pause => "be paused",
        ExclusiveFault::Down => "be down",
    };
    let why = if exclusive_fault == ExclusiveFault::Behaviour && hit > tolerates {
        format!(
            "{hit} of {members} replicas would {what} at once, but the protocol tolerates only {tolerates}"
        )
    } else if hit > running {
        format!("{hit} replicas would {what} at once, but only {running} members are running")
    } else if followers >= running {
        format!("{followers} followers would {what} at once, but there are only {}", running - 1)
    } else if tolerance.leaderless && leaders > 1 {
        return Some(format!(
            "replica 0 always counts as the leader, and would already {what}; target a `follower`, or change `at_s`"
        ));
    } else {
        return None;
    };
    Some(format!("{why}; change `at_s`, or use more replicas"))
}

/// Returns the planned number of members at `at_ns`, and how many of them are down until they return or are replaced.
/// Faults begin before procedures that are planned for the same time.
fn members_at(episode: &Episode, at_ns: u64) -> (usize, usize) {
    let mut members = episode.members;
    let mut down = 0;
    for event in &episode.events {
        match (event.procedure(), episode.span_ns(event).start < at_ns) {
            (Some(Procedure::Return(_) | Procedure::ReplaceDead), is_done) => down += usize::from(!is_done),
            (Some(Procedure::RemoveFollower | Procedure::RemoveLeader), true) => members -= 1,
            (Some(procedure), true) => members += usize::from(procedure.needs_spare()),
            _ => {}
        }
    }
    (members, down)
}
