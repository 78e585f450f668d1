//! Finds and checks the Erlang runtime of a server. With a runtime that is too old, the server exits without saying
//! why.

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use protocol_core::patient;
use protocol_live::{is_from, run_to_end};

/// The oldest Erlang release that RabbitMQ 4 supports.
const MIN_RELEASE_FOR_4: u32 = 26;
/// The time in which `erl` must print its release.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns the `PATH` for the server, on which an Erlang that was installed together with the server comes first.
pub(crate) fn path(program: &Path) -> OsString {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders: Vec<PathBuf> = std::env::split_paths(&path).collect();
    let own = find_bundled_erlang(program).filter(|own| !folders.contains(own));
    std::env::join_paths(own.into_iter().chain(folders)).unwrap_or(path)
}

/// Returns the nearest `bin` folder above the program that contains an Erlang.
fn find_bundled_erlang(program: &Path) -> Option<PathBuf> {
    let program = program.canonicalize().ok()?;
    program.ancestors().map(|folder| folder.join("bin")).find(|folder| folder.join("erl").is_file())
}

/// Fails if the Erlang on `path` is too old for this version of the server.
pub(crate) fn check(version: &str, path: &OsStr) -> io::Result<()> {
    if !is_from(version, (4, 0)) {
        return Ok(());
    }
    let question = "io:put_chars(erlang:system_info(otp_release)), halt().";
    let mut erlang = Command::new("erl");
    erlang.args(["-noshell", "-eval", question]).env("PATH", path);
    let finished = run_to_end(erlang, patient(RELEASE_TIMEOUT), &|| false);
    let finished = finished.map_err(|error| io::Error::new(error.kind(), format!("erl: {error}")))?;
    if !finished.ending.is_success() {
        return Err(io::Error::other(format!("`erl` {finished}")));
    }
    let release = finished.output.last_lines().pop().and_then(|line| line.parse().ok());
    let release = release.unwrap_or(MIN_RELEASE_FOR_4);
    if release >= MIN_RELEASE_FOR_4 {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "version {version} needs Erlang {MIN_RELEASE_FOR_4} or later, but `erl` is {release}: put the folder of a newer \
         Erlang first in PATH"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_erlang_beside_the_server_is_found() {
        let root = tempfile::tempdir().unwrap();
        let sbin = root.path().join("lib/rabbitmq/sbin");
        let bin = root.path().join("bin");
        std::fs::create_dir_all(&sbin).unwrap();
        std::fs::create_dir_all(&bin).unwrap();
        let program = sbin.join("rabbitmq-server");
        std::fs::write(&program, "").unwrap();
        std::fs::write(bin.join("erl"), "").unwrap();
        let found = std::env::split_paths(&path(&program)).next().unwrap();
        assert_eq!(found, bin.canonicalize().unwrap());
        std::fs::remove_file(bin.join("erl")).unwrap();
        assert_ne!(std::env::split_paths(&path(&program)).next().unwrap(), found);
    }

    #[test]
    fn outdated_erlang_is_refused() {
        use std::os::unix::fs::PermissionsExt;
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("erl");
        for (release, fits) in [("25", false), ("26", true)] {
            std::fs::write(&program, format!("#!/bin/sh\necho {release}\n")).unwrap();
            std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
            assert_eq!(check("4.2.5", folder.path().as_os_str()).is_ok(), fits);
        }
        assert!(check("3.10.8", OsStr::new("/no/such")).is_ok(), "older versions are not asked");
    }
}
