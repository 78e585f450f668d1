//! The length that a closed loop needs for its slowest answers, in real and in virtual time.
//!
//! Clients start together, and none is waiting for a slow answer yet. They gather in the tail only after about the time of the
//! slowest answers, so a loop that is short beside that time overestimates the rate.

/// The lengths of the warm-up and of the measurement, in [tails](crate::ledger::Waits::tail_commands). The requests in flight
/// at the two ends of the measurement then change the rate by about 5 % at most.
const WARM_UP_TAILS: f64 = 3.0;
const MEASURED_TAILS: f64 = 10.0;
/// A loop is planned longer than necessary by this factor, so that a slightly higher estimate of the tail does not repeat it.
const MARGIN: f64 = 1.25;

/// The commands of a closed loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoopLength {
    /// The commands before the measurement.
    pub warm_up: u64,
    /// The commands that are measured.
    pub measured: u64,
}

impl LoopLength {
    /// Returns the length for a tail of so many commands, or a shorter one with `affordable` commands in all.
    pub fn for_tail(tail_commands: f64, affordable: f64) -> LoopLength {
        let tail = (MARGIN * tail_commands).min(affordable / (WARM_UP_TAILS + MEASURED_TAILS));
        LoopLength {
            warm_up: (WARM_UP_TAILS * tail).ceil() as u64,
            measured: (MEASURED_TAILS * tail).ceil() as u64,
        }
    }

    /// Returns whether this length suffices for a tail of so many commands.
    pub fn covers(&self, tail_commands: f64) -> bool {
        self.warm_up as f64 >= WARM_UP_TAILS * tail_commands
            && self.measured as f64 >= MEASURED_TAILS * tail_commands
    }
}
