//! `consensus-bench calibrate accuracy`: checks the benchmark's numbers against planted answers.

use clap::Args;
use consensus_bench_command::failure::Failure;
use consensus_bench_command::settings;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Steps;
use consensus_bench_process::exit::{EXIT_OK, EXIT_REGRESSION};
use consensus_bench_process::output::{note, say};
use consensus_bench_run::stoppable;

use crate::accuracy::{Finding, Matrix, Parameters, Report, Systems, format_reports};

/// The arguments of `calibrate accuracy`.
#[derive(Args)]
pub struct Accuracy {
    /// Runs all experiments whose name contains one of these, such as `virtual`, `real` or `fixed_work/server`. By
    /// default a selection runs
    #[arg(value_name = "FILTER")]
    filters: Vec<String>,
    /// Sets a known value, as NAME=VALUE: work_us, delay_us, tail_us, tail_percent, failing_percent, unanswered_percent,
    /// service_us, kept_bytes, silence_ms, silence_period_ms, lost_ms, pause_ms, ageing_percent or flushes
    #[arg(long, value_name = "NAME=VALUE")]
    set: Vec<String>,
}

impl Accuracy {
    /// Runs the command and returns its exit code.
    pub fn run(&self) -> Result<u8, Failure> {
        let matrix = Matrix::new(&Parameters::new(&settings::parse(&self.set)?).map_err(Failure::usage)?);
        for filter in &self.filters {
            if !matrix.experiments().any(|experiment| experiment.name().contains(filter)) {
                return Err(Failure::usage(format!(
                    "no experiment has {filter:?} in its name; names are CLOCK/RUNNER/SYSTEM/PROPERTY, as in \
                     real/fixed_work/server/tail"
                )));
            }
        }
        let experiments = if self.filters.is_empty() {
            matrix.usual_experiments()
        } else {
            matrix.experiments().filter(|experiment| self.selects(&experiment.name())).collect()
        };

        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose results: {error}");
        }
        let systems = Systems::new().map_err(Failure::tool)?;
        let steps = Steps::counted(experiments.iter().map(|experiment| experiment.name()))
            .announced_if_long("calibrate accuracy");

        let mut reports: Vec<Report> = Vec::new();
        for experiment in experiments {
            let _line = steps.begin(&experiment.name());
            let report = stoppable(None, || matrix.check(experiment, &systems));
            // The numbers of an interrupted experiment are incomplete.
            if interrupt::requested() {
                break;
            }
            reports.extend(report);
        }
        say!("{}", format_reports(&reports));

        Ok(if interrupt::requested() {
            interrupt::EXIT_INTERRUPTED
        } else if reports.iter().any(|report| report.finding() == Finding::Wrong) {
            EXIT_REGRESSION
        } else {
            EXIT_OK
        })
    }

    fn selects(&self, experiment: &str) -> bool {
        self.filters.iter().any(|filter| experiment.contains(filter))
    }
}
