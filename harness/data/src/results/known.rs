//! The declared quantities by their names, as programs use them.

use super::declared::{Quantity, lower};
use super::key::Key;
use super::metrics::{FAULTS, GROUPS, PHASES, SIZES};
use super::{Better, Class, Metric};

/// What all values of one metric have in common.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct KnownMetric {
    /// As in results; scenarios put the fault, the cluster's size or the place before it.
    pub name: &'static str,
    /// In words of the field.
    pub unit: &'static str,
    /// Which way is better.
    pub better: Better,
    /// In real time. What is counted in virtual time is exact.
    pub class: Class,
    /// The head of its column, wherever it has one.
    pub head: &'static str,
}

/// The variants that runs in real time have.
const VARIANTS_OF_PHASES: &[Quantity] = &[
    lower("response_ns_p50_outside_stalls", "ns"),
    lower("response_ns_p95_outside_stalls", "ns"),
    lower("response_ns_p99_outside_stalls", "ns"),
    lower("response_ns_p999_outside_stalls", "ns"),
    lower("messages_per_commit_over_floor", "1"),
];
const VARIANTS_OF_FAULTS: &[Quantity] = &[lower("unavailability_ns_max", "ns")];

/// Metrics of phases in real time. Which of them a run has depends on its scenario and on the machine.
pub const OF_PHASES: &[KnownMetric] =
    &listed::<{ PHASES.len() + VARIANTS_OF_PHASES.len() }>(PHASES, VARIANTS_OF_PHASES);
/// Metrics of a fault in real time, whose name comes before them.
pub const OF_FAULTS: &[KnownMetric] =
    &listed::<{ FAULTS.len() + VARIANTS_OF_FAULTS.len() }>(FAULTS, VARIANTS_OF_FAULTS);
/// Metrics of many groups in one process, whose number comes before them.
pub const OF_GROUPS: &[KnownMetric] = &listed::<{ GROUPS.len() }>(GROUPS, &[]);
/// Metrics of a cluster's size, which comes before them.
pub const OF_SIZES: &[KnownMetric] = &listed::<{ SIZES.len() }>(SIZES, &[]);

const fn listed<const N: usize>(first: &[Quantity], then: &[Quantity]) -> [KnownMetric; N] {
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

/// The key of a metric that this program makes.
///
/// # Panics
/// If its quantity is unknown: a metric that nobody declared is a mistake in this program.
fn known(name: &str) -> Key {
    let key = Key::of(name);
    assert!(!key.quantity.name.is_empty(), "{name} is missing in results/metrics.rs");
    key
}

/// The head of a metric's column: the same in terminal tables and on pages.
pub fn head_of(name: &str) -> &'static str {
    known(name).quantity.head
}

impl Metric {
    /// A value of real time, with the bounds of its interval if these are finite.
    pub fn measured(name: &str, value: f64, bounds: Option<(f64, f64)>, n: u64) -> Self {
        known(name).measured(value, bounds, n)
    }

    /// A count or a time of virtual time: nothing is sampled, so there is no interval.
    pub fn exact(name: &str, value: f64) -> Self {
        known(name).exact(value)
    }
}
