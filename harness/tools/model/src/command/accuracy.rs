//! `consensus-bench calibrate accuracy`: checks the summary's numbers against known answers.

use crate::accuracy::{AccuracyError, AccuracyFinding, experiments, format_checks};
use clap::Args;
use consensus_bench_data::machine::file_system::log_folder;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Steps;
use consensus_bench_process::exit::{EXIT_OK, EXIT_REGRESSION};
use consensus_bench_process::output::{note, say};

use consensus_bench_command::failure::Failure;
use consensus_bench_command::settings;

/// The arguments of `calibrate accuracy`.
#[derive(Args)]
pub struct Accuracy {
    /// Sets a known value, as NAME=VALUE: work_us, delay_us, tail_us, tail_percent, kept_bytes, silence_ms,
    /// silence_period_ms, pause_ms, ageing_percent or flushes
    #[arg(long, value_name = "NAME=VALUE")]
    set: Vec<String>,
}

impl Accuracy {
    /// Runs the command and returns its exit code.
    pub fn run(&self) -> Result<u8, Failure> {
        let experiments = experiments(&settings::parse(&self.set)?).map_err(to_failure)?;
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose results: {error}");
        }
        let logs = log_folder()
            .map_err(|error| Failure::tool(format!("the folder for logs can't be created: {error}")))?;
        let steps = Steps::counted(experiments.iter().map(|one| one.quantity_names()))
            .announced_if_long("calibrate accuracy");
        let mut checks = Vec::new();
        for experiment in experiments.iter().take_while(|_| !interrupt::requested()) {
            let _line = steps.begin(&experiment.quantity_names());
            checks.extend(experiment.run(logs.path()).map_err(to_failure)?);
        }
        say!("{}", format_checks(&checks));
        Ok(match checks.iter().any(|check| check.finding() == AccuracyFinding::Wrong) {
            _ if interrupt::requested() => interrupt::EXIT_INTERRUPTED,
            true => EXIT_REGRESSION,
            false => EXIT_OK,
        })
    }
}

fn to_failure(error: AccuracyError) -> Failure {
    match error {
        AccuracyError::Planted(reason) => Failure::usage(reason),
        AccuracyError::Scenario(error) => error.into(),
        AccuracyError::Suite(error) => error.into(),
        AccuracyError::Run(error) => error.into(),
    }
}
