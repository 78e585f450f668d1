//! `consensus-bench export`: writes the results of a run in the formats of other tools.

mod memory;

use std::path::PathBuf;

use crate::export::{ToolFormat, export};
use clap::Args;
use consensus_bench_data::files::{file_name, is_written_into, write_atomically};
use consensus_bench_data::sharing::shared_json;
use consensus_bench_process::exit::{EXIT_OK, EXIT_USAGE};
use consensus_bench_process::output::{note, say};
use serde_json::json;

use super::mcp;
use consensus_bench_command::failure::Failure;
use consensus_bench_command::{age, store};

/// The arguments of `export`.
#[derive(Args)]
pub struct Export {
    /// A run id, `latest` (after `cargo bench`, its last target), a baseline, or a path
    run: String,
    /// Tool to export for
    #[arg(long, value_enum, required_unless_present = "mcp")]
    format: Option<ToolFormat>,
    /// Output file, `-` for standard output; with action-benchmark, NAME.json makes NAME.smaller.json and
    /// NAME.bigger.json
    #[arg(long, value_name = "FILE", required_unless_present = "mcp")]
    output: Option<PathBuf>,
    /// Stores an entry per protocol in an assistant's memory, using the MCP server that this command starts
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["format", "output"])]
    mcp: Option<String>,
    #[command(flatten)]
    memory: Memory,
}

/// The options for an assistant's memory server.
#[derive(Args)]
struct Memory {
    /// MCP tool that stores the entries
    #[arg(long, value_name = "NAME", default_value = "memory_usage", requires = "mcp")]
    mcp_tool: String,
    /// Renames one of the tool's arguments (action, key, value, namespace, ttl), as in `value=content`; `ttl=` leaves it
    /// out. May be repeated
    #[arg(long, value_name = "NAME=OTHER", requires = "mcp")]
    mcp_argument: Vec<String>,
    /// Namespace of the entries
    #[arg(long, value_name = "NAME", default_value = "performance_benchmarks", requires = "mcp")]
    mcp_namespace: String,
    /// Lifetime of the entries, as in 7d
    #[arg(long, value_name = "AGE", default_value = "7d", requires = "mcp")]
    mcp_keep_for: String,
}

impl Export {
    /// Runs the command and returns its exit code.
    pub fn run(&self) -> Result<u8, Failure> {
        match (&self.mcp, self.format, &self.output) {
            (Some(command), ..) => self.store_in_memory(command),
            (None, Some(format), Some(output)) => self.write(format, output),
            // clap requires `--format` and `--output` unless `--mcp` is given.
            _ => Ok(EXIT_USAGE),
        }
    }

    /// Stores the results in an assistant's memory, through the MCP server that `command` starts.
    fn store_in_memory(&self, command: &str) -> Result<u8, Failure> {
        let Memory { mcp_tool, mcp_argument, mcp_namespace, mcp_keep_for } = &self.memory;
        let names = memory::parse_renames(mcp_argument)
            .map_err(|reason| Failure::usage(format!("--mcp-argument: {reason}")))?;
        let keep_for = age("--mcp-keep-for", mcp_keep_for)?;
        let recorded = store().load(&self.run)?;
        let entries = shared_json(&memory::entries(&recorded.runs, mcp_namespace, keep_for, &names))?;
        let order = json!({ "command": command, "tool": mcp_tool, "arguments": entries });
        mcp::store(&order.to_string())
    }

    fn write(&self, format: ToolFormat, output: &PathBuf) -> Result<u8, Failure> {
        if output.file_name().is_none() {
            return Err(Failure::usage(format!("--output {} is not a file name", output.display())));
        }
        let into = is_written_into(output).then_some(output);
        if let (Some(path), ToolFormat::ActionBenchmark) = (into, format) {
            return Err(Failure::usage(format!(
                "action-benchmark reads two files, and --output {} can hold only one: name a file, as in numbers.json",
                path.display()
            )));
        }
        let recorded = store().load(&self.run)?;
        // critcmp identifies a run by its file name. A pipe has no useful name, so the run's name is used.
        let named = into.map_or_else(|| output.clone(), |_| file_name(&recorded.name, "json").into());
        let exported = export(&recorded, format, &named)?;
        for file in &exported.files {
            let path = into.unwrap_or(&file.path);
            write_atomically(path, file.text.as_bytes())?;
            say!("{}: {} numbers", path.display(), file.numbers);
        }
        for left in &exported.left_out {
            note!("left out: {}: {}", left.name, left.reason);
        }
        for row in &exported.disturbed {
            note!("left out: the times and rates of {}: it was disturbed: {}", row.name, row.reason);
        }
        Ok(EXIT_OK)
    }
}
