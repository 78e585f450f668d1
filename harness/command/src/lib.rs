//! Code that all commands share: failures with their exit codes, and common flags.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod admit;
mod exit_code;
pub mod failure;
pub mod help;
pub mod lists;
pub mod overrides;
pub mod settings;
pub mod values;

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use consensus_bench_data::escape::as_typed;
use consensus_bench_data::escape::printable;
use consensus_bench_data::machine;
use consensus_bench_data::scenario::{self, Scenario, ScenarioError, Scenarios};
use consensus_bench_data::text::parse_age;
use consensus_bench_load::progress::{StepLine, Steps, Verbosity};
use consensus_bench_process::output::note;
use consensus_bench_process::output::with_own_command;
use consensus_bench_run::place::typed_arguments;
use consensus_bench_store::Store;

pub use exit_code::ExitCode;
use failure::Failure;

/// The value of `--format` for a command that prints tables.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Tables
    Text,
    /// Machine-readable JSON
    Json,
}

/// The flags that select a preset or a scenario file.
#[derive(clap::Args)]
pub struct Source {
    /// Built-in set of scenarios: quick (seconds), full (minutes), calibrated (virtual time with this machine's
    /// costs), or servers
    #[arg(long, default_value = scenario::usual_profile(), help_heading = help::SELECTION)]
    pub preset: String,
    /// A file with your own scenarios, instead of a preset
    #[arg(long, value_name = "TOML", conflicts_with = "preset", help_heading = help::SELECTION)]
    pub file: Option<PathBuf>,
}

impl Source {
    /// Formats these flags for use in another command line.
    pub fn flags(&self) -> String {
        match &self.file {
            Some(path) => format!(" --file {}", path.display()),
            None if self.preset == scenario::usual_profile() => String::new(),
            None => format!(" --preset {}", self.preset),
        }
    }

    /// Loads the scenarios of the file or the preset.
    pub fn scenarios(&self) -> Result<Scenarios, ScenarioError> {
        self.file.as_deref().map_or_else(|| Scenarios::of_profile(&self.preset), Scenarios::read)
    }
}

/// Returns the scenarios with these names, or all scenarios if there are no names. Prints the hints about those scenarios.
pub fn chosen_scenarios(file: &Scenarios, names: &[impl AsRef<str>]) -> Result<Vec<Scenario>, ScenarioError> {
    let scenarios = match names {
        [] => file.all.clone(),
        names => names.iter().map(|name| file.take(name.as_ref())).collect::<Result<_, _>>()?,
    };
    for (name, hint) in
        file.hints.iter().filter(|(name, _)| scenarios.iter().any(|scenario| scenario.name == *name))
    {
        note!("{}: scenario `{name}` {hint}", printable(&file.source));
    }
    Ok(scenarios)
}

/// Returns the line of work whose steps are not known in advance. Without a terminal, it is printed once a minute.
pub fn step_line() -> StepLine {
    Steps::unknown(Verbosity::Normal).sparse().begin("")
}

/// Returns the store that holds this machine's runs and baselines.
pub fn store() -> Store {
    Store::from_environment(&machine::describe().fingerprint)
}

/// Parses the value of a flag that takes an age.
pub fn age(flag: &str, text: &str) -> Result<Duration, Failure> {
    parse_age(text).ok_or_else(|| {
        Failure::usage(format!(
            "`{flag} {text}` is not a valid age: write a number with its unit, as in 7d, 12h, 30min or 3months"
        ))
    })
}

/// Returns the command that the user has typed, without these flags and their values.
pub fn typed_command(without: &[&str]) -> String {
    let mut is_value = false;
    let is_kept = |argument: &&String| {
        let is_dropped = std::mem::replace(&mut is_value, without.contains(&argument.as_str()));
        !(is_dropped || is_value || argument.split_once('=').is_some_and(|(flag, _)| without.contains(&flag)))
    };
    let arguments: Vec<_> =
        typed_arguments().iter().filter(is_kept).map(|argument| as_typed(argument)).collect();
    with_own_command(format!("cargo consensus-bench {}", arguments.join(" ")))
}
