//! The faults of disks.

use std::time::Duration;

use protocol_core::DiskFault;

/// How much longer each flush of a slow disk takes.
const SLOWER: Duration = Duration::from_millis(100);

/// What happens to the disk of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DiskTrouble {
    /// Nothing, under the same conditions: what the measurement itself does.
    Control,
    /// Flushes stand still.
    Stall,
    /// Each takes a tenth of a second longer.
    Slow,
    /// One flush fails.
    FailOnce,
    /// All flushes fail.
    Fail,
    /// It is full.
    Full,
    /// The replica loses its power.
    PowerFailure,
}

impl DiskTrouble {
    /// All but the control.
    pub(super) const ALL: [DiskTrouble; 6] = [
        DiskTrouble::Stall,
        DiskTrouble::Slow,
        DiskTrouble::FailOnce,
        DiskTrouble::Fail,
        DiskTrouble::Full,
        DiskTrouble::PowerFailure,
    ];

    /// The name in tables and metrics.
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

    /// What the disk is given.
    pub fn fault(self) -> DiskFault {
        match self {
            DiskTrouble::Control => DiskFault::Slow(Duration::ZERO),
            DiskTrouble::Stall => DiskFault::Stall,
            DiskTrouble::Slow => DiskFault::Slow(SLOWER),
            DiskTrouble::FailOnce => DiskFault::FailOnce,
            DiskTrouble::Fail => DiskFault::Fail,
            DiskTrouble::Full => DiskFault::Full,
            DiskTrouble::PowerFailure => DiskFault::PowerFailure,
        }
    }

    /// Whether it did nothing unless a flush shows that it did.
    pub fn needs_witness(self) -> bool {
        !matches!(self, DiskTrouble::Control | DiskTrouble::PowerFailure)
    }

    /// Whether what was written may not be on the disk afterwards.
    pub fn forgets(self) -> bool {
        !matches!(self, DiskTrouble::Control | DiskTrouble::Stall | DiskTrouble::Slow)
    }
}
