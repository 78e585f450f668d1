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
                    *message = panic.to_string().replace('\n', " ");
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_caught_with_its_place_and_its_message() {
        let message = catch(|| -> u32 { panic!("no such {}", "entry") }).unwrap_err();
        assert!(message.contains("panics.rs") && message.ends_with("no such entry"), "{message}");
        assert_eq!(catch(|| 7).unwrap(), 7);
    }
}
