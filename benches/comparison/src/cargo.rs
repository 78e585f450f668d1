//! Calls cargo from a program that cargo has started.

use std::process::Command;

/// Cargo without the variables that describe this package. Build scripts such as ring's watch these, so the servers' program
/// would be built again whenever it is called from here after a shell, or from a shell after here.
pub fn cargo() -> Command {
    let mut command = Command::new("cargo");
    for (name, _) in std::env::vars_os() {
        if ["CARGO_MANIFEST_", "CARGO_PKG_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            command.env_remove(name);
        }
    }
    command
}
