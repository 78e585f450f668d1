//! The flags that a program adds to every command in order to choose its protocols.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command};

/// The commands that use no protocols, with all their subcommands. They accept the flags, but do not offer them.
const WITHOUT_PROTOCOLS: [&str; 15] = [
    "baseline list",
    "baseline promote",
    "baseline rm",
    "baseline save",
    "baseline show",
    "calibrate accuracy",
    "completions",
    "explain",
    "export",
    "history",
    "import",
    "new",
    "profile diff",
    "receipt",
    "report",
];

/// Adds `Flags` to the program and to every subcommand. Global arguments would not work, because clap keeps their
/// values from only one subcommand.
pub(super) fn add<Flags: Args>(program: Command) -> Command {
    add_below(program, &[], &flags::<Flags>())
}

fn add_below(command: Command, path: &[&str], flags: &[Arg]) -> Command {
    let is_unused = uses_no_protocols(path);
    let own = flags.iter().map(|flag| flag.clone().hide(is_unused || flag.is_hide_set()));
    command.args(own).mut_subcommands(|below| {
        let name = below.get_name().to_owned();
        add_below(below, &[path, &[&name]].concat(), flags)
    })
}

/// Returns a note for each of `Flags` that was given to a command that uses no protocols.
pub(super) fn ineffective<Flags: Args>(matches: &ArgMatches) -> Vec<String> {
    let levels: Vec<_> = std::iter::successors(Some(matches), |level| Some(level.subcommand()?.1)).collect();
    let path: Vec<_> = levels.iter().filter_map(|level| level.subcommand_name()).collect();
    if !uses_no_protocols(&path) {
        return Vec::new();
    }
    let is_given = |flag: &&Arg| {
        levels
            .iter()
            .any(|level| level.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine))
    };
    let note = |name| format!("`--{name}` has no effect, because `{}` uses no protocols", path.join(" "));
    flags::<Flags>().iter().filter(is_given).filter_map(Arg::get_long).map(note).collect()
}

fn flags<Flags: Args>() -> Vec<Arg> {
    Flags::augment_args(Command::new("flags")).get_arguments().cloned().collect()
}

fn uses_no_protocols(path: &[&str]) -> bool {
    (1..=path.len()).any(|words| WITHOUT_PROTOCOLS.contains(&path[..words].join(" ").as_str()))
}
