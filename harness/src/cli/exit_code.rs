//! The exit codes of a session's errors.

use consensus_bench_command::exit_codes;
use consensus_bench_store::exit_code_of;

use crate::session::SessionError;

exit_codes! {
    SessionError { SessionError::Baseline(error) | SessionError::Folder(error) => exit_code_of(error) }
}
