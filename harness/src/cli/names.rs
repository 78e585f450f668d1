//! Finds and normalizes the arguments that name protocols, for every command.

use std::collections::BTreeSet;

use consensus_bench_command::lists::expand_all;
use consensus_bench_compare::benchmark::split_row;
use consensus_bench_compare::verdict::RowName;
use consensus_bench_run::families;
use consensus_bench_run::suite::Suite;

use super::failure::Failure;
use super::{BaselineCommand, CalibrateCommand, Subcommands};

/// Normalizes the selected names. `all` alone becomes the empty list, which selects every applicable protocol, unless a
/// protocol has that name. A family becomes its protocols. Duplicates are removed, because results, logs and baselines are keyed by name.
pub(super) fn normalize(command: &mut Subcommands, suite: &Suite) {
    if let Subcommands::Run(run) = command {
        run.scenario = run.scenario.iter().flat_map(|name| rows_of_family(name, suite)).collect();
        remove_duplicates(&mut run.scenario);
        run.select_protocols_of_rows();
    }
    if let Some(name) = single_protocol(command)
        && let [only] = &families::members(suite, name)[..]
    {
        name.clone_from(only);
    }
    let Some(protocols) = selected_protocols(command) else { return };
    *protocols = families::expand(suite, protocols);
    *protocols = expand_all(protocols, suite.all().iter().map(|one| one.name.as_str()));
}

/// Refuses a row with a setting in `--scenario`, which would otherwise select the row without that setting. Only `compare`
/// takes one.
pub(super) fn refuse_settings_in_rows(matches: &clap::ArgMatches) -> Result<(), Failure> {
    let names = matches
        .subcommand()
        .filter(|(name, _)| *name != "compare")
        .and_then(|(_, flags)| flags.try_get_raw("scenario").ok()?);
    for name in names.into_iter().flatten().map(|name| RowName::from(name.to_string_lossy())) {
        if let Some((tunable, value)) = name.setting() {
            let row = name.usual();
            return Err(Failure::usage(format!(
                "`--scenario` takes no setting: measure `{name}` with `run --scenario {row} --set {tunable}={value}`"
            )));
        }
    }
    Ok(())
}

/// Returns the rows that a name such as `cost/gossip` stands for. Any other name stands for itself.
fn rows_of_family(name: &str, suite: &Suite) -> Vec<String> {
    let (benchmark, family) = split_row(name);
    match family.map(|family| families::members(suite, family)).unwrap_or_default() {
        members if members.is_empty() => vec![name.into()],
        members => members.iter().map(|protocol| format!("{benchmark}/{protocol}")).collect(),
    }
}

/// Returns the name with which a command selects its only protocol.
fn single_protocol(command: &mut Subcommands) -> Option<&mut String> {
    match command {
        Subcommands::Coverage(coverage) => Some(&mut coverage.protocol),
        Subcommands::Model(model) => Some(&mut model.protocol),
        Subcommands::Profile(profile) => profile.make.protocol.as_mut(),
        Subcommands::Prove(prove) => Some(&mut prove.protocol),
        Subcommands::Quorums(quorums) => Some(&mut quorums.protocol),
        Subcommands::Tune(tune) => Some(&mut tune.protocol),
        _ => None,
    }
}

/// Returns the list with which a command selects protocols.
fn selected_protocols(command: &mut Subcommands) -> Option<&mut Vec<String>> {
    Some(match command {
        Subcommands::Run(run) => &mut run.protocol,
        Subcommands::Baseline(BaselineCommand::Exact { protocol }) => protocol,
        Subcommands::Recommend(recommend) => &mut recommend.protocol,
        Subcommands::Reproduce(reproduce) => &mut reproduce.protocol,
        Subcommands::Explore(explore) => &mut explore.protocol,
        Subcommands::Calibrate(calibrate) => match &mut calibrate.command {
            Some(CalibrateCommand::Accuracy(_)) => return None,
            Some(CalibrateCommand::Noise(noise)) => &mut noise.protocol,
            Some(CalibrateCommand::Validate(validate)) => &mut validate.protocol,
            None => &mut calibrate.protocol,
        },
        Subcommands::Compare(compare) => &mut compare.judging.protocol,
        Subcommands::Gate(gate) => &mut gate.judging.protocol,
        _ => return None,
    })
}

/// Returns every argument of a command that can name a protocol.
pub(super) fn protocol_arguments(command: &mut Subcommands) -> Vec<&mut String> {
    match command {
        Subcommands::List { protocols, .. } => protocols.iter_mut().collect(),
        Subcommands::Compare(compare) => {
            [&mut compare.a, &mut compare.b].into_iter().chain(&mut compare.judging.protocol).collect()
        }
        Subcommands::Conformance(conformance) => vec![&mut conformance.manifest],
        Subcommands::Coverage(_)
        | Subcommands::Model(_)
        | Subcommands::Profile(_)
        | Subcommands::Prove(_)
        | Subcommands::Quorums(_)
        | Subcommands::Tune(_) => single_protocol(command).into_iter().collect(),
        other => selected_protocols(other).into_iter().flatten().collect(),
    }
}

fn remove_duplicates(names: &mut Vec<String>) {
    let mut known = BTreeSet::new();
    names.retain(|name| known.insert(name.clone()));
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use consensus_bench_compare::verdict::Tier;

    use super::*;
    use crate::cli::Arguments;

    fn parsed(words: &str) -> Subcommands {
        let words = words.split('|').map(str::to_string);
        let mut command = Arguments::try_parse_from(words).unwrap().command;
        normalize(&mut command, &Suite::default());
        command
    }

    #[test]
    fn blanks_after_commas_are_not_part_of_a_name() {
        let Subcommands::Run(run) = parsed("c|run|--protocol|raft-rs, pbft|--scenario|a , b") else {
            panic!()
        };
        assert_eq!(run.protocol, ["raft-rs", "pbft"]);
        assert_eq!(run.scenario, ["a", "b"]);
        let Subcommands::Gate(gate) = parsed("c|gate|--tier|exact, safety") else { panic!() };
        assert_eq!(gate.tier, [Tier::Exact, Tier::Safety]);
    }

    #[test]
    fn a_row_with_a_setting_is_not_taken_for_the_row_without_it() {
        let is_refused = |words: &str| {
            let matches = <Arguments as clap::CommandFactory>::command().get_matches_from(words.split(' '));
            refuse_settings_in_rows(&matches).is_err()
        };
        assert!(
            is_refused("c run --scenario cost,idle/a/b=8")
                && !is_refused("c compare a b --scenario idle/a/b=8")
        );
        assert!(!is_refused("c run --scenario idle/a") && !is_refused("c list"));
    }

    #[test]
    fn duplicate_names_run_once() {
        let Subcommands::Run(run) = parsed("c|run|--protocol|b,a,b|--scenario|s|--scenario|s") else {
            panic!()
        };
        assert_eq!((run.protocol, run.scenario), (vec!["b".into(), "a".into()], vec!["s".into()]));
    }

    #[test]
    fn all_is_equivalent_to_an_empty_selection() {
        for command in [
            "run",
            "explore",
            "calibrate",
            "calibrate|validate",
            "gate",
            "calibrate|noise",
            "recommend",
            "baseline|exact",
        ] {
            let protocols = match parsed(&format!("c|{command}|--protocol|all")) {
                Subcommands::Run(run) => run.protocol,
                Subcommands::Explore(explore) => explore.protocol,
                Subcommands::Calibrate(calibrate) => match calibrate.command {
                    Some(CalibrateCommand::Validate(validate)) => validate.protocol,
                    Some(CalibrateCommand::Noise(noise)) => noise.protocol,
                    _ => calibrate.protocol,
                },
                Subcommands::Gate(gate) => gate.judging.protocol,
                Subcommands::Recommend(recommend) => recommend.protocol,
                Subcommands::Baseline(BaselineCommand::Exact { protocol }) => protocol,
                _ => panic!("{command}"),
            };
            assert_eq!(protocols, [] as [String; 0], "{command}");
        }
    }
}
