//! The exit code of every error that a command hands on.

use consensus_bench_data::exit::{
    EXIT_BASELINE, EXIT_TOOL, EXIT_UNSAFE, EXIT_USAGE, exit_code_of, exit_code_of_file,
};
use consensus_bench_data::files::FileError;
use consensus_bench_data::scenario::ScenarioError;
use consensus_bench_data::store::StoreError;
use consensus_bench_data::topology::TopologyError;
use consensus_bench_gate::gate::output::OutputError;
use consensus_bench_gate::gate::policy::PolicyError;
use consensus_bench_gate::gate::{GateError, ProveError};
use consensus_bench_gate::pair::{NoiseError, PairError};
use consensus_bench_history::HistoryError;
use consensus_bench_import::ImportError;
use consensus_bench_load::interrupt::EXIT_INTERRUPTED;
use consensus_bench_profile::{HeapProfileError, ProfileError};
use consensus_bench_report::export::ExportError;
use consensus_bench_run::run::RunError;
use consensus_bench_run::suite::SuiteError;
use consensus_bench_study::calibration::CalibrationError;
use consensus_bench_study::explore::ExploreError;
use consensus_bench_study::model::{FitError, PredictError};
use consensus_bench_study::quorum_choice::QuorumError;
use consensus_bench_study::trial::{TargetError, TrialError};
use consensus_bench_study::tune::TuneError;
use protocol_core::LaunchError;

use crate::session::SessionError;

/// An error that ends a command with a code of its own.
pub(super) trait ExitCode {
    fn exit_code(&self) -> u8;
}

/// Each type with its errors and their codes.
macro_rules! exit_codes {
    ($($type:ty { $($error:pat => $code:expr),+ $(,)? })+) => {
        $(impl ExitCode for $type {
            fn exit_code(&self) -> u8 {
                match self {
                    $($error => $code),+
                }
            }
        })+
    };
}

exit_codes! {
    PolicyError { _ => EXIT_USAGE }
    ScenarioError { _ => EXIT_USAGE }
    SuiteError { _ => EXIT_USAGE }
    TargetError { _ => EXIT_USAGE }
    TopologyError { _ => EXIT_USAGE }
    FitError { _ => EXIT_BASELINE }
    PredictError { _ => EXIT_BASELINE }
    OutputError { _ => EXIT_TOOL }
    FileError { error => exit_code_of_file(error) }
    StoreError { error => exit_code_of(error) }
    SessionError { SessionError::Baseline(error) | SessionError::Folder(error) => exit_code_of(error) }
    GateError { error => GateError::exit_code(error) }
    ProveError { error => ProveError::exit_code(error) }
    CalibrationError {
        CalibrationError::File(error) => exit_code_of_file(error),
        _ => EXIT_BASELINE,
    }
    NoiseError {
        NoiseError::File(error) => exit_code_of_file(error),
        NoiseError::OtherMachine { .. } => EXIT_BASELINE,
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
    ExploreError {
        ExploreError::Launch(error) => error.exit_code(),
        ExploreError::Fault(_) => EXIT_TOOL,
    }
    QuorumError {
        QuorumError::Run(error) => error.exit_code(),
        _ => EXIT_USAGE,
    }
    PairError {
        PairError::Interrupted => EXIT_INTERRUPTED,
        _ => EXIT_TOOL,
    }
    TrialError {
        TrialError::Base(_) | TrialError::Unsuitable(_) => EXIT_USAGE,
        TrialError::UnsafeBase(_) => EXIT_UNSAFE,
        TrialError::Interrupted => EXIT_INTERRUPTED,
        _ => EXIT_TOOL,
    }
    TuneError {
        TuneError::Space(_) => EXIT_USAGE,
        TuneError::Trial(error) => error.exit_code(),
        _ => EXIT_TOOL,
    }
    HistoryError {
        HistoryError::Folder { .. }
        | HistoryError::Busy { .. }
        | HistoryError::Database { .. }
        | HistoryError::Json(_)
        | HistoryError::Csv(_) => EXIT_TOOL,
        _ => EXIT_USAGE,
    }
    ExportError {
        ExportError::Nothing { .. } => EXIT_BASELINE,
        ExportError::Twice { .. } => EXIT_USAGE,
        ExportError::Json(_) => EXIT_TOOL,
    }
    ImportError {
        ImportError::Unreadable { .. } => EXIT_TOOL,
        _ => EXIT_USAGE,
    }
    ProfileError {
        ProfileError::Run(error) => error.exit_code(),
        // The command line names profiles, and has to name usable ones.
        ProfileError::File(error) => if exit_code_of_file(error) == EXIT_TOOL { EXIT_TOOL } else { EXIT_USAGE },
        ProfileError::Unknown { .. }
        | ProfileError::Folded { .. }
        | ProfileError::Heap(HeapProfileError::NotBuilt) => EXIT_USAGE,
        _ => EXIT_TOOL,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ctrl_c_is_told_from_a_failure_by_the_exit_code() {
        assert_eq!(TuneError::from(TrialError::Interrupted).exit_code(), 130);
        let full = TrialError::Folder(std::io::ErrorKind::StorageFull.into());
        assert_eq!(TuneError::from(full).exit_code(), EXIT_TOOL);
    }
}
