//! Executes an operator's changes through the library's API: joint consensus, leadership transfer and snapshots.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use protocol_core::{Application, Change, Settings};
use tokio::sync::Semaphore;

use crate::gate::GatedTasks;
use crate::log_store::LogStore;
use crate::types::Raft;

/// A learner that lags by at most this many entries has caught up.
const CAUGHT_UP_ENTRIES: u64 = 1_000;
/// The timeout for a learner to catch up. It is short, because the operator may have asked for other members meanwhile.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(500);
/// The timeout for taking a snapshot, and for purging the log that it covers.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(120);

/// The executor of changes for one replica, from its start to its crash.
#[derive(Clone)]
pub(crate) struct ChangeExecutor {
    raft: Raft,
    application: Application,
    log: LogStore,
    /// The permits that allow one membership change and one compaction at a time, however often they are requested.
    turns: Arc<[Semaphore; 2]>,
    keeps_learners: bool,
}

impl ChangeExecutor {
    pub(crate) fn new(raft: Raft, application: Application, log: LogStore, settings: &Settings) -> Self {
        let turns = Arc::new([Semaphore::new(1), Semaphore::new(1)]);
        ChangeExecutor {
            raft,
            application,
            log,
            turns,
            keeps_learners: settings.get(&Change::LASTING_LEARNERS) != 0.0,
        }
    }

    /// Triggers a snapshot whenever an on-disk log has grown by this many bytes. The library's own policy counts
    /// entries.
    pub(crate) fn compact_every(&self, bytes: usize, tasks: &GatedTasks) {
        let Some(watcher) = self.log.compact_every(bytes) else { return };
        let raft = self.raft.clone();
        let log = self.log.clone();
        tasks.spawn(async move {
            while let Some(is_due) = log.needs_snapshot() {
                if is_due && raft.trigger().snapshot().await.is_err() {
                    break;
                }
                watcher.notified().await;
            }
        });
    }

    /// Starts a change in the background. If it fails, the operator notices and asks again.
    pub(crate) fn begin(&self, change: Change, tasks: &GatedTasks) {
        let this = self.clone();
        tasks.spawn(async move {
            match change {
                Change::Members(wanted) => {
                    this.set_members(wanted.iter().map(|id| u64::from(id.0)).collect()).await
                }
                Change::Leader(next) => this.move_leader(u64::from(next.0)).await,
                Change::Compact { .. } => this.compact().await,
                _ => None,
            };
        });
    }

    async fn set_members(&self, wanted: BTreeSet<u64>) -> Option<()> {
        let _turn = self.turns[0].try_acquire().ok()?;
        let now = self.raft.server_metrics().borrow_watched().clone();
        let members = now.membership_config.membership();
        if members.get_joint_config()[..] == [wanted.clone()] {
            return Some(());
        }
        for &new in wanted.difference(&members.voter_ids().collect()) {
            if members.get_node(&new).is_none() {
                self.raft.add_learner(new, (), false).await.ok()?;
            }
            // While the log is short, the library's own wait would consider a learner without any entries caught up.
            let waiting = self.raft.wait(Some(CATCH_UP_TIMEOUT));
            let caught_up = waiting.metrics(
                |now| {
                    let matched = now.replication.as_ref().and_then(|all| *all.get(&new)?);
                    matched >= now.purged
                        && matched.is_some_and(|matched| {
                            Some(matched.index + CAUGHT_UP_ENTRIES) >= now.last_log_index
                        })
                },
                "a learner has caught up",
            );
            caught_up.await.ok()?;
        }
        self.raft.change_membership(wanted, self.keeps_learners).await.ok().map(drop)
    }

    async fn move_leader(&self, next: u64) -> Option<()> {
        let now = self.raft.server_metrics().borrow_watched().clone();
        now.membership_config.voter_ids().find(|&voter| voter == next && voter != now.id)?;
        self.raft.trigger().transfer_leader(next).await.ok()
    }

    async fn compact(&self) -> Option<()> {
        let _turn = self.turns[1].try_acquire().ok()?;
        let applied = self.raft.data_metrics().borrow_watched().last_applied;
        let waiting = self.raft.wait(Some(COMPACTION_TIMEOUT));
        self.log.compact_soon();
        self.raft.trigger().snapshot().await.ok()?;
        let taken =
            waiting.metrics(|now| now.snapshot >= applied, "a snapshot is taken").await.ok()?.snapshot;
        self.raft.trigger().purge_log(taken?.index).await.ok()?;
        waiting.metrics(|now| now.purged >= taken, "the log is purged").await.ok()?;
        self.application.note_compaction();
        Some(())
    }
}
