//! A per-thread record of panics. An async runtime catches the panics of its tasks, so only a panic hook sees them.

use std::cell::Cell;
use std::panic::PanicHookInfo;
use std::sync::Once;

thread_local! {
    /// The first and the latest panic since they were last taken.
    static RECORDED_PANICS: Cell<Option<[String; 2]>> = const { Cell::new(None) };
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Installs a panic hook that records every panic, and then calls the previous hook unless the thread is
/// [quiet](set_quiet).
pub fn watch() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let former = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            note(panic);
            if !IS_QUIET.get() {
                former(panic);
            }
        }));
    });
}

/// Records a panic. A hook that is installed later and does not always call its predecessor must call this function.
pub fn note(panic: &PanicHookInfo<'_>) {
    let latest = strip_registry_path(&panic.to_string().replace('\n', " "));
    let keep = |noted: &Cell<Option<[String; 2]>>| {
        let first = noted.take().map_or_else(|| latest.clone(), |[first, _]| first);
        noted.set(Some([first, latest]));
    };
    RECORDED_PANICS.try_with(keep).ok();
}

/// Returns the location and message of this thread's latest panic, and clears all of its recorded panics.
#[inline]
pub fn take_latest() -> Option<String> {
    RECORDED_PANICS.take().map(|[_, latest]| latest)
}

/// Returns the first panic instead of [the latest](take_latest). When a task panics, the tasks that depend on it often
/// panic too.
#[inline]
pub fn take_first() -> Option<String> {
    RECORDED_PANICS.take().map(|[first, _]| first)
}

/// Sets whether this thread's panics are hidden from standard error, and returns the previous setting.
pub fn set_quiet(is_quiet: bool) -> bool {
    IS_QUIET.replace(is_quiet)
}

/// Removes the registry directory from the path in a panic message, so that the message is the same on every machine.
fn strip_registry_path(message: &str) -> String {
    let in_package =
        |(_, in_registry): (&str, &str)| Some(format!("panicked at {}", in_registry.split_once('/')?.1));
    let parts = message.split_once("/registry/src/").filter(|(before, _)| !before.contains(": "));
    parts.and_then(in_package).unwrap_or_else(|| message.into())
}
