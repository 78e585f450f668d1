//! Classifies the failures of results that stored only an error message.

use crate::results::Outcome;

/// The beginnings of the failure messages of runs that committed nothing.
pub const NOT_SERVED: [&str; 2] = ["no command was acknowledged within", "nothing was committed within"];
/// The text that follows the server's name in the failure message of a server that never became ready.
const NOT_READY: &str = " was not ready within ";

/// Returns whether an outcome has one of the messages with which stored results report that nothing was served.
pub(super) fn served_nothing(outcome: &Outcome) -> bool {
    let Outcome::Failed { reason } = outcome else { return false };
    NOT_SERVED.iter().any(|how| reason.starts_with(how)) || reason.contains(NOT_READY)
}
