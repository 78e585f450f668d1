//! Tests of the command line's definition: its help, its commands and their operands.

use clap::{Command, ValueEnum};
use clap_complete::Shell;
use consensus_bench_store::Store;

use super::compare::OperandKind;
use super::*;

/// Returns the command's definition, independent of the terminal and of how the test was started.
pub(super) fn program(has_servers: bool) -> Command {
    help::with_groups(Arguments::command(), has_servers).term_width(100)
}

fn parsed(words: &str) -> Subcommands {
    let arguments = Arguments::try_parse_from(std::iter::once("consensus-bench").chain(words.split(' ')));
    let mut command = arguments.unwrap_or_else(|error| panic!("{words}: {error}")).command;
    names::normalize(&mut command, &Suite::default());
    command
}

pub(super) fn visible(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|one| one.get_name() != "help")
}

#[test]
fn every_visible_command_is_in_exactly_one_group() {
    let program = program(true);
    program.clone().debug_assert();
    let mut commands: Vec<&str> = visible(&program).map(Command::get_name).collect();
    let mut grouped: Vec<&str> = help::GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
    commands.sort_unstable();
    grouped.sort_unstable();
    assert_eq!(grouped, commands);
}

#[test]
fn the_help_fits_a_screen_and_lists_servers_only_where_there_are_some() {
    let [plain, servers] = [false, true].map(|has_servers| program(has_servers).render_help().to_string());
    assert!(plain.lines().count() <= 44, "{plain}");
    assert!(servers.lines().all(|line| line.chars().count() <= 80), "{servers}");
    assert!(!plain.contains("Servers:") && servers.contains("Servers:\n  check "), "{servers}");
    assert!(program(false).try_get_matches_from(["consensus-bench", "check"]).is_ok());
}

#[test]
fn the_help_lists_the_flags_of_a_program() {
    #[derive(clap::Args)]
    struct Own {
        /// A flag of the suite
        #[arg(long, help_heading = "Of the suite")]
        _own_flag: bool,
    }
    let help = suite_flags::add::<Own>(program(false)).render_help().to_string();
    assert!(help.contains("own-flag") && help.contains("Measure:"), "{help}");
}

#[test]
fn long_lists_of_flags_have_headings() {
    let program = program(false);
    for name in ["run", "tune", "explore", "gate", "profile", "compare"] {
        for flag in program.find_subcommand(name).unwrap().get_arguments() {
            assert!(flag.is_positional() || flag.get_help_heading().is_some(), "{name}: {}", flag.get_id());
        }
    }
}

#[test]
fn calibrate_has_subcommands_with_their_own_protocols() {
    let below = |words: &str| match parsed(words) {
        Subcommands::Calibrate(calibrate) => calibrate.command,
        _ => panic!("{words}"),
    };
    assert!(below("calibrate --protocol a").is_none());
    let noise = below("calibrate noise --rounds 9 --protocol a,a");
    assert!(matches!(noise, Some(CalibrateCommand::Noise(noise)) if noise.protocol == ["a"]));
    let validate = below("calibrate validate --brief --protocol all");
    assert!(matches!(validate, Some(CalibrateCommand::Validate(validate)) if validate.protocol.is_empty()));
}

/// Returns the kind that `compare` assigns to these arguments. `raft`, `pbft` and `latest` are protocols, and `PROGRAM`
/// is a program.
fn compared(words: &str) -> Result<OperandKind, Failure> {
    let home = tempfile::tempdir().unwrap();
    let store = Store { home: home.path().into(), committed: None, fingerprint: "test".into() };
    let Subcommands::Compare(compare) = parsed(&format!("compare {}", words.replace("PROGRAM", "/bin/sh")))
    else {
        panic!("{words}")
    };
    compare.kind(&store, |name| ["raft", "pbft", "latest"].contains(&name))
}

#[cfg(unix)]
#[test]
fn compare_tells_the_kind_of_its_operands() {
    for (words, kind) in [
        ("old new --verbose --budget 0s --format json", OperandKind::Run),
        ("exact latest --fail-on-regression", OperandKind::Run),
        ("old new --policy p.toml --format markdown --strict --scenario loss", OperandKind::Run),
        ("raft pbft --fail-on-regression --budget 1m --scenario loss", OperandKind::Protocol),
        ("latest latest", OperandKind::Run),
        ("PROGRAM PROGRAM --protocol raft --strict --format junit", OperandKind::Program),
        ("raft pbft --verbose --write markdown=x.md", OperandKind::Protocol),
    ] {
        assert_eq!(compared(words).unwrap(), kind, "{words}");
    }
}

#[cfg(unix)]
#[test]
fn compare_rejects_mismatched_arguments_with_one_line_errors() {
    for (words, code, expected) in [
        ("old new --network tcp", 2, "`--network` does not apply to runs and baselines"),
        ("exact new --strict", 2, "`--strict` does not apply to the committed counts"),
        ("raft pbft --protocol raft", 2, "`--protocol` does not apply to protocols"),
        ("raft PROGRAM", 2, "`/bin/sh` is an executable program, but `raft` is not"),
        ("raft latest", 5, "`raft` is a protocol, but `latest` is not"),
    ] {
        let Failure { message, code: found } = compared(words).unwrap_err();
        assert!(
            found == code && message.starts_with(expected) && !message.contains('\n'),
            "{words}: {message}"
        );
    }
}

#[test]
fn every_shell_gets_completions_under_the_name_of_the_program() {
    for shell in Shell::value_variants() {
        let script = completions::script(*shell, program(false), "my-suite");
        assert!(script.contains("my-suite") && script.contains("save-baseline"), "{shell}");
    }
}

/// Lists the commands and flags without help in `command` and its subcommands. `path` is the command as it is typed.
fn without_help(command: &Command, path: &str) -> Vec<String> {
    let flags = command.get_arguments().filter(|flag| !flag.is_hide_set() && flag.get_help().is_none());
    let own = command.get_about().is_none().then(|| path.to_owned());
    let below = visible(command).flat_map(|one| without_help(one, &format!("{path} {}", one.get_name())));
    own.into_iter().chain(flags.map(|flag| format!("{path}: {}", flag.get_id()))).chain(below).collect()
}

/// The help is the only reference for the command line.
#[test]
fn every_command_and_every_flag_has_help() {
    assert_eq!(without_help(&program(true), "consensus-bench"), [""; 0]);
}

#[test]
fn the_help_of_every_command_has_an_example() {
    for command in visible(&program(true)) {
        let help = command.clone().render_long_help().to_string();
        assert!(help.contains("\nExample"), "{help}");
    }
}
