//! Who started this program: cargo, for tests and benches, or a person.

use std::path::{Path, PathBuf};

use sysinfo::{Pid, ProcessRefreshKind, ProcessesToUpdate, System, UpdateKind, get_current_pid};

const CARGO: &str = "cargo";

/// Returns the value of an environment variable. An empty one counts as unset, because CI systems set those that have no value.
pub fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The cargo that started this process, with when it was started itself, in seconds since 1970; none when no cargo did.
pub fn calling_cargo() -> Option<(u32, u64)> {
    let cargo = parent(ProcessRefreshKind::nothing())?;
    cargo.is_called(|name| name == CARGO).then_some((cargo.id.as_u32(), cargo.started_unix_s))
}

/// Where the person is who called cargo, or this program without it: what paths of the environment are relative to.
///
/// Cargo starts tests and benches in their package's folder, but stays itself where it was called. `PWD` would be right
/// in most shells only: who starts cargo from a script with another folder leaves the old one there.
pub fn folder_of_caller() -> PathBuf {
    let here = || std::env::current_dir().unwrap_or_else(|_| PathBuf::from("."));
    let cargo = parent(ProcessRefreshKind::nothing().with_cwd(UpdateKind::Always));
    // A subcommand such as cargo-nextest does as cargo does.
    let cargo = cargo.filter(|parent| parent.is_called(|name| name.starts_with(CARGO)));
    cargo.and_then(|cargo| cargo.folder).unwrap_or_else(here)
}

/// The process that started this one.
struct Parent {
    id: Pid,
    name: String,
    started_unix_s: u64,
    /// Where it works, if that was asked for and may be known.
    folder: Option<PathBuf>,
}

impl Parent {
    fn is_called(&self, expected: impl Fn(&str) -> bool) -> bool {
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
        // Cargo runs this test, a test runner of another name may too.
        let parent = std::os::unix::process::parent_id();
        let name = std::fs::read_to_string(format!("/proc/{parent}/comm")).unwrap_or_default();
        assert_eq!(calling_cargo().map(|(process, _)| process), (name.trim() == CARGO).then_some(parent));
        assert_eq!(calling_cargo(), calling_cargo());
        // Cargo starts tests in their package's folder, and is called from anywhere.
        let caller = std::fs::read_link(format!("/proc/{parent}/cwd")).unwrap_or_default();
        let here = std::env::current_dir().unwrap();
        assert_eq!(folder_of_caller(), if name.starts_with(CARGO) { caller } else { here });
    }
}
