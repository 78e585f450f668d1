//! Describes the cluster and the settings under which the rows of an answer ran.

use consensus_bench_data::analysis::describe_work_beside;
use consensus_bench_data::metric;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::{Arrivals, Clock, Scenario, StorageConfig, TransportKind, Work};
use protocol_core::{Family, Operation};

use crate::notes::group_by_text;
use crate::quantity::{self, counted};

/// Returns a sentence with the conditions that all rows share, followed by their settings and any difference in their
/// work. The rows' names have what differs between rows of one protocol.
pub fn describe_conditions(rows: &[&ScenarioResult]) -> String {
    let common = |of: &dyn Fn(&ScenarioResult) -> Option<String>| {
        let first = of(rows.first()?)?;
        rows.iter().all(|row| of(row).as_ref() == Some(&first)).then_some(first)
    };
    let is_workload = rows.iter().any(|row| row.scenario.work == Work::Path);
    let parts = [
        describe_sizes(rows),
        common(&|row| Some(format!("{}-byte commands", row.scenario.payload_bytes))),
        common(&|row| {
            Some(
                describe_network(row).to_string()
                    + &describe_links(&row.scenario)
                        .map(|links| format!(" (links: {links})"))
                        .unwrap_or_default(),
            )
        }),
        describe_logs(rows),
    ];
    let cluster = parts.into_iter().flatten().filter(|_| !is_workload).collect::<Vec<_>>().join(", ");
    let sentences = [
        ("With", cluster),
        ("Settings of", describe_settings(rows)),
        ("The work differs:", describe_work(rows)),
    ];
    let sentences = sentences.into_iter().filter(|(_, text)| !text.is_empty());
    sentences.map(|(start, text)| format!("{start} {text}.")).collect::<Vec<_>>().join(" ")
}

/// Describes the work in which protocols with the same guarantee differ, as in `pbft-signed with signed commands`.
fn describe_work(rows: &[&ScenarioResult]) -> String {
    let own_work = |row: &ScenarioResult| {
        let peers =
            rows.iter().filter(|other| other.promise == row.promise && other.protocol != row.protocol);
        // Differences that a sweep makes are in the rows' names.
        let differences: Option<Vec<_>> = peers.map(|other| describe_work_beside(row, other)).collect();
        differences?.into_iter().next()
    };
    let works = group_by_text(rows, own_work).into_iter();
    works.map(|(work, names)| format!("{names} with {work}")).collect::<Vec<_>>().join("; ")
}

/// Describes the cluster sizes, as in `3 replicas (pbft: 4)`. Returns `None` where the sizes are lines of a table.
fn describe_sizes(rows: &[&ScenarioResult]) -> Option<String> {
    let first = rows.first()?;
    if matches!(first.scenario.work, Work::Scalability(_) | Work::Exact(_)) {
        return None;
    }
    let size = |row: &ScenarioResult| {
        (row.scenario.replicas != first.scenario.replicas).then(|| row.scenario.replicas.to_string())
    };
    let others: Vec<_> =
        group_by_text(rows, size).into_iter().map(|(size, names)| format!("{names}: {size}")).collect();
    let usual = counted(first.scenario.replicas, "replica");
    Some(if others.is_empty() { usual } else { format!("{usual} ({})", others.join("; ")) })
}

/// Describes where the logs were, as in `logs on disk (plumtree: no log)`. Returns `None` if the rows' names do.
fn describe_logs(rows: &[&ScenarioResult]) -> Option<String> {
    let storage = rows.first()?.scenario.storage;
    if rows.iter().any(|row| row.scenario.storage != storage) {
        return None;
    }
    let usual = if storage == StorageConfig::Wal { "logs on disk" } else { "logs in memory" };
    Some(match group_by_text(rows, |row| keeps_no_log(row).then(String::new)).pop() {
        None => usual.into(),
        Some(_) if rows.iter().all(|row| keeps_no_log(row)) => "no log".into(),
        Some((_, names)) => format!("{usual} ({names}: no log)"),
    })
}

/// Returns whether a row's replicas keep no log. Where they were offered a disk, their counted fsyncs and writes show that.
pub(super) fn keeps_no_log(row: &ScenarioResult) -> bool {
    let mut writes = row
        .metrics
        .iter()
        .filter(|one| one.key.is(metric::SYNCS_PER_COMMIT) || one.key.is(metric::LOG_BYTES_PER_COMMIT))
        .peekable();
    if row.scenario.storage == StorageConfig::Wal
        && writes.peek().is_some()
        && row.read_percent() != Some(100.0)
    {
        writes.all(|one| one.value == 0.0)
    } else {
        row.family == Family::Gossip.name()
    }
}

/// Describes how a row's requests arrived. Returns `None` if its tables say that.
pub(super) fn describe_load(row: &ScenarioResult) -> Option<String> {
    let scenario = &row.scenario;
    let arrivals =
        if scenario.arrivals == Arrivals::Poisson { "Poisson arrivals" } else { "constant arrivals" };
    match &scenario.work {
        Work::Events { load, .. } => Some(match &load.clock {
            Clock::Real => arrivals.into(),
            Clock::Virtual { topology, clients } => {
                format!("{} at even intervals, on {topology}", counted(*clients, "client"))
            }
        }),
        Work::Path => Some(format!("one run under seed {}", scenario.seed)),
        Work::Groups { .. } => Some(arrivals.into()),
        work if work.needs_phases() => {
            Some(scenario.measured_phases().fold(arrivals.into(), |text, phase| {
                let from = if phase.ramp.is_some() { "from" } else { "at" };
                let rate = quantity::in_unit(phase.rate_per_s, "1/s");
                format!("{text}, {} {} s {from} {rate}", phase.kind.name(), phase.duration_s)
            }))
        }
        _ => None,
    }
}

/// Describes the links' delay, jitter, loss, duplication and bandwidth. Returns `None` for ideal links.
fn describe_links(scenario: &Scenario) -> Option<String> {
    let network = &scenario.network;
    let mut traits = Vec::new();
    if network.delay_ms > 0.0 {
        traits.push(format!("{} ms delay", network.delay_ms));
    }
    if network.jitter_ms > 0.0 {
        traits.push(format!("{} ms jitter", network.jitter_ms));
    }
    if network.loss > 0.0 {
        traits.push(format!("{} lost", quantity::share(network.loss)));
    }
    if network.duplication > 0.0 {
        traits.push(format!("{} doubled", quantity::share(network.duplication)));
    }
    if let Some(rate) = network.bandwidth_bytes_per_s {
        traits.push(quantity::in_unit(rate, "bytes/s"));
    }
    (!traits.is_empty()).then(|| traits.join(", "))
}

fn describe_network(row: &ScenarioResult) -> &'static str {
    if row.scenario.work.is_virtual() {
        "simulated time"
    } else if row.scenario.network.kind == TransportKind::Tcp {
        "messages over TCP"
    } else {
        "messages without sockets"
    }
}

/// Lists the settings that all rows of a protocol share. The share of reads has a note of its own, and a way of reading
/// that is switched off needs none.
fn describe_settings(rows: &[&ScenarioResult]) -> String {
    let shared = |row: &ScenarioResult| {
        let is_shared = |(name, value): &(&String, &f64)| {
            let mut namesakes = rows.iter().filter(|other| other.protocol == row.protocol);
            let is_unused_mode = [Operation::LOG_READS.name, Operation::LEASE_READS.name]
                .contains(&name.as_str())
                && **value == 0.0;
            *name != Operation::READ_PERCENT.name
                && !is_unused_mode
                && namesakes.all(|other| other.settings.get(*name) == Some(value))
        };
        let settings = row.settings.iter().filter(is_shared).map(|(name, value)| format!("{name}={value}"));
        Some(settings.collect::<Vec<_>>().join(", ")).filter(|text| !text.is_empty())
    };
    let lines: Vec<_> = group_by_text(rows, shared)
        .into_iter()
        .map(|(settings, names)| format!("{names}: {settings}"))
        .collect();
    lines.join("; of ")
}
