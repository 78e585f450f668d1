//! `consensus-bench calibrate validate`: compares virtual time with real time.

use std::path::PathBuf;
use std::time::Duration;

use crate::calibration::{self, costs_path, read_for};
use crate::validate::{Validation, ValidationEffort, ValidationLoad, loads, markdown, text, validate};
use clap::builder::StringValueParser;
use clap::{Args, ValueEnum};
use consensus_bench_data::files::Document;
use consensus_bench_data::machine;
use consensus_bench_data::text::offer;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Steps;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::{note, say};
use consensus_bench_run::suite::Suite;
use consensus_bench_store::Store;

use consensus_bench_command::failure::Failure;
use consensus_bench_command::lists::{Trimmed, expand_all};
use consensus_bench_command::values;

/// The name of the file with a validation's results, in its run's folder.
const VALIDATION_FILE: &str = "validation.json";
const VALIDATION_DOCUMENT: Document = Document { what: "validation", version: 1 };
const BRIEF_EFFORT: ValidationEffort = ValidationEffort { blocks: 2, block_s: 0.2 };

/// The arguments of `calibrate validate`.
#[derive(Args)]
pub struct Validate {
    /// Protocols to validate, by name; all by default
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()))]
    pub protocol: Vec<String>,
    /// Loads, by name; all by default
    #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()))]
    load: Vec<String>,
    /// Number of real runs per load
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    blocks: u64,
    /// Length of each real run, as in 500ms
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = values::time_within("50ms", "1h"))]
    block_duration: Duration,
    /// Runs a short smoke test: two real runs of 0.2 s each
    #[arg(long, conflicts_with_all = ["blocks", "block_duration"])]
    brief: bool,
    /// Costs to simulate with, instead of `baselines/<machine>/costs.json`
    #[arg(long, value_name = "FILE")]
    costs: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value_t = ReportFormat::Text)]
    format: ReportFormat,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ReportFormat {
    /// A table
    Text,
    /// Machine-readable JSON
    Json,
    /// A Markdown table
    Markdown,
}

impl Validate {
    /// Runs the command and returns its exit code.
    pub fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let suite = suite.select(&self.protocol)?;
        let loads = self.chosen_loads()?;
        let effort = match self.brief {
            true => BRIEF_EFFORT,
            false => {
                ValidationEffort { blocks: self.blocks as usize, block_s: self.block_duration.as_secs_f64() }
            }
        };
        let fingerprint = machine::describe().fingerprint;
        let store = Store::from_environment(&fingerprint);
        let path = self.costs.clone().unwrap_or_else(|| costs_path(&store));
        let costs: calibration::Calibration = read_for(&path, &fingerprint)?;
        if let Err(error) = interrupt::listen() {
            note!("Ctrl-C will lose results: {error}");
        }
        let folder = store.create_run("validate")?;
        let line = Steps::counted(suite.all().iter().map(|one| &one.name))
            .sparse()
            .announced_if_long("calibrate validate")
            .begin("");
        let step = |what: &str| line.advance_to(what);
        let found = validate(suite.all(), &loads, &costs, effort, &folder.path, step)?;
        drop(line);
        VALIDATION_DOCUMENT.write(&folder.path.join(VALIDATION_FILE), &found)?;
        self.print(&found, &serde_json::to_string_pretty(&found)?);
        Ok(EXIT_OK)
    }

    fn print(&self, found: &Validation, json: &str) {
        match self.format {
            ReportFormat::Text => say!("{}", text(found)),
            ReportFormat::Json => say!("{json}"),
            ReportFormat::Markdown => say!("{}", markdown(found)),
        }
    }

    fn chosen_loads(&self) -> Result<Vec<ValidationLoad>, Failure> {
        let all = loads();
        let names = expand_all(&self.load, all.iter().map(|load| load.name));
        if names.is_empty() {
            return Ok(all);
        }
        let find = |name: &String| {
            all.iter().find(|load| load.name == name).cloned().ok_or_else(|| {
                let offer = offer(name, all.iter().map(|load| load.name), "a run without `--load`");
                Failure::usage(format!("no load `{name}`; {offer}"))
            })
        };
        names.iter().map(find).collect()
    }
}
