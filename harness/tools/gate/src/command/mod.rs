//! The commands of this tool, and the exit codes of its errors.

pub mod calibrate_gate;
pub mod coverage;
pub mod gate;
pub mod output;
pub mod prove;

use consensus_bench_command::exit_codes;
use consensus_bench_process::exit::{EXIT_BASELINE, exit_code_of_file};

use crate::noise::NoiseError;
use crate::{CoverageError, GateError, ProveError};

exit_codes! {
    GateError { error => GateError::exit_code(error) }
    CoverageError { error => CoverageError::exit_code(error) }
    ProveError { error => ProveError::exit_code(error) }
    NoiseError {
        NoiseError::File(error) => exit_code_of_file(error),
        NoiseError::OtherMachine { .. } => EXIT_BASELINE,
    }
}
