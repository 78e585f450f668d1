//! Builds the library's configuration from a scenario's timing and settings.

use std::time::Duration;

use ed25519_dalek::SigningKey;
use hotstuff_rs::replica::Configuration;
use hotstuff_rs::types::data_types::{BufferSize, ChainID, EpochLength};
use protocol_core::{ClusterSpec, Timing, Tunable};

pub(crate) const EPOCH_VIEWS: Tunable = Tunable::logarithmic("epoch_views", (1.0, 1_000.0), 1.0)
    .about("views that share their time-outs; only the last of them needs a certificate to time out")
    .trades("time to detect a failed replica");

/// Returns the timeout of a view, rounded up to whole seconds because the library drops fractions.
pub(crate) fn view_timeout(timing: Timing) -> Duration {
    Duration::from_secs(timing.election_min.as_secs_f64().ceil().max(1.0) as u64)
}

pub(crate) fn configuration(me: SigningKey, spec: &ClusterSpec) -> Configuration {
    Configuration {
        me,
        // This must be the chain id of the genesis certificate, which begins the first view.
        chain_id: ChainID::new(0),
        block_sync_request_limit: 64,
        // The adapter's network paces the advertisements.
        block_sync_server_advertise_time: Duration::ZERO,
        block_sync_response_timeout: spec.timing.election_min,
        // The library's check is inverted: it removes entries that have not expired, and keeps expired ones forever.
        block_sync_blacklist_expiry_time: Duration::from_secs(3_600),
        block_sync_trigger_min_view_difference: 2,
        block_sync_trigger_timeout: spec.timing.election_min,
        // The library never subtracts removed messages from this buffer's size, so any limit would eventually be
        // reached.
        progress_msg_buffer_capacity: BufferSize::new(u64::MAX),
        epoch_length: EpochLength::new(spec.settings.get(&EPOCH_VIEWS) as u32),
        max_view_time: view_timeout(spec.timing),
        log_events: false,
    }
}
