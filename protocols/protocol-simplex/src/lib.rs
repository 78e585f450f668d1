//! consensus-bench adapter over Simplex (Chan and Pass, "Simplex Consensus: A Simple and Fast Consensus Protocol", 2023) of
//! [`commonware_consensus`]. The library's runtime is replaced by one that lives within a
//! [`Replica`](protocol_core::Replica), so the same engine runs in real and in virtual time.

mod calls;
mod chain;
mod engine;
mod keys;
mod messages;
mod misbehaviour;
mod replica;
mod runtime;
mod storage;

use std::time::Duration;

use protocol_core::{
    Byzantine, ClientRule, ClusterSpec, Descriptor, DriverOptions, Family, FaultModel, Floors, LaunchError,
    Mempool, Operation, Particulars, Protocol, Quorums, Replicas, Settings, Timing,
};

use keys::Keys;
use replica::Node;

/// The protocol `simplex`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Simplex;

fn max_faulty(replicas: usize) -> usize {
    replicas.saturating_sub(1) / 3
}

impl Protocol for Simplex {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "commonware-consensus 2026.10.0, Ed25519",
            fault_model: FaultModel::Byzantine,
            tolerates: |replicas, _| max_faulty(replicas),
            cluster_sizes: (4, 101),
            commit_means: "finalized by n − f, durably when the storage is, and applied by f + 1 that say so",
            quorums: |n, _| Ok(Quorums::from([("commit", n - max_faulty(n)), ("reply", max_faulty(n) + 1)])),
            // The block goes to all other replicas, and each replica sends two votes to all others.
            floors: |replicas| {
                let n = replicas as f64;
                Floors {
                    signatures_per_batch: 2.0 * n,
                    ..Floors::without_cryptography((n - 1.0) * (2.0 * n + 1.0), 3.0)
                }
            },
            tunables: &[
                Mempool::LARGEST_BATCH,
                Timing::HEARTBEAT,
                Timing::ELECTION_MIN,
                Operation::READ_PERCENT_OF_LOG,
                Operation::KEYS,
            ],
            constraints: &[Timing::WHOLE_HEARTBEAT, Timing::ELECTION_AFTER_HEARTBEAT],
            particulars: Particulars {
                behaviours: misbehaviour::BEHAVIOURS,
                heap_varies: true,
                ..Particulars::default()
            },
            ..Descriptor::new("simplex", Family::Byzantine)
        }
    }

    /// Returns the timeouts for a leader's proposal and for the proposal's certificate.
    fn election_window(&self, timing: Timing, _: &Settings) -> (Duration, Duration) {
        (timing.election_min, timing.election_min * 2)
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let keys = Keys::new(&spec);
        let options = DriverOptions {
            clients: ClientRule::Everyone { matching: max_faulty(spec.replicas) + 1 },
            seal: Some(keys.seal()),
            ..DriverOptions::of(&self.descriptor())
        };
        Ok(Replicas::new(options, move |boot| {
            let id = boot.id;
            let slow_by = spec.timing.election_min.mul_f64(0.8);
            Ok(Byzantine::new(Node::new(boot, &spec, keys.keyring_for(id)), id, spec.replicas, slow_by))
        }))
    }
}
