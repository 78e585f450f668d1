//! consensus-bench adapter over [`hotstuff_rs`]: chained HotStuff (Yin et al., "HotStuff: BFT Consensus with Linearity and
//! Responsiveness", 2019). The library runs on its own threads, and a [`Replica`](protocol_core::Replica) connects them to
//! links, log and clients.

mod app;
mod keys;
mod messages;
mod network;
mod outbox;
mod replica;
mod setup;
mod store;

use std::time::Duration;

use protocol_core::{
    ClientRule, ClusterSpec, Descriptor, DriverOptions, Family, FaultModel, Floors, LaunchError, Mempool,
    Operation, Protocol, Quorums, Replicas, Settings, Timing,
};

use keys::Keys;
use replica::Node;

/// The protocol `hotstuff`.
#[derive(Clone, Copy, Debug, Default)]
pub struct HotStuff;

/// Returns the number of matching responses that a client waits for, so that at least one is from an honest replica.
fn reply_quorum(replicas: usize) -> usize {
    replicas.saturating_sub(1) / 3 + 1
}

impl Protocol for HotStuff {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "hotstuff_rs 0.4.0, Ed25519",
            fault_model: FaultModel::Byzantine,
            // A commit takes four live leaders in a row.
            tolerates: |replicas, _| replicas.saturating_sub(1) / 4,
            cluster_sizes: (5, 31),
            commit_means: "certified in three views in a row, durably when the storage is, and applied by f + 1 that \
                           say so",
            quorums: |replicas, _| {
                Ok(Quorums::from([("commit", replicas * 2 / 3 + 1), ("reply", reply_quorum(replicas))]))
            },
            // The proposal goes to all other replicas, and each of them sends a vote to the next leader.
            floors: |replicas| Floors {
                signatures_per_batch: replicas as f64,
                ..Floors::without_cryptography(2.0 * (replicas as f64 - 1.0), 7.0)
            },
            tunables: &[
                Mempool::LARGEST_BATCH,
                setup::EPOCH_VIEWS,
                Timing::HEARTBEAT,
                Timing::ELECTION_MIN,
                Operation::READ_PERCENT_OF_LOG,
                Operation::KEYS,
            ],
            constraints: &[Timing::WHOLE_HEARTBEAT, Timing::ELECTION_AFTER_HEARTBEAT],
            ..Descriptor::new("hotstuff", Family::Byzantine)
        }
    }

    /// Returns the range of the outage. A crashed replica stalls both its own view and the view whose votes it would
    /// collect. The unused time of earlier views in the epoch is added to that.
    fn election_window(&self, timing: Timing, settings: &Settings) -> (Duration, Duration) {
        let view = setup::view_timeout(timing);
        (view, view * (settings.get(&setup::EPOCH_VIEWS) as u32 + 1))
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        if spec.virtual_time {
            let why = "its library starts threads and reads the system's clock";
            return Err(LaunchError::NotSimulated { protocol: "hotstuff", why });
        }
        let keys = Keys::new(spec.replicas, spec.seed);
        let options = DriverOptions {
            clients: ClientRule::Everyone { matching: reply_quorum(spec.replicas) },
            seal: Some(keys.seal()),
            ..DriverOptions::of(&self.descriptor())
        };
        Ok(Replicas::new(options, move |boot| Ok(Node::new(boot, &spec, &keys))))
    }
}
