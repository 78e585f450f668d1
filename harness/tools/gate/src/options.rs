//! The gate's options, and the folders of its builds.

use std::path::PathBuf;

use consensus_bench_store::Store;

use consensus_bench_compare::policy::Policy;
use consensus_bench_compare::verdict::Tier;

/// The gate's folder within the store's home.
pub(crate) const FOLDER: &str = "gate";
pub(crate) const BASE: &str = "base";
pub(crate) const HEAD: &str = "head";

/// The options of a gate run.
#[derive(Clone, Debug)]
pub struct GateOptions {
    /// Tiers to run, in order.
    pub tiers: Vec<Tier>,
    /// Whether the user named the tiers. A named tier does not pass if it has nothing to compare with.
    pub tiers_named: bool,
    /// The protocols to judge. An empty list means all, including protocols that the change removes.
    pub protocols: Vec<String>,
    /// The commit to compare with, or `None` to use the committed baselines.
    pub base: Option<String>,
    /// Whether to compare counts with a fresh run of the base instead of the committed counts.
    pub counts_of_base: bool,
    /// The policy.
    pub policy: Policy,
    /// The path of the policy.
    pub policy_path: PathBuf,
    /// The command that reproduces this run.
    pub reproduce: String,
}

/// Returns the head's target directory, which is kept to speed up the next build.
pub fn head_target(store: &Store) -> PathBuf {
    target_dir(store, HEAD)
}

/// Returns a side's target directory.
pub(crate) fn target_dir(store: &Store, side: &str) -> PathBuf {
    store.home.join(FOLDER).join(format!("{side}-target"))
}
