//! Support for the Model Context Protocol (MCP). A separate program implements it, so that the benchmark is built
//! without its dependencies.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use consensus_bench_data::escape::printable;
use consensus_bench_process::child::{TOOL_TIMEOUT, output_with_progress};
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::say;

use consensus_bench_command::failure::Failure;

const PROGRAM: &str = "consensus-bench-mcp";

fn find_program() -> Result<PathBuf, Failure> {
    let itself = std::env::current_exe().map_err(to_failure)?;
    let beside = itself.with_file_name(PROGRAM).with_extension(std::env::consts::EXE_EXTENSION);
    which::which(beside).or_else(|_| which::which(PROGRAM)).map_err(|_| {
        Failure::tool(format!(
            "`{PROGRAM}` is neither beside this program nor on PATH: `cargo build --release -p {PROGRAM}` builds it"
        ))
    })
}

fn to_failure(error: io::Error) -> Failure {
    Failure::tool(format!("{PROGRAM}: {error}"))
}

/// Replaces this process with an MCP server for this program, which runs until the assistant disconnects.
pub fn serve() -> Result<u8, Failure> {
    let itself = std::env::current_exe().map_err(to_failure)?;
    Err(to_failure(Command::new(find_program()?).arg(itself).exec()))
}

/// Runs the MCP program to call a tool of another server. `order` is JSON with the server's command, the tool and its
/// arguments.
pub(super) fn store(order: &str) -> Result<u8, Failure> {
    let mut command = Command::new(find_program()?);
    let show = |line: &[u8]| say!("{}", printable(String::from_utf8_lossy(line).trim_end()));
    let ended = output_with_progress(command.arg("--store"), order.as_bytes(), TOOL_TIMEOUT, &show)
        .map_err(to_failure)?;
    if ended.status.success() {
        Ok(EXIT_OK)
    } else {
        Err(Failure::tool(format!("{PROGRAM} {}", ended.summary())))
    }
}
