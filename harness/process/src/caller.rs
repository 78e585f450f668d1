//! Information about the caller of this program, which is either cargo (for tests and benches) or a user.

use std::path::{Path, PathBuf};

use sysinfo::{Pid, ProcessRefreshKind, ProcessesToUpdate, System, UpdateKind, get_current_pid};

const CARGO: &str = "cargo";

/// Returns the value of an environment variable. An empty value counts as unset, because CI systems set variables
/// without a value to the empty string.
pub fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns the process id and start time (in seconds since 1970) of the parent process if it is cargo, and otherwise
/// `None`.
pub fn calling_cargo() -> Option<(u32, u64)> {
    let cargo = parent(ProcessRefreshKind::nothing())?;
    cargo.name_matches(|name| name == CARGO).then_some((cargo.id.as_u32(), cargo.started_unix_s))
}

/// Returns the folder from which the user called cargo, or called this program directly. Paths in the environment are
/// relative to this folder.
///
/// Cargo starts tests and benches in their package's folder, but its own working folder stays unchanged. `PWD` is
/// unreliable: a script that starts cargo in another folder leaves the old value there.
pub fn folder_of_caller() -> PathBuf {
    let here = || std::env::current_dir().unwrap_or_else(|_| PathBuf::from("."));
    let cargo = parent(ProcessRefreshKind::nothing().with_cwd(UpdateKind::Always));
    // Subcommands such as cargo-nextest behave like cargo.
    let cargo = cargo.filter(|parent| parent.name_matches(|name| name.starts_with(CARGO)));
    cargo.and_then(|cargo| cargo.folder).unwrap_or_else(here)
}

/// Returns whether a program is a bench target or a test as cargo has built it. Its name or its folder then has cargo's hash,
/// in every layout of the build folder.
pub fn is_unit_of_cargo(program: &Path) -> bool {
    let is_hash = |word: &str| word.len() == 16 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    program.iter().rev().take(3).filter_map(|name| name.to_str()?.rsplit('-').next()).any(is_hash)
}

/// The process that started this one.
struct Parent {
    id: Pid,
    name: String,
    started_unix_s: u64,
    /// The working folder, if it was requested and is accessible.
    folder: Option<PathBuf>,
}

impl Parent {
    fn name_matches(&self, expected: impl Fn(&str) -> bool) -> bool {
        Path::new(&self.name).file_stem().and_then(|stem| stem.to_str()).is_some_and(expected)
    }
}

fn parent(facts: ProcessRefreshKind) -> Option<Parent> {
    let mut system = System::new();
    let own = get_current_pid().ok()?;
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[own]), true, ProcessRefreshKind::nothing());
    let id = system.process(own)?.parent()?;
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[id]), true, facts);
    let found = system.process(id)?;
    Some(Parent {
        id,
        name: found.name().to_string_lossy().into_owned(),
        started_unix_s: found.start_time(),
        folder: found.cwd().map(Path::to_path_buf),
    })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn cargo_is_known_as_the_parent_when_it_is() {
        // This test may be run by cargo or by a test runner with another name.
        let parent = std::os::unix::process::parent_id();
        let name = std::fs::read_to_string(format!("/proc/{parent}/comm")).unwrap_or_default();
        assert_eq!(calling_cargo().map(|(process, _)| process), (name.trim() == CARGO).then_some(parent));
        assert_eq!(calling_cargo(), calling_cargo());
        // Cargo starts tests in their package's folder, but may itself be called from any folder.
        let caller = std::fs::read_link(format!("/proc/{parent}/cwd")).unwrap_or_default();
        let here = std::env::current_dir().unwrap();
        assert_eq!(folder_of_caller(), if name.starts_with(CARGO) { caller } else { here });
    }
}
