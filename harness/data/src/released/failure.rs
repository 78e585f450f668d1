//! Why a result failed, where only its sentence was stored.

use crate::results::Outcome;

/// How the reasons of runs begin that failed because nothing was committed.
pub const NOT_SERVED: [&str; 2] = ["no command was acknowledged within", "nothing was committed within"];
/// What those of servers say that never got that far, behind the server's name.
const NOT_READY: &str = " was not ready within ";

/// Whether an outcome says, in the words of released versions, that nothing was served.
pub(super) fn served_nothing(outcome: &Outcome) -> bool {
    let Outcome::Failed { reason } = outcome else { return false };
    NOT_SERVED.iter().any(|how| reason.starts_with(how)) || reason.contains(NOT_READY)
}
