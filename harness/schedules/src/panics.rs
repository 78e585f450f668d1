//! Catches panics of protocols. A panic is a finding, so its message goes into the report instead of flooding standard
//! error.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use consensus_bench_common::stoppable::StopReason;
use protocol_core::LaunchError;
pub(super) use protocol_core::panics::take_latest;
use protocol_core::panics::{set_quiet, watch};

/// Runs `work` and catches its panic. The error has the panic's location and message, or the replica's own error if it
/// failed in another way. Panics of other threads are reported as usual.
pub(super) fn catch<T>(work: impl FnOnce() -> T) -> Result<T, LaunchError> {
    watch();
    take_latest();
    let was_quiet = set_quiet(true);
    let outcome = catch_unwind(AssertUnwindSafe(work));
    set_quiet(was_quiet);
    let message = take_latest().unwrap_or_default();
    outcome.map_err(|panic| match StopReason::of(&*panic) {
        Some(_) => resume_unwind(panic),
        None => panic.downcast().map_or(LaunchError::Library(message), |error| *error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_caught_with_its_location_and_message() {
        let message = catch(|| -> u32 { panic!("no such {}", "entry") }).unwrap_err().to_string();
        assert!(message.contains("panics.rs") && message.ends_with("no such entry"), "{message}");
        assert_eq!(catch(take_latest).unwrap(), None);
        let of_a_task = catch(|| catch_unwind(|| panic!("in a task")).err().and(take_latest()));
        assert!(of_a_task.unwrap().unwrap().ends_with("in a task"));
    }
}
