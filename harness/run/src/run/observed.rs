//! Queries on a cluster's observed state during faults, in real and in virtual time.

use protocol_core::Observation;

/// Returns the highest number of commands that any non-Byzantine replica has delivered.
pub(super) fn max_delivered(now: &Observation) -> u64 {
    now.replicas
        .iter()
        .filter(|replica| !replica.corrupted)
        .map(|replica| replica.delivered)
        .max()
        .unwrap_or(0)
}

/// Returns the highest known view as a number.
pub(super) fn view(now: &Observation) -> u64 {
    now.view.map_or(0, |view| view.0)
}
