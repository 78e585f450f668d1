//! `consensus-bench baseline`: manages results that are saved under a name.

mod counts;

use std::collections::BTreeSet;

use clap::Subcommand;
use clap::builder::StringValueParser;
use consensus_bench_data::results::{Outcome, ScenarioResult, verdict_of};
use consensus_bench_gate::instructions::{InstructionsError, measure, measure_suite};
use consensus_bench_gate::source::workspace;
use consensus_bench_gate::{GateError, head_target};
use consensus_bench_load::quantity::counted;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::{note, say};
use consensus_bench_run::suite::Suite;
use consensus_bench_store::{SaveError, Store};
use consensus_bench_table::full_tables;

use super::failure::Failure;
use super::lists::Trimmed;
use super::{step_line, store};
use crate::session::print_saved;

#[derive(Subcommand)]
pub(super) enum BaselineCommand {
    /// Lists local and committed baselines, with the disk space of their programs
    #[command(after_help = "Example: cargo consensus-bench baseline list\n\n\
                            A local baseline keeps the program that measured it, so that `compare` can run it again. \
                            Baselines of one build share a program. It stays until its last baseline is replaced or \
                            removed. With CONSENSUS_BENCH_KEEP_PROGRAMS_FOR, as in 30d, it goes that long after its last use.")]
    List,
    /// Saves a finished run as a baseline
    #[command(after_help = "Example: cargo consensus-bench baseline save before latest")]
    Save {
        /// Name to save under
        name: String,
        /// A run id, `latest` (after `cargo bench`, its last target), or a path
        #[arg(default_value = "latest")]
        run: String,
    },
    /// Prints the tables of a baseline
    #[command(after_help = "Example: cargo consensus-bench baseline show before")]
    Show {
        /// Name of the baseline
        name: String,
    },
    /// Copies a local baseline to the folder `baselines/`, which is committed
    #[command(after_help = "Example: cargo consensus-bench baseline promote before")]
    Promote {
        /// Name of the baseline
        name: String,
    },
    /// Writes the exact virtual-time counts to `baselines/exact.json`; commit that file for `gate --tier exact`
    #[command(after_help = "Example: cargo consensus-bench baseline exact --protocol raft-rs")]
    Exact {
        /// Protocols to count, by name; other rows are kept. By default all, in which case rows of removed
        /// protocols are deleted
        #[arg(long, value_delimiter = ',', value_parser = Trimmed(StringValueParser::new()))]
        protocol: Vec<String>,
    },
    /// Counts instructions and allocations of this workspace and writes them to `baselines/` for this machine; you
    /// then commit them
    #[command(after_help = "Example: cargo consensus-bench baseline instructions")]
    Instructions,
    /// Removes a local baseline, and its program unless another baseline uses it
    #[command(after_help = "Example: cargo consensus-bench baseline rm before")]
    Rm {
        /// Name of the baseline
        name: String,
    },
}

pub(super) fn baseline(suite: &Suite, command: BaselineCommand) -> Result<u8, Failure> {
    let store = store();
    match command {
        BaselineCommand::List => {
            let entries = store.list_baselines()?;
            if entries.is_empty() {
                say!("no baselines; `cargo bench -- --save-baseline NAME` makes one");
            }
            for entry in entries {
                let programs = match store.size_of_programs(&entry) {
                    0 => "without its program".into(),
                    bytes => format!("program {:.0} MB", bytes as f64 / 1e6),
                };
                let place = entry.place.name();
                let path = entry.path.display();
                say!("{} ({place}, {}, {programs}): {path}", entry.name, counted(entry.rows, "row"));
            }
        }
        BaselineCommand::Save { name, run } => save(&store, &name, &run)?,
        BaselineCommand::Show { name } => {
            let rows: Vec<_> =
                store.load_baseline(&name)?.runs.into_iter().flat_map(|run| run.results).collect();
            say!("{}", full_tables(&rows));
        }
        BaselineCommand::Promote { name } => {
            store.promote(&name)?.iter().for_each(|path| say!("{}", path.display()));
        }
        BaselineCommand::Exact { protocol } => return counts::write_counts(suite, &store, &protocol),
        BaselineCommand::Instructions => {
            let line = step_line();
            line.set_message("instructions");
            let counted = match measure(&workspace(&store), &head_target(&store)) {
                Err(InstructionsError::NoBenches { .. }) => {
                    measure_suite(suite, |what| line.set_message(format!("instructions: {what}")))
                }
                counted => counted,
            };
            let counted = counted.map_err(GateError::from)?;
            drop(line);
            say!("{}", store.write_instructions_baseline(&counted)?.display());
        }
        BaselineCommand::Rm { name } => store.remove(&name)?,
    }
    Ok(EXIT_OK)
}

/// Saves stored results as a baseline, each with its program if that still exists.
fn save(store: &Store, name: &str, reference: &str) -> Result<(), Failure> {
    let runs = store.load(reference)?.runs;
    let mut missing = BTreeSet::new();
    let has_failed =
        |row: &ScenarioResult| row.outcome != Outcome::Completed && !verdict_of(row).is_documented_loss();
    if store.baseline_folder(name).is_some()
        && runs.iter().any(|run| !run.complete || run.results.iter().any(has_failed))
    {
        return Err(Failure::usage(format!(
            "`{reference}` was stopped or has failed, so it does not replace the baseline `{name}`; choose another name"
        )));
    }
    let with_programs: Vec<_> = runs
        .iter()
        .map(|run| {
            let is_timed =
                run.results.iter().any(|row| !row.scenario.work.is_virtual() || row.is_own_virtual_work());
            let program = run.results.first().map(|row| store.program_of(reference, run, row));
            (
                run,
                program.and_then(|found| {
                    found.map_err(|error| is_timed && missing.insert(error.to_string())).ok()
                }),
            )
        })
        .collect();
    match store.save_with_programs(name, &with_programs, &[].into()) {
        Ok(saved) => print_saved(store, name, &saved),
        Err(SaveError::Store(error)) => return Err(error.into()),
        Err(error) => return Err(Failure::tool(error.to_string())),
    }
    missing
        .iter()
        .for_each(|why| note!("baseline `{name}`: the numbers are saved, but not the program: {why}"));
    Ok(())
}
