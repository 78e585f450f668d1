//! Tests that compared protocols do the same work, and that an adapter's choices that affect a metric are settings.

use std::collections::BTreeSet;
use std::time::Duration;

use protocol_core::{
    Change, Cluster, Command, CommandId, DiskFault, Fault, LaunchSpec, Members, Protocol, ReplicaId,
    Settings, Simulation, SimulationSpec, StorageSpec, Time, Timing, submit_and_wait,
};

const MILLISECOND: Duration = Duration::from_millis(1);
pub const WITH_A_LOG: [&str; 7] =
    ["raft-rs", "openraft", "omnipaxos", "pbft", "pbft-signed", "tendermint-mac", "tendermint"];

fn protocol(name: &str) -> std::sync::Arc<dyn Protocol> {
    consensus_bench_suite::suite().get(name).unwrap().protocol.clone()
}

fn settings(name: &str, values: &[(&str, f64)]) -> Settings {
    let values = values.iter().map(|&(name, value)| (name.to_string(), value)).collect();
    Settings::checked(values, &protocol(name).descriptor()).unwrap()
}

/// Returns a simulation of four replicas with logs, which have committed command 0 and are idle.
fn simulation(name: &str, values: &[(&str, f64)], seed: u64) -> Box<dyn Simulation> {
    let mut spec = SimulationSpec::uniform(4, MILLISECOND, seed);
    spec.durable = true;
    spec.costs.fsync_ns = 100_000.0;
    spec.settings = settings(name, values);
    let mut simulation = protocol(name).simulate(&spec).unwrap();
    commit(&mut *simulation, 0).unwrap();
    rest(&mut *simulation, 100);
    simulation
}

fn rest(simulation: &mut dyn Simulation, milliseconds: u32) {
    simulation.run_until(simulation.now() + MILLISECOND * milliseconds);
}

/// Commits a command, and returns its latency in virtual milliseconds, or `None` if that exceeds three seconds.
fn commit(simulation: &mut dyn Simulation, id: u64) -> Option<u64> {
    let now = simulation.now();
    simulation.submit(now, Command::new(CommandId(id), &[7; 128]), Time(u64::MAX));
    simulation.run_until_answer(now + 3_000 * MILLISECOND).then(|| {
        simulation.take_answers()[0].outcome.unwrap();
        (simulation.now().0 - now.0) / 1_000_000
    })
}

/// Commits 128 KiB, and then empty commands until the largest log is smaller than `awaited_bytes`, because replicas
/// compact in the background. Returns that log's size. Also checks that the cluster restarts from its logs.
async fn largest_log_bytes(name: &str, compaction_mib: f64, awaited_bytes: u64) -> u64 {
    const COMMANDS: u64 = 32;
    const MOST_COMMANDS: u64 = 1_000;
    let mut values = vec![("compaction_mib", compaction_mib)];
    // PBFT rewrites its log only at a checkpoint.
    values.extend(name.starts_with("pbft").then_some(("checkpoint_interval_batches", 2.0)));
    let protocol = protocol(name);
    let folder = tempfile::tempdir().unwrap();
    let spec = LaunchSpec {
        storage: StorageSpec::Wal { folder: folder.path().into() },
        settings: settings(name, &values),
        // An election would lose a request.
        timing: Timing {
            election_min: 3_000 * MILLISECOND,
            election_max: 4_000 * MILLISECOND,
            ..Timing::default()
        },
        ..LaunchSpec::in_memory(4)
    };
    let largest = || {
        let logs = ReplicaId::all(4).filter_map(|id| spec.storage.log_of(id));
        logs.filter_map(|log| Some(log.metadata().ok()?.len())).max().unwrap()
    };
    let mut ids = (0..).map(CommandId);
    let cluster = protocol.launch(spec.clone()).await.unwrap();
    for _ in 0..COMMANDS {
        commit_live(&*cluster, &mut ids, &[7; 1 << 12]).await;
    }
    let mut commands = COMMANDS;
    let mut bytes = largest();
    while bytes >= awaited_bytes && commands < MOST_COMMANDS {
        commit_live(&*cluster, &mut ids, &[]).await;
        commands += 1;
        bytes = largest();
    }
    cluster.stop().await;

    let cluster = protocol.launch(spec.clone()).await.unwrap();
    commit_live(&*cluster, &mut ids, &[]).await;
    let kept = cluster.audit().iter().map(|(_, log)| log.ids().len()).max().unwrap();
    assert!(kept > commands, "{name}: {kept} of {commands} commands and one more");
    cluster.stop().await;
    bytes
}

async fn commit_live(cluster: &dyn Cluster, ids: &mut impl Iterator<Item = CommandId>, payload: &[u8]) {
    submit_and_wait(cluster, Command::new(ids.next().unwrap(), payload)).await.unwrap();
}

#[tokio::test]
async fn every_log_is_compacted_by_the_one_setting() {
    const COMPACTED_BYTES: u64 = 96 << 10;
    for name in WITH_A_LOG {
        let often = largest_log_bytes(name, 1.0 / 64.0, COMPACTED_BYTES).await;
        let never = largest_log_bytes(name, 64.0, u64::MAX).await;
        assert!(often < COMPACTED_BYTES && never >= 128 << 10, "{name}: {often} and {never} bytes");
    }
}

#[test]
fn replicas_that_sign_check_the_signatures_of_clients_too() {
    // Counts the signature verifications for ten batches of one command.
    let checked = |name: &str, values: &[(&str, f64)]| {
        let mut simulation = simulation(name, values, 1);
        let before = simulation.observe().total();
        for id in 1..=10 {
            commit(&mut *simulation, id).unwrap();
            rest(&mut *simulation, 50);
        }
        (simulation.observe().total() - before).verifications
    };
    for (name, signs) in
        [("pbft", false), ("pbft-signed", true), ("tendermint-mac", false), ("tendermint", true)]
    {
        let [off, on] = [0.0, 1.0].map(|flag| checked(name, &[("client_signatures_flag", flag)]));
        assert_eq!(on - off, 10 * 4, "{name}: once for each command and replica");
        assert_eq!(checked(name, &[]), if signs { on } else { off }, "{name}");
    }
}

#[test]
fn a_leader_whose_disk_stalls_is_replaced_only_if_its_messages_wait() {
    for name in ["raft-rs", "omnipaxos"] {
        let after_stall = |flag: f64| {
            let mut simulation = simulation(name, &[("messages_wait_flag", flag)], 1);
            let leader = simulation.observe().leader.unwrap();
            simulation.break_disk(leader, DiskFault::Stall).unwrap();
            (commit(&mut *simulation, 1), simulation.observe().leader == Some(leader))
        };
        assert_eq!(after_stall(0.0), (None, true), "{name}");
        let (took, still_leads) = after_stall(1.0);
        assert!(!still_leads && took.is_some_and(|ms| (250..1_000).contains(&ms)), "{name}: {took:?}");
    }
}

#[test]
fn a_removed_leader_of_openraft_hands_over_as_set() {
    let handed_over_ms = |flag: f64| {
        let mut simulation = simulation("openraft", &[("prompt_step_down_flag", flag)], 1);
        let leader = simulation.observe().leader.unwrap();
        let others: Members = ReplicaId::all(4).filter(|&id| id != leader).collect();
        simulation.change(leader, Change::Members(others.clone())).unwrap();
        let has_another = |_: &u32| {
            rest(&mut *simulation, 1);
            simulation.observe().leader.is_some_and(|leader| others.contains(&leader))
        };
        (1..1_000).find(has_another).unwrap()
    };
    let usual = handed_over_ms(0.0);
    let prompt = handed_over_ms(1.0);
    assert!(prompt < 20 && (150..170).contains(&usual), "{usual} and {prompt} ms");
}

#[test]
fn election_time_outs_of_raft_rs_are_drawn_from_the_seed() {
    let outage_ms = |seed| {
        let mut simulation = simulation("raft-rs", &[], seed);
        simulation.inject(Fault::Crash(simulation.observe().leader.unwrap())).unwrap();
        commit(&mut *simulation, 1).unwrap()
    };
    let outages = || (0..20).map(outage_ms).collect::<Vec<_>>();
    assert_eq!(outages(), outages());
    assert!(BTreeSet::from_iter(outages()).len() >= 8, "{:?}", outages());
}
