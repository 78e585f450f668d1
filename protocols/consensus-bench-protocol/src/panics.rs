//! The panics of each thread. An async runtime catches the panics of its tasks, and only a panic hook sees them.

use std::cell::Cell;
use std::panic::PanicHookInfo;
use std::sync::Once;

thread_local! {
    /// The first and the latest panic since they were last taken.
    static NOTED: Cell<Option<[String; 2]>> = const { Cell::new(None) };
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Installs a panic hook that notes every panic, and then calls the former hook unless the thread is [quiet](set_quiet).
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

/// Notes a panic. A later hook that does not always call its predecessor must call this.
pub fn note(panic: &PanicHookInfo<'_>) {
    let latest = without_registry(&panic.to_string().replace('\n', " "));
    let keep = |noted: &Cell<Option<[String; 2]>>| {
        let first = noted.take().map_or_else(|| latest.clone(), |[first, _]| first);
        noted.set(Some([first, latest]));
    };
    NOTED.try_with(keep).ok();
}

/// Returns the place and the message of this thread's latest panic, and forgets all of its panics.
#[inline]
pub fn take_latest() -> Option<String> {
    NOTED.take().map(|[_, latest]| latest)
}

/// Returns the first panic instead of [the latest](take_latest). When a task panics, those that depend on it often do too.
#[inline]
pub fn take_first() -> Option<String> {
    NOTED.take().map(|[first, _]| first)
}

/// Sets whether this thread's panics are kept off standard error, and returns the former setting.
pub fn set_quiet(is_quiet: bool) -> bool {
    IS_QUIET.replace(is_quiet)
}

/// Names a library's file by its package, which is the same on every machine.
fn without_registry(message: &str) -> String {
    let in_package =
        |(_, in_registry): (&str, &str)| Some(format!("panicked at {}", in_registry.split_once('/')?.1));
    let parts = message.split_once("/registry/src/").filter(|(before, _)| !before.contains(": "));
    parts.and_then(in_package).unwrap_or_else(|| message.into())
}
