//! The sentences that follow from the first table. They are derived from its numbers, so that a new measurement can't
//! contradict them.

use consensus_bench_data::results::Number;

use crate::measured::System;
use crate::on_disk::{OUTAGES, RATE, WITH_FEWER};

/// The factor by which a library's rate must exceed another's to count as higher.
const MARGIN: f64 = 1.25;

const LIBRARY_REMARK: &str = "raft-rs has the settings of TiKV, and openraft its own defaults. Both implement Raft. omnipaxos \
                              implements Omni-Paxos, and passes our safety checks only with its adapter's workarounds. A \
                              service on any library will be slower, because these rows store no keys and have no clients on \
                              a network.";
const SERVER_REMARK: &str = "Choose by purpose: etcd is a key-value store on Raft, rabbitmq a queue on Raft, and zookeeper a \
                             tree of keys on Zab. Their speed is not ranked, because they ran minutes apart, and a server's \
                             three replicas shared the cores with a proxy and the load. On hosts of their own they can \
                             reach more: the performance guide of etcd reports over 30,000 writes/s.";
const LIMITS: &str = "No rate is a capacity plan, because it has no latency target. Outages mostly follow the time-outs, which \
                      differ and, except in nats, can be set. So outages are not ranked. The table has no tail latencies and no \
                      pauses, because here they belong to the shared machine and to our log.";

/// A library's name, its rate, and its rate with fewer clients.
type Rates<'a> = (&'a str, Number, Number);

/// Returns the answer for each kind of reader, from the systems with the guarantee that most users need.
pub fn answers(systems: &[&System]) -> Vec<(&'static str, String)> {
    let libraries = systems.iter().filter(|system| !system.is_server);
    let rates = libraries.filter_map(|one| Some((one.name(), one.value(RATE)?, one.value(WITH_FEWER)?)));
    let of_libraries = order(rates.collect()).map(|order| format!("{order} {LIBRARY_REMARK}"));
    let of_servers = systems.iter().any(|system| system.is_server).then(|| SERVER_REMARK.into());
    with_text([("If you embed a library", of_libraries), ("If you run a server", of_servers)])
}

/// Returns the cautions about the groups with other guarantees, and about the whole table.
pub fn cautions(others: &[Vec<&System>]) -> Vec<(&'static str, String)> {
    with_text([
        ("If you need another guarantee", of_other_guarantees(others)),
        ("What does not follow", Some(LIMITS.into())),
    ])
}

fn with_text(topics: [(&'static str, Option<String>); 2]) -> Vec<(&'static str, String)> {
    topics.into_iter().filter_map(|(topic, text)| Some((topic, text?))).collect()
}

/// Names every pair of libraries whose rates differ by the margin and have ranges apart, with many clients and with
/// fewer. Returns `None` for less than two libraries.
fn order(libraries: Vec<Rates>) -> Option<String> {
    libraries.get(1)?;
    let exceeds = |rate: &Number, other: &Number| {
        rate.ends().0 > other.ends().1 && rate.metric.value >= MARGIN * other.metric.value
    };
    let leads = libraries.iter().filter_map(|(name, rate, with_fewer)| {
        let slower =
            libraries.iter().filter(|other| exceeds(rate, &other.1) && exceeds(with_fewer, &other.2));
        let slower = slower.map(|other| other.0).collect::<Vec<_>>().join(" and ");
        (!slower.is_empty()).then(|| format!("{name} commits more writes per second than {slower}. "))
    });
    let leads: String = leads.collect();
    let other = if leads.is_empty() { "" } else { "other " };
    Some(format!(
        "{leads}No {other}pair under the first heading has separate ranges and is a quarter apart in both columns of rates."
    ))
}

fn of_other_guarantees(groups: &[Vec<&System>]) -> Option<String> {
    let has_lost = |system: &&&System| system.row(OUTAGES).is_some_and(|row| row.commands_lost() > Some(0));
    let losses = groups.iter().flatten().filter(has_lost);
    let losses =
        losses.map(|system| format!(" {} lost acknowledged writes when its leader failed.", system.name()));
    let caution = "Compare rows only under one heading, because a server that waits for no disk can lose writes in a power \
                   failure, and Byzantine protocols need a fourth replica and authenticate every message.";
    (!groups.is_empty()).then(|| caution.to_string() + &losses.collect::<String>())
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::metric::THROUGHPUT_PER_S;
    use consensus_bench_data::results::Metric;

    use super::*;

    #[test]
    fn a_library_leads_only_beyond_the_margin_and_the_ranges_and_also_with_fewer_clients() {
        let rate = |per_s: f64, share: f64| {
            let bounds = Some((per_s * (1.0 - share), per_s * (1.0 + share)));
            Number::of(&Metric::measured(THROUGHPUT_PER_S, per_s, bounds, 5))
        };
        let against_slow = |many: f64, fewer: f64, share: f64| {
            let slow = ("slow", rate(100.0, share), rate(100.0, share));
            order(vec![slow, ("fast", rate(many, share), rate(fewer, share))]).unwrap()
        };
        assert_eq!(
            against_slow(150.0, 150.0, 0.01),
            "fast commits more writes per second than slow. No other pair under the first heading has separate ranges and is a quarter apart in both columns of rates."
        );
        for (many, fewer, share) in [(120.0, 150.0, 0.01), (150.0, 150.0, 0.3), (150.0, 100.0, 0.01)] {
            assert_eq!(
                against_slow(many, fewer, share),
                "No pair under the first heading has separate ranges and is a quarter apart in both columns of rates."
            );
        }
    }
}
