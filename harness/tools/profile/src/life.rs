//! Runs a long life for a parent process, and samples the slices that the parent asks for.

use consensus_bench_compare::request::LifeRequest;
use consensus_bench_compare::timings::fresh_life::LifeResponse;
use consensus_bench_run::isolated;
use consensus_bench_run::job::Limits;
use consensus_bench_run::life::simulated_life;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::Registration;

use crate::culprits::{culprit, inclusive_samples};
use crate::sampling::ThreadSampling;

/// Runs the life in this process.
pub fn run_life_here(known: &Registration, asked: &LifeRequest) -> Result<LifeResponse, RunError> {
    isolated(&*known.protocol, || run_on_this_thread(known, asked))
}

fn run_on_this_thread(known: &Registration, asked: &LifeRequest) -> Result<LifeResponse, RunError> {
    let registration = Registration { settings: asked.settings.clone(), ..known.clone() };
    let mut sampling = None;
    let mut stacks = Vec::new();
    // Ignore profiling errors, because a life without a profile still has its numbers.
    let mut before_slice = |slice| match &asked.profiled {
        Some(slices) if slice == slices.start => sampling = ThreadSampling::start().ok(),
        Some(slices) if slice == slices.end => {
            stacks = sampling.take().and_then(|one| one.stop().ok()).unwrap_or_default()
        }
        _ => {}
    };
    let mut life = simulated_life(
        &job_of(&registration, &asked.cluster, Limits::default()),
        asked.span,
        &mut before_slice,
    )?;
    life.profiled_function = culprit(&stacks);
    Ok(LifeResponse {
        life,
        samples: stacks.iter().map(|stack| stack.samples).sum(),
        within: inclusive_samples(&stacks),
    })
}
