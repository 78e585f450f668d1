//! What a gate is asked, and where it keeps what it builds.

use std::path::PathBuf;

use consensus_bench_data::store::Store;

use crate::policy::Policy;
use crate::report::Tier;

/// Its folder, within the harness's own.
pub(super) const FOLDER: &str = "gate";
pub(super) const BASE: &str = "base";
pub(super) const HEAD: &str = "head";

/// What a gate is asked.
#[derive(Clone, Debug)]
pub struct GateOptions {
    /// Tiers to run, in order.
    pub tiers: Vec<Tier>,
    /// Whether someone named them: then one without anything to compare with does not pass.
    pub tiers_named: bool,
    /// Protocols to judge; none given means all, those that are gone included.
    pub protocols: Vec<String>,
    /// The commit to compare with; none leaves the committed baselines.
    pub base: Option<String>,
    /// Hold counts against those of the base, measured on the spot, and not against the committed ones.
    pub counts_of_base: bool,
    /// The policy.
    pub policy: Policy,
    /// Where it is from.
    pub policy_path: PathBuf,
    /// The command, so that others can run it too.
    pub reproduce: String,
}

/// Where the head is built. It stays, so that the next build is short.
pub fn head_target(store: &Store) -> PathBuf {
    target_of(store, HEAD)
}

/// Where a side is built.
pub(super) fn target_of(store: &Store, side: &str) -> PathBuf {
    store.home.join(FOLDER).join(format!("{side}-target"))
}
