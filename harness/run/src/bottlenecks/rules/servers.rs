//! Rules for unusual settings of servers. The servers' authors chose the defaults to suit most clusters.

use protocol_core::Role;

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::Finding;
use crate::bottlenecks::tunables::TunableValue;
use consensus_bench_data::results::{Confidence, Resource, Severity};

/// The tunable for the benchmark's own connections to a server. All servers have it.
pub const CONNECTIONS: &str = "connections";
/// The tunable for the benchmark's proxy between nodes. All servers have it.
pub const PROXY: &str = "proxy_flag";
/// More snapshots per second than this keep a server busy.
const MAX_SNAPSHOTS_PER_S: f64 = 1.0;
/// A value is questioned if it differs from the default by at least this factor, in either direction.
const UNUSUAL_FACTOR: f64 = 5.0;
/// The assumed impact of such a setting. The real effect is unknown until it is tried.
const ASSUMED_IMPACT: f64 = 0.1;

pub(super) fn snapshot_storm(facts: &Facts) -> Option<Finding> {
    let rate = facts.commits_per_s.filter(|_| is_server(facts))?;
    let knob = facts.knobs_of(Role::SnapshotInterval).find(|knob| knob.value < knob.default)?;
    let snapshots_per_s = rate / knob.value;
    if snapshots_per_s <= MAX_SNAPSHOTS_PER_S {
        return None;
    }
    let reason = format!(
        "a snapshot after every {:.0} commands means {snapshots_per_s:.0} snapshots per second, and each one delays \
         concurrent requests; the server's default is {:.0}",
        knob.value, knob.default
    );
    let found = Finding::new("snapshot-storm", Resource::Fsync, Severity::High, reason)
        .impact(0.5)
        .confidence(Confidence::High)
        .seen(facts, "snapshots_per_s", snapshots_per_s, Some(MAX_SNAPSHOTS_PER_S), "1/s")
        .set(&knob.name, knob.value);
    Some(found.change(knob.change_to(knob.default)))
}

pub(super) fn far_from_default(facts: &Facts) -> Option<Finding> {
    let of_the_bench = [CONNECTIONS, PROXY];
    // Flags and values of 0 are deliberate choices, so they are not compared with the default.
    let is_amount =
        |knob: &&TunableValue| knob.default >= 1.0 && knob.value > 0.0 && !knob.name.ends_with("_flag");
    // Skip the snapshot interval if `snapshot_storm` already reports it.
    let is_named =
        |knob: &TunableValue| knob.role == Role::SnapshotInterval && snapshot_storm(facts).is_some();
    let own = facts.knobs.iter().filter(|_| is_server(facts)).filter(is_amount);
    let distance = |knob: &TunableValue| (knob.value.max(f64::MIN_POSITIVE) / knob.default).ln().abs();
    let knob = own
        .filter(|knob| !of_the_bench.contains(&knob.name.as_str()) && !is_named(knob))
        .filter(|knob| distance(knob) >= UNUSUAL_FACTOR.ln())
        .max_by(|a, b| distance(a).total_cmp(&distance(b)))?;
    let reason = format!(
        "{} is {}, but the server's default is {}: try the default, unless you measured a benefit",
        knob.name, knob.value, knob.default
    );
    let found = Finding::new("far-from-default", Resource::System, Severity::Low, reason)
        .impact(ASSUMED_IMPACT)
        .confidence(Confidence::Low)
        .set(&knob.name, knob.value);
    Some(found.change(knob.change_to(knob.default)))
}

/// Only clusters of servers have a proxy.
fn is_server(facts: &Facts) -> bool {
    facts.knobs.iter().any(|knob| knob.name == PROXY)
}

#[cfg(test)]
mod tests {
    use super::*;
    use consensus_bench_data::results::Change;

    fn knob(name: &str, role: Role, value: f64, default: f64) -> TunableValue {
        TunableValue { name: name.into(), role, value, default, range: (0.0, 1e9) }
    }

    fn server(own: TunableValue) -> Facts {
        let knobs = vec![knob(PROXY, Role::Other, 1.0, 1.0), own];
        Facts { knobs, commits_per_s: Some(1_000.0), ..Facts::default() }
    }

    #[test]
    fn snapshots_matter_only_when_they_are_many() {
        let with =
            |entries| server(knob("snapshot_count_entries", Role::SnapshotInterval, entries, 100_000.0));
        let found = snapshot_storm(&with(10.0)).unwrap();
        let Some(Change::Setting { to, .. }) = found.change else { panic!("no change") };
        assert_eq!((to, found.evidence[0].value), (100_000.0, 100.0));
        assert!(snapshot_storm(&with(50_000.0)).is_none() && snapshot_storm(&with(100_000.0)).is_none());
        let library = Facts { knobs: with(10.0).knobs.split_off(1), ..with(10.0) };
        assert!(snapshot_storm(&library).is_none(), "libraries keep theirs in memory");
    }

    #[test]
    fn only_amounts_far_from_the_default_are_questioned() {
        let found = |value, default| far_from_default(&server(knob("x_ms", Role::Other, value, default)));
        assert!(found(10.0, 100.0).is_some() && found(900.0, 100.0).is_some());
        assert!(found(50.0, 100.0).is_none() && found(1.0, 0.0).is_none() && found(0.0, 100.0).is_none());
        assert!(far_from_default(&server(knob("always_flag", Role::Other, 0.0, 1.0))).is_none());
        assert!(far_from_default(&server(knob(CONNECTIONS, Role::Other, 500.0, 4.0))).is_none());
    }
}
