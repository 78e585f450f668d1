//! Tests that messages which wait for an already completed sync are sent, in real and virtual time.

use std::time::Duration;

use protocol_core::{
    Boot, Command, CommandId, DriverOptions, Effects, Input, LaunchError, LaunchSpec, Replica,
    ReplicaCluster, ReplicaId, SimulatedCluster, SimulationSpec, Slot, StorageSpec, SyncToken, Time,
    submit_and_wait,
};

use crate::Word;

const LEADER: ReplicaId = ReplicaId(0);
const FOLLOWER: ReplicaId = ReplicaId(1);
const COMMANDS: u64 = 3;

/// A toy replica whose leader delivers the commands that the follower echoes. The follower persists only the first
/// command, and every echo waits for that one sync.
struct EchoReplica {
    has_written: bool,
}

impl Replica for EchoReplica {
    type Message = Word;
    type Record = Command;

    fn step(&mut self, _: Time, input: Input<Word>, effects: &mut Effects<Self>) {
        match input {
            Input::Requests(commands) => {
                commands.into_iter().for_each(|command| effects.send(FOLLOWER, Word(command)));
            }
            Input::Message { from: LEADER, message } => {
                if !std::mem::replace(&mut self.has_written, true) {
                    effects.persist(message.0.clone());
                    effects.sync(SyncToken(1));
                }
                effects.send_after_sync(SyncToken(1), LEADER, message);
            }
            Input::Message { message: Word(command), .. } => effects.deliver(Slot(command.id().0), command),
            _ => {}
        }
    }
}

fn make(_: Boot<Command>) -> Result<EchoReplica, LaunchError> {
    Ok(EchoReplica { has_written: false })
}

fn command(id: u64) -> Command {
    Command::new(CommandId(id), b"")
}

#[tokio::test]
async fn message_after_a_completed_sync_is_sent_in_real_time() {
    let folder = tempfile::tempdir().unwrap();
    for storage in [StorageSpec::Memory, StorageSpec::Wal { folder: folder.path().into() }] {
        let spec = LaunchSpec { storage, ..LaunchSpec::in_memory(2) };
        let cluster = ReplicaCluster::launch(&spec, DriverOptions::default(), make).await.unwrap();
        for id in 0..COMMANDS {
            let committed = submit_and_wait(&*cluster, command(id)).await.map(|committed| committed.slot);
            assert_eq!(committed, Ok(Slot(id)), "{}", spec.storage.name());
        }
        cluster.stop().await;
    }
}

#[test]
fn message_after_a_completed_sync_is_sent_in_virtual_time() {
    let one_way = Duration::from_millis(10);
    let flush = Duration::from_millis(3);
    for durable in [false, true] {
        let mut spec = SimulationSpec::uniform(2, one_way, 1);
        spec.durable = durable;
        spec.costs.fsync_ns = flush.as_nanos() as f64;
        let mut simulation = SimulatedCluster::launch(&spec, DriverOptions::default(), make).unwrap();
        let mut expected = Time(0);
        for id in 0..COMMANDS {
            simulation.submit(simulation.now(), command(id), Time(u64::MAX));
            assert!(simulation.run_until_answer(Time(0) + Duration::from_secs(1)), "command {id}");
            // Only the first command waits for the disk.
            let flushes = if durable && id == 0 { flush } else { Duration::ZERO };
            expected = expected + 2 * one_way + flushes;
            assert_eq!(simulation.take_answers()[0].answered, expected, "command {id}");
        }
    }
}
