//! PBFT: agreement among n = 3f + 1 replicas, of which f may be Byzantine.
//!
//! This is our own sans-IO implementation, based on M. Castro and B. Liskov, *Practical Byzantine Fault Tolerance*
//! (OSDI '99), and *Practical Byzantine Fault Tolerance and Proactive Recovery* (ACM TOCS 20(4), 2002). Comments cite
//! their sections. The README explains where it follows the papers, where it differs, and why.

mod authenticator;
mod batch;
mod byzantine;
mod certificates;
mod client;
mod codec;
mod decision;
mod encoding;
mod log;
mod messages;
mod pool;
mod quorums;
mod records;
mod replica;
mod setup;

use std::time::Duration;

use protocol_core::{
    Behaviour, Boot, Byzantine, ClientRule, ClusterSpec, Constraint, Descriptor, DriverOptions, Family,
    FaultModel, Floors, LaunchError, Operation, Particulars, Protocol, Replicas, Seal, Settings, Simulation,
    SimulationSpec, SizeRule, StorageSpec, Timing, Tunable, check_size,
};

pub use authenticator::{Authentication, Digest, KeySource, Keyring, Proof, Signature, SignatureScheme, Tag};
pub use batch::{Batch, Entry};
pub use certificates::{Certificate, CheckpointVote, NewView, Seen, ViewChange};
pub use messages::{Body, PbftMessage, Status, Vote};
pub use quorums::Flaw;
pub use records::Record;
pub use replica::PbftReplica;
pub use setup::Setup;

const fn tunables(authentication: Authentication) -> [Tunable; 13] {
    [
        setup::LARGEST_BATCH,
        setup::WINDOW,
        setup::CHECKPOINT_INTERVAL,
        setup::LOG_WINDOW,
        setup::TENTATIVE,
        setup::client_signatures(authentication),
        Timing::HEARTBEAT,
        Timing::ELECTION_MIN,
        DriverOptions::LINGER,
        StorageSpec::GROUP_COMMIT,
        StorageSpec::COMPACTION,
        Operation::READ_PERCENT_OF_LOG,
        Operation::KEYS,
    ]
}

const CONSTRAINTS: &[Constraint] =
    &[setup::ROOM_FOR_A_CHECKPOINT, Timing::WHOLE_HEARTBEAT, Timing::ELECTION_AFTER_HEARTBEAT];

/// The protocols `pbft`, whose replicas and clients authenticate with MACs, and `pbft-signed`, where both sign.
#[derive(Clone, Copy, Debug)]
pub struct Pbft {
    authentication: Authentication,
}

impl Pbft {
    /// PBFT with message authentication codes (MACs).
    pub const MAC: Pbft = Pbft { authentication: Authentication::Mac };
    /// PBFT with signatures.
    pub const SIGNED: Pbft = Pbft { authentication: Authentication::Signature };

    /// Returns the seal with which clients authenticate their commands.
    pub fn seal(&self, setup: &Setup) -> Seal {
        client::seal(&setup.keys, setup.client_authentication)
    }

    fn replicas_with(&self, setup: Setup) -> Replicas {
        let options = DriverOptions {
            clients: ClientRule::Everyone { matching: setup.answers() },
            seal: Some(self.seal(&setup)),
            ..DriverOptions::of(&self.descriptor())
        };
        Replicas::new(options, move |boot| replica(boot, &setup))
    }

    /// Starts a cluster in virtual time with a custom `setup`, such as one with a deliberate bug.
    pub fn simulate_with(
        &self,
        spec: &SimulationSpec,
        setup: Setup,
    ) -> Result<Box<dyn Simulation>, LaunchError> {
        self.replicas_with(setup).simulate(spec)
    }

    /// Builds the setup. The scheme `simulated` applies only in virtual time; real time always uses Ed25519.
    fn setup(&self, spec: &ClusterSpec, simulated: SignatureScheme) -> Result<Setup, LaunchError> {
        let scheme = if spec.virtual_time { simulated } else { SignatureScheme::Ed25519 };
        let keys = KeySource::new(scheme, spec.seed, spec.replicas);
        Setup::new(keys, self.authentication, &spec.timing, &spec.settings, spec.durable)
    }

    /// Returns the setup of a simulation whose replicas and clients sign with `scheme`. Both schemes give the same
    /// counts and bytes, but with [`SignatureScheme::Ed25519`] the simulation really computes the signatures.
    pub fn simulated_setup(
        &self,
        spec: &SimulationSpec,
        scheme: SignatureScheme,
    ) -> Result<Setup, LaunchError> {
        check_size(&self.descriptor(), spec.replicas)?;
        self.setup(&spec.into(), scheme)
    }
}

impl Protocol for Pbft {
    fn descriptor(&self) -> Descriptor {
        let (name, implementation) = match self.authentication {
            Authentication::Mac => ("pbft", "our own, with BLAKE3 codes"),
            Authentication::Signature => ("pbft-signed", "our own, with Ed25519 signatures"),
        };
        Descriptor {
            implementation,
            fault_model: FaultModel::Byzantine,
            tolerates: |replicas, _| replicas.saturating_sub(1) / 3,
            cluster_sizes: (4, 103),
            commit_means: "2f + 1 replicas said that they prepared it, and f + 1 that they applied it",
            quorums: |replicas, settings| {
                Ok(quorums::Quorums::for_replicas(replicas).sizes(settings.get(&setup::TENTATIVE) != 0.0))
            },
            floors: match self.authentication {
                Authentication::Mac => floors_with_macs,
                Authentication::Signature => floors_with_signatures,
            },
            tunables: match self.authentication {
                Authentication::Mac => &const { tunables(Authentication::Mac) },
                Authentication::Signature => &const { tunables(Authentication::Signature) },
            },
            constraints: CONSTRAINTS,
            particulars: Particulars {
                behaviours: &Behaviour::ALL_LIES,
                // Quorums of 2f + 1 are correct only for these sizes.
                sizes: Some(SizeRule { rule: "n = 3f + 1", fits: |replicas| replicas % 3 == 1 }),
                ..Particulars::default()
            },
            ..Descriptor::new(name, Family::Byzantine)
        }
    }

    /// Returns the time that a request may wait before the primary is suspected.
    fn election_window(&self, timing: Timing, _: &Settings) -> (Duration, Duration) {
        (timing.election_min, timing.election_min)
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        Ok(self.replicas_with(self.setup(&spec, SignatureScheme::Ideal)?))
    }
}

/// Returns the minimum number of vote proofs that all replicas together verify per batch. A backup verifies a
/// PRE-PREPARE and 2f − 1 PREPAREs, the primary 2f PREPAREs, and every replica 2f COMMITs of others: 4f per replica.
fn min_verifications(replicas: usize) -> f64 {
    let faults = replicas.saturating_sub(1) / 3;
    (4 * faults * replicas) as f64
}

fn messages_per_batch(replicas: usize) -> f64 {
    2.0 * replicas as f64 * replicas.saturating_sub(1) as f64
}

/// Returns the floors with MACs. Every message needs a MAC, and each replica verifies the client's MAC on every
/// request.
fn floors_with_macs(replicas: usize) -> Floors {
    let messages = messages_per_batch(replicas);
    let macs_per_batch = messages + min_verifications(replicas);
    Floors {
        macs_per_batch,
        macs_per_command: replicas as f64,
        ..Floors::without_cryptography(messages, 3.0)
    }
}

/// Returns the floors with signatures. Every replica signs twice: the primary PRE-PREPARE and COMMIT, a backup PREPARE
/// and COMMIT. Verifications have no floor per batch, because their number grows with the batch's commands.
fn floors_with_signatures(replicas: usize) -> Floors {
    Floors {
        signatures_per_batch: 2.0 * replicas as f64,
        ..Floors::without_cryptography(messages_per_batch(replicas), 3.0)
    }
}

/// Creates a replica that can be made Byzantine. Its slow behaviour stays just below the other replicas' timeout.
fn replica(boot: Boot<Record>, setup: &Setup) -> Result<Byzantine<PbftReplica>, LaunchError> {
    let id = boot.id;
    let replicas = boot.replicas;
    let slow_by = setup.options.patience * 4 / 5;
    Ok(Byzantine::new(PbftReplica::new(boot, setup)?, id, replicas, slow_by))
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol_core::{LaunchSpec, ReplicaId};

    #[test]
    fn real_time_always_uses_ed25519() {
        let spec = ClusterSpec::from(&LaunchSpec::in_memory(4));
        let real = KeySource::new(SignatureScheme::Ed25519, spec.seed, 4).keyring(ReplicaId(1));
        for protocol in [Pbft::MAC, Pbft::SIGNED] {
            let setup = protocol.setup(&spec, SignatureScheme::Ideal).unwrap();
            let signature = setup.keys.keyring(ReplicaId(0)).sign(b"yes");
            assert!(real.verify(ReplicaId(0), b"yes", &signature));
        }
    }
}
