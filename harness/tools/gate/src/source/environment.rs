//! The environment in which git, cargo and rustup run. It has what the user set, and nothing that these tools exported to
//! this program, because those variables describe the working tree and not the commit that is built.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use consensus_bench_process::named_manifests;

/// The prefixes of the variables that cargo, rustup and git export.
const EXPORTED: [&str; 10] = [
    "CARGO_BIN_",
    "CARGO_CRATE_NAME",
    "CARGO_MAKEFLAGS",
    "CARGO_MANIFEST_",
    "CARGO_PKG_",
    "CARGO_PRIMARY_PACKAGE",
    "GIT_",
    "OUT_DIR",
    "RUSTUP_TOOLCHAIN",
    "RUST_RECURSION_COUNT",
];
/// The prefixes of git's variables that are kept, because they give access to repositories.
const FOR_ACCESS: [&str; 11] = [
    "GIT_ALLOW_PROTOCOL",
    "GIT_ASKPASS",
    "GIT_CONFIG_",
    "GIT_DISCOVERY_",
    "GIT_EXEC_PATH",
    "GIT_HTTP_",
    "GIT_LFS_",
    "GIT_PROXY_",
    "GIT_SSH",
    "GIT_SSL_",
    "GIT_TERMINAL_PROMPT",
];

static VARIABLES: LazyLock<Vec<(OsString, OsString)>> = LazyLock::new(|| {
    let here = std::env::current_dir().unwrap_or_default();
    of_user(std::env::vars_os().collect(), &here)
});

/// Returns a command with the user's own variables.
pub(crate) fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs(VARIABLES.iter().cloned());
    command
}

/// Returns the top folder of the checkout that contains `folder`.
pub(crate) fn checkout_root(folder: &Path) -> Option<&Path> {
    folder.ancestors().find(|above| above.join(".git").exists())
}

/// Returns cargo's configuration files that apply to a folder and lie in its checkout, nearest first.
pub(super) fn configuration_files(folder: &Path) -> Vec<std::path::PathBuf> {
    let top = checkout_root(folder).unwrap_or(folder);
    let file = |above: &Path| {
        ["config", "config.toml"]
            .map(|name| above.join(".cargo").join(name))
            .into_iter()
            .find(|file| file.is_file())
    };
    folder.ancestors().take_while(|above| above.starts_with(top)).filter_map(file).collect()
}

/// Removes what the tools exported to a program that was started in the folder `here`.
fn of_user(mut variables: Vec<(OsString, OsString)>, here: &Path) -> Vec<(OsString, OsString)> {
    let is_from_cargo = variables.iter().any(|(name, _)| name == "CARGO");
    let table = |file| std::fs::read_to_string(file).ok()?.parse::<toml::Table>().ok()?.remove("env");
    let configured: Vec<_> =
        configuration_files(here).into_iter().filter(|_| is_from_cargo).filter_map(table).collect();
    // Cargo exports the table `[env]` too, and makes its relative paths absolute.
    let is_configured = |name: &str, value: &OsStr| {
        let mut entries = configured.iter().filter_map(|table| table.get(name));
        entries.any(|entry| {
            entry.get("value").unwrap_or(entry).as_str().is_some_and(|text| Path::new(value).ends_with(text))
        })
    };
    variables.retain(|(name, value)| {
        let name = name.to_string_lossy();
        let begins_with = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
        // A project's tests may name their own manifests, even if an assistant has started the gate.
        let is_exported = name == "CARGO" || name == named_manifests::FORBIDDEN || begins_with(&EXPORTED);
        begins_with(&FOR_ACCESS) || !is_exported && !is_configured(&name, value)
    });
    variables
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_user_set_is_passed_on() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join(".cargo")).unwrap();
        let config = "[env]\nFAST = '1'\nOVERRIDDEN = '1'\nDATA = { value = 'data', relative = true }";
        std::fs::write(folder.path().join(".cargo/config.toml"), config).unwrap();
        let all = "CARGO=c CARGO_PKG_NAME=a RUSTUP_TOOLCHAIN=new GIT_DIR=.git GIT_LITERAL_PATHSPECS=1 FAST=1 DATA=/w/data \
                   OVERRIDDEN=2 RUSTFLAGS=-g CARGO_HOME=/c GIT_SSH_COMMAND=ssh CC=clang";
        let all = all
            .split(' ')
            .filter_map(|one| one.split_once('='))
            .map(|(name, value)| (name.into(), value.into()));
        let kept: Vec<_> = of_user(all.collect(), folder.path()).into_iter().map(|(name, _)| name).collect();
        assert_eq!(kept, ["OVERRIDDEN", "RUSTFLAGS", "CARGO_HOME", "GIT_SSH_COMMAND", "CC"]);
    }
}
