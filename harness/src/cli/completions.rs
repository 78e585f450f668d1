//! `consensus-bench completions`: prints a shell script that completes commands and flags.

use std::path::PathBuf;

use clap::builder::Resettable;
use clap::{Arg, Args, Command};
use clap_complete::Shell;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::say;

use super::failure::Failure;

#[derive(Args)]
pub(super) struct Completions {
    /// Shell to write the script for
    #[arg(value_enum)]
    shell: Shell,
}

impl Completions {
    pub(super) fn run(&self, definition: Command) -> Result<u8, Failure> {
        // Shells complete by the name of the program, and every suite has its own.
        let called = std::env::args_os().next().map(PathBuf::from).unwrap_or_default();
        let name = called.file_stem().and_then(|name| name.to_str()).unwrap_or("consensus-bench");
        say!("{}", script(self.shell, definition, name).trim_end());
        Ok(EXIT_OK)
    }
}

/// Returns the completion script. It is generated in memory, because the generators panic if standard output is closed.
pub(super) fn script(shell: Shell, definition: Command, program: &str) -> String {
    let mut definition = without_hidden(&definition).version(env!("CARGO_PKG_VERSION"));
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut definition, program, &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

/// Returns a copy of a command without its hidden flags, which the generators would offer too.
fn without_hidden(command: &Command) -> Command {
    let copy = |flag: &Arg| {
        let conflicts = command.get_arg_conflicts_with(flag).into_iter().filter(|other| !other.is_hide_set());
        flag.clone().conflicts_with(Resettable::Reset).conflicts_with_all(conflicts.map(Arg::get_id))
    };
    // Clap takes only static names. The program ends after it has printed the script.
    Command::new(&*command.get_name().to_owned().leak())
        .about(command.get_about().cloned().unwrap_or_default())
        .args(command.get_arguments().filter(|flag| !flag.is_hide_set()).map(copy))
        .subcommands(command.get_subcommands().map(without_hidden))
}
