//! The exit codes for the errors of the core crates. Each tool defines the codes for its own errors beside its command.

use consensus_bench_data::files::FileError;
use consensus_bench_data::scenario::ScenarioError;
use consensus_bench_data::topology::TopologyError;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_TOOL, EXIT_UNSAFE, EXIT_USAGE, exit_code_of_file};
use consensus_bench_run::costs::CalibrationError;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::suite::SuiteError;
use consensus_bench_schedules::ExploreError;
use consensus_bench_store::{StoreError, exit_code_of};
use protocol_core::LaunchError;

/// An error that determines the exit code of a command.
pub trait ExitCode {
    /// Returns one of the codes in [`consensus_bench_process::exit`].
    fn exit_code(&self) -> u8;
}

/// Implements [`ExitCode`] for each given type from a list of error patterns and their codes.
#[macro_export]
macro_rules! exit_codes {
    ($($type:ty { $($error:pat => $code:expr),+ $(,)? })+) => {
        $(impl $crate::ExitCode for $type {
            fn exit_code(&self) -> u8 {
                match self {
                    $($error => $code),+
                }
            }
        })+
    };
}

exit_codes! {
    ExploreError {
        ExploreError::Launch(error) => error.exit_code(),
        ExploreError::Fault(_) => EXIT_TOOL,
    }

    ScenarioError { _ => EXIT_USAGE }
    SuiteError { _ => EXIT_USAGE }
    TopologyError { _ => EXIT_USAGE }
    FileError { error => exit_code_of_file(error) }
    StoreError { error => exit_code_of(error) }
    CalibrationError {
        CalibrationError::File(error) => exit_code_of_file(error),
        _ => EXIT_BASELINE,
    }
    LaunchError {
        LaunchError::Storage { .. } | LaunchError::Network { .. } | LaunchError::Library(_) => EXIT_TOOL,
        _ => EXIT_USAGE,
    }
    RunError {
        RunError::Unsafe(_) => EXIT_UNSAFE,
        RunError::Topology(error) => error.exit_code(),
        RunError::Settings(error) => error.exit_code(),
        RunError::Calibration(error) => error.exit_code(),
        _ => EXIT_TOOL,
    }
}
