//! Cuts the answers of running clients into rounds, which together are one window of the ledger.

use std::time::Duration;

use hdrhistogram::Histogram;

use crate::ledger::{BatchLedger, Tally, WindowId};

/// Consecutive rounds of equally many answers.
///
/// Rounds are counted in answers and not in time, because clients often run in lockstep. Their answers then come in bursts,
/// and a round of a given time could have one burst more or less.
pub(super) struct Rounds {
    /// The total number of answers at which the warm-up or the current round ends.
    pub(super) next_cut: u64,
    /// The answers in each round.
    pub(super) commands: u64,
    /// The number of rounds that have not ended.
    left: usize,
    /// The record for the window, until it begins.
    record: Option<Tally<Histogram<u64>>>,
    /// The window, once it has begun.
    pub(super) window: Option<WindowId>,
    /// The time at which the current round began.
    began_ns: u64,
    /// The times of the rounds that have ended and were not taken.
    ended: Vec<Duration>,
}

impl Rounds {
    /// Plans `count` rounds that begin when there are `first_cut` answers in all.
    pub(super) fn new(first_cut: u64, commands: u64, count: usize, record: Tally<Histogram<u64>>) -> Rounds {
        Rounds {
            next_cut: first_cut,
            commands: commands.max(1),
            left: count,
            record: Some(record),
            window: None,
            began_ns: 0,
            ended: Vec::new(),
        }
    }

    /// Ends the warm-up and every round whose answers have arrived.
    #[cold]
    pub(super) fn cut(&mut self, ledger: &mut BatchLedger, now_ns: u64) {
        while ledger.total().answered >= self.next_cut {
            if let Some(record) = self.record.take() {
                self.window = Some(ledger.begin_window(Some(record)));
            } else {
                self.ended.push(Duration::from_nanos(now_ns.saturating_sub(self.began_ns)));
                self.left -= 1;
            }

            self.began_ns = now_ns;
            self.next_cut = self.next_cut.saturating_add(self.commands);
            if self.left == 0 {
                self.end(ledger);
            }
        }
    }

    /// Ends the window now. The current round remains incomplete.
    pub(super) fn end(&mut self, ledger: &mut BatchLedger) {
        if !self.is_over() {
            self.next_cut = u64::MAX;
            ledger.begin_window(None);
        }
    }

    #[inline]
    pub(super) fn is_over(&self) -> bool {
        self.next_cut == u64::MAX
    }

    pub(super) fn take_ended(&mut self) -> Vec<Duration> {
        std::mem::take(&mut self.ended)
    }
}
