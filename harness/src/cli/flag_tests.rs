//! Tests that every idea has one spelling.

use std::collections::BTreeSet;

use clap::{Arg, Command, ValueEnum};
use clap_complete::Shell;
use consensus_bench_schedules::ScheduleParameters;

use super::tests::{program, visible};
use super::*;

#[derive(clap::Args)]
struct SuiteFlags {
    /// A flag of the suite
    #[arg(long)]
    own: Option<String>,
}

fn words(line: &str) -> Vec<std::ffi::OsString> {
    ["consensus-bench"].into_iter().chain(line.split_whitespace()).map(Into::into).collect()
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
            assert!(flag.get_all_aliases().is_none(), "{path} --{name}");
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
fn completions_offer_nothing_that_is_hidden() {
    for shell in Shell::value_variants() {
        let script = completions::script(*shell, program(true), "c");
        assert!(script.contains("block-duration"), "{shell}");
        assert!(!script.contains("plant"), "{shell}");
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
