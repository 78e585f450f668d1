//! The scripts of the paths that have one size. A script prepares its situation, measures it, and fails if the situation did
//! not occur.

use std::time::Duration;

use protocol_core::{Behaviour, Change, Descriptor, Fault, Members, ReplicaId};

use super::script::{Played, Script, require};
use crate::control::{live_leader, max_delivered};
use crate::runner::RunError;

pub(super) const STATE_BYTES: u64 = 2_000_000;
const SMALL_STATE_BYTES: u64 = 100_000;
/// The number of requests that are sent at once.
pub(super) const BURST: usize = 64;
/// The added delay of the links of a follower that serves reads.
const FOLLOWER_DELAY: Duration = Duration::from_millis(1);
/// The time after which a follower has accepted a burst, and does not know yet that it is decided.
const UNTIL_ACCEPTED: Duration = Duration::from_micros(700);

/// Returns the attack that is measured: equivocation, or else the protocol's first.
pub(super) fn attack_of(descriptor: &Descriptor) -> Option<Behaviour> {
    let mut lies = descriptor.particulars.behaviours.iter().copied().filter(|&one| one != Behaviour::Honest);
    lies.clone().find(|&one| one == Behaviour::Equivocate).or_else(|| lies.next())
}

pub(super) fn steady(script: &mut Script, rounds: usize, burst: usize) -> Played {
    // Gossip may miss a member with each of the few updates of a warm-up, which is no failure.
    script.send_bursts(2, burst)?;
    script.measure(|script| script.commit(rounds, burst))
}

/// Reads at a distant follower. A read after a write arrives when the others have decided the write without it.
pub(super) fn follower_reads(script: &mut Script) -> Played {
    let follower = script.follower();
    let before = script.observe().resubmissions;
    script.degrade_links_of(follower, FOLLOWER_DELAY, 0.0)?;
    script.measure(|script| {
        for _ in 0..512 {
            if script.write_or_read_at(follower)? {
                script.drain()?;
            }
        }
        script.drain()?;
        require(
            script.observe().resubmissions == before,
            "the follower sent its readers to another replica",
        )?;
        // The leader's messages are lost for a moment, so that one later round has to confirm several reads.
        let from = script.leader()?;
        for to in script.replicas().into_iter().filter(|&to| to != from) {
            script.inject(Fault::Degrade { from, to, extra_delay: Duration::ZERO, loss: 1.0 })?;
        }
        for _ in 0..16 {
            script.write_or_read_at(follower)?;
            script.pass(FOLLOWER_DELAY);
        }
        script.inject(Fault::Heal)?;
        script.drain()
    })
}

/// Sends writes to a follower, which forwards them to the leader or redirects their clients.
pub(super) fn follower_writes(script: &mut Script) -> Played {
    script.commit(1, BURST)?;
    let follower = script.follower();
    script.measure(|script| {
        for _ in 0..32 {
            (0..16).try_for_each(|_| script.send_to(follower))?;
            script.drain()?;
        }
        require(script.acknowledged > 0, "no request was acknowledged")
    })
}

pub(super) fn idle(script: &mut Script) -> Played {
    idle_for(script, Duration::from_secs(20))
}

/// Idles for long enough that rare timers expire twice, such as the minute after which HyParView shuffles its views.
pub(super) fn long_idle(script: &mut Script) -> Played {
    idle_for(script, Duration::from_secs(150))
}

fn idle_for(script: &mut Script, time: Duration) -> Played {
    script.measure(|script| {
        script.pass(time);
        Ok(())
    })?;
    // Idle replicas must stay ready.
    require(script.observe().replicas.iter().all(|replica| replica.live), "an idle replica stopped")
}

/// Cuts off the leader with a burst of requests that it cannot commit, until another replica leads.
pub(super) fn election(script: &mut Script) -> Played {
    script.commit(2, BURST)?;
    script.measure(|script| {
        for _ in 0..8 {
            let deposed = script.leader()?;
            script.cut_off(deposed)?;
            script.send(BURST / 2);
            // Where leaders rotate, the deposed one may have its next turn by the time that the requests are answered.
            let before = script.acknowledged;
            let is_replaced = |script: &mut Script| {
                Ok(script.acknowledged > before
                    || live_leader(&script.observe()).is_some_and(|new| new != deposed))
            };
            script.wait("no other replica became leader", is_replaced)?;
            script.inject(Fault::Heal)?;
            script.drain()?;
            script.catch_up(deposed)?;
        }
        Ok(())
    })
}

/// Crashes the leader, or any replica if there is none. Only the requests that are sent at that moment count in the mean
/// response time, which is therefore the outage.
pub(super) fn failover(script: &mut Script) -> Played {
    script.measure(|script| {
        for _ in 0..8 {
            script.pause();
            let crashed = script.leader().unwrap_or(script.follower());
            script.inject(Fault::Crash(crashed))?;
            script.commit(1, script.replicas().len())?;
            script.inject(Fault::Restart(crashed))?;
            script.without_waits(|script| script.catch_up(crashed))?;
        }
        Ok(())
    })
}

pub(super) fn restart(script: &mut Script) -> Played {
    script.commit(32, BURST)?;
    let follower = script.follower();
    script.measure(|script| {
        for _ in 0..4 {
            script.inject(Fault::Crash(follower))?;
            script.inject(Fault::Restart(follower))?;
            script.catch_up(follower)?;
        }
        Ok(())
    })?;
    require(script.observe().replicas[follower.index()].counters.log_bytes > 0, "the replica wrote no log")
}

/// Crashes a follower that holds undecided entries, and returns it.
pub(super) fn crash_follower(script: &mut Script) -> Result<ReplicaId, RunError> {
    script.commit(1, BURST)?;
    let follower = script.follower();
    script.send(BURST);
    script.pass(UNTIL_ACCEPTED);
    script.inject(Fault::Crash(follower))?;
    script.drain().map(|()| follower)
}

pub(super) fn catch_up(script: &mut Script) -> Played {
    let follower = crash_follower(script)?;
    script.commit(32, BURST)?;
    script.measure(|script| {
        script.inject(Fault::Restart(follower))?;
        script.catch_up(follower)
    })
}

/// Has the running replicas take a snapshot of a large state, which a returning follower then needs.
pub(super) fn snapshot(script: &mut Script) -> Played {
    let follower = crash_follower(script)?;
    script.commit(4, BURST)?;
    script.measure(|script| {
        compact_without(script, follower, STATE_BYTES)?;
        script.inject(Fault::Restart(follower))?;
        script.wait_under_load("no snapshot arrived", |script| {
            script.standing(follower).state_bytes == STATE_BYTES
        })?;
        script.catch_up(follower)
    })
}

/// Has every replica but `absent` take a snapshot.
fn compact_without(script: &mut Script, absent: ReplicaId, state_bytes: u64) -> Played {
    for id in script.replicas().into_iter().filter(|&id| id != absent) {
        let before = script.standing(id).compactions;
        script.change(id, Change::Compact { state_bytes })?;
        script.wait_under_load("no snapshot was taken", |script| script.standing(id).compactions > before)?;
        script.commit(3, 1)?;
    }
    Ok(())
}

/// Removes a follower and adds it again, several times.
pub(super) fn member_change(script: &mut Script) -> Played {
    script.commit(1, BURST)?;
    script.measure(|script| {
        for _ in 0..8 {
            let all = script.replicas();
            let follower = script.follower();
            set_members(script, &all.iter().copied().filter(|&id| id != follower).collect())?;
            script.inject(Fault::Crash(follower))?;
            script.commit(1, 1)?;
            script.inject(Fault::Restart(follower))?;
            set_members(script, &all)?;
            // The window of `catch_up` would cost several times as much as the change.
            let most = max_delivered(&script.observe());
            script.wait_under_load("a replica did not catch up", |script| {
                script.observe().replicas[follower.index()].delivered >= most
            })?;
        }
        Ok(())
    })
}

/// Removes a follower that has crashed with requests on their way to it, and serves requests meanwhile and afterwards.
pub(super) fn dead_member(script: &mut Script) -> Played {
    script.commit(1, BURST)?;
    let all = script.replicas();
    script.measure(|script| {
        for _ in 0..4 {
            let dead = script.follower();
            script.inject(Fault::Crash(dead))?;
            script.commit(1, BURST)?;
            let living = all.iter().copied().filter(|&id| id != dead).collect();
            script.wait("the dead member was not removed", |script| {
                // A removal that blocks the leader shows in the response time of this request.
                script.keep_one_open();
                ask_for_members(script, &living)
            })?;
            light_load(script, 8)?;
            script.inject(Fault::Restart(dead))?;
            set_members(script, &all)?;
        }
        Ok(())
    })
}

/// Asks the leader for these members until it has them.
fn set_members(script: &mut Script, wanted: &Members) -> Played {
    script.wait("the members did not change", |script| ask_for_members(script, wanted))
}

/// Returns whether the leader has these members, and otherwise asks it for them.
fn ask_for_members(script: &mut Script, wanted: &Members) -> Result<bool, RunError> {
    let Ok(leader) = script.leader() else { return Ok(false) };
    if wanted.contains(&leader) && script.standing(leader).has_members(wanted, script.replicas().len()) {
        return Ok(true);
    }
    script.change(leader, Change::Members(wanted.clone())).map(|()| false)
}

pub(super) fn loss(script: &mut Script) -> Played {
    const ROUNDS: usize = 64;
    let healthy_ns = script.usual_wait_ns(8)?;
    let all = script.replicas();
    for (&from, &to) in all.iter().flat_map(|from| all.iter().map(move |to| (from, to))) {
        if from != to {
            script.inject(Fault::Degrade { from, to, extra_delay: Duration::ZERO, loss: 0.1 })?;
        }
    }
    script.measure(|script| script.commit(ROUNDS, 8))?;
    let has_effect = script.mean_wait_ns() != healthy_ns || script.acknowledged < 8 * ROUNDS as u64;
    script.inject(Fault::Heal)?;
    require(has_effect, "the losses had no effect on any request")
}

/// Serves requests while a follower is down, so that its peers hear at once that their links to it are closed.
pub(super) fn refused(script: &mut Script) -> Played {
    script.commit(1, BURST)?;
    let follower = script.follower();
    script.measure(|script| {
        script.inject(Fault::Crash(follower))?;
        light_load(script, 64)
    })
}

fn light_load(script: &mut Script, rounds: usize) -> Played {
    for _ in 0..rounds {
        script.commit(1, 4)?;
        script.pass(Duration::from_millis(50));
    }
    Ok(())
}

/// Serves requests while a follower is first silent and then down. Meanwhile the others drop the entries that it lacks.
pub(super) fn absence(script: &mut Script) -> Played {
    script.commit(1, BURST)?;
    let follower = script.follower();
    script.measure(|script| {
        script.degrade_links_of(follower, Duration::ZERO, 1.0)?;
        script.commit(4, BURST)?;
        light_load(script, 24)?;
        if script.compacts {
            compact_without(script, follower, SMALL_STATE_BYTES)?;
        }
        light_load(script, 24)?;
        script.inject(Fault::Crash(follower))?;
        script.inject(Fault::Heal)?;
        light_load(script, 24)
    })
}

/// Sends writes one by one, and then so quickly that many are on their way at once.
pub(super) fn wide_area(script: &mut Script) -> Played {
    script.send_bursts(2, 4)?;
    script.measure(|script| {
        script.commit(32, 1)?;
        for _ in 0..32 {
            script.send(1);
            script.pass(Duration::from_millis(7));
        }
        script.drain()
    })
}

/// Makes the leader Byzantine.
pub(super) fn attack(script: &mut Script) -> Played {
    let healthy_ns = script.usual_wait_ns(8)?;
    let liar = script.leader()?;
    let before = script.observe().view;
    let behaviour = attack_of(&script.descriptor).unwrap_or_default();
    script.measure(|script| {
        script.inject(Fault::Corrupt(liar, behaviour))?;
        script.commit(16, 8)
    })?;
    let now = script.observe();
    let is_accused = now.replicas.iter().any(|replica| !replica.misbehaviour.is_empty());
    require(
        is_accused || now.view != before || script.mean_wait_ns() != healthy_ns,
        "the attack had no effect",
    )
}

/// Lets a member of a gossip cluster fail for long enough to be noticed, and return.
pub(super) fn rejoin(script: &mut Script) -> Played {
    let member = script.follower();
    script.measure(|script| {
        for _ in 0..2 {
            script.inject(Fault::Crash(member))?;
            script.pass(Duration::from_secs(5));
            return_to_gossip(script, member)?;
        }
        Ok(())
    })?;
    script.time_detection(member)
}

/// Lets a member of a gossip cluster say that it leaves, stop, and return.
pub(super) fn leave(script: &mut Script) -> Played {
    let member = script.follower();
    script.measure(|script| {
        for _ in 0..4 {
            script.change(member, Change::Leave)?;
            script.pass(Duration::from_millis(10));
            script.inject(Fault::Crash(member))?;
            script.pass(Duration::from_secs(1));
            return_to_gossip(script, member)?;
        }
        Ok(())
    })
}

fn return_to_gossip(script: &mut Script, member: ReplicaId) -> Played {
    script.inject(Fault::Restart(member))?;
    let has_update = |script: &Script| script.observe().replicas[member.index()].delivered > 0;
    script.wait_under_load("no update reached the member that returned", has_update)?;
    script.drain()
}

/// Has the leader hand over to a follower while requests are open, several times.
pub(super) fn hand_over(script: &mut Script) -> Played {
    script.commit(1, BURST)?;
    script.measure(|script| {
        for _ in 0..16 {
            let next = script.follower();
            script.send(BURST / 2);
            script.wait("the leader did not hand over", |script| match script.leader() {
                Ok(leader) if leader != next => {
                    script.change(leader, Change::Leader(next))?;
                    // A repeated request could start the hand-over afresh.
                    script.pass(Duration::from_millis(20));
                    Ok(false)
                }
                leader => Ok(leader.is_ok()),
            })?;
            script.drain()?;
            script.commit(1, 1)?;
        }
        Ok(())
    })
}
