//! The sentences that follow from the first table. They are derived from its numbers, so that a new measurement can't
//! contradict them.

use consensus_bench::results::Number;

use crate::measured::System;
use crate::on_disk::{CPU_TIME, Column, HIGHEST_RATE, OUTAGES, P99};

/// The factor by which a library's rate must exceed another's to count as higher. Their probes are interleaved.
const LIBRARY_MARGIN: f64 = 1.25;
/// The same factor for servers. They are measured minutes apart, and a shared machine's speed changes by up to this much.
const SERVER_MARGIN: f64 = 2.0;

/// Returns the answer for each kind of reader, from the systems with the guarantee that most users need.
pub fn answers(systems: &[&System]) -> Vec<(String, String)> {
    let (servers, libraries): (Vec<&System>, Vec<&System>) =
        systems.iter().partition(|system| system.is_server);
    with_text([
        ("If you embed a library", of_peers(&libraries, LIBRARY_MARGIN, LIBRARY_REMARK)),
        ("If you run a server", of_peers(&servers, SERVER_MARGIN, SERVER_REMARK)),
    ])
}

/// Returns the cautions about the groups with other guarantees, and about the whole table.
pub fn cautions(others: &[Vec<&System>]) -> Vec<(String, String)> {
    with_text([
        ("If you need another guarantee", of_other_guarantees(others)),
        ("What does not follow", Some(LIMITS.into())),
    ])
}

fn with_text(topics: [(&str, Option<String>); 2]) -> Vec<(String, String)> {
    topics.into_iter().filter_map(|(topic, text)| Some((topic.into(), text?))).collect()
}

const LIBRARY_REMARK: &str = "raft-rs and openraft implement Raft. omnipaxos implements Omni-Paxos, and passes our safety \
                              checks only with its adapter's workarounds. A service on any library will be slower, because \
                              these rows store no keys and have no clients on a network.";
const SERVER_REMARK: &str = "Choose by purpose first: etcd is a key-value store on Raft, rabbitmq a queue on Raft, and \
                             zookeeper a tree of keys on Zab.";
const LIMITS: &str = "No rate is a capacity plan: on this shared machine, even 80 % of one may not hold for a minute. Outages \
                      mostly follow the time-outs, which differ and can be set, so they are not ranked. Servers ran minutes \
                      apart, so ranking them needs a factor of two. A library's longest pause is probably the rewrite of our log.";

/// Describes systems of one kind and one guarantee: the order of their rates, and what a write costs.
fn of_peers(systems: &[&System], margin: f64, remark: &str) -> Option<String> {
    let rates = systems.iter().filter_map(|system| Some((system.name(), system.value(HIGHEST_RATE)?)));
    let sentences = [
        order_of_rates(rates.collect(), margin),
        span(systems, CPU_TIME).map(|span| format!("At saturation, a write's CPU time is {span}.")),
        span(systems, P99).map(|span| format!("At 1,000 writes/s, p99 is {span}.")),
    ];
    let sentences = Vec::from_iter(sentences.into_iter().flatten());
    (!sentences.is_empty()).then(|| format!("{} {remark}", sentences.join(" ")))
}

/// Names the system with the highest rate, together with all that are too close to rank, and then the others.
fn order_of_rates(mut rates: Vec<(&str, Number)>, margin: f64) -> Option<String> {
    rates.sort_by(|one, other| other.1.metric.value.total_cmp(&one.1.metric.value));
    let best = rates.first()?.1.clone();
    let is_below = |rate: &Number, other: &Number| {
        rate.ends().1 < other.ends().0 && margin * rate.metric.value <= other.metric.value
    };
    let (lower, highest): (Vec<_>, Vec<_>) = rates.iter().partition(|(_, rate)| is_below(rate, &best));
    let tie = match &lower[..] {
        [(_, first), .., (_, last)] if !is_below(last, first) => ", which are too close to rank",
        _ => "",
    };
    let named = |rates: &[&(&str, Number)]| {
        list(&Vec::from_iter(rates.iter().map(|(name, rate)| format!("{name} ({})", rate.value_text()))))
    };
    Some(match (highest.len(), lower.len()) {
        (1, 0) => format!("Only the rate of {} is known.", named(&highest)),
        (1, _) => format!("{} sustains more writes than {}{tie}.", named(&highest), named(&lower)),
        (_, 0) => format!("The rates of {} are too close to rank.", named(&highest)),
        _ => format!(
            "The rates of {} are too close to rank, and {} sustained less.",
            named(&highest),
            named(&lower)
        ),
    })
}

/// Formats the lowest and the highest value of a column, each with its system.
fn span(systems: &[&System], column: Column) -> Option<String> {
    let mut values =
        Vec::from_iter(systems.iter().filter_map(|system| Some((system.value(column)?, system.name()))));
    values.sort_by(|one, other| one.0.metric.value.total_cmp(&other.0.metric.value));
    let named = |(value, name): &(Number, &str)| format!("{} ({name})", value.value_text());
    match &values[..] {
        [] => None,
        [only] => Some(named(only)),
        [(lowest, _), .., (highest, _)] if lowest.ends().1 >= highest.ends().0 => {
            Some(format!("{} to {}, too close to rank", lowest.value_text(), highest.value_text()))
        }
        [lowest, .., highest] => Some(format!("between {} and {}", named(lowest), named(highest))),
    }
}

fn of_other_guarantees(groups: &[Vec<&System>]) -> Option<String> {
    let has_lost = |system: &&&System| system.row(OUTAGES).is_some_and(|row| row.commands_lost() > Some(0));
    let losses = groups.iter().flatten().filter(has_lost);
    let losses =
        losses.map(|system| format!(" {} lost acknowledged writes when its leader failed.", system.name()));
    let caution = "Compare rows only under one heading, because a server that waits for no disk can lose writes in a power \
                   failure, and Byzantine protocols need a fourth replica and authenticate every message.";
    (!groups.is_empty()).then(|| caution.to_string() + &String::from_iter(losses))
}

/// Joins items as in `a, b and c`.
fn list(items: &[String]) -> String {
    match items {
        [most @ .., last] if !most.is_empty() => format!("{} and {last}", most.join(", ")),
        _ => items.concat(),
    }
}

#[cfg(test)]
mod tests {
    use consensus_bench::results::Metric;

    use super::*;

    /// Returns the sentence for rates that are each given with a name and the share by which they are uncertain.
    fn order(rates: &[(&str, f64, f64)], margin: f64) -> String {
        let rate = |per_s: f64, share: f64| {
            let bounds = Some((per_s * (1.0 - share), per_s * (1.0 + share)));
            Number::of(&Metric::measured("sustainable_per_s", per_s, bounds, 3))
        };
        order_of_rates(rates.iter().map(|&(name, per_s, share)| (name, rate(per_s, share))).collect(), margin)
            .unwrap()
    }

    #[test]
    fn a_rate_leads_only_beyond_the_margin_and_the_ranges() {
        let precise = [("slow", 100.0, 0.01), ("fast", 150.0, 0.01)];
        assert_eq!(order(&precise, LIBRARY_MARGIN), "fast (150/s) sustains more writes than slow (100/s).");
        let tie = "The rates of fast (150/s) and slow (100/s) are too close to rank.";
        assert_eq!(order(&precise, SERVER_MARGIN), tie);
        assert_eq!(order(&[("slow", 100.0, 0.3), ("fast", 150.0, 0.3)], LIBRARY_MARGIN), tie);
    }

    #[test]
    fn a_tie_below_the_leader_is_named() {
        assert_eq!(
            order(&[("a", 300.0, 0.01), ("b", 100.0, 0.01), ("c", 110.0, 0.01)], LIBRARY_MARGIN),
            "a (300/s) sustains more writes than c (110/s) and b (100/s), which are too close to rank."
        );
    }

    #[test]
    fn a_tie_at_the_top_names_the_slower_systems_too() {
        assert_eq!(
            order(&[("a", 300.0, 0.01), ("b", 100.0, 0.01), ("c", 290.0, 0.01)], LIBRARY_MARGIN),
            "The rates of a (300/s) and c (290/s) are too close to rank, and b (100/s) sustained less."
        );
    }
}
