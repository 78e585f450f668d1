//! `consensus-bench coverage`: lists the functions of a library that no schedule of the gate executes.

use clap::Args;
use clap::builder::StringValueParser;
use consensus_bench_command::failure::Failure;
use consensus_bench_command::lists::Trimmed;
use consensus_bench_command::{step_line, store};
use consensus_bench_load::interrupt;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::named_manifests;
use consensus_bench_process::output::{note, say};
use consensus_bench_run::suite::Suite;

use crate::measure_coverage;
use consensus_bench_compare::policy::workspace_policy;

/// The arguments of `coverage`.
#[derive(Args)]
pub struct Coverage {
    /// Protocol whose schedules are run
    #[arg(long, value_parser = Trimmed(StringValueParser::new()))]
    pub protocol: String,
    /// Crates to report on; by default the one that `list` names for the protocol
    #[arg(long, value_name = "CRATE", value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()))]
    library: Vec<String>,
}

impl Coverage {
    /// Runs the command and returns its exit code.
    pub fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        if !named_manifests::all().is_empty() {
            return Err(Failure::usage(
                "`coverage` needs a Rust adapter; build a manifest's program with its compiler's coverage option, \
                 and run `explore --wide`",
            ));
        }
        let registration = suite.get(&self.protocol)?;
        let store = store();
        let (policy, _) = workspace_policy(&store, None)?;
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will leave temporary files behind: {error}");
        }
        let line = step_line();
        let report =
            measure_coverage(registration, &self.library, &store, &policy, |what| line.set_message(what));
        drop(line);
        say!("{}", report?);
        Ok(EXIT_OK)
    }
}
