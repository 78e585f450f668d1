//! The errors that prevent a cluster from starting, with messages for users.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// The reason why a cluster did not start.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum LaunchError {
    /// The protocol does not work with this many replicas.
    #[error("{protocol} can't run {replicas} replicas: it supports {low} to {high}{rule}")]
    ClusterSize {
        protocol: &'static str,
        replicas: usize,
        low: usize,
        high: usize,
        /// Any further rule for the size, with the nearest valid sizes. Empty if there is no such rule.
        rule: String,
    },
    /// The payload is larger than the library allows.
    #[error("{protocol} can't carry payloads of {bytes} bytes: it supports at most {largest}")]
    PayloadTooLarge { protocol: &'static str, bytes: usize, largest: usize },
    /// No tunable has this name.
    #[error("{protocol} has no setting `{name}`; it has: {known}")]
    UnknownSetting { protocol: &'static str, name: String, known: String },
    /// The value is outside the tunable's range.
    #[error("setting `{name}` = {value} is outside {low} to {high}")]
    SettingOutOfRange { name: String, value: f64, low: f64, high: f64 },
    /// The settings contradict each other, or the library rejects them.
    #[error("these settings can't be used: {0}")]
    Settings(String),
    /// The log can't be opened.
    #[error("log {}: {source}", path.display())]
    Storage { path: PathBuf, source: io::Error },
    /// The network can't be opened.
    #[error("network {address}: {source}")]
    Network { address: String, source: io::Error },
    /// The protocol does not support virtual time.
    #[error("{protocol} can't be simulated: {why}")]
    NotSimulated { protocol: &'static str, why: &'static str },
    /// The library reported an error.
    #[error("{0}")]
    Library(String),
}

impl LaunchError {
    /// The words with which a host reports an operation that it can't simulate, in an error of the kind `Library`.
    #[doc(hidden)]
    pub const NOT_SIMULATED: &str = "can't be simulated";
}
