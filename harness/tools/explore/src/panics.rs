//! A protocol that panics is a finding: its message belongs into the report, and thousands of them not
//! on standard error.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Once;

use consensus_bench_run::run::Stopped;
use protocol_core::LaunchError;

thread_local! {
    /// Message of the latest panic, while this thread catches them.
    static CAUGHT: RefCell<Option<String>> = const { RefCell::new(None) };
}

static HOOK: Once = Once::new();

/// Runs `work`. If it panicked, the error says where and with what; if a replica's program failed, how. Other threads' panics
/// are reported as usual.
pub(super) fn catch<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    HOOK.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            let ours = CAUGHT.with_borrow_mut(|caught| match caught {
                Some(message) => {
                    *message = without_registry(&panic.to_string().replace('\n', " "));
                    true
                }
                None => false,
            });
            if !ours {
                before(panic);
            }
        }));
    });
    CAUGHT.set(Some(String::new()));
    let outcome = catch_unwind(AssertUnwindSafe(work));
    let message = CAUGHT.take().unwrap_or_default();
    outcome.map_err(|panic| match Stopped::of(&*panic) {
        Some(_) => resume_unwind(panic),
        None => match panic.downcast::<LaunchError>().map(|error| *error) {
            Ok(LaunchError::Library(why)) => why,
            Ok(error) => error.to_string(),
            Err(_) => message,
        },
    })
}

/// The latest panic within [`catch`] that somebody else has caught, as a library's runtime does for its tasks.
pub(super) fn take_latest() -> Option<String> {
    CAUGHT.with_borrow_mut(|caught| caught.as_mut().map(std::mem::take)).filter(|message| !message.is_empty())
}

/// A library's file is named by its package, which is the same on every machine.
fn without_registry(message: &str) -> String {
    let in_package =
        |(_, in_registry): (&str, &str)| Some(format!("panicked at {}", in_registry.split_once('/')?.1));
    let parts = message.split_once("/registry/src/").filter(|(before, _)| !before.contains(": "));
    parts.and_then(in_package).unwrap_or_else(|| message.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_caught_with_its_place_and_its_message() {
        let message = catch(|| -> u32 { panic!("no such {}", "entry") }).unwrap_err();
        assert!(message.contains("panics.rs") && message.ends_with("no such entry"), "{message}");
        assert_eq!(catch(take_latest), Ok(None));
        let of_a_task = catch(|| catch_unwind(|| panic!("in a task")).err().and(take_latest()));
        assert!(of_a_task.unwrap().unwrap().ends_with("in a task"));
    }
}
