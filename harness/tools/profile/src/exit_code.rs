//! The exit codes of profiling errors.

use consensus_bench_command::exit_codes;
use consensus_bench_process::exit::{EXIT_TOOL, EXIT_USAGE, exit_code_of_file};

use crate::{HeapProfileError, ProfileError};

exit_codes! {
    ProfileError {
        ProfileError::Run(error) => error.exit_code(),
        // An unusable profile is a usage error, because the command line named it.
        ProfileError::File(error) => if exit_code_of_file(error) == EXIT_TOOL { EXIT_TOOL } else { EXIT_USAGE },
        ProfileError::Unknown { .. }
        | ProfileError::Folded { .. }
        | ProfileError::Heap(HeapProfileError::NotBuilt) => EXIT_USAGE,
        _ => EXIT_TOOL,
    }
}
