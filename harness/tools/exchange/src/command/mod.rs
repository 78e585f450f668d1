//! The commands of this tool, and the exit codes of its errors.

pub mod export;
pub mod import;
pub mod mcp;
pub mod receipt;

use consensus_bench_command::exit_codes;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_TOOL, EXIT_USAGE};

use crate::export::ExportError;
use crate::import::ImportError;

exit_codes! {
    ExportError {
        ExportError::Nothing { .. } => EXIT_BASELINE,
        ExportError::Twice { .. } => EXIT_USAGE,
        ExportError::Json(_) => EXIT_TOOL,
    }
    ImportError {
        ImportError::Unreadable { .. } => EXIT_TOOL,
        _ => EXIT_USAGE,
    }
}
