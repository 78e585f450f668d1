//! The configuration that all replicas of a cluster share, and the tunables from which it is derived.

use std::time::Duration;

use protocol_core::{Constraint, LaunchError, Role, Seal, Settings, Situation, StorageSpec, Timing, Tunable};

use crate::authenticator::{Authentication, KeySource};
use crate::quorums::Quorums;

pub(crate) const LARGEST_BATCH: Tunable =
    Tunable::logarithmic("largest_batch_commands", (1.0, 65_536.0), 1_024.0)
        .about("commands under one sequence number")
        .role(Role::BatchSize)
        .live();
pub(crate) const WINDOW: Tunable = Tunable::logarithmic("window_batches", (1.0, 65_536.0), 8.0)
    .about("batches that the primary has in flight at once")
    .role(Role::Window)
    .live();
pub(crate) const CHECKPOINT_INTERVAL: Tunable =
    Tunable::logarithmic("checkpoint_interval_batches", (1.0, 65_536.0), 128.0)
        .about("batches between two checkpoints (K)")
        .role(Role::SnapshotInterval)
        .trades("memory, and how soon a restarted replica catches up");
pub(crate) const LOG_WINDOW: Tunable = Tunable::logarithmic("log_window_batches", (1.0, 131_072.0), 256.0)
    .about("batches between the low and the high watermark (L), at least one checkpoint interval")
    .trades("memory, and how soon a restarted replica catches up");
pub(crate) const TENTATIVE: Tunable = Tunable::flag("tentative_flag", false)
    .about("1: answers are given once a batch is prepared, and clients wait for 2f + 1 of them")
    .trades("answers that a view change may roll back");

/// Returns the tunable for client signatures. By default clients authenticate in the same way as replicas.
pub(crate) const fn client_signatures(replicas: Authentication) -> Tunable {
    match replicas {
        Authentication::Mac => Seal::CLIENT_SIGNATURES,
        Authentication::Signature => Seal::CLIENTS_SIGN_TOO,
    }
}

/// The constraint that keeps the log from filling up before a checkpoint frees any of it.
pub(crate) const ROOM_FOR_A_CHECKPOINT: Constraint = Constraint {
    says: "log_window_batches ≥ checkpoint_interval_batches",
    broken: |Situation { settings, .. }| no_room_for_a_checkpoint(settings),
};

fn no_room_for_a_checkpoint(settings: &Settings) -> Option<String> {
    let [window, interval] = [LOG_WINDOW, CHECKPOINT_INTERVAL].map(|tunable| settings.get(&tunable) as u64);
    (window < interval).then(|| {
        format!(
            "`{}` = {window} is less than `{}` = {interval}, so the log would be full before a checkpoint; \
             enlarge the window",
            LOG_WINDOW.name, CHECKPOINT_INTERVAL.name
        )
    })
}

/// The settings in the form that a replica uses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    pub(crate) authentication: Authentication,
    pub(crate) largest_batch: usize,
    pub(crate) window: u64,
    pub(crate) checkpoint_interval: u64,
    pub(crate) log_window: u64,
    pub(crate) tentative: bool,
    /// Whether records survive a crash.
    pub(crate) durable: bool,
    /// The number of bytes appended to the log on disk before it is rewritten without obsolete records.
    pub(crate) compaction_bytes: usize,
    /// The interval between two statuses.
    pub(crate) tick: Duration,
    /// The time that a request may wait before the primary is suspected.
    pub(crate) patience: Duration,
}

impl Options {
    /// Applies a new value of a tunable that can change at run time.
    pub(crate) fn tune(&mut self, name: &str, value: f64) {
        if name == LARGEST_BATCH.name {
            self.largest_batch = value as usize;
        } else if name == WINDOW.name {
            self.window = value as u64;
        }
    }

    /// The number of failed views after which the suspicion timeout stops doubling.
    pub(crate) const MAX_DOUBLINGS: u32 = 8;
}

/// The configuration that all replicas of a cluster share.
#[derive(Clone, Debug)]
pub struct Setup {
    pub(crate) options: Options,
    pub(crate) quorums: Quorums,
    pub(crate) keys: KeySource,
    pub(crate) client_authentication: Authentication,
}

impl Setup {
    /// Creates a setup for as many replicas as have keys. Fails if the settings are inconsistent.
    pub fn new(
        keys: KeySource,
        authentication: Authentication,
        timing: &Timing,
        settings: &Settings,
        durable: bool,
    ) -> Result<Self, LaunchError> {
        let whole = |tunable| settings.get(tunable) as u64;
        let flag = |tunable| settings.get(tunable) != 0.0;
        let options = Options {
            authentication,
            largest_batch: whole(&LARGEST_BATCH) as usize,
            window: whole(&WINDOW),
            checkpoint_interval: whole(&CHECKPOINT_INTERVAL),
            log_window: whole(&LOG_WINDOW),
            tentative: flag(&TENTATIVE),
            durable,
            compaction_bytes: StorageSpec::compaction_bytes(settings),
            tick: timing.heartbeat,
            patience: timing.election_min,
        };
        if let Some(broken) = no_room_for_a_checkpoint(settings) {
            return Err(LaunchError::Settings(broken));
        }
        let clients_sign = settings.get(&client_signatures(authentication)) != 0.0;
        let client_authentication =
            if clients_sign { Authentication::Signature } else { Authentication::Mac };
        Ok(Setup { options, quorums: Quorums::for_replicas(keys.replicas()), keys, client_authentication })
    }

    /// Returns the number of matching replies that a client waits for.
    pub(crate) fn answers(&self) -> usize {
        self.quorums.answers(self.options.tentative)
    }

    /// Returns this setup with a deliberate bug.
    #[cfg(any(test, feature = "planted-faults"))]
    pub fn with_flaw(mut self, flaw: crate::quorums::Flaw) -> Self {
        self.quorums.flaw = Some(flaw);
        self
    }
}
