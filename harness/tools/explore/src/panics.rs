//! A protocol that panics is a finding: its message belongs into the report, and thousands of them not
//! on standard error.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use consensus_bench_run::run::Stopped;
use protocol_core::LaunchError;
pub(super) use protocol_core::panics::take_latest;
use protocol_core::panics::{set_quiet, watch};

/// Runs `work`. If it panicked, the error says where and with what; if a replica failed in another way, it is that replica's error.
/// Other threads' panics are reported as usual.
pub(super) fn catch<T>(work: impl FnOnce() -> T) -> Result<T, LaunchError> {
    watch();
    take_latest();
    let was_quiet = set_quiet(true);
    let outcome = catch_unwind(AssertUnwindSafe(work));
    set_quiet(was_quiet);
    let message = take_latest().unwrap_or_default();
    outcome.map_err(|panic| match Stopped::of(&*panic) {
        Some(_) => resume_unwind(panic),
        None => panic.downcast().map_or(LaunchError::Library(message), |error| *error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_caught_with_its_place_and_its_message() {
        let message = catch(|| -> u32 { panic!("no such {}", "entry") }).unwrap_err().to_string();
        assert!(message.contains("panics.rs") && message.ends_with("no such entry"), "{message}");
        assert_eq!(catch(take_latest).unwrap(), None);
        let of_a_task = catch(|| catch_unwind(|| panic!("in a task")).err().and(take_latest()));
        assert!(of_a_task.unwrap().unwrap().ends_with("in a task"));
    }
}
