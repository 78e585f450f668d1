//! Measures libraries and servers under the same loads, and writes the page in `docs/evidence/comparison/`.
//!
//! Every number comes from a command that anyone can call, and the page names it.

mod calibrated;
mod cargo;
mod conclusions;
mod content;
mod document;
mod measured;
mod on_disk;
mod parts;
mod publish;
mod simulated;
mod tables;
mod versions;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Parser;
use clap::builder::PossibleValuesParser;

use parts::{PARTS, RECEIPTS};

/// The folder for the measurements.
const DATA: &str = "target/comparison";

/// Measures all protocols and servers under the same loads, and writes the page that compares them.
#[derive(Parser)]
struct Arguments {
    /// The parts to measure again; by default all, which takes over an hour.
    /// A section of the page is updated only if all its parts have been measured
    #[arg(value_parser = PossibleValuesParser::new(PARTS.iter().map(|part| part.name)))]
    parts: Vec<String>,
    /// Only writes the page, from what was measured before
    #[arg(long, conflicts_with_all = ["parts", "program"])]
    page: bool,
    /// A server's executable; by default the one from `ci/install newest`, or else the installed one
    #[arg(long, value_name = "NAME=FILE")]
    program: Vec<String>,
    /// The HTML page to write; its Markdown version and the receipts are written beside it
    #[arg(long, value_name = "FILE", default_value = "docs/evidence/comparison/index.html")]
    output: PathBuf,
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<()> {
    let data = Path::new(DATA);
    std::fs::create_dir_all(data.join(RECEIPTS)).context(DATA)?;
    for part in PARTS.iter().filter(|part| is_wanted(part.name, arguments)) {
        part.measure(data, &arguments.program)?;
    }
    publish::publish(data, &arguments.output)?;
    println!("{}", arguments.output.display());
    Ok(())
}

fn is_wanted(part: &str, arguments: &Arguments) -> bool {
    !arguments.page && (arguments.parts.is_empty() || arguments.parts.iter().any(|name| name == part))
}
