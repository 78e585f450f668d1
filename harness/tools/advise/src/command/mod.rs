//! The commands of this tool, and the exit codes of its errors.

pub mod explain;
pub mod tune;

use consensus_bench_command::exit_codes;
use consensus_bench_load::interrupt::EXIT_INTERRUPTED;
use consensus_bench_process::exit::{EXIT_TOOL, EXIT_UNSAFE, EXIT_USAGE};
use consensus_bench_run::runner::RunError;

use crate::trial::{TargetError, TrialError};
use crate::tune::TuneError;

exit_codes! {
    TargetError { _ => EXIT_USAGE }
    TrialError {
        TrialError::Base(_) | TrialError::Unsuitable(_) => EXIT_USAGE,
        TrialError::UnsafeBase(_) | TrialError::Run(RunError::Unsafe(_)) => EXIT_UNSAFE,
        TrialError::Interrupted => EXIT_INTERRUPTED,
        _ => EXIT_TOOL,
    }
    TuneError {
        TuneError::Space(_) => EXIT_USAGE,
        TuneError::Trial(error) => error.exit_code(),
        _ => EXIT_TOOL,
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench_command::ExitCode;

    use super::*;

    #[test]
    fn ctrl_c_and_failures_have_different_exit_codes() {
        assert_eq!(TuneError::from(TrialError::Interrupted).exit_code(), 130);
        let full = TrialError::Folder(std::io::ErrorKind::StorageFull.into());
        assert_eq!(TuneError::from(full).exit_code(), EXIT_TOOL);
    }
}
