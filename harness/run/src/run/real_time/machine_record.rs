//! What the control threads know of a phase.

use consensus_bench_load::load::{Book, OutsideStalls, Pacer};
use consensus_bench_load::machine::quota::Periods;
use consensus_bench_load::machine::stall_watch::StallWatch;
use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// What the control threads know of a phase.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct MachineRecord {
    pub(super) outside_stalls: Vec<OutsideStalls>,
    /// How late they woke up.
    #[serde(with = "consensus_bench_load::load::encoded")]
    pub(super) delays: Histogram<u64>,
    /// Those of the CPU quota in the meantime.
    #[serde(default)]
    pub(super) periods: Periods,
}

impl MachineRecord {
    /// What they know of the last windows of the book.
    pub(super) fn of(watch: &StallWatch, pacer: &Pacer, book: &Book, windows: usize) -> Self {
        let delays = watch.stalls().take_delays();
        let outside_stalls = outside_stalls(watch, pacer, book, windows);
        MachineRecord { outside_stalls, delays, periods: watch.take_periods() }
    }

    /// Forgets what was before a phase.
    pub(super) fn begin(watch: &StallWatch) {
        watch.stalls().take_delays();
        watch.take_periods();
    }

    /// Empty where a quota held the process back, which is not a stall of the machine.
    pub(super) fn outside_stalls(&self) -> Vec<OutsideStalls> {
        if self.periods.throttled > 0 { Vec::new() } else { self.outside_stalls.clone() }
    }

    /// With what those of another machine know.
    pub(super) fn together(mut self, other: MachineRecord) -> Self {
        self.outside_stalls = OutsideStalls::together(self.outside_stalls, other.outside_stalls);
        // All have the same bounds.
        self.delays.add(&other.delays).ok();
        self.periods = self.periods.worse(other.periods);
        self
    }
}

/// The last windows of the book, once all stalls are known that may have touched them.
pub(super) fn outside_stalls(
    watch: &StallWatch,
    pacer: &Pacer,
    book: &Book,
    count: usize,
) -> Vec<OutsideStalls> {
    watch.know_until_now(pacer);
    let mut windows = book.take_outside_stalls();
    // What ended before the phase is not counted.
    windows.split_off(windows.len().saturating_sub(count))
}
