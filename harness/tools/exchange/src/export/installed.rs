//! A test helper that runs the installed critcmp, the reference reader of its format.

use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;

/// Runs critcmp in the directory `here` and returns its output. Prints a notice and returns `None` if it is not
/// installed.
pub(crate) fn critcmp(arguments: &[&Path], here: &Path) -> Option<String> {
    let output = match Command::new("critcmp").args(arguments).current_dir(here).output() {
        Ok(output) => output,
        Err(error) if error.kind() == ErrorKind::NotFound => {
            skip::unavailable("`cargo install critcmp --locked` installs what it needs");
            return None;
        }
        Err(error) => panic!("critcmp does not start: {error}"),
    };
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Some(String::from_utf8(output.stdout).unwrap())
}
