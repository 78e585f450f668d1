//! Which policy is in force.

use std::path::{Path, PathBuf};

use consensus_bench_data::caller::folder_of_caller;
use consensus_bench_data::store::Store;

use super::{Policy, PolicyError};

/// Where a workspace keeps its own policy.
const POLICY_PATH: &str = "ci/policy.toml";

/// The folder that holds `ci`: that of the committed baselines, or else the current one.
pub(crate) fn project_folder(store: &Store) -> PathBuf {
    store.committed.as_deref().and_then(Path::parent).map_or_else(folder_of_caller, Path::to_path_buf)
}

/// The policy that is given, that of the workspace, or the one that ships; and how to call it in an error.
pub fn workspace_policy(store: &Store, given: Option<&Path>) -> Result<(Policy, PathBuf), PolicyError> {
    let own = Some(project_folder(store).join(POLICY_PATH)).filter(|path| path.is_file());
    match given.map(Path::to_path_buf).or(own) {
        Some(path) => Ok((Policy::read(&path)?, path)),
        None => Ok((Policy::shipped()?, "policy.toml".into())),
    }
}
