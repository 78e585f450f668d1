//! The library's state machine, which wraps the application of one replica.
#![expect(clippy::disallowed_methods, reason = "the host replaces this clock in virtual time")]

use std::io;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt, TryStreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{AsyncRuntime, EntryPayload, OptionalSend, RaftSnapshotBuilder};
use protocol_core::{Application, ReplicaId, Settings, Slot};

use crate::gate::GatedRuntime;
use crate::hosted::Port;
use crate::log_store::{LogStore, SavedSnapshot};
use crate::types::{AppliedAt, LogId, Proposal, Snapshot, SnapshotMeta, StoredMembership, TypeConfig};

/// A state machine that applies committed entries to an [`Application`]. Only its snapshots are durable, in the
/// replica's log. After a restart the library delivers the entries that follow the snapshot again.
#[derive(Debug)]
pub struct StateMachine {
    application: Application,
    /// The port through which the application is changed on the tokio host.
    port: Option<Port>,
    log: LogStore,
    last_applied: Option<LogId>,
    membership: StoredMembership,
    /// The delay at the start of each call of `apply`.
    delay: Duration,
}

impl StateMachine {
    /// Creates a state machine for an empty application, with snapshots kept in `log`.
    pub fn new(application: Application, log: LogStore) -> Self {
        let membership = StoredMembership::default();
        StateMachine { application, port: None, log, last_applied: None, membership, delay: Duration::ZERO }
    }

    /// Adds the delay that the settings specify.
    pub(crate) fn with_apply_delay(self, settings: &Settings) -> Self {
        StateMachine { delay: Duration::from_secs_f64(settings.get(&Application::DELAY) / 1e3), ..self }
    }

    /// Makes the state machine change the application through the tokio host's port.
    pub(crate) fn on_host(self, port: Port) -> Self {
        StateMachine { port: Some(port), ..self }
    }

    fn note_members(&self) {
        if let [voters] = &self.membership.membership().get_joint_config()[..] {
            self.application.note_members(voters.iter().map(|&id| ReplicaId(id as u32)).collect());
        }
    }

    /// Applies `first` and all following entries that are ready, under one lock.
    fn apply_ready<S>(
        &mut self,
        first: EntryResponder<TypeConfig>,
        entries: &mut S,
        applied: &mut Vec<ApplyResponder<TypeConfig>>,
    ) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin,
    {
        let committed = self.log.committed();
        let mut log = self.application.log();
        let mut next = Some(first);
        while let Some((entry, responder)) = next {
            match entry.payload {
                EntryPayload::Normal(Proposal(command)) => match &self.port {
                    Some(port) => {
                        if let Some(at) = committed.as_ref().and_then(|times| times.time_of(entry.log_id)) {
                            port.committed_ago(Instant::now().saturating_duration_since(at));
                        }
                        port.deliver(Slot(entry.log_id.index), command);
                    }
                    None => {
                        log.apply(Slot(entry.log_id.index), &command);
                    }
                },
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(entry.log_id), membership);
                    self.note_members();
                }
                EntryPayload::Blank => {}
            }
            self.last_applied = Some(entry.log_id);
            applied.extend(responder);
            next = match entries.try_next().now_or_never() {
                Some(ready) => ready?,
                None => None,
            };
        }
        Ok(())
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        if !self.delay.is_zero() {
            GatedRuntime::sleep(self.delay).await;
        }
        let mut entries = entries.fuse();
        let mut applied = Vec::new();
        while let Some(first) = entries.try_next().await? {
            self.apply_ready(first, &mut entries, &mut applied)?;
            let now = Instant::now();
            for responder in applied.drain(..) {
                responder.send(AppliedAt { time: Some(now) });
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        // The state is copied here, between two calls of `apply`, so it matches the log id.
        let (_, state) = match &self.port {
            Some(port) => port.snapshot().await,
            None => self.application.snapshot(),
        };
        let meta = SnapshotMeta { last_log_id: self.last_applied, last_membership: self.membership.clone() };
        SnapshotBuilder { log: self.log.clone(), snapshot: SavedSnapshot { meta, state } }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, state: Bytes) -> Result<(), io::Error> {
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
        match &self.port {
            Some(port) => port.restore(state.clone()),
            None => self.application.restore(state.clone()).map_err(invalid)?,
        }
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.note_members();
        self.log.save_snapshot(SavedSnapshot { meta: meta.clone(), state }, false).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        Ok(self.log.snapshot().map(|SavedSnapshot { meta, state }| Snapshot { meta, snapshot: state }))
    }
}

/// A captured snapshot that has yet to be saved to the log.
#[derive(Debug)]
pub struct SnapshotBuilder {
    log: LogStore,
    snapshot: SavedSnapshot,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        self.log.save_snapshot(self.snapshot.clone(), true).await?;
        let SavedSnapshot { meta, state } = self.snapshot.clone();
        Ok(Snapshot { meta, snapshot: state })
    }
}
