//! Formats ranked quorums for a terminal.

use consensus_bench_table::{Table, quantity};

use super::{AtReplica, Choice, MeasuredLatency, QuorumRanking};

/// The number of choices that are shown.
const MAX_CHOICES_SHOWN: usize = 8;

/// Formats the ranking, the trade-offs of the best choice, and any simulated latencies.
pub fn text(
    ranked: &QuorumRanking,
    at_replicas: &[AtReplica],
    measured: &[(Choice, MeasuredLatency)],
) -> String {
    let mut lines = vec![format_ranking(ranked)];
    lines.extend(describe_best_choice(ranked));
    if !at_replicas.is_empty() {
        lines.push(String::new());
        lines.push(format_replica_latencies(ranked, at_replicas));
    }
    if !measured.is_empty() {
        lines.push(String::new());
        lines.push(format_simulated_latencies(measured));
    }
    lines.join("\n")
}

fn quorum_names(ranked: &QuorumRanking) -> [&'static str; 2] {
    if ranked.is_log { ["election", "commit"] } else { ["read", "write"] }
}

fn format_ranking(ranked: &QuorumRanking) -> String {
    let [read, write] = quorum_names(ranked);
    let heads = match ranked.is_log {
        true => {
            ["", read, write, "command mean", "command p99", "elections\nsurvive", "commits\nsurvive", ""]
        }
        false => {
            ["", read, write, "read mean/p99", "write mean/p99", "reads\nsurvive", "writes\nsurvive", "mean"]
        }
    };
    let time = |ns| quantity::in_unit(ns, "ns");
    let mut table = Table::new(&heads);
    let row = |(index, choice): (usize, &Choice)| {
        let mut notes = Vec::new();
        if choice.is_default {
            notes.push("default");
        }
        if choice.may_be_stale {
            notes.push("reads may be stale");
        }
        let both = |latency: &super::Latency| format!("{} / {}", time(latency.mean_ns), time(latency.p99_ns));
        let latencies = match ranked.is_log {
            true => [time(choice.writes.mean_ns), time(choice.writes.p99_ns)],
            false => [both(&choice.reads), both(&choice.writes)],
        };
        let [first, second] = latencies;
        let last = match ranked.is_log {
            true => notes.join(", "),
            false => std::iter::once(time(choice.mean_ns))
                .chain(notes.iter().map(|note| (*note).to_string()))
                .collect::<Vec<_>>()
                .join(", "),
        };
        let survive = |count: usize| count.to_string();
        let r = choice.read.to_string();
        let w = choice.write.to_string();
        vec![
            (index + 1).to_string(),
            r,
            w,
            first,
            second,
            survive(choice.reads_survive),
            survive(choice.writes_survive),
            last,
        ]
    };
    let shown = |(index, choice): &(usize, &Choice)| *index < MAX_CHOICES_SHOWN || choice.is_default;
    table.add_rows(ranked.choices.iter().enumerate().filter(shown).map(row));
    let hidden = ranked.choices.iter().enumerate().filter(|entry| !shown(entry)).count();
    let mut lines = vec![table.terminal()];
    if hidden > 0 {
        lines.push(format!("{hidden} more are slower"));
    }
    if ranked.too_fragile > 0 {
        lines.push(format!("{} more tolerate too few failures", ranked.too_fragile));
    }
    lines.join("\n")
}

/// Describes the best choice's fault tolerance and its gain over the default.
fn describe_best_choice(ranked: &QuorumRanking) -> Vec<String> {
    let [read, write] = quorum_names(ranked);
    let Some(best) = ranked.choices.first() else { return Vec::new() };
    let settings: Vec<String> =
        best.settings.iter().map(|(name, value)| format!("--set {name}={value}")).collect();
    let mut lines = Vec::new();
    if best.is_default {
        lines.push("The default is the best.".to_string());
    } else {
        lines.push(format!("Best: {read} {}, {write} {}: {}", best.read, best.write, settings.join(" ")));
    }
    let survives = |choice: &Choice| match ranked.is_log {
        true => format!(
            "commits continue with {} of the others down, a new leader can be elected with {} down",
            choice.writes_survive, choice.reads_survive
        ),
        false => {
            format!(
                "reads continue with {} down, writes with {}",
                choice.reads_survive, choice.writes_survive
            )
        }
    };
    lines.push(format!("Fault tolerance, in replicas: {}.", survives(best)));
    match ranked.default_choice() {
        Some(usual) if !best.is_default => {
            let change = quantity::change(best.mean_ns / usual.mean_ns - 1.0);
            lines.push(format!(
                "Against the default ({} and {}): mean {change}; with the default, {}.",
                usual.read,
                usual.write,
                survives(usual)
            ));
        }
        None => lines.push("The default tolerates fewer failures than requested.".into()),
        Some(_) => {}
    }
    lines
}

fn format_replica_latencies(ranked: &QuorumRanking, at: &[AtReplica]) -> String {
    let time = |ns| quantity::in_unit(ns, "ns");
    if ranked.is_log {
        let mut table = Table::new(&["leader at", "region", "command p50, client beside it"]);
        table.add_rows(
            at.iter().map(|at| vec![at.replica.to_string(), at.region.clone(), time(at.write_p50_ns)]),
        );
        return table.terminal();
    }
    let heads = ["coordinator", "region", "read p50, client beside it", "write p50, client beside it"];
    let mut table = Table::new(&heads);
    let row = |at: &AtReplica| {
        vec![at.replica.to_string(), at.region.clone(), time(at.read_p50_ns), time(at.write_p50_ns)]
    };
    table.add_rows(at.iter().map(row));
    table.terminal()
}

fn format_simulated_latencies(measured: &[(Choice, MeasuredLatency)]) -> String {
    let heads =
        ["quorums", "command", "predicted mean/p99", "simulated mean/p99", "mean is off by", "leader"];
    let mut table = Table::new(&heads);
    let time = |ns| quantity::in_unit(ns, "ns");
    for (choice, found) in measured {
        let kinds = [("read", choice.reads, found.reads), ("write", choice.writes, Some(found.writes))];
        for (kind, predicted, simulated) in kinds {
            let Some(simulated) = simulated else { continue };
            table.add_row(vec![
                format!("{} and {}", choice.read, choice.write),
                kind.into(),
                format!("{} / {}", time(predicted.mean_ns), time(predicted.p99_ns)),
                format!("{} / {}", time(simulated.mean_ns), time(simulated.p99_ns)),
                quantity::change(predicted.mean_ns / simulated.mean_ns - 1.0),
                found.leader.map_or_else(|| quantity::NOTHING.into(), |leader| leader.to_string()),
            ]);
        }
    }
    table.terminal()
}
