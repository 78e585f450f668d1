//! Checks for adapters that broadcast updates in no particular order ([`Order::Set`](protocol_core::Order::Set)).

use std::sync::Arc;
use std::time::Duration;

use protocol_core::simulation::Trace;
use protocol_core::{
    Answered, Cluster, Command, CommandId, Fault, LaunchSpec, NetworkSpec, Observation, Protocol, ReplicaId,
    Simulation, SimulationSpec, SubmitError, Time, submit_and_wait,
};

use super::bench::Bench;
use super::failure::on_check_thread;

pub const MILLISECOND: u64 = 1_000_000;
pub const SECOND: u64 = 1_000 * MILLISECOND;

/// The time within which an update reaches all replicas, if it ever does.
const UPDATE_TIMEOUT_NS: u64 = 5 * SECOND;
/// The time within which an overlay must recover from a fault.
const RECOVERY_TIMEOUT_NS: u64 = 60 * SECOND;

/// Returns a spec with a delay of 10 ± 2 ms between any two replicas.
pub fn spec(replicas: usize, seed: u64) -> SimulationSpec {
    let mut spec = SimulationSpec::uniform(replicas, Duration::from_millis(8), seed);
    for link in spec.links.iter_mut().flatten() {
        link.jitter = Duration::from_millis(4);
    }
    spec
}

pub fn launch(protocol: &dyn Protocol, replicas: usize, seed: u64) -> Box<dyn Simulation> {
    protocol.simulate(&spec(replicas, seed)).unwrap()
}

/// Submits updates one at a time, at least `apart_ms` milliseconds apart, and returns their outcomes.
pub fn updates(
    simulation: &mut dyn Simulation,
    ids: impl IntoIterator<Item = u64>,
    apart_ms: u64,
) -> Vec<Answered> {
    let one = |id: u64| {
        let now = simulation.now();
        simulation.submit(now, Command::new(CommandId(id), &[7; 128]), Time(now.0 + UPDATE_TIMEOUT_NS));
        assert!(
            simulation.run_until_answer(Time(now.0 + 2 * UPDATE_TIMEOUT_NS)),
            "update {id} never completed"
        );
        let answers = simulation.take_answers();
        simulation.run_until(Time(now.0 + apart_ms * MILLISECOND).max(simulation.now()));
        answers
    };
    ids.into_iter().flat_map(one).collect()
}

/// Returns the latencies of the updates that reached all replicas, in ascending order.
pub fn times(answers: &[Answered]) -> Vec<u64> {
    let reached = answers.iter().filter(|answered| answered.outcome.is_ok());
    let mut times: Vec<u64> = reached.map(|answered| answered.answered.0 - answered.submitted.0).collect();
    times.sort_unstable();
    times
}

/// Sends updates until five in a row have reached all replicas, and returns the first unused id.
fn run_until_recovered(simulation: &mut dyn Simulation, mut id: u64) -> u64 {
    let end = simulation.now().0 + RECOVERY_TIMEOUT_NS;
    let mut in_a_row = 0;
    while in_a_row < 5 {
        assert!(
            simulation.now().0 < end,
            "the cluster did not recover: the updates before {id} kept missing some replicas"
        );
        let reached = updates(simulation, [id], 100)[0].outcome.is_ok();
        in_a_row = if reached { in_a_row + 1 } else { 0 };
        id += 1;
    }
    id
}

fn assert_valid_deliveries(simulation: &dyn Simulation) {
    for (id, log) in simulation.audit() {
        assert_eq!(log.violations(), [] as [String; 0], "rules violated by the deliveries of replica {id}");
        assert_eq!(log.duplicates(), 0, "updates that replica {id} delivered twice");
    }
}

/// Checks that at least `at_least` of `count` updates are acknowledged, and that every replica delivers each of those
/// once.
pub async fn every_replica_gets_updates(protocol: &dyn Protocol, count: u64, at_least: usize) {
    for network in [NetworkSpec::channel(), NetworkSpec::tcp()] {
        let spec = LaunchSpec { network, ..LaunchSpec::in_memory(5) };
        let cluster = protocol.launch(spec).await.unwrap();
        let reached = commit(&cluster, 0..count).await;
        assert!(
            reached.len() >= at_least,
            "{} of {count} updates reached all replicas, but at least {at_least} are required",
            reached.len()
        );
        for (id, log) in &cluster.audit() {
            assert!(
                reached.iter().all(|&update| log.ids().contains(CommandId(update))),
                "replica {id} lacks an acknowledged update"
            );
            assert_eq!(log.duplicates(), 0, "updates that replica {id} delivered twice");
        }
        cluster.stop().await;
    }
}

/// Checks that a replica can restart without a log, as the protocol guarantees no durability.
pub async fn a_replica_comes_back_empty(protocol: &dyn Protocol) {
    let cluster = protocol.launch(LaunchSpec::in_memory(5)).await.unwrap();
    let victim = ReplicaId(2);
    assert!(!commit(&cluster, 0..20).await.is_empty(), "none of 20 updates reached all replicas");
    assert!(cluster.audit()[2].1.delivered() > 0, "replica {victim} delivered nothing before its crash");
    cluster.inject(Fault::Crash(victim)).await.unwrap();
    assert!(
        !commit(&cluster, 20..40).await.is_empty(),
        "the other replicas must continue without the crashed one"
    );
    super::failure::before_a_restart();
    cluster.inject(Fault::Restart(victim)).await.unwrap();
    let observation = cluster.observe();
    assert_eq!(
        (observation.replicas[2].live, observation.replicas[2].restarts),
        (true, 1),
        "whether replica {victim} is live, and its restarts"
    );
    assert_eq!(cluster.audit()[2].1.delivered(), 0, "deliveries of replica {victim} right after its restart");
    cluster.stop().await;
}

/// Checks that connections are re-established after each kind of fault. It runs in real time, so that it covers
/// libraries without virtual time.
pub async fn updates_reach_all_again_after_faults(protocol: &dyn Protocol) {
    let bench = Bench::launch(protocol, LaunchSpec::in_memory(5)).await;
    let victim = ReplicaId(2);
    let others = ReplicaId::all(5).filter(|&peer| peer != victim);
    let deaf = others.map(|from| Fault::Cut { from, to: victim }).chain([Fault::Heal]).collect();
    for faults in [vec![], vec![Fault::Crash(victim), Fault::Restart(victim)], deaf] {
        for &fault in &faults {
            bench.inject(fault).await;
        }
        let mut tries = 0..RECOVERY_TIMEOUT_NS / SECOND;
        // Each replica originates one update.
        while bench
            .outcomes(bench.submit_for(5, Duration::from_secs(1)))
            .await
            .iter()
            .any(|(_, end)| end.is_err())
        {
            assert!(tries.next().is_some(), "updates do not reach all replicas after {faults:?}");
        }
    }
    bench.stop().await;
}

/// Submits these updates concurrently, and returns the ids of those that reached all replicas.
async fn commit(cluster: &Arc<dyn Cluster>, ids: std::ops::Range<u64>) -> Vec<u64> {
    let submit = |id: u64| {
        let cluster = cluster.clone();
        tokio::spawn(async move { submit_and_wait(&*cluster, Command::new(CommandId(id), &[7; 128])).await })
    };
    let tasks: Vec<_> = ids.map(|id| (id, submit(id))).collect();
    let mut reached = Vec::new();
    for (id, task) in tasks {
        if task.await.unwrap().is_ok() {
            reached.push(id);
        }
    }
    reached
}

pub fn the_same_seed_gives_the_same_run(protocol: &dyn Protocol) {
    let traces = [Trace::default(), Trace::default()];
    let [first, again] = [0, 1].map(|index| on_check_thread(|| run_with_faults(protocol, 7, &traces[index])));
    if let Some(difference) = traces[0].difference(&traces[1]) {
        panic!("{difference}");
    }
    assert!(
        first == again,
        "two runs of one seed differ in their answers or counts, although their traces are equal"
    );
    assert!(
        first.0 != run_with_faults(protocol, 8, &Trace::default()).0,
        "seeds 7 and 8 give the same answers"
    );
}

fn run_with_faults(protocol: &dyn Protocol, seed: u64, trace: &Trace) -> (Vec<Answered>, Observation, u64) {
    let mut spec = spec(9, seed);
    for link in spec.links.iter_mut().flatten() {
        link.loss = 0.01;
    }
    let mut simulation = protocol.simulate(&spec).unwrap();
    let is_traced = simulation.trace(trace);
    let mut answers = updates(&mut *simulation, 0..30, 50);
    simulation.inject(Fault::Crash(ReplicaId(3))).unwrap();
    answers.extend(updates(&mut *simulation, 30..60, 50));
    super::virtual_time::restart(&mut *simulation, [ReplicaId(3)]);
    answers.extend(updates(&mut *simulation, 60..90, 50));
    if !is_traced {
        trace.look(simulation.now(), &simulation.observe());
    }
    (answers, simulation.observe(), simulation.events())
}

pub fn a_replica_that_came_back_gets_what_is_new(protocol: &dyn Protocol) {
    let mut simulation = launch(protocol, 9, 3);
    assert!(
        !times(&updates(&mut *simulation, 0..20, 100)).is_empty(),
        "none of 20 updates reached all replicas"
    );
    let victim = ReplicaId(4);
    simulation.inject(Fault::Crash(victim)).unwrap();
    run_until_recovered(&mut *simulation, 1_000);
    super::virtual_time::restart(&mut *simulation, [victim]);
    let end = run_until_recovered(&mut *simulation, 2_000);
    let (_, log) = &simulation.audit()[victim.index()];
    assert!(
        (end - 5..end).all(|id| log.ids().contains(CommandId(id))),
        "replica {victim} lacks an update that was acknowledged after its restart"
    );
    assert!(!log.ids().contains(CommandId(0)), "old updates must not be retained");
    assert_eq!(simulation.observe().replicas[victim.index()].restarts, 1, "restarts of replica {victim}");
    assert_valid_deliveries(&*simulation);
}

/// Checks that an update times out, rather than succeeds, while a live replica cannot receive it.
pub fn a_replica_cut_off_is_waited_for_in_vain(protocol: &dyn Protocol) {
    let mut simulation = launch(protocol, 5, 1);
    assert!(
        !times(&updates(&mut *simulation, 0..20, 100)).is_empty(),
        "none of 20 updates reached all replicas"
    );
    let alone = ReplicaId(1);
    for peer in ReplicaId::all(5).filter(|&peer| peer != alone) {
        simulation.inject(Fault::Cut { from: alone, to: peer }).unwrap();
        simulation.inject(Fault::Cut { from: peer, to: alone }).unwrap();
    }
    let late = updates(&mut *simulation, [100, 101, 102], 100);
    assert!(
        late.iter().all(|answered| answered.outcome == Err(SubmitError::TimedOut)),
        "not all updates timed out: {late:?}"
    );
    assert!(
        late.iter().all(|answered| answered.answered.0 - answered.submitted.0 == UPDATE_TIMEOUT_NS),
        "not all updates ended at their deadline: {late:?}"
    );
    simulation.inject(Fault::Heal).unwrap();
    run_until_recovered(&mut *simulation, 200);
    assert_valid_deliveries(&*simulation);
}

/// Checks that replicas which found and lost each other over very lossy links form one cluster again once the links are
/// good. No link notification or restart tells them about the change.
pub fn bad_links_leave_no_split(protocol: &dyn Protocol) {
    for seed in 0..10 {
        let mut simulation = launch(protocol, 5, seed);
        let pairs = ReplicaId::all(5).flat_map(|from| ReplicaId::all(5).map(move |to| (from, to)));
        for (from, to) in pairs.filter(|(from, to)| from != to) {
            let extra_delay = Duration::ZERO;
            let loss = 0.8;
            simulation.inject(Fault::Degrade { from, to, extra_delay, loss }).unwrap();
        }
        simulation.run_until(Time(30 * SECOND));
        simulation.inject(Fault::Heal).unwrap();
        run_until_recovered(&mut *simulation, 0);
        assert_valid_deliveries(&*simulation);
    }
}

/// Checks that an update whose origin crashes either reaches all other replicas, or reaches none and times out. No
/// replica may deliver it twice.
pub fn an_origin_that_dies_leaves_one_update_or_none(protocol: &dyn Protocol) {
    let mut simulation = launch(protocol, 5, 2);
    assert!(
        !times(&updates(&mut *simulation, 0..20, 100)).is_empty(),
        "none of 20 updates reached all replicas"
    );
    // Replica 2 (22 mod 5) accepts the update, and has sent it by the time it crashes.
    let now = simulation.now().0;
    simulation.submit(Time(now), Command::new(CommandId(22), &[7; 128]), Time(now + UPDATE_TIMEOUT_NS));
    simulation.run_until(Time(now + 5 * MILLISECOND));
    simulation.inject(Fault::Crash(ReplicaId(2))).unwrap();
    assert!(simulation.run_until_answer(Time(now + 2 * UPDATE_TIMEOUT_NS)), "the update got no answer");
    let answered = simulation.take_answers()[0];
    for (id, log) in simulation.audit() {
        assert_eq!(
            log.ids().contains(CommandId(22)),
            answered.outcome.is_ok(),
            "whether replica {id} has the update that ended as {answered:?}"
        );
        assert!(
            log.duplicates() <= simulation.observe().resubmissions,
            "replica {id} delivered an update twice that was sent only once"
        );
    }
}
