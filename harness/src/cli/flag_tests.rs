//! Tests that every idea has one visible spelling, and that former spellings keep their meaning.

use std::collections::BTreeSet;

use clap::{Arg, Command, ValueEnum};
use clap_complete::Shell;
use consensus_bench_explore::ScheduleParameters;

use super::former::{FORMER_FLAGS, Respelled, respell};
use super::tests::{program, visible};
use super::*;

/// A command, the arguments that it requires, a former spelling, and the current spelling of the same value.
const EQUIVALENTS: &[(&str, &str, &str, &str)] = &[
    ("list", "", "--profile full", "--preset=full"),
    ("run", "", "--profile=full", "--preset=full"),
    ("run", "", "--save x", "--save-baseline=x"),
    ("run", "", "--delay-ms 0.1", "--delay=100us"),
    ("explore", "", "--liars 1", "--byzantine=1"),
    ("explore", "", "--horizon-ms 80000", "--horizon=1m20s"),
    ("compare", "a b", "--all", "--verbose"),
    ("compare", "a b", "--details", "--verbose"),
    ("gate", "", "--details", "--verbose"),
    ("pair", "a b", "--details", "--verbose"),
    ("prove", "--protocol p", "--schedules 7", "--seeds=7"),
    ("history export", "", "--to csv", "--format=csv"),
    ("profile", "s p", "--profile full", "--preset=full"),
    ("profile", "s p", "--time 1500ms", "--duration=1500ms"),
    ("check", "", "--seconds 90", "--duration=1m30s"),
    ("record", "p --server s --output o", "--for 10min", "--duration=10min"),
    ("tune", SEARCH, "--profile full", "--preset=full"),
    ("tune", SEARCH, "--delay-ms=20", "--delay=20ms"),
    ("tune", SEARCH, "--apply x", "--output=x"),
    ("tune", SEARCH, "--rate-per-s 500", "--rate=500"),
    ("tune", SEARCH, "--trials 16", "--blocks=16"),
    ("tune", SEARCH, "--block-ms 100", "--block-duration=100ms"),
    ("tune", SEARCH, "--cycles 3", ""),
    ("tune", SEARCH, "--size=3", ""),
    ("tune", "p --scenario s --target p99<1s", "--live", "--adapt"),
    ("tune", "p --scenario s --target p99<1s --adapt", "--interval-ms 200", "--interval-duration=200ms"),
    ("quorums", "p --topology t", "--read-share 0.07", "--reads=7"),
    ("calibrate noise", "", "--effects 0,0.05,1e-1", "--slowdown=0,5,10"),
    ("calibrate noise", "", "--blocks x", "--data=x"),
    ("calibrate-gate", "", "--effects 10", "--slowdown=1000"),
    ("calibrate-gate", "", "--blocks x", "--data=x"),
    ("calibrate validate", "", "--block-s 0.05", "--block-duration=50ms"),
    ("validate", "", "--block-s 2", "--block-duration=2s"),
];
const SEARCH: &str = "p --scenario s --goal min-p99";

#[derive(clap::Args)]
struct SuiteFlags {
    /// A flag of the suite
    #[arg(long)]
    own: Option<String>,
}

fn words(line: &str) -> Vec<std::ffi::OsString> {
    ["consensus-bench"].into_iter().chain(line.split_whitespace()).map(Into::into).collect()
}

fn respelled(line: &str) -> Result<Respelled, Failure> {
    respell(&suite_flags::add::<SuiteFlags>(program(true)), words(line))
}

/// Returns a command and all visible commands below it, each as it is typed.
fn commands(path: &str, command: &Command) -> Vec<(String, Command)> {
    let below = visible(command).flat_map(|one| commands(format!("{path} {}", one.get_name()).trim(), one));
    [(path.to_owned(), command.clone())].into_iter().chain(below).collect()
}

fn visible_flags(command: &Command) -> impl Iterator<Item = (&str, &Arg)> {
    command
        .get_arguments()
        .filter(|flag| !flag.is_hide_set())
        .filter_map(|flag| Some((flag.get_long()?, flag)))
}

/// Before you accept a new name in this snapshot, look for a flag that already has the same idea.
#[test]
fn visible_flags_and_their_commands() {
    let mut users = std::collections::BTreeMap::<String, Vec<String>>::new();
    for (path, command) in commands("", &program(true)) {
        visible_flags(&command)
            .for_each(|(name, _)| users.entry(name.into()).or_default().push(path.clone()));
    }
    let lines: Vec<_> = users.iter().map(|(name, paths)| format!("--{name}: {}", paths.join(", "))).collect();
    insta::assert_snapshot!(lines.join("\n"));
}

#[test]
fn flags_have_no_aliases_and_no_units_in_their_names() {
    for (path, command) in commands("", &program(true)) {
        for (name, flag) in visible_flags(&command) {
            assert!(flag.get_all_aliases().is_none(), "{path} --{name}: list it in FORMER_FLAGS");
            let last = name.rsplit('-').next().unwrap();
            assert!(
                !["ns", "us", "ms", "s", "seconds", "percent", "share"].contains(&last),
                "{path} --{name}"
            );
        }
    }
}

#[test]
fn flags_for_the_same_kind_of_value_share_its_syntax() {
    let mut kinds = BTreeSet::new();
    for (path, command) in commands("", &program(true)) {
        for (name, flag) in visible_flags(&command) {
            let kind = flag.get_value_names().map_or("", |names| names[0].as_str());
            let (valid, invalid) = match kind {
                "TIME" => (["1m", "1.5s"], "30"),
                "PERCENT" => (["50", "2.5%"], "-1"),
                "PER_S" => (["500", "500/s"], "fast"),
                _ => continue,
            };
            let alone =
                Command::new("c").arg(Arg::new("x").long("x").value_parser(flag.get_value_parser().clone()));
            let accepts = |value| alone.clone().try_get_matches_from(["c", &format!("--x={value}")]).is_ok();
            assert!(valid.into_iter().all(accepts) && !accepts(invalid), "{path} --{name}");
            kinds.insert(kind.to_owned());
        }
    }
    assert_eq!(kinds.len(), 3);
}

#[test]
fn former_spellings_mean_the_same_as_current_ones() {
    for (command, required, former, current) in EQUIVALENTS {
        let line = respelled(&format!("{command} {former} {required}")).unwrap();
        assert_eq!(line.words, words(&format!("{command} {current} {required}")));
        assert_eq!(line.notes.len(), usize::from(current.is_empty()), "{command} {former}");
        program(true).try_get_matches_from(line.words).unwrap_or_else(|error| panic!("{former}: {error}"));
    }
    let name = |former: &'static str| former[2..].split([' ', '=']).next().unwrap();
    let tested: BTreeSet<_> =
        EQUIVALENTS.iter().map(|(command, _, former, _)| (*command, name(former))).collect();
    let listed =
        FORMER_FLAGS.iter().flat_map(|flag| flag.commands.iter().map(|command| (*command, flag.name)));
    assert_eq!(tested, listed.collect());
}

#[test]
fn only_flags_of_the_named_command_are_respelled() {
    for line in [
        "run --live 9000 --cycles 2 --size 3 --double --verbose",
        "calibrate validate --blocks 3",
        "calibrate --protocol noise --blocks 3",
        "--own tune run --live 9000",
        "compare -- --all b",
    ] {
        assert_eq!(respelled(line).unwrap().words, words(line));
    }
    assert_eq!(
        respelled("--own x run --save --pin").unwrap().words,
        words("--own x run --save-baseline --pin")
    );
}

#[test]
fn two_spellings_of_one_flag_are_refused_in_one_line() {
    for (line, expected) in [
        ("run --delay-ms 1 --delay=2ms", "`--delay-ms` and `--delay` are the same flag: give only `--delay`"),
        ("gate -v --details", "`--verbose` and `--details` are the same flag: give only `--verbose`"),
        ("compare a b --all --details", "`--all` and `--details` are the same flag: give only `--verbose`"),
    ] {
        let failure = respelled(line).unwrap_err();
        assert_eq!((failure.code, failure.message.as_str()), (EXIT_USAGE, expected));
    }
}

#[test]
fn no_help_mentions_a_former_spelling() {
    for (path, mut command) in commands("", &program(true)) {
        let help = command.render_long_help().to_string();
        let mentioned: BTreeSet<_> = help.split(|c: char| !c.is_alphanumeric() && c != '-').collect();
        for former in FORMER_FLAGS.iter().filter(|former| former.commands.contains(&path.as_str())) {
            assert!(!mentioned.contains(format!("--{}", former.name).as_str()), "{path} --{}", former.name);
        }
    }
}

#[test]
fn completions_offer_nothing_that_is_hidden() {
    for shell in Shell::value_variants() {
        let script = completions::script(*shell, program(true), "c");
        assert!(script.contains("block-duration"), "{shell}");
        for hidden in ["delay-ms", "plant", "--head", "calibrate-gate", "burn"] {
            assert!(!script.contains(hidden), "{shell}: {hidden}");
        }
    }
}

#[test]
fn flags_of_a_suite_are_offered_only_by_commands_that_use_protocols() {
    let program = suite_flags::add::<SuiteFlags>(program(true));
    let offers = |command: &Command| visible_flags(command).any(|(name, _)| name == "own");
    let offering: Vec<_> =
        commands("", &program).into_iter().filter(|(_, one)| offers(one)).map(|(path, _)| path).collect();
    for (path, is_offered) in
        [("run", true), ("baseline exact", true), ("baseline rm", false), ("history list", false)]
    {
        assert_eq!(offering.contains(&path.to_owned()), is_offered, "{path}");
    }
    let notes = |line| suite_flags::ineffective::<SuiteFlags>(&program.clone().get_matches_from(words(line)));
    assert_eq!(
        notes("--own x history list"),
        ["`--own` has no effect, because `history list` uses no protocols"]
    );
    assert!(notes("history list").is_empty() && notes("run --own x").is_empty());
}

#[test]
fn the_default_horizon_is_that_of_the_gates_schedules() {
    let matches = program(true).get_matches_from(words("explore"));
    let horizon = matches.subcommand().unwrap().1.get_one::<std::time::Duration>("horizon").unwrap();
    assert_eq!(horizon.as_millis(), ScheduleParameters::default().horizon_ms.into());
}
