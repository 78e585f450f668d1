//! `consensus-bench block`: measures one block of a paired run and prints it as a line of JSON. This is an internal
//! command, which another process of the harness calls.

use clap::Args;
use consensus_bench_command::exit_codes;
use consensus_bench_command::failure::Failure;
use consensus_bench_data::machine::file_system::log_folder;
use consensus_bench_load::interrupt::EXIT_INTERRUPTED;
use consensus_bench_process::exit::{EXIT_OK, EXIT_TOOL};
use consensus_bench_process::output::say;
use consensus_bench_run::run::RunError;
use consensus_bench_run::suite::Suite;

use crate::{BlockSpec, PairError, measure_block};

/// The arguments of `block`.
#[derive(Args)]
pub struct MeasureBlock {
    /// The protocol
    #[arg(long)]
    protocol: String,
    /// Clients of the closed loop
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    clients: u64,
    /// Commits to measure
    #[arg(long)]
    commits: u64,
    /// Empty loop iterations to add to every commit
    #[arg(long, default_value_t = 0)]
    burn: u64,
}

impl MeasureBlock {
    /// Runs the command and returns its exit code.
    pub fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let registration = suite.get(&self.protocol)?;
        let spec = BlockSpec {
            protocol: self.protocol.clone(),
            clients: self.clients as usize,
            commits: self.commits,
            burn: self.burn,
        };
        let folder = log_folder().map_err(|source| RunError::Io {
            what: "folder for logs in",
            path: std::env::temp_dir(),
            source,
        })?;
        let block = measure_block(registration, &spec, folder.path())?;
        say!("{}", serde_json::to_string(&block)?);
        Ok(EXIT_OK)
    }
}

exit_codes! {
    PairError {
        PairError::Interrupted => EXIT_INTERRUPTED,
        _ => EXIT_TOOL,
    }
}
