//! Pausing and resuming the task of a replica.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use tokio::sync::watch;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Going,
    /// A pause was requested, but the task is still finishing its round.
    Asked,
    Standing,
}

/// The pause state, which a replica's task shares with the caller that pauses it.
#[derive(Debug)]
pub(super) struct Pace {
    /// Whether the state is not `Going`. The task checks this flag in every round.
    asked: AtomicBool,
    state: watch::Sender<State>,
}

impl Default for Pace {
    fn default() -> Self {
        Pace { asked: AtomicBool::new(false), state: watch::Sender::new(State::Going) }
    }
}

impl Pace {
    /// Asks the task to pause. Returns `false` if it is already paused or pausing. The caller must wake the task.
    pub(super) fn pause(&self) -> bool {
        self.asked.store(true, Relaxed);
        self.change(State::Going, State::Asked)
    }

    /// Waits until the task has paused or ended.
    pub(super) async fn stands(&self) {
        self.state.subscribe().wait_for(|&state| state != State::Asked).await.ok();
    }

    /// Resumes the task. Returns `false` if it was not paused.
    pub(super) fn resume(&self) -> bool {
        self.asked.store(false, Relaxed);
        self.state.send_replace(State::Going) != State::Going
    }

    /// Returns whether the task should pause.
    pub(super) fn is_paused(&self) -> bool {
        self.asked.load(Relaxed)
    }

    /// Pauses the calling task until it is resumed.
    pub(super) async fn stand(&self) {
        self.end();
        self.state.subscribe().wait_for(|&state| state == State::Going).await.ok();
    }

    /// Records that the calling task has stopped working, temporarily or permanently.
    pub(super) fn end(&self) {
        self.change(State::Asked, State::Standing);
    }

    fn change(&self, from: State, to: State) -> bool {
        self.state.send_if_modified(|state| {
            let changes = *state == from;
            if changes {
                *state = to;
            }
            changes
        })
    }
}
