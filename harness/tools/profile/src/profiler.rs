//! The profiles that a comparison asks for.

use std::sync::Arc;

use consensus_bench_callgrind::Executed;
use consensus_bench_compare::observer::{CountedRuns, Division, Profiler, Regression};
use consensus_bench_compare::pairing::Pairing;
use consensus_bench_compare::sides::{HEAD, SideSetup};
use consensus_bench_compare::verdict::Explanation;
use consensus_bench_run::workloads::Workload;

use crate::{instructions, library_share, regression, unmeasured};

/// The profiler of every comparison.
#[derive(Clone, Copy, Debug)]
pub struct Profiles;

impl Profiler for Profiles {
    fn explain(&self, pairing: &Pairing, regression: Regression<'_>) -> Explanation {
        regression::find_causes(pairing, regression).unwrap_or_default()
    }

    fn library_share(&self, pairing: &Pairing, workloads: &[Workload]) -> Option<f64> {
        let head = SideSetup { program: pairing.debug_programs[HEAD].clone(), ..pairing.sides[HEAD].clone() };
        library_share::library_share(&head, workloads)
    }

    fn divide(&self, pairing: &Pairing, workloads: &[CountedRuns]) -> Vec<Division> {
        instructions::divide(pairing, workloads)
    }

    fn note_on_unmeasured(&self, pairing: &Pairing, runs: &[Arc<Executed>]) -> Option<String> {
        unmeasured::note(&pairing.debug_programs[HEAD], &pairing.edits, runs)
    }
}
