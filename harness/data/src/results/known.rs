//! The declared quantities, exposed to programs by name.

use super::declared::{Quantity, lower};
use super::key::Key;
use super::metrics::{FAULTS, GROUPS, PHASES, SIZES};
use super::{Better, Class, Metric};

/// The properties that all values of one metric share.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct KnownMetric {
    /// The name in results. Scenarios may prefix it with the fault, the cluster size or the topology.
    pub name: &'static str,
    /// The unit's usual symbol.
    pub unit: &'static str,
    /// The direction that counts as better.
    pub better: Better,
    /// The class in real time. Values counted in virtual time are always exact.
    pub class: Class,
    /// The heading of the metric's column, if it has one.
    pub head: &'static str,
}

/// The variants of phase metrics that occur in real time.
const PHASE_VARIANTS: &[Quantity] = &[
    lower("response_ns_p50_outside_stalls", "ns"),
    lower("response_ns_p95_outside_stalls", "ns"),
    lower("response_ns_p99_outside_stalls", "ns"),
    lower("response_ns_p999_outside_stalls", "ns"),
    lower("messages_per_commit_over_floor", "1"),
];
const FAULT_VARIANTS: &[Quantity] = &[lower("unavailability_ns_max", "ns")];

/// The metrics of phases in real time. A run has a subset, which depends on its scenario and on the machine.
pub const OF_PHASES: &[KnownMetric] =
    &concat_metrics::<{ PHASES.len() + PHASE_VARIANTS.len() }>(PHASES, PHASE_VARIANTS);
/// The metrics of a fault in real time. In results they are prefixed with the fault's name.
pub const OF_FAULTS: &[KnownMetric] =
    &concat_metrics::<{ FAULTS.len() + FAULT_VARIANTS.len() }>(FAULTS, FAULT_VARIANTS);
/// The metrics of many groups in one process. In results they are prefixed with the number of groups.
pub const OF_GROUPS: &[KnownMetric] = &concat_metrics::<{ GROUPS.len() }>(GROUPS, &[]);
/// The metrics of one cluster size. In results they are prefixed with the size.
pub const OF_SIZES: &[KnownMetric] = &concat_metrics::<{ SIZES.len() }>(SIZES, &[]);

const fn concat_metrics<const N: usize>(first: &[Quantity], then: &[Quantity]) -> [KnownMetric; N] {
    let mut all =
        [KnownMetric { name: "", unit: "", better: Better::Neither, class: Class::Wall, head: "" }; N];
    let mut at = 0;
    while at < N {
        let Quantity { name, unit, better, class, head, .. } =
            if at < first.len() { first[at] } else { then[at - first.len()] };
        all[at] = KnownMetric { name, unit, better, class, head };
        at += 1;
    }
    all
}

/// Returns the key of a metric that this program produces.
///
/// # Panics
/// If the quantity is not declared, which is a bug in this program.
fn declared_key(name: &str) -> Key {
    let key = Key::of(name);
    assert!(!key.quantity.name.is_empty(), "{name} is missing in results/metrics.rs");
    key
}

/// Returns the heading of a metric's column, which is the same in terminal tables and on HTML pages.
pub fn head_of(name: &str) -> &'static str {
    declared_key(name).quantity.head
}

impl Metric {
    /// Creates a metric for a real-time value. The bounds of its interval are kept only if both are finite.
    pub fn measured(name: &str, value: f64, bounds: Option<(f64, f64)>, n: u64) -> Self {
        declared_key(name).measured(value, bounds, n)
    }

    /// Creates a metric for a count or duration in virtual time. Nothing is sampled, so there is no interval.
    pub fn exact(name: &str, value: f64) -> Self {
        declared_key(name).exact(value)
    }
}
