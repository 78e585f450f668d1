//! The errors of the profiles at the end of the overview. The overview does not need their results, so only a violation
//! or a file that was not written changes its exit code.

use consensus_bench_data::files::FileError;
use consensus_bench_process::exit::print_violations;
use consensus_bench_process::output::{note, report_error};
use consensus_bench_profile::ProfileError;
use consensus_bench_run::runner::RunError;
use consensus_bench_store::StoreError;
use thiserror::Error;

/// The reason why a profile is missing.
#[derive(Debug, Error)]
pub(super) enum ExtraError {
    #[error(transparent)]
    Profile(#[from] ProfileError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl ExtraError {
    /// Prints the reason why `protocol` lacks `what`, such as its profile.
    pub(super) fn report(&self, protocol: &str, what: &str) {
        match self {
            Self::Profile(ProfileError::Run(RunError::Unsafe(how))) => {
                print_violations(&format!("the {what} of {protocol}"), std::slice::from_ref(how));
            }
            Self::File(_)
            | Self::Store(_)
            | Self::Profile(ProfileError::File(_) | ProfileError::Folder { .. }) => {
                report_error(format_args!("{protocol}: no {what}: {self}"))
            }
            Self::Profile(_) => note!("{protocol}: no {what}: {self}"),
        }
    }
}
