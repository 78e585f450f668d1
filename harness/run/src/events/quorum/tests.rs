use std::ops::Range;
use std::time::Duration;

use protocol_core::simulation::Route;
use protocol_core::{Action, Fault, Quorums};

use super::*;
use crate::events::tolerance::tests::{
    LEADER_COMMITS_ALONE, LEADER_MAJORITY, LEADERLESS_MAJORITY, LEADERLESS_WRITES_ALONE, QuorumsFn, episode,
    tolerance,
};

const MS: u64 = 1_000_000;
const MAJORITY: QuorumsFn =
    |size, _| Ok(Quorums::from([("commit", size / 2 + 1), ("election", size / 2 + 1)]));

fn cuts(links: &[(u32, u32)]) -> Vec<Fault> {
    links.iter().map(|&(from, to)| Fault::Cut { from: ReplicaId(from), to: ReplicaId(to) }).collect()
}

fn isolation() -> Vec<Fault> {
    cuts(&[(0, 1), (0, 2), (1, 0), (2, 0)])
}

/// Returns a journal in which each list of faults is injected during its range of milliseconds.
fn journal(replicas: usize, senders_cut: bool, steps: &[(Range<u64>, Vec<Fault>)]) -> Journal {
    let mut journal = Journal::new(replicas, senders_cut);
    journal.begin_cycle(0, 0);
    for (time, faults) in steps {
        journal.record(
            time.start * MS..time.end * MS,
            &faults.iter().copied().map(Action::Fault).collect::<Vec<_>>(),
        );
    }
    journal
}

/// Returns a write that replica 0 acknowledged.
fn write(sent_ms: u64, acknowledged_ms: u64) -> SentRequest {
    SentRequest {
        acknowledged_ns: Some(acknowledged_ms * MS),
        route: Route { acknowledged_by: Some(ReplicaId(0)), was_resubmitted: false },
        ..SentRequest::new(sent_ms * MS, false)
    }
}

fn judge(quorums: QuorumsFn, journal: &Journal, requests: &[SentRequest]) -> String {
    let episode = episode("fault", "{ kind = 'cut', target = 'leader' }");
    false_acknowledgements(&tolerance(&episode, quorums), journal, &[], requests, None).join("\n")
}

#[test]
fn violation_names_the_replica_the_time_and_the_reason() {
    assert_eq!(
        judge(MAJORITY, &journal(3, false, &[(0..0, isolation())]), &[write(10, 12), write(20, 21)]),
        "replica 0 acknowledged 2 commands without a quorum, the first at 0.012 s of cycle 1: in the 2.00 ms since its \
         request, it could reach only 1 of the 2 replicas that it needs, including itself (replicas 1, 2 were cut off \
         from it)"
    );
}

#[test]
fn every_way_to_lose_the_quorum_is_found() {
    let one = ReplicaId(1);
    let two = ReplicaId(2);
    let lose = |to| Fault::Degrade { from: ReplicaId(0), to, extra_delay: Duration::ZERO, loss: 1.0 };
    for (faults, reason) in [
        (cuts(&[(0, 1), (0, 2)]), "(replicas 1, 2 could not receive from it)"),
        (cuts(&[(1, 0), (2, 0)]), "(replicas 1, 2 could not answer it)"),
        (vec![lose(one), lose(two)], "(replicas 1, 2 could not receive from it)"),
        (vec![Fault::Crash(one), Fault::Pause(two)], "(replica 1 was down; replica 2 was paused)"),
        (
            [cuts(&[(0, 1)]), vec![Fault::Pause(two)]].concat(),
            "(replica 2 was paused; replica 1 could not receive from it)",
        ),
    ] {
        let said = judge(MAJORITY, &journal(3, false, &[(0..0, faults)]), &[write(1, 2)]);
        assert!(said.ends_with(reason), "{said}");
    }
}

#[test]
fn requests_at_the_edges_of_a_fault_are_not_judged() {
    let slow = journal(3, false, &[(10..20, isolation()), (50..60, vec![Fault::Heal])]);
    assert_eq!(judge(MAJORITY, &slow, &[write(5, 30), write(19, 30), write(30, 50), write(55, 56)]), "");
    assert_ne!(judge(MAJORITY, &slow, &[write(20, 49)]), "");
}

#[test]
fn cut_that_is_healed_and_injected_again_is_open_only_if_that_takes_time() {
    let again = [vec![Fault::Heal], isolation()].concat();
    let with = |time| journal(3, false, &[(0..0, isolation()), (time, again.clone())]);
    assert_eq!(judge(MAJORITY, &with(5..6), &[write(1, 9)]), "");
    assert!(judge(MAJORITY, &with(5..5), &[write(1, 9)]).contains("1 command "));
    assert!(judge(MAJORITY, &with(5..6), &[write(1, 4), write(6, 9)]).contains("2 commands"));
}

#[test]
fn other_replicas_may_forward_commands_and_answers() {
    // The only way leads from 0 to 1, from 1 to 2, and from 2 back to 0.
    let ring = journal(3, false, &[(0..0, cuts(&[(1, 0), (2, 1), (0, 2)]))]);
    assert_eq!(judge(|_, _| Ok(Quorums::from([("commit", 3)])), &ring, &[write(1, 2)]), "");
}

#[test]
fn command_must_go_out_before_the_answers_come_back() {
    let outgoing = cuts(&[(0, 1), (0, 2)]);
    let incoming = cuts(&[(1, 0), (2, 0)]);
    let turn = |first: &[Fault], then: &[Fault]| {
        let steps = [(0..0, first.to_vec()), (5..5, [&[Fault::Heal], then].concat())];
        judge(MAJORITY, &journal(3, false, &steps), &[write(1, 9)])
    };
    assert_eq!(turn(&incoming, &outgoing), "");
    assert_ne!(turn(&outgoing, &incoming), "");
}

#[test]
fn resubmitted_command_needs_only_answers() {
    let mut resubmitted = write(1, 2);
    resubmitted.route.was_resubmitted = true;
    assert_eq!(judge(MAJORITY, &journal(3, false, &[(0..0, cuts(&[(0, 1), (0, 2)]))]), &[resubmitted]), "");
    assert_ne!(judge(MAJORITY, &journal(3, false, &[(0..0, isolation())]), &[resubmitted]), "");
}

#[test]
fn only_promised_quorums_are_demanded() {
    let isolated = journal(3, false, &[(0..0, isolation())]);
    let read = SentRequest { is_read: true, ..write(1, 2) };
    for (quorums, of_write, of_read) in [
        (LEADER_MAJORITY, true, false),
        (LEADER_COMMITS_ALONE, false, false),
        (LEADERLESS_MAJORITY, true, true),
        (LEADERLESS_WRITES_ALONE, false, true),
    ] {
        let is_false = |request| !judge(quorums, &isolated, &[request]).is_empty();
        assert_eq!((is_false(write(1, 2)), is_false(read)), (of_write, of_read));
    }
}

#[test]
fn flexible_quorums_and_fewer_members_need_fewer_replicas() {
    let crashes: Vec<_> = (2..5).map(|id| Fault::Crash(ReplicaId(id))).collect();
    let mut two_left = journal(5, false, &[(0..0, crashes)]);
    assert_eq!(
        judge(|_, _| Ok(Quorums::from([("commit", 2), ("election", 4)])), &two_left, &[write(1, 2)]),
        ""
    );
    two_left.request_members(5 * MS, &ReplicaId::all(3).collect());
    assert!(judge(MAJORITY, &two_left, &[write(1, 2), write(4, 6), write(7, 8)]).contains("1 command "));
}

#[test]
fn uncertain_faults_are_not_judged() {
    let mut without_effect = journal(3, false, &[(0..0, isolation())]);
    without_effect.is_reliable = false;
    assert_eq!(judge(MAJORITY, &without_effect, &[write(1, 2)]), "");
    // A process may send before it learns of a cut that came while it was paused or down.
    let one = ReplicaId(1);
    let incoming = cuts(&[(1, 0), (2, 0)]);
    for (stop, start) in [(Fault::Pause(one), Fault::Resume(one)), (Fault::Crash(one), Fault::Restart(one))] {
        let steps = [(0..1, vec![stop]), (1..2, incoming.clone()), (5..6, vec![start])];
        assert_eq!(judge(MAJORITY, &journal(3, true, &steps), &[write(3, 9)]), "");
        assert_ne!(judge(MAJORITY, &journal(3, false, &steps), &[write(3, 9)]), "");
    }
}

#[test]
fn an_acknowledgement_needs_the_time_of_the_added_delays() {
    let slow = |links: &[(u32, u32)]| {
        let extra_delay = Duration::from_millis(50);
        let fault =
            |&(from, to)| Fault::Degrade { from: ReplicaId(from), to: ReplicaId(to), extra_delay, loss: 0.0 };
        journal(3, false, &[(0..0, links.iter().map(fault).collect()), (900..900, vec![Fault::Heal])])
    };
    let leader = slow(&[(0, 1), (0, 2), (1, 0), (2, 0)]);
    let said = judge(MAJORITY, &leader, &[write(100, 160)]);
    assert!(said.ends_with("no quorum could answer, because the faults added 100 ms"), "{said}");
    assert_eq!(judge(MAJORITY, &leader, &[write(100, 200), write(890, 901)]), "");
    assert_eq!(judge(MAJORITY, &slow(&[(0, 1), (2, 0)]), &[write(100, 101)]), "", "messages can go round");
}

#[test]
fn a_write_needs_the_time_of_a_quorums_slow_flushes() {
    let episode = episode("fault", "{ kind = 'cut', target = 'leader' }");
    let mut journal = Journal::new(3, false);
    let delays = [(0, 30), (1, 70)].map(|(id, ms)| {
        Action::Disk(ReplicaId(id), protocol_core::DiskFault::Slow(Duration::from_millis(ms)))
    });
    journal.record(0..0, &delays);
    let least = |needs_flush| {
        least_time(&tolerance(&episode, MAJORITY), &journal.states(1, 1), &write(1, 2), needs_flush)
    };
    assert_eq!([least(true), least(false)], [30, 0].map(|ms| Some(Duration::from_millis(ms))));
}
