//! Support for the Model Context Protocol (MCP). A separate program implements it, so that the benchmark is built
//! without its dependencies.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use consensus_bench_data::exit::{EXIT_OK, EXIT_TOOL};

use consensus_bench_command::failure::Failure;

const PROGRAM: &str = "consensus-bench-mcp";

fn find_program() -> Result<PathBuf, Failure> {
    let itself = std::env::current_exe().map_err(to_failure)?;
    let beside = itself.with_file_name(PROGRAM).with_extension(std::env::consts::EXE_EXTENSION);
    let path = std::env::var_os("PATH").unwrap_or_default();
    let on_path =
        || std::env::split_paths(&path).map(|folder| folder.join(PROGRAM)).find(|file| file.is_file());
    Some(beside).filter(|file| file.is_file()).or_else(on_path).ok_or_else(|| {
        Failure::tool(format!(
            "`{PROGRAM}` is neither beside this program nor on PATH: `cargo build --release -p {PROGRAM}` builds it"
        ))
    })
}

fn to_failure(error: io::Error) -> Failure {
    Failure::tool(format!("{PROGRAM}: {error}"))
}

/// Runs an MCP server for this program until the assistant disconnects.
pub fn serve() -> Result<u8, Failure> {
    let itself = std::env::current_exe().map_err(to_failure)?;
    let status = Command::new(find_program()?).arg::<&OsStr>(itself.as_ref()).status().map_err(to_failure)?;
    Ok(if status.success() { EXIT_OK } else { EXIT_TOOL })
}

/// Runs the MCP program to call a tool of another server. `order` is JSON with the server's command, the tool and its
/// arguments.
pub(super) fn store(order: &str) -> Result<u8, Failure> {
    let mut child =
        Command::new(find_program()?).arg("--store").stdin(Stdio::piped()).spawn().map_err(to_failure)?;
    if let Some(mut input) = child.stdin.take() {
        // A child process that exits without reading its input reports the reason itself.
        input.write_all(order.as_bytes()).ok();
    }
    Ok(if child.wait().map_err(to_failure)?.success() { EXIT_OK } else { EXIT_TOOL })
}
