//! Finds the policy that applies.

use std::path::{Path, PathBuf};

use consensus_bench_process::caller::folder_of_caller;
use consensus_bench_store::Store;

use super::{Policy, PolicyError};

/// The path of a workspace's own policy.
pub const POLICY_PATH: &str = "ci/policy.toml";

/// Returns the folder that contains `ci`: the parent of the committed baselines, or else the current folder.
pub fn project_folder(store: &Store) -> PathBuf {
    store.committed.as_deref().and_then(Path::parent).map_or_else(folder_of_caller, Path::to_path_buf)
}

/// Returns the given policy, or else the workspace's, or else the shipped one, with its path for error messages.
pub fn workspace_policy(store: &Store, given: Option<&Path>) -> Result<(Policy, PathBuf), PolicyError> {
    let own = Some(project_folder(store).join(POLICY_PATH)).filter(|path| path.is_file());
    match given.map(Path::to_path_buf).or(own) {
        Some(path) => Ok((Policy::read(&path)?, path)),
        None => Ok((Policy::shipped()?, "policy.toml".into())),
    }
}
