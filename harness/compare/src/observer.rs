//! The caller's part in a comparison: it shows what happens, and finds the functions behind a cost.

use std::sync::Arc;

use consensus_bench_callgrind::Executed;
use consensus_bench_data::metric::Key;
use consensus_bench_run::workloads::Workload;

use crate::pairing::Pairing;
use crate::timings::{BlockQuantity, PairedComparison, PairedResult};
use crate::verdict::{Explanation, Finding, Tier};

/// The caller's part in a comparison.
#[derive(Clone, Copy)]
pub struct Observer<'a> {
    /// Is called once, with the size and the time limit of the timings.
    pub announce: &'a dyn Fn(&str),
    /// Is called with the current step.
    pub progress: &'a dyn Fn(&str),
    /// Is called with a loss as soon as it is confirmed, unless a larger one of its protocol has the same cause.
    pub confirmed: &'a dyn Fn(Tier, &Finding),
    /// The profiler.
    pub profiler: &'a dyn Profiler,
}

/// The runs of a workload under callgrind: those of the base and of the head, under the same seeds.
pub type CountedRuns = [Vec<Arc<Executed>>; 2];

/// The instructions of a workload by their owners.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Division {
    /// The library's own instructions in base and head.
    pub library: [f64; 2],
    /// The functions behind the change of all instructions.
    pub of_whole: Explanation,
    /// The functions behind the change of the library's instructions.
    pub of_library: Explanation,
}

/// Finds the functions behind costs.
pub trait Profiler {
    /// Profiles a regression of a pairing.
    fn explain(&self, pairing: &Pairing, regression: Regression<'_>) -> Explanation;

    /// Returns the library's share of the head's CPU time in workloads, if the program can tell.
    fn library_share(&self, pairing: &Pairing, workloads: &[Workload]) -> Option<f64>;

    /// Divides the instructions of each workload.
    fn divide(&self, pairing: &Pairing, workloads: &[CountedRuns]) -> Vec<Division>;

    /// Returns a note on the edited functions that none of these runs of the head has executed.
    fn note_on_unmeasured(&self, pairing: &Pairing, runs: &[Arc<Executed>]) -> Option<String>;
}

/// A confirmed regression, with what a profiler needs to repeat it.
#[derive(Clone, Copy)]
#[allow(missing_docs)]
pub enum Regression<'a> {
    /// A timing.
    Timing { spec: &'a PairedComparison, quantity: &'a BlockQuantity, result: &'a PairedResult },
    /// A count of a workload, with the values of base and head under the plain seed.
    Count { workload: &'a Workload, key: &'a Key, values: [f64; 2] },
}
