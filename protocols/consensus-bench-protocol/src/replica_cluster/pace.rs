//! Pausing and resuming the task of a replica.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use tokio::sync::watch;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PauseState {
    Running,
    /// A pause was requested, but the task is still finishing its round.
    Requested,
    Paused,
}

/// The pause state, which a replica's task shares with the caller that pauses it.
#[derive(Debug)]
pub(super) struct PauseControl {
    /// Whether the state is not `Running`. The task checks this flag in every round.
    asked: AtomicBool,
    state: watch::Sender<PauseState>,
}

impl Default for PauseControl {
    fn default() -> Self {
        PauseControl { asked: AtomicBool::new(false), state: watch::Sender::new(PauseState::Running) }
    }
}

impl PauseControl {
    /// Asks the task to pause. Returns `false` if it is already paused or pausing. The caller must wake the task.
    pub(super) fn pause(&self) -> bool {
        self.asked.store(true, Relaxed);
        self.transition(PauseState::Running, PauseState::Requested)
    }

    /// Waits until the task has paused or ended.
    pub(super) async fn wait_until_paused(&self) {
        self.state.subscribe().wait_for(|&state| state != PauseState::Requested).await.ok();
    }

    /// Resumes the task. Returns `false` if it was not paused.
    pub(super) fn resume(&self) -> bool {
        self.asked.store(false, Relaxed);
        self.state.send_replace(PauseState::Running) != PauseState::Running
    }

    /// Returns whether the task should pause.
    pub(super) fn is_pause_requested(&self) -> bool {
        self.asked.load(Relaxed)
    }

    /// Pauses the calling task until it is resumed.
    pub(super) async fn wait_until_resumed(&self) {
        self.mark_stopped();
        self.state.subscribe().wait_for(|&state| state == PauseState::Running).await.ok();
    }

    /// Records that the calling task has stopped working, temporarily or permanently.
    pub(super) fn mark_stopped(&self) {
        self.transition(PauseState::Requested, PauseState::Paused);
    }

    fn transition(&self, from: PauseState, to: PauseState) -> bool {
        self.state.send_if_modified(|state| {
            let changes = *state == from;
            if changes {
                *state = to;
            }
            changes
        })
    }
}
