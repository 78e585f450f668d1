//! `consensus-bench receipt`: writes a file with which others can check a run.

use std::path::{Path, PathBuf};

use crate::receipt::Receipt;
use clap::Args;
use consensus_bench_data::files::{digest_of_file, file_name};
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::note;
use consensus_bench_run::histogram_log::{TAGS, read_encoded};
use consensus_bench_store::lock_file_of;

use consensus_bench_command::failure::Failure;
use consensus_bench_command::store;

/// The arguments of `receipt`.
#[derive(Args)]
pub struct WriteReceipt {
    /// A run id, `latest` (after `cargo bench`, its last target), or a path
    #[arg(default_value = "latest")]
    run: String,
    /// Output file, `-` for standard output; by default named after the run
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
}

impl WriteReceipt {
    /// Runs the command and returns its exit code.
    pub fn run(&self) -> Result<u8, Failure> {
        let store = store();
        let (recorded, folder) = store.locate(&self.run).map_err(Failure::no_run)?;
        let [run] = &recorded.runs[..] else {
            return Err(Failure::usage(format!(
                "`{}` is a baseline, and a receipt covers one run: name a run instead",
                self.run
            )));
        };
        if !run.complete || run.results.is_empty() {
            return Err(Failure::usage(format!("`{}` did not finish: run it again", self.run)));
        }
        let mut receipt = Receipt::of(run);
        receipt.lock_file = run.manifest.commit.as_deref().and_then(lock_file_of);
        receipt.program = store.program_of_run(run).ok().and_then(|path| digest_of_file(&path).ok());
        let folder = folder.or_else(|| store.folder_of(run));
        for (row, result) in receipt.rows.iter_mut().zip(&run.results) {
            row.histogram = histogram(result, folder.as_deref());
            if !result.scenario.hooks.is_empty() {
                note!("{}: its hooks are left out", row.id());
            }
        }
        if receipt.lock_file.is_none() {
            note!(
                "the run was not built from a clean commit of this repository, so others can't build the same program"
            );
        }
        let path = self
            .output
            .clone()
            .unwrap_or_else(|| file_name(&format!("{}.receipt", run.run_id), "json").into());
        receipt.write(&path)?;
        note!("receipt: {}", path.display());
        Ok(EXIT_OK)
    }
}

/// Returns the encoded response-time histogram of the measured phase, if there is one.
fn histogram(row: &ScenarioResult, folder: Option<&Path>) -> Option<String> {
    let read = read_encoded(row, folder.unwrap_or(Path::new("")), TAGS[0]);
    read.inspect_err(|error| note!("a histogram is left out: {error}")).ok()?
}
