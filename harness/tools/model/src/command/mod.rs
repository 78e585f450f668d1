//! The commands of this tool, and the exit codes of its errors.

pub mod accuracy;
pub mod check;
pub mod model;
pub mod quorums;
pub mod validate;

use consensus_bench_command::exit_codes;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_USAGE};

use crate::fitted::{FitError, PredictError};
use crate::quorum_choice::QuorumError;

exit_codes! {
    FitError { _ => EXIT_BASELINE }
    PredictError { _ => EXIT_BASELINE }
    QuorumError {
        QuorumError::Run(error) => error.exit_code(),
        _ => EXIT_USAGE,
    }
}
