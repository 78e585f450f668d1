//! The manifests of the planted replica program and server. They take the same way through the harness as a user's.

use std::path::Path;

use protocol_core::Tunable;

use super::settings::TUNABLES;

/// The name of the planted replica program.
pub const PROGRAM: &str = "reference-program";
/// The name of the planted server.
pub const SERVER: &str = "reference-server";

/// The first arguments that give the executable its role.
pub(super) const PROGRAM_ROLE: &str = "--as-reference-program";
pub(super) const SERVER_ROLE: &str = "--as-reference-server";

/// Returns the manifest of the replica program. `executable` is the absolute path of a suite's command-line program.
pub fn program_manifest(executable: &Path) -> String {
    let table = format!(
        "[replica]\n\
         command = [{}, \"{PROGRAM_ROLE}\"]\n\
         guarantee = \"total-order\"\n\
         tolerates = \"minority\"\n",
        quoted(executable)
    );
    manifest(PROGRAM, &table)
}

/// Returns the manifest of the server. `executable` is the absolute path of a suite's command-line program.
pub fn server_manifest(executable: &Path) -> String {
    let node = r#""{id}", "{folder}", "{host}:{client_port}", "{host}:{peer_port}", "{peers}""#;
    let settings = TUNABLES.map(|Tunable { name, .. }| format!("\"{name}={{{name}}}\"")).join(", ");
    let table = format!(
        "[server]\n\
         command = [{}, \"{SERVER_ROLE}\", {node}, {settings}]\n\
         client = \"lines\"\n\
         acknowledged = \"one-node\"\n\
         heartbeat_ms = 50\n\
         election_ms = 300\n",
        quoted(executable)
    );
    manifest(SERVER, &table)
}

fn manifest(name: &str, table: &str) -> String {
    let tunables = TUNABLES.map(|Tunable { name, about, range: (low, high), default, .. }| {
        format!("\n[[tunable]]\nname = \"{name}\"\nabout = \"{about}\"\nrange = [{low}, {high}]\ndefault = {default}\n")
    });
    format!(
        "format = 1\nname = \"{name}\"\nlibrary = \"planted properties\"\nfamily = \"quorum\"\n\n{table}{}",
        tunables.concat()
    )
}

/// Returns a path as a string of TOML.
fn quoted(path: &Path) -> String {
    format!("\"{}\"", path.to_string_lossy().replace('\\', "\\\\").replace('"', "\\\""))
}
