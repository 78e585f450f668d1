//! Maps the library's timeouts to the replica's timers.

use malachitebft_core_types::{LinearTimeouts, Round, Timeout, TimeoutKind};
use protocol_core::TimerId;

use crate::ledger::Queues;

/// The kinds of timeout. The index of a kind is its timer id.
const KINDS: [TimeoutKind; 4] =
    [TimeoutKind::Propose, TimeoutKind::Prevote, TimeoutKind::Precommit, TimeoutKind::Rebroadcast];

/// One timer for each kind of timeout, because only the current round has timeouts.
pub(crate) struct Timers {
    durations: LinearTimeouts,
    /// The round of the pending timeout of each kind.
    armed: [Option<Round>; KINDS.len()],
}

impl Timers {
    pub(crate) fn new(durations: LinearTimeouts) -> Self {
        Timers { durations, armed: [None; KINDS.len()] }
    }

    pub(crate) fn set(&mut self, timeout: Timeout, effects: &mut Queues) {
        if let Some(index) = KINDS.iter().position(|&kind| kind == timeout.kind) {
            self.armed[index] = Some(timeout.round);
            effects.set_timer(TimerId(index as u32), self.durations.duration_for(timeout));
        }
    }

    pub(crate) fn cancel(&mut self, timeout: Timeout, effects: &mut Queues) {
        let index = KINDS.iter().position(|&kind| kind == timeout.kind);
        if let Some(index) = index.filter(|&index| self.armed[index] == Some(timeout.round)) {
            self.armed[index] = None;
            effects.cancel_timer(TimerId(index as u32));
        }
    }

    pub(crate) fn cancel_all(&mut self, effects: &mut Queues) {
        for (number, armed) in (0..).zip(&mut self.armed) {
            if armed.take().is_some() {
                effects.cancel_timer(TimerId(number));
            }
        }
    }

    /// Returns the timeout that belongs to an expired timer, or `None` if it was cancelled.
    pub(crate) fn take_expired(&mut self, timer: TimerId) -> Option<Timeout> {
        let index = timer.0 as usize;
        let round = self.armed.get_mut(index)?.take()?;
        Some(Timeout::new(round, KINDS[index]))
    }
}
