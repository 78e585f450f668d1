//! The record that a baseline keeps of a row's server or manifest.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The way in which a program learns what to start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Started {
    /// A server, whose program this environment variable names.
    Server(String),
    /// The manifest of the protocol with this name.
    Manifest(String),
}

/// The files that a row has run, besides the suite's program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pin {
    pub(super) started: Started,
    pub(super) entry: PathBuf,
    /// The digest of the archive.
    pub(super) archive: String,
    /// The files that are known to run and lie in the entry's folder, relative to it.
    pub(super) inside: BTreeSet<PathBuf>,
    /// The digests of those that lie elsewhere.
    pub(super) outside: BTreeMap<PathBuf, String>,
}
