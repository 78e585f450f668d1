//! The settings that all servers share, and helpers for the settings of individual products.

use protocol_core::{Constraint, Settings, Situation, Tunable, not_whole};

/// The number of connections to each node, which all clients share.
pub const CONNECTIONS: Tunable = Tunable::logarithmic("connections", (1.0, 1_000.0), 4.0)
    .about("connections to every node, which all clients share")
    .trades("the load itself");
/// Whether nodes communicate through the proxy, which can inject network faults.
pub const PROXY: Tunable = Tunable::flag("proxy_flag", true)
    .about("1: nodes talk through a proxy, which can partition and delay links; 0: directly")
    .trades("faults of links, which need the proxy");
/// Whether flushes to storage are counted.
pub const COUNT_FLUSHES: Tunable = Tunable::flag("count_flushes_flag", false)
    .about("1: flushes of the servers are counted by strace, which slows them; 0: flushes are not counted")
    .trades("speed, because counting slows the servers");

/// Whether a crash is a graceful shutdown instead of a kill.
pub const ENDS_IN_ORDER: Tunable = Tunable::flag("orderly_end_flag", false)
    .about("1: a crash asks the server to end (SIGTERM), as an upgrade does; 0: it is killed")
    .trades("whether a crash models a failure or a graceful shutdown");

/// The maximum request rate for an externally managed cluster.
pub const LIMIT: Tunable = Tunable::logarithmic("limit_per_s", (1.0, 10_000_000.0), 1_000.0)
    .about("maximum requests per second sent to an externally managed cluster; further ones fail without being sent")
    .trades("capacity that the cluster has left for other clients");

/// The maximum number of megabytes that a run may write to an externally managed cluster.
pub const LIMIT_MB: Tunable = Tunable::logarithmic("limit_mb", (1.0, 1e6), 256.0)
    .about(
        "megabytes that a run may write to a running cluster, at most; never more than a quarter of its free space",
    )
    .trades("free space that the cluster has left for other clients");

/// Returns the explicitly set tunables, rounded, under the server's own names. Other tunables keep the server's
/// default, which may differ between versions.
pub fn set_by_name<'a>(
    settings: &Settings,
    names: &'a [(Tunable, &'static str)],
) -> impl Iterator<Item = (&'static str, f64)> + use<'a> {
    let values = settings.values().clone();
    names.iter().filter_map(move |(tunable, name)| Some((*name, values.get(tunable.name)?.round())))
}

/// Requires whole milliseconds and kilobytes, because the configuration files and arguments of servers take no
/// fractions.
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
    fn fractional_milliseconds_are_refused() {
        let interval = Tunable { name: "tick_ms", ..CONNECTIONS };
        let broken = |tunable: &Tunable, value| {
            let settings = Settings::default().or(tunable, value);
            (WHOLE_UNITS.broken)(&Situation { replicas: 3, timing: Default::default(), settings: &settings })
        };
        assert_eq!(broken(&interval, 1.9).unwrap(), "tick_ms = 1.9 has to be a whole number, such as 2");
        assert_eq!((broken(&interval, 2.0), broken(&Operation::SKEW, 0.9)), (None, None));
    }
}
