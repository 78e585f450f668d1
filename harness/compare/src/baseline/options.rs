//! The selection and the options of a comparison with stored results.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::benchmark::Benchmark;
use crate::edits::KnownChange;
use crate::observer::Profiler;
use crate::pairing::RuleOverrides;
use crate::policy::Policy;
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_store::Store;
use protocol_core::Descriptor;

/// The default time budget for the first pass over all comparisons.
pub const USUAL_BUDGET: Duration = Duration::from_secs(120);
/// The time budget in the overview.
pub const OVERVIEW_BUDGET: Duration = Duration::from_secs(45);

/// The options for running both sides again.
pub struct RerunOptions<'a> {
    /// The store that holds the programs.
    pub store: &'a Store,
    /// The policy.
    pub policy: &'a Policy,
    /// The names of this program's protocols, which rules of the policy may name.
    pub protocols: &'a [&'a str],
    /// A function that returns a protocol's descriptor, or `None` for an unknown protocol.
    pub known: &'a dyn Fn(&str) -> Option<Descriptor>,
    /// A function that returns what the sources show of the change from a commit to another, or without one to the working tree.
    pub change: &'a dyn Fn(&str, Option<&str>) -> KnownChange,
    /// The time budget for the first pass over all comparisons. Nothing runs if it is zero.
    pub budget: Duration,
    /// The extra CPU time per commit that a study injects into the head to test detection, or `None` outside
    /// studies. In a study, two copies of one program are judged as different programs.
    pub planted: Option<f64>,
    /// The rules that replace those of the policy.
    pub overrides: RuleOverrides,
    /// The profiler that explains losses.
    pub profiler: &'a dyn Profiler,
}

/// The rows and the further benchmarks that are judged.
pub struct Selection<'a> {
    /// Returns whether a row of the head is judged.
    pub has_row: &'a dyn Fn(&ScenarioResult) -> bool,
    /// The benchmarks that need only the programs of both sides.
    pub wanted: Vec<Wanted>,
    /// The rows that the user has named, each of which must exist.
    pub named: &'a [String],
    /// Whether every row of the head must be judged, even one that the base lacks or that no comparison can measure.
    pub needs_all: bool,
}

/// Benchmarks of a protocol that neither side needs to have measured.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// The protocol.
    pub protocol: String,
    /// Its settings in the head, if the head is this process.
    pub settings: BTreeMap<String, f64>,
    /// The tunable and the value that both sides get beside their settings.
    pub setting: Option<(String, f64)>,
    /// The benchmarks, or `None` for those of every comparison.
    pub benchmarks: Option<Vec<Benchmark>>,
}
