//! `consensus-bench list`: lists the protocols and scenarios.

use consensus_bench_data::plan::Plan;
use consensus_bench_data::results::{ClusterQuorums, guarantee_in_words, quorums_in_words};
use consensus_bench_process::exit::EXIT_OK;
use consensus_bench_process::output::{say, with_own_command};
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_table::labelled;
use protocol_core::{Operation, Order, Settings};

use super::failure::Failure;
use super::lists::empty_if_all;
use super::{Format, Source};

pub(super) fn list(
    suite: &Suite,
    protocols: &[String],
    source: &Source,
    format: Format,
) -> Result<u8, Failure> {
    let scenarios = source.plans()?.all;
    let names = empty_if_all(protocols, |name| suite.get(name).is_ok());
    let named = suite.select(names)?;
    match format {
        Format::Json => say!("{}", serde_json::to_string_pretty(&list_json(&named, &scenarios))?),
        Format::Text if protocols.is_empty() => {
            say!(
                "Protocols; {} shows the settings of one\n",
                with_own_command("`cargo consensus-bench list NAME`")
            );
            print_names(
                suite.all().iter().map(|one| (one.name.as_str(), one.protocol.descriptor().implementation)),
            );
            print_scenarios(&scenarios);
        }
        Format::Text => {
            named.all().iter().for_each(print_protocol);
            if names.is_empty() {
                print_scenarios(&scenarios);
            }
        }
    }
    Ok(EXIT_OK)
}

fn print_scenarios(plans: &[Plan]) {
    say!("\nScenarios\n");
    print_names(plans.iter().map(|one| (one.name.as_str(), one.about.as_str())));
}

/// Prints names with their descriptions in two columns.
fn print_names<'a>(lines: impl Iterator<Item = (&'a str, &'a str)> + Clone) {
    let width = lines.clone().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
    lines.for_each(|(name, about)| say!("{}", labelled(&format!("  {name:width$}  "), about)));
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

fn list_json(suite: &Suite, plans: &[Plan]) -> serde_json::Value {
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
    serde_json::json!({ "protocols": protocols, "scenarios": plans })
}
