//! `consensus-bench mcp`: serves the benchmark to assistants over the Model Context Protocol, on standard input and
//! output.
//!
//! Every tool runs a command of a suite's program as a child process. Any suite can therefore be served, and the
//! benchmark itself does not depend on the MCP libraries.

mod input;
mod memory;
mod program;
mod server;
mod tools;

use std::path::PathBuf;
use std::process::ExitCode;

use rmcp::ServiceExt;

use input::Input;
use program::Program;
use server::Server;

const USAGE: &str = "Usage: consensus-bench-mcp PROGRAM\n\nServes PROGRAM, the program of a suite, to assistants over standard \
                     input and output.\n`consensus-bench mcp` starts it.";

fn main() -> ExitCode {
    let arguments: Vec<PathBuf> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    if arguments == [PathBuf::from("--store")] {
        return exit_code(with_runtime(memory::store()));
    }
    let [program] = &arguments[..] else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    if !program.is_file() {
        eprintln!("error: there is no program {}", program.display());
        return ExitCode::from(2);
    }
    exit_code(with_runtime(serve(Program::new(program.clone()))))
}

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn exit_code(outcome: Outcome) -> ExitCode {
    if let Err(error) = outcome {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn with_runtime(task: impl Future<Output = Outcome>) -> Outcome {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(task)
}

/// Serves requests until the assistant disconnects, then waits for a running measurement to save its results.
async fn serve(program: Program) -> Outcome {
    let (input, is_disconnected) = Input::new();
    let server = Server::new(program, is_disconnected);
    let measuring = server.measurement_lock();
    server.serve((input, tokio::io::stdout())).await?.waiting().await?;
    drop(measuring.lock().await);
    Ok(())
}
