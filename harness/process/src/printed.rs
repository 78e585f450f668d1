//! Diverts what a library prints, so that the standard streams carry only the harness's own output.
//!
//! The text is collected in a temporary file, which remains until the next command if the process is killed. When the work
//! ends, it is saved under a name that is reported, and a failure also shows its last lines.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering::SeqCst};

use consensus_bench_owned::{Temporary, remove_leftovers};
use protocol_core::notices::{Stream, keep_streams};
use rustix::stdio::{dup2_stderr, dup2_stdout};

use crate::output::note;
use consensus_bench_data::escape::printable;
use consensus_bench_data::files::write_atomically;
use consensus_bench_data::machine::file_system::SHARED_MEMORY;

/// The name of the file within the store's home.
const FILE: &str = "printed.log";
/// Only this many bytes from the end are saved.
const MAX_SAVED_BYTES: u64 = 16 << 20;
const LAST_LINES: usize = 10;
const MAX_LINE_CHARACTERS: usize = 200;

/// The text so far.
struct Collected {
    file: File,
    name: Temporary,
    /// The function that returns the folder in which the text is saved.
    home: fn() -> PathBuf,
}

static COLLECTED: OnceLock<Collected> = OnceLock::new();
static IS_DIVERTED: AtomicBool = AtomicBool::new(false);
/// The code that replaces a library's own. It is that of a failure, until a violation is recorded.
pub(crate) static CODE_AFTER_EXIT: AtomicU8 = AtomicU8::new(1);

/// Starts to collect what is printed, to be saved in the folder `home`. If that fails, the streams stay as they are.
///
/// Every command begins with this, so it also removes what killed commands have left.
pub fn divert(home: fn() -> PathBuf) {
    let usual = std::env::temp_dir();
    remove_leftovers(&usual);
    remove_leftovers(Path::new(SHARED_MEMORY));
    let begin = || -> io::Result<()> {
        let name = Temporary::with_prefix("consensus-bench-printed-", &usual)?;
        let file = File::options().read(true).append(true).create_new(true).mode(0o600).open(name.path())?;
        io::stdout().flush()?;
        keep_streams()?;
        let Collected { file, .. } = COLLECTED.get_or_init(|| Collected { file, name, home });
        IS_DIVERTED.store(true, SeqCst);
        sudden_end::install();
        Ok(dup2_stdout(file).and_then(|()| dup2_stderr(file))?)
    };
    begin().ok();
}

/// Sends what is printed on standard output to standard error. A child process does so, because its standard output
/// carries its answer, and its parent reads both.
pub fn divert_to_parent() {
    if keep_streams().is_ok() {
        dup2_stdout(Stream::Errors).ok();
    }
}

/// Adds what a child process has printed to the collected text.
pub(crate) fn add(text: &str) {
    if let Some(Collected { file, .. }) = COLLECTED.get().filter(|_| IS_DIVERTED.load(SeqCst)) {
        (&*file).write_all(text.as_bytes()).ok();
    }
}

/// Ends the diversion, and returns whether there was one. Call this before the process is replaced by another program.
pub fn restore() -> bool {
    io::stdout().flush().ok();
    if let Some(collected) = COLLECTED.get() {
        collected.name.remove();
    }
    IS_DIVERTED.swap(false, SeqCst) && dup2_stdout(Stream::Output).and(dup2_stderr(Stream::Errors)).is_ok()
}

/// Ends the diversion, and saves and reports what was printed, if anything.
pub(crate) fn finish(has_failed: bool) {
    let Some(Collected { file, home, .. }) = COLLECTED.get().filter(|_| restore()) else { return };
    let length = file.metadata().map_or(0, |file| file.len());
    let mut text = vec![0; length.min(MAX_SAVED_BYTES) as usize];
    if text.is_empty() || file.read_exact_at(&mut text, length.saturating_sub(MAX_SAVED_BYTES)).is_err() {
        return;
    }
    file.set_len(0).ok();
    let path = home().join(FILE);
    path.parent().map(std::fs::create_dir_all);
    let part = if length > MAX_SAVED_BYTES { "the last 16 MiB of what" } else { "what" };
    let place = match write_atomically(&path, &text) {
        Ok(()) => format!("{part} the library printed is in {}", path.display()),
        Err(error) => format!("what the library printed was not saved: {error}"),
    };
    if !has_failed {
        return note!("{}", printable(&place));
    }
    note!("{}; its last lines:", printable(&place));
    last_lines(&String::from_utf8_lossy(&text)).iter().for_each(|line| note!("  {line}"));
}

fn last_lines(text: &str) -> Vec<String> {
    let lines = text.lines().rev().filter(|line| !line.trim().is_empty()).take(LAST_LINES);
    let shown = |line: &str| printable(&line.chars().take(MAX_LINE_CHARACTERS).collect::<String>());
    lines.collect::<Vec<_>>().into_iter().rev().map(shown).collect()
}

/// Shows the end of the collected text if the process ends while its streams are diverted. Rust reports a stack overflow or a
/// failed allocation on standard error, where nobody would see it.
#[expect(unsafe_code, reason = "only handlers of the C library run after an exit or a fault")]
mod sudden_end {
    use consensus_bench_load::interrupt;
    use libc::{c_int, c_void, siginfo_t};

    use super::*;

    /// The handler may run on a small stack.
    const SHOWN_BYTES: usize = 800;
    const SIGNALS: [c_int; 5] = [libc::SIGABRT, libc::SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGFPE];

    type Handler = extern "C" fn(c_int, *mut siginfo_t, *mut c_void);

    /// The former handler of each signal. Rust has one that recognises a stack overflow.
    static FORMER: OnceLock<[Option<Handler>; 5]> = OnceLock::new();

    pub(super) fn install() {
        FORMER.get_or_init(|| {
            // SAFETY: `after_exit` is an ordinary function without arguments.
            unsafe { libc::atexit(after_exit) };
            SIGNALS.map(replace_handler)
        });
    }

    fn replace_handler(signal: c_int) -> Option<Handler> {
        // SAFETY: zeroes are a valid `sigaction`. The handler takes no lock, does not allocate, and makes only system calls
        // that are safe in one. With `SA_SIGINFO`, the former handler has the same signature.
        unsafe {
            let mut own: libc::sigaction = std::mem::zeroed();
            let mut former: libc::sigaction = std::mem::zeroed();
            own.sa_sigaction = after_signal as Handler as libc::sighandler_t;
            own.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
            libc::sigaction(signal, &own, &mut former);
            let is_function = former.sa_flags & libc::SA_SIGINFO != 0 && former.sa_sigaction > libc::SIG_IGN;
            is_function.then(|| std::mem::transmute::<libc::sighandler_t, Handler>(former.sa_sigaction))
        }
    }

    /// Reports a library that has called `exit`. Its code could be taken for a verdict, so it is replaced.
    extern "C" fn after_exit() {
        if !IS_DIVERTED.load(SeqCst) {
            return;
        }
        // A second Ctrl-C ends the process too.
        if interrupt::requested() {
            return finish(false);
        }
        note!("error: the library ended the process; let its adapter return an error or panic instead");
        finish(true);
        // SAFETY: the process is ending already.
        unsafe { libc::_exit(CODE_AFTER_EXIT.load(SeqCst).into()) }
    }

    extern "C" fn after_signal(signal: c_int, details: *mut siginfo_t, context: *mut c_void) {
        // SAFETY: this call is safe in a handler. A thread's stack for handlers has no room for a second one.
        unsafe { libc::signal(libc::SIGABRT, libc::SIG_DFL) };
        if let Some(collected) = COLLECTED.get().filter(|_| IS_DIVERTED.load(SeqCst)) {
            show_end(collected);
            dup2_stderr(Stream::Errors).ok();
        }
        let former = SIGNALS.iter().zip(FORMER.get().into_iter().flatten()).find(|(one, _)| **one == signal);
        if let Some((_, Some(former))) = former {
            former(signal, details, context);
        }
        // SAFETY: both calls are safe in a handler. The signal ends the process when the handler returns.
        unsafe {
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
        }
    }

    #[inline(never)]
    fn show_end(Collected { file, name, .. }: &Collected) {
        let mut end = [0; SHOWN_BYTES];
        let length = rustix::fs::fstat(file).map_or(0, |file| file.st_size.unsigned_abs());
        let read = file.read_at(&mut end, length.saturating_sub(SHOWN_BYTES as u64)).unwrap_or(0);
        end.iter_mut()
            .filter(|byte| byte.is_ascii_control() && **byte != b'\n')
            .for_each(|byte| *byte = b' ');
        let head = b"error: the process has crashed; what the library printed is in ";
        for part in [head, name.path().as_os_str().as_encoded_bytes(), b"\n", &end[..read]] {
            Stream::Errors.write_all(part).ok();
        }
    }
}
