//! Calls cargo from a program that cargo has started.

use std::process::Command;

/// Returns a cargo command without the variables that describe this package. Build scripts such as ring's watch them,
/// so the servers' program would otherwise be rebuilt whenever calls from here and from a shell alternate.
pub fn cargo() -> Command {
    let mut command = Command::new("cargo");
    for (name, _) in std::env::vars_os() {
        if ["CARGO_MANIFEST_", "CARGO_PKG_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            command.env_remove(name);
        }
    }
    command
}
