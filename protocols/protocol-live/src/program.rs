//! Finds a product's program and determines its version.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use protocol_core::patient;
use protocol_data_plane::service::Product;

use crate::child::{Ending, Finished, run_to_end};
use crate::short_limits::shortened_in_tests;

/// The time in which a program must print its version and exit, on an idle machine.
const VERSION_TIMEOUT: Duration = Duration::from_secs(10);

/// The error for a program that is not installed on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// The name of the product.
    pub name: &'static str,
    /// The name of the executable.
    pub program: &'static str,
    /// The package that contains the program.
    pub package: &'static str,
}

impl std::fmt::Display for Missing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Missing { name, program, package } = self;
        write!(
            f,
            "{name} is left out: there is no `{program}` on PATH. Install it (Debian: `apt install {package}`), or \
             give its path: `--program {name}=FILE`"
        )
    }
}

impl std::error::Error for Missing {}

/// Returns the path of a product's program: `chosen`, or else the first match in the product's folders and then on
/// `PATH`.
pub fn find_program(product: &Product, chosen: Option<&Path>) -> Result<PathBuf, Missing> {
    if let Some(chosen) = chosen {
        return Ok(chosen.into());
    }
    let Product { name, program, package, folders, .. } = *product;
    // The file need not be executable, because it may be a Java archive.
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = folders.iter().map(PathBuf::from).chain(std::env::split_paths(&path));
    let found = folders.map(|folder| folder.join(program)).find(|file| file.is_file());
    found.ok_or(Missing { name, program, package })
}

/// Runs a command and returns the version that it prints: the first word that begins with digits and a dot. Returns
/// `None` if the command prints none or does not end in time.
pub fn version(command: Command) -> Option<String> {
    read_version(command).ok()
}

/// Works like [`version`], but returns the reason for a failure. The reason continues a sentence that begins with the
/// command.
pub fn read_version(command: Command) -> Result<String, String> {
    read_version_within(command, patient(shortened_in_tests(VERSION_TIMEOUT)))
}

fn read_version_within(command: Command, limit: Duration) -> Result<String, String> {
    let finished =
        run_to_end(command, limit, &|| false).map_err(|error| format!("can't be started: {error}"))?;
    let Finished { ending, output } = &finished;
    // Some programs print their version and then exit with an error.
    match parse_version(&output.text()) {
        Some(version) if matches!(ending, Ending::Exited(_)) => Ok(version),
        None if ending.is_success() => Err(format!("printed no version such as 1.2.3; {output}")),
        _ => Err(finished.to_string()),
    }
}

/// Fails if a script's first line keeps it from starting. The system would report that the script itself is missing.
pub fn check_script(name: &str, file: &Path) -> Result<(), String> {
    let mut start = Vec::new();
    std::fs::File::open(file).and_then(|file| file.take(256).read_to_end(&mut start)).ok();
    let start = String::from_utf8_lossy(&start);
    let line = start.split('\n').next().unwrap_or_default();
    let interpreter = line.strip_prefix("#!").and_then(|rest| rest.split_whitespace().next());
    let why = match interpreter {
        None if line.starts_with("\u{feff}#!") => "begins with a byte order mark: save it without one".into(),
        Some(_) if line.ends_with('\r') => "has Windows line endings (CRLF): save it with LF".into(),
        Some(program) if program.starts_with('/') && !Path::new(program).exists() => {
            format!(
                "needs the interpreter {program:?}, which is missing: install it, or change the first line"
            )
        }
        _ => return Ok(()),
    };
    Err(format!("the script `{name}` {why}"))
}

fn parse_version(text: &str) -> Option<String> {
    let words = text.split(|letter: char| letter.is_whitespace() || matches!(letter, '=' | ',' | '"' | ':'));
    let version = words.map(|word| word.trim_start_matches('v')).find(|word| {
        let mut parts = word.splitn(2, '.');
        let number =
            |part: Option<&str>| part.is_some_and(|part| part.starts_with(|c: char| c.is_ascii_digit()));
        number(parts.next()) && number(parts.next())
    });
    version.map(Into::into)
}

/// Returns whether `version` is at least the given major and minor version.
pub fn is_from(version: &str, (major, minor): (u64, u64)) -> bool {
    let number = |part: &str| {
        let digits = part.find(|letter: char| !letter.is_ascii_digit()).map_or(part, |end| &part[..end]);
        digits.parse::<u64>().unwrap_or(0)
    };
    let mut parts = version.split('.').map(number);
    (parts.next().unwrap_or(0), parts.next().unwrap_or(0)) >= (major, minor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_cannot_start_gets_its_cause() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let cause = |text: &str| {
            std::fs::write(&file, text).unwrap();
            check_script("./a", file.path()).err().unwrap_or_default()
        };
        assert_eq!(cause("#!/bin/sh -e\ntrue\r\n"), "");
        assert!(cause("#!/bin/sh\r\ntrue\r\n").contains("CRLF"));
        assert!(cause("\u{feff}#!/bin/sh\n").contains("byte order mark"));
        assert!(cause("#! /no/such/shell\n").contains("\"/no/such/shell\", which is missing"));
    }

    #[test]
    fn versions_are_found_in_what_programs_print() {
        for (text, version) in [
            ("etcd Version: 3.4.23\nGit SHA: Not provided\nGo Version: go1.19.8\n", "3.4.23"),
            ("nats-server: v2.9.10\n", "2.9.10"),
            (
                "Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.2.1 bits=64 build=d81b8ff71cfb150e\n",
                "7.0.15",
            ),
            ("3.10.8\n", "3.10.8"),
        ] {
            assert_eq!(parse_version(text).as_deref(), Some(version));
        }
        assert_eq!(parse_version("no such option: --version"), None);
    }

    #[test]
    fn a_command_that_gives_no_version_is_reported_with_the_cause() {
        let read = |script: &str, limit: Duration| {
            let mut command = Command::new("sh");
            command.args(["-c", script]);
            read_version_within(command, limit)
        };
        let long = patient(Duration::from_secs(60));
        assert_eq!(read("printf 'x \\033[1m1.2\\033[0m'", long).as_deref(), Ok("1.2"));
        assert_eq!(read("echo lost; exit 3", long).unwrap_err(), "ended (exit status: 3); it printed: lost");
        assert_eq!(read("echo x", long).unwrap_err(), "printed no version such as 1.2.3; it printed: x");
        assert_eq!(read("echo 1.2; exit 1", long).as_deref(), Ok("1.2"));
        let hung = read("sleep 600", Duration::from_millis(50));
        assert_eq!(hung.unwrap_err(), "did not end within 50ms; it printed nothing");
    }

    #[test]
    fn versions_are_compared_by_their_numbers() {
        for (version, is) in
            [("3.10.8", true), ("3.9", false), ("4", true), ("3.10-rc.1", true), ("x", false)]
        {
            assert_eq!(is_from(version, (3, 10)), is, "{version}");
        }
    }
}
