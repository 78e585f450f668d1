//! The faults of disks.

use std::time::Duration;

use protocol_core::DiskFault;

/// The extra time that each flush of a slow disk takes.
const SLOW_FLUSH_DELAY: Duration = Duration::from_millis(100);

/// A fault of a replica's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskTrouble {
    /// No fault, under otherwise equal conditions. It shows the effect of the measurement itself.
    Control,
    /// Flushes block.
    Stall,
    /// Each flush takes a tenth of a second longer.
    Slow,
    /// One flush fails.
    FailOnce,
    /// All flushes fail.
    Fail,
    /// The disk is full.
    Full,
    /// The replica loses its power.
    PowerFailure,
}

impl DiskTrouble {
    /// All variants except `Control`.
    pub(super) const ALL: [DiskTrouble; 6] = [
        DiskTrouble::Stall,
        DiskTrouble::Slow,
        DiskTrouble::FailOnce,
        DiskTrouble::Fail,
        DiskTrouble::Full,
        DiskTrouble::PowerFailure,
    ];

    /// Returns the name used in tables and metrics.
    pub fn name(self) -> &'static str {
        match self {
            DiskTrouble::Control => "control",
            DiskTrouble::Stall => "disk_stall",
            DiskTrouble::Slow => "disk_slow",
            DiskTrouble::FailOnce => "flush_error_once",
            DiskTrouble::Fail => "flush_error",
            DiskTrouble::Full => "disk_full",
            DiskTrouble::PowerFailure => "power_failure",
        }
    }

    /// Returns the fault to inject into the disk.
    pub fn fault(self) -> DiskFault {
        match self {
            DiskTrouble::Control => DiskFault::Slow(Duration::ZERO),
            DiskTrouble::Stall => DiskFault::Stall,
            DiskTrouble::Slow => DiskFault::Slow(SLOW_FLUSH_DELAY),
            DiskTrouble::FailOnce => DiskFault::FailOnce,
            DiskTrouble::Fail => DiskFault::Fail,
            DiskTrouble::Full => DiskFault::Full,
            DiskTrouble::PowerFailure => DiskFault::PowerFailure,
        }
    }

    /// Returns whether the fault counts as effective only if a flush was observed to encounter it.
    pub fn needs_witness(self) -> bool {
        !matches!(self, DiskTrouble::Control | DiskTrouble::PowerFailure)
    }

    /// Returns whether written data may be missing from the disk after the fault.
    pub fn forgets(self) -> bool {
        !matches!(self, DiskTrouble::Control | DiskTrouble::Stall | DiskTrouble::Slow)
    }
}
