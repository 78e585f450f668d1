//! consensus-bench adapter over Malachite's Tendermint (Buchman, Kwon and Milosevic, "The latest gossip on
//! BFT consensus", 2018): its sans-IO core as a [`Replica`](protocol_core::Replica).
//!
//! The crate provides two protocols, which differ only in how messages are authenticated: with signatures, or with
//! message authentication codes (MACs).

mod certificates;
mod codec;
mod context;
mod host;
mod keys;
mod ledger;
mod messages;
mod misbehaviour;
mod records;
mod recovery;
mod replica;
mod setup;
mod signature;
mod sync;
mod timers;

use std::time::Duration;

use malachitebft_core_types::{ThresholdParam, ThresholdParams, VotingPower};
use protocol_core::{
    Behaviour, ClientRule, ClusterSpec, Descriptor, DriverOptions, Family, FaultModel, Floors, LaunchError,
    Operation, Particulars, Protocol, Quorums, Replicas, Role, Settings, Simulation, SimulationSpec,
    SizeRule, StorageSpec, Timing, Tunable, check_size,
};

pub use context::{
    Address, Batch, BatchId, Chain, Height, NoParts, Proofs, Proposal, Validator, Validators, Vote,
};
pub use keys::{Authentication, Keyring, client_seal};
pub use messages::{Decision, Snapshot, TendermintMessage};
pub use records::Record;
pub use replica::TendermintReplica;
pub use setup::TendermintSetup;

pub(crate) const LARGEST_BATCH: Tunable =
    Tunable::logarithmic("largest_batch_commands", (1.0, host::MAX_BATCH_COMMANDS as f64), 1_024.0)
        .about("commands in one proposal")
        .role(Role::BatchSize);

/// The smallest cluster that tolerates one Byzantine replica.
const MIN_REPLICAS: usize = 4;

/// The protocols `tendermint` and `tendermint-mac`.
#[derive(Clone, Copy, Debug)]
pub struct Tendermint {
    authentication: Authentication,
}

impl Tendermint {
    /// `tendermint`: replicas and clients sign.
    pub const SIGNATURES: Tendermint = Tendermint { authentication: Authentication::Signatures };
    /// `tendermint-mac`: replicas and clients compute a MAC for each receiver.
    pub const CODES: Tendermint = Tendermint { authentication: Authentication::Codes };

    /// Starts a simulation like [`simulate`](Protocol::simulate), but computes real signatures in order to measure
    /// their cost on this machine. Counts and bytes are the same.
    pub fn simulate_with_real_signatures(
        &self,
        spec: &SimulationSpec,
    ) -> Result<Box<dyn Simulation>, LaunchError> {
        check_size(&self.descriptor(), spec.replicas)?;
        self.replicas_with(spec.into(), false).simulate(spec)
    }

    fn replicas_with(&self, spec: ClusterSpec, ideal: bool) -> Replicas {
        let ClusterSpec { replicas, timing, settings, durable, seed, .. } = spec;
        let in_use = |kind: Authentication| if ideal { kind.ideal() } else { kind };
        let setup =
            TendermintSetup { authentication: in_use(self.authentication), timing, settings, durable, seed };
        let clients = in_use(setup.clients());
        let options = DriverOptions {
            largest_proposal: host::MAX_BATCH_COMMANDS,
            clients: ClientRule::Everyone { matching: reply_quorum(replicas) },
            seal: Some(client_seal(clients, replicas, seed)),
            ..DriverOptions::of(&self.descriptor())
        };
        Replicas::new(options, move |boot| setup.replica_for(clients, boot))
    }
}

/// Returns the tunables. There is no linger, because a new height triggers a proposal, not a request.
const fn tunables(authentication: Authentication) -> [Tunable; 7] {
    [
        LARGEST_BATCH,
        setup::client_signatures(authentication),
        Timing::HEARTBEAT,
        Timing::ELECTION_MIN,
        StorageSpec::COMPACTION,
        Operation::READ_PERCENT_OF_LOG,
        Operation::KEYS,
    ]
}

/// Returns the floors without cryptography: one proposal to all other replicas, and two votes from each replica to all
/// others.
fn logical_floors(replicas: usize) -> Floors {
    let n = replicas as f64;
    Floors::without_cryptography((n - 1.0) * (2.0 * n + 1.0), 3.0)
}

fn tolerated_faults(replicas: usize) -> usize {
    replicas.saturating_sub(1) / 3
}

/// Returns the number of matching replies that a client waits for, so that one of them is honest.
fn reply_quorum(replicas: usize) -> usize {
    tolerated_faults(replicas) + 1
}

impl Protocol for Tendermint {
    fn descriptor(&self) -> Descriptor {
        let (name, implementation) = match self.authentication {
            Authentication::Signatures | Authentication::IdealSignatures => {
                ("tendermint", "arc-malachitebft-core-consensus 0.8.2, Ed25519")
            }
            Authentication::Codes => {
                ("tendermint-mac", "arc-malachitebft-core-consensus 0.8.2, BLAKE3 codes")
            }
        };
        Descriptor {
            implementation,
            fault_model: FaultModel::Byzantine,
            tolerates: |replicas, _| tolerated_faults(replicas),
            cluster_sizes: (MIN_REPLICAS, 101),
            commit_means: "precommitted by +2/3, durably when the storage is, and applied by f + 1 that say so",
            quorums: |replicas, _| {
                // These are the thresholds with which the library counts votes.
                let ThresholdParams { quorum, honest } = ThresholdParams::default();
                let least = |part: ThresholdParam| part.min_expected(replicas as VotingPower) as usize;
                Ok(Quorums::from([
                    ("commit", least(quorum)),
                    ("next_round", least(honest)),
                    ("reply", reply_quorum(replicas)),
                ]))
            },
            floors: match self.authentication {
                Authentication::Signatures | Authentication::IdealSignatures => |replicas| Floors {
                    signatures_per_batch: 2.0 * replicas as f64,
                    ..logical_floors(replicas)
                },
                Authentication::Codes => logical_floors,
            },
            tunables: match self.authentication {
                Authentication::Signatures | Authentication::IdealSignatures => {
                    &const { tunables(Authentication::Signatures) }
                }
                Authentication::Codes => &const { tunables(Authentication::Codes) },
            },
            constraints: &[Timing::WHOLE_HEARTBEAT, Timing::ELECTION_AFTER_HEARTBEAT],
            particulars: Particulars {
                behaviours: &Behaviour::ALL_LIES,
                sizes: Some(SizeRule {
                    rule: "n ≥ 3f + 1 for f Byzantine replicas",
                    fits: |replicas| replicas >= MIN_REPLICAS,
                }),
                ..Particulars::default()
            },
            ..Descriptor::new(name, Family::Byzantine)
        }
    }

    /// Returns the proposer's timeout in the first round of a height.
    fn election_window(&self, timing: Timing, _: &Settings) -> (Duration, Duration) {
        (timing.election_min, timing.election_min)
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let ideal = spec.virtual_time;
        Ok(self.replicas_with(spec, ideal))
    }
}
