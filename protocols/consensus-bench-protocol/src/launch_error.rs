//! Why a cluster did not start, in words for those who asked for it.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// Why a cluster did not start.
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
        /// What else a size has to keep to, and the nearest that do; nothing when there is no more.
        rule: String,
    },
    /// The library takes no payload as large as this.
    #[error("{protocol} can't carry payloads of {bytes} bytes: it supports at most {largest}")]
    PayloadTooLarge { protocol: &'static str, bytes: usize, largest: usize },
    /// No tunable has this name.
    #[error("{protocol} has no setting `{name}`; it has: {known}")]
    UnknownSetting { protocol: &'static str, name: String, known: String },
    /// The value is outside the tunable's range.
    #[error("setting `{name}` = {value} is outside {low} to {high}")]
    SettingOutOfRange { name: String, value: f64, low: f64, high: f64 },
    /// Settings that contradict each other, or that the library refuses.
    #[error("these settings can't be used: {0}")]
    Settings(String),
    /// The log can't be opened.
    #[error("log {}: {source}", path.display())]
    Storage { path: PathBuf, source: io::Error },
    /// The network can't be opened.
    #[error("network {address}: {source}")]
    Network { address: String, source: io::Error },
    /// There is no virtual time for this protocol.
    #[error("{protocol} can't be simulated: {why}")]
    NotSimulated { protocol: &'static str, why: &'static str },
    /// The library itself refused.
    #[error("{0}")]
    Library(String),
}
