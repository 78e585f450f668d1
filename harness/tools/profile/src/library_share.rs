//! Finds the library's share of the CPU time of workloads, which tells how large a change of the library a comparison can miss.

use std::time::{Duration, Instant};

use consensus_bench_compare::request::{ChildRequest, WorkloadsRequest};
use consensus_bench_compare::sides::SideSetup;
use consensus_bench_compare::timings::workloads::SURVEY_TIMEOUT;
use consensus_bench_process::child::ask;
use consensus_bench_run::resources::keep_free_pages;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::workloads::{PLAIN_SEED, Workload};

use crate::owners::OwnedStacks;
use crate::sampling::tick_this_thread;
use crate::{NO_LINE_TABLES, Owner, Owners, Sampling};

/// The time that the workloads share equally.
const SAMPLED: Duration = Duration::from_millis(400);

/// Has a program sample these workloads, and returns its library's share. Returns `None` if the program can't tell.
pub(crate) fn library_share(side: &SideSetup, workloads: &[Workload]) -> Option<f64> {
    let request = ChildRequest::Owners(Box::new(WorkloadsRequest::new(side, workloads)));
    ask::<Option<Owners>>(&side.program, &request, SURVEY_TIMEOUT).ok()??.share(Owner::Library)
}

/// Samples workloads in this process. Returns `None` without line tables.
pub fn sample_owners(protocol: &Registration, workloads: &[Workload]) -> Option<Owners> {
    keep_free_pages();
    let sampling = Sampling::start_for_threads().ok()?;
    for workload in workloads {
        let until = Instant::now() + SAMPLED / workloads.len() as u32;
        while workload.run_unchecked(protocol, PLAIN_SEED, tick_this_thread).costs().is_some()
            && Instant::now() < until
        {}
    }
    let samples = sampling.stop().ok()?;
    samples
        .disturbed
        .iter()
        .all(|reason| reason != NO_LINE_TABLES)
        .then(|| OwnedStacks::of(&samples.stacks).owners())
}
