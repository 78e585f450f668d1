//! Settings that all servers have, and those of one product beside them.

use protocol_core::{Constraint, Settings, Situation, Tunable, not_whole};

/// Connections that clients share.
pub const CONNECTIONS: Tunable = Tunable::logarithmic("connections", (1.0, 1_000.0), 4.0)
    .about("connections to every node, which all clients share")
    .trades("the load itself");
/// Whether faults can reach the links.
pub const PROXY: Tunable = Tunable::flag("proxy_flag", true)
    .about("1: nodes talk through a proxy, which can partition and delay links; 0: directly")
    .trades("faults of links, which need the proxy");
/// Whether flushes to storage are counted.
pub const COUNT_FLUSHES: Tunable = Tunable::flag("count_flushes_flag", false)
    .about("1: flushes of the servers are counted by strace, which slows them; 0: flushes are not counted")
    .trades("speed, which counting reduces");

/// How servers end in a crash.
pub const ENDS_IN_ORDER: Tunable = Tunable::flag("orderly_end_flag", false)
    .about("1: a crash asks the server to end (SIGTERM), as an upgrade does; 0: it is killed")
    .trades("whether a crash models a failure or a graceful shutdown");

/// What a cluster that others run may be asked.
pub const LIMIT: Tunable = Tunable::logarithmic("limit_per_s", (1.0, 10_000_000.0), 1_000.0)
    .about("maximum requests per second sent to an externally managed cluster; further ones fail without being sent")
    .trades("capacity that the cluster has left for other clients");

/// How much it may have to keep.
pub const LIMIT_MB: Tunable = Tunable::logarithmic("limit_mb", (1.0, 1e6), 256.0)
    .about(
        "megabytes that a run may write to a running cluster, at most; never more than a quarter of its free space",
    )
    .trades("free space that the cluster has left for other clients");

/// What was set, under the names that the server has for it. What was not keeps the server's own default, which may differ
/// between its versions.
pub fn set_by_name<'a>(
    settings: &Settings,
    names: &'a [(Tunable, &'static str)],
) -> impl Iterator<Item = (&'static str, f64)> + use<'a> {
    let values = settings.values().clone();
    names.iter().filter_map(move |(tunable, name)| Some((*name, values.get(tunable.name)?.round())))
}

/// Files and arguments of servers have no fractions of milliseconds and kilobytes.
pub const WHOLE_UNITS: Constraint = Constraint {
    says: "milliseconds and kilobytes are whole numbers",
    broken: |Situation { settings, .. }| {
        let is_whole = |name: &str| name.ends_with("_ms") || name.ends_with("_kb");
        let mut fractions = settings.values().iter().filter(|(_, value)| value.fract() != 0.0);
        fractions.find(|(name, _)| is_whole(name)).map(|(name, &value)| not_whole(name, value))
    },
};

#[cfg(test)]
mod tests {
    use protocol_core::Operation;

    use super::*;

    #[test]
    fn a_server_gets_the_time_that_the_results_name() {
        let interval = Tunable { name: "tick_ms", ..CONNECTIONS };
        let broken = |tunable: &Tunable, value| {
            let settings = Settings::default().or(tunable, value);
            (WHOLE_UNITS.broken)(&Situation { replicas: 3, timing: Default::default(), settings: &settings })
        };
        assert_eq!(broken(&interval, 1.9).unwrap(), "tick_ms = 1.9 has to be a whole number, such as 2");
        assert_eq!((broken(&interval, 2.0), broken(&Operation::SKEW, 0.9)), (None, None));
    }
}
