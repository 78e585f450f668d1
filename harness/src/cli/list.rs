//! `consensus-bench list`: lists the protocols, the scenarios and the other benchmarks.

use consensus_bench_compare::benchmark::split_row;
use consensus_bench_compare::policy::with_all_paths;
use consensus_bench_data::results::{ClusterQuorums, guarantee_in_words, quorums_in_words};
use consensus_bench_data::scenario::{Scenario, Scenarios, Work};
use consensus_bench_data::text::did_you_mean;
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::{say, with_own_command};
use consensus_bench_run::families;
use consensus_bench_run::suite::{LIST_COMMAND, Registration, Suite};
use consensus_bench_run::workloads::CodePath;
use consensus_bench_table::labelled;
use protocol_core::{Operation, Order, Settings};

use super::failure::Failure;
use super::lists::expand_all;
use super::{Format, Source};
use crate::named_scenarios::scenarios_beside;

pub(super) fn list(
    suite: &Suite,
    protocols: &[String],
    source: &Source,
    format: Format,
) -> Result<u8, Failure> {
    let mut known = source.scenarios()?;
    let scenarios = known.all.clone();
    let others = scenarios_beside(&known);
    known.all.extend(others.iter().cloned());
    if let Some(plans) = named_benchmarks(suite, protocols, &known) {
        protocols
            .iter()
            .filter_map(|name| split_row(name).1)
            .try_for_each(|name| suite.get(name).map(drop))?;
        match format {
            Format::Json => say!("{}", serde_json::to_string_pretty(&benchmarks_json(suite, &plans))?),
            Format::Text => plans.iter().for_each(|scenario| print_benchmark(suite, scenario)),
        }
        return Ok(EXIT_OK);
    }
    if let Some(name) = protocols.iter().find(|name| suite.get(name).is_err() && known.take(name).is_ok())
        && protocols.iter().any(|name| suite.get(name).is_ok())
    {
        return Err(Failure::usage(format!("`{name}` is a benchmark: list either benchmarks or protocols")));
    }
    let names = expand_all(protocols, suite.all().iter().map(|one| one.name.as_str()));
    let names = families::expand(suite, &names);
    let named = suite.select(&names).map_err(|error| {
        let all = || known.all.iter().map(|scenario| scenario.name.as_str());
        let mut unknown = names.iter().filter(|name| suite.get(name).is_err());
        match unknown.find_map(|name| Some((name, did_you_mean(split_row(name).0, all())?))) {
            Some((name, question)) => Failure::usage(format!(
                "no protocol or benchmark `{name}`; {question} {LIST_COMMAND} lists all"
            )),
            None => error.into(),
        }
    })?;
    match format {
        Format::Json => say!("{}", serde_json::to_string_pretty(&list_json(&named, &scenarios, &others))?),
        Format::Text if protocols.is_empty() => {
            say!(
                "Protocols; {} shows the settings of one\n",
                with_own_command("`cargo consensus-bench list NAME`")
            );
            print_names(
                suite.all().iter().map(|one| (one.name.as_str(), one.protocol.descriptor().implementation)),
            );
            print_scenarios(&scenarios, &others);
        }
        Format::Text => {
            named.all().iter().for_each(print_protocol);
            if names.is_empty() {
                print_scenarios(&scenarios, &others);
            }
        }
    }
    Ok(EXIT_OK)
}

/// Returns the scenarios with these names, or `None` unless all names are those of benchmarks.
fn named_benchmarks(suite: &Suite, names: &[String], known: &Scenarios) -> Option<Vec<Scenario>> {
    let benchmarks: Vec<String> = names.iter().map(|name| split_row(name).0.into()).collect();
    names.first().filter(|name| suite.get(name).is_err())?;
    with_all_paths(&benchmarks, known).iter().map(|name| known.take(name).ok()).collect()
}

fn print_scenarios(scenarios: &[Scenario], others: &[Scenario]) {
    for (heading, plans) in
        [("Scenarios", scenarios), ("Other benchmarks, which run when they are named or compared", others)]
    {
        say!("\n{heading}\n");
        print_names(plans.iter().map(|one| (one.name.as_str(), one.about.as_str())));
    }
}

/// Returns the protocols that have a workload's path, or `None` for other scenarios.
fn protocols_with<'a>(suite: &'a Suite, scenario: &Scenario) -> Option<Vec<&'a str>> {
    let path = CodePath::named(&scenario.name).filter(|_| scenario.work == Work::Path)?;
    Some(suite.all().iter().filter(|one| path.is_taken_by(one)).map(|one| one.name.as_str()).collect())
}

fn print_benchmark(suite: &Suite, scenario: &Scenario) {
    say!("{}", labelled(&format!("{}: ", scenario.name), description(&scenario.about)));
    if let Some(names) = protocols_with(suite, scenario) {
        say!(
            "{}",
            labelled("  protocols: ", &if names.is_empty() { "none".into() } else { names.join(", ") })
        );
    }
}

fn benchmarks_json(suite: &Suite, scenarios: &[Scenario]) -> serde_json::Value {
    let describe = |scenario: &Scenario| serde_json::json!({ "name": scenario.name, "about": scenario.about, "protocols": protocols_with(suite, scenario) });
    scenarios.iter().map(describe).collect()
}

fn description(about: &str) -> &str {
    if about.trim().is_empty() { "no description" } else { about }
}

/// Prints names with their descriptions in two columns.
fn print_names<'a>(lines: impl Iterator<Item = (&'a str, &'a str)> + Clone) {
    let width = lines.clone().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
    lines.for_each(|(name, about)| say!("{}", labelled(&format!("  {name:width$}  "), description(about))));
}

fn print_protocol(registration: &Registration) {
    let protocol = registration.protocol.descriptor();
    let (low, high) = protocol.cluster_sizes;
    say!(
        "{}",
        labelled(&format!("{} ({}): ", registration.name, protocol.family.name()), protocol.implementation)
    );
    say!("{}", labelled("  commit: ", &guarantee_in_words(protocol.commit_means)));
    // The settings were checked when the protocol was registered.
    let settings = Settings::checked(registration.settings.clone(), &protocol).unwrap_or_default();
    let mut sizes = [3, 5].map(|replicas| protocol.size_for(replicas)).to_vec();
    sizes.dedup();
    let tolerates =
        sizes.iter().map(|&size| format!("{size} tolerate {}", (protocol.tolerates)(size, &settings)));
    let tolerates: Vec<String> = tolerates.collect();
    say!("  {low} to {high} replicas; {}", tolerates.join(", "));
    let quorums = listed_quorums(registration);
    if !quorums.is_empty() {
        say!("{}", labelled("  quorums, in replicas: ", &quorums_in_words(&quorums)));
    }
    for tunable in protocol.settings() {
        let (low, high) = tunable.range;
        let live = if tunable.live { "; changes live" } else { "" };
        let value = format!("{} ({low} to {high}{live}): {}", tunable.default, tunable.about);
        if tunable.name == Operation::READ_PERCENT.name {
            say!("{}", labelled("  --reads ", &value));
        } else {
            say!("{}", labelled("  --set ", &format!("{}={value}", tunable.name)));
        }
    }
    for constraint in protocol.constraints {
        say!("{}", labelled("  condition: ", constraint.says));
    }
}

/// Returns the quorums of clusters of 3 and 5 replicas, or of the next sizes that the protocol supports.
fn listed_quorums(registration: &Registration) -> Vec<ClusterQuorums> {
    let protocol = registration.protocol.descriptor();
    ClusterQuorums::of(&protocol, &registration.settings, [3, 5].map(|replicas| protocol.size_for(replicas)))
}

fn list_json(suite: &Suite, scenarios: &[Scenario], others: &[Scenario]) -> serde_json::Value {
    let protocols: Vec<_> = suite
        .all()
        .iter()
        .map(|registration| {
            let protocol = registration.protocol.descriptor();
            let tunables: Vec<_> = protocol
                .settings()
                .map(|tunable| {
                    serde_json::json!({
                        "name": tunable.name, "about": tunable.about, "low": tunable.range.0,
                        "high": tunable.range.1, "default": tunable.default, "live": tunable.live,
                        "unit": tunable.unit(), "scale": tunable.scale.name(), "trades": tunable.trades,
                    })
                })
                .collect();
            serde_json::json!({
                "name": registration.name, "family": protocol.family.name(),
                "implementation": protocol.implementation, "commit_means": protocol.commit_means,
                "settings": registration.settings,
                "closed_loop": protocol.order != Order::Set,
                "quorums": listed_quorums(registration),
                "smallest": protocol.cluster_sizes.0, "largest": protocol.cluster_sizes.1,
                "tunables": tunables,
                "constraints": protocol.constraints.iter().map(|one| one.says).collect::<Vec<_>>(),
            })
        })
        .collect();
    let others: Vec<&str> = others.iter().map(|scenario| scenario.name.as_str()).collect();
    serde_json::json!({ "protocols": protocols, "scenarios": scenarios, "other_benchmarks": others })
}
