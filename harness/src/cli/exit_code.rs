//! The exit code of every error that a command hands on.

use consensus_bench_command::exit_codes;
use consensus_bench_data::exit::{
    EXIT_BASELINE, EXIT_TOOL, EXIT_UNSAFE, EXIT_USAGE, exit_code_of, exit_code_of_file,
};
use consensus_bench_gate::gate::output::OutputError;
use consensus_bench_gate::gate::policy::PolicyError;
use consensus_bench_gate::gate::{GateError, ProveError};
use consensus_bench_gate::pair::{NoiseError, PairError};
use consensus_bench_load::interrupt::EXIT_INTERRUPTED;

use crate::session::SessionError;

exit_codes! {
    PolicyError { _ => EXIT_USAGE }
    OutputError { _ => EXIT_TOOL }
    SessionError { SessionError::Baseline(error) | SessionError::Folder(error) => exit_code_of(error) }
    GateError { error => GateError::exit_code(error) }
    ProveError { error => ProveError::exit_code(error) }
    NoiseError {
        NoiseError::File(error) => exit_code_of_file(error),
        NoiseError::OtherMachine { .. } => EXIT_BASELINE,
    }
    PairError {
        PairError::Interrupted => EXIT_INTERRUPTED,
        _ => EXIT_TOOL,
    }
}
