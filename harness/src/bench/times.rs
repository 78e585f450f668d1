//! Formats Criterion's times of closed loops and workloads for a bench target's output.

use consensus_bench_table::quantity::{self, NOTHING};
use consensus_bench_table::{NO_BREAK, Table, distinct, wrapped};

use super::samples::TimeEstimate;

/// The maximum width of a line, in characters.
const MAX_LINE_WIDTH: usize = 100;

/// The result for one protocol and client count.
#[derive(Clone, Debug)]
pub(super) struct LoopTiming {
    pub(super) protocol: String,
    pub(super) clients: usize,
    pub(super) time: TimeEstimate,
    /// The time in the requested baseline.
    pub(super) stored: Option<TimeEstimate>,
}

/// The CPU time of one protocol for a workload.
pub(super) struct PathTiming {
    pub(super) workload: &'static str,
    pub(super) protocol: String,
    pub(super) time: TimeEstimate,
}

/// Returns a table with a line for each workload, and a column for each protocol.
pub(super) fn paths_table(times: &[PathTiming]) -> Table {
    let protocols = distinct(times.iter().map(|one| one.protocol.as_str()));
    let mut table = Table::new(&[&["workload"], &protocols[..]].concat());
    for workload in distinct(times.iter().map(|one| one.workload)) {
        let cell = |protocol: &&str| {
            let timed = times.iter().find(|one| one.workload == workload && one.protocol == *protocol);
            timed.map_or_else(|| NOTHING.into(), |timed| quantity::in_unit(timed.time.ns, "ns"))
        };
        table.add_row([workload.to_string()].into_iter().chain(protocols.iter().map(cell)));
    }
    table
}

/// Formats the times of one scenario as a table of protocols and client counts, or as a line if there is only one
/// client count. `shown_baseline` is the requested baseline. Returns an empty string if there are no times.
pub(super) fn times_table(scenario: &str, times: &[LoopTiming], shown_baseline: Option<&str>) -> String {
    let (mut clients, mut protocols): (Vec<usize>, Vec<&str>) = Default::default();
    for timed in times {
        if !clients.contains(&timed.clients) {
            clients.push(timed.clients);
        }
        if !protocols.contains(&timed.protocol.as_str()) {
            protocols.push(&timed.protocol);
        }
    }
    let (Some(first), Some(_)) = (clients.first(), protocols.first()) else { return String::new() };
    let of = |protocol: &str, clients: usize| {
        let timed = times.iter().find(|one| one.protocol == protocol && one.clients == clients);
        timed.map_or_else(|| NOTHING.into(), format_timing)
    };
    // Stored times were measured at another time, so they are shown without a verdict.
    let note =
        shown_baseline.map(|name| format!("; the times of `{name}` are in brackets, without a verdict"));
    let note = note.filter(|_| times.iter().any(|one| one.stored.is_some())).unwrap_or_default();
    if clients.len() == 1 {
        let about =
            format!("{scenario}: time per commit in a closed loop, {}{note}:", format_clients(*first));
        let all: Vec<String> = protocols
            .iter()
            .map(|name| format!("{name} {}", of(name, *first)).replace(' ', NO_BREAK))
            .collect();
        return wrapped(&format!("{about} {}", all.join(", ")), "", MAX_LINE_WIDTH).join("\n");
    }
    let heads: Vec<String> = clients.iter().map(|&clients| format_clients(clients)).collect();
    let heads: Vec<&str> = std::iter::once("protocol").chain(heads.iter().map(String::as_str)).collect();
    let mut table = Table::new(&heads);
    for name in protocols {
        table.add_row(std::iter::once(name.to_string()).chain(clients.iter().map(|&all| of(name, all))));
    }
    format!("{scenario}: time per commit in a closed loop{note}\n{}", table.compact().terminal())
}

fn format_clients(clients: usize) -> String {
    if clients == 1 { "1 client".into() } else { format!("{clients} clients") }
}

/// Formats a time with its confidence interval, followed by the stored time in brackets.
pub(super) fn format_timing(timed: &LoopTiming) -> String {
    let time = |time: &TimeEstimate| quantity::in_unit(time.ns, "ns");
    let TimeEstimate { ns, lower, upper } = timed.time;
    let spread =
        quantity::interval(ns, lower, upper, "ns").map(|spread| format!(" {spread}")).unwrap_or_default();
    let stored = timed.stored.as_ref().map(|stored| format!(" ({})", time(stored))).unwrap_or_default();
    format!("{}{spread}{stored}", time(&timed.time))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timed(protocol: &str, clients: usize, ns: f64, stored: Option<f64>) -> LoopTiming {
        let time = |ns: f64| TimeEstimate { ns, lower: 0.98 * ns, upper: 1.03 * ns };
        LoopTiming { protocol: protocol.into(), clients, time: time(ns), stored: stored.map(time) }
    }

    #[test]
    fn many_clients_are_a_table_and_one_number_of_clients_is_a_line() {
        let all = [
            timed("raft-rs", 1, 18_200.0, None),
            timed("raft-rs", 64, 3_410.0, None),
            timed("openraft", 64, 5_000.0, None),
        ];
        insta::assert_snapshot!(times_table("commit", &all, None));
        let names = ["raft-rs", "openraft", "omnipaxos", "pbft", "tendermint-mac"];
        let one: Vec<LoopTiming> =
            names.iter().map(|name| timed(name, 1, 18_200.0, Some(17_000.0))).collect();
        insta::assert_snapshot!(times_table("low_load", &one, Some("before")));
        assert_eq!(times_table("commit", &[], None), "");
    }

    #[test]
    fn each_workload_is_a_line_with_the_time_of_each_protocol() {
        let timing = |workload, protocol: &str, ns| PathTiming {
            workload,
            protocol: protocol.into(),
            time: TimeEstimate { ns, lower: ns, upper: ns },
        };
        let times = [timing("idle", "a", 2e6), timing("idle", "b", 3e6), timing("snapshot", "b", 4e3)];
        let shown = paths_table(&times).compact().terminal();
        assert_eq!(
            shown,
            " workload        a        b\n idle      2.00 ms  3.00 ms\n snapshot        -  4.00 µs"
        );
    }
}
