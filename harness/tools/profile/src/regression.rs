//! Finds the causes of a regression. For CPU time, both programs profile themselves under the same load, and the
//! functions that grew by more than the sampling error are named. For a pause, the head profiles that moment of its
//! life.

use std::path::Path;
use std::time::Duration;

use consensus_bench_compare::observer::Regression;
use consensus_bench_compare::pairing::Pairing;
use consensus_bench_compare::request::{BlockLoad, ChildRequest, RowBlock};
use consensus_bench_compare::sides::{BASE, HEAD, SideSetup};
use consensus_bench_compare::timings::fresh_life::request_life;
use consensus_bench_compare::timings::{
    BlockQuantity, ComparisonLoad, PairedComparison, PairedResult, ROW_BLOCK_TIMEOUT,
};
use consensus_bench_compare::verdict::Explanation;
use consensus_bench_data::scenario::Lifespan;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_load::quantity::{count, in_unit};
use consensus_bench_process::child::ask;
use consensus_bench_run::life::{Life, Pause};
use consensus_bench_run::runner::RunError;
use consensus_bench_run::suite::Suite;

use crate::culprits::inclusive_samples;
use crate::grown::{FunctionSamples, explain, outline_of, without_package};
use crate::sampling::ThreadSampling;
use crate::take::{stacks_of, take_profile};
use crate::workloads::{causes_in_workload, sample_sides, seconds_to_sample};

/// The seconds for which each side samples. The kernel often allows only 250 samples a second.
const MIN_PROFILE_S: f64 = 1.5;
const MAX_PROFILE_S: f64 = 4.0;

/// Profiles the load of a block in this process.
pub fn sample_block(suite: &Suite, block: &RowBlock, seconds: f64) -> Result<FunctionSamples, RunError> {
    let load = match block.load {
        BlockLoad::Closed { clients, .. } | BlockLoad::Saturated { clients, .. } => {
            LoadKind::Closed { clients }
        }
        BlockLoad::Open { rate_per_s, .. } => LoadKind::Open { rate_per_s },
        BlockLoad::Heap { .. } | BlockLoad::Fault => return Ok(FunctionSamples::default()),
    };
    let (pair, folder) = block.prepare(suite)?;
    let taken = take_profile(&pair, load.into(), Duration::from_secs_f64(seconds), folder.path());
    let taken = taken.map_err(|error| RunError::Failed(error.to_string()))?;
    let within = inclusive_samples(stacks_of(&taken));
    let outline = outline_of(stacks_of(&taken));
    let profile = taken.attribution;
    let functions = profile.functions.into_iter().map(|share| (share.of, share.samples)).collect();
    Ok(FunctionSamples { all: profile.sampling.samples, functions, within, outline })
}

/// Returns the causes of a regression.
pub(crate) fn find_causes(pairing: &Pairing, regression: Regression<'_>) -> Option<Explanation> {
    match regression {
        Regression::Timing { spec, quantity, result } => causes_of_timing(pairing, spec, quantity, result),
        Regression::Count { workload, key, values } => causes_in_workload(pairing, workload, key, values),
    }
}

fn causes_of_timing(
    pairing: &Pairing,
    spec: &PairedComparison,
    quantity: &BlockQuantity,
    result: &PairedResult,
) -> Option<Explanation> {
    if let (Some(workload), Some(judged), Some(&(base, _))) =
        (spec.workload(), result.metrics.get(quantity.metric), result.medians.get(quantity.metric))
    {
        let values = [base, base * (1.0 + judged.shift.relative)];
        return causes_in_workload(pairing, &workload, quantity.metric, values);
    }
    match (spec.load, &result.head_life) {
        (ComparisonLoad::Life(span), Some((life, Some(pause))))
            if quantity.metric == BlockQuantity::PAUSE.metric =>
        {
            Some(explain_pause(pause, spec, span, life, &pairing.debug_programs[HEAD]))
        }
        (ComparisonLoad::Life(span), Some((life, _)))
            if quantity.metric == BlockQuantity::AGED_CPU.metric =>
        {
            grown_with_age(pairing, spec, span, life)
        }
        _ if quantity.metric == BlockQuantity::CPU.metric => grown_in_blocks(pairing, spec, result),
        _ => None,
    }
}

fn per_commit(ns: f64) -> String {
    format!("{} per commit", in_unit(ns, "ns"))
}

/// Returns a lifespan that ends after `commands` commands, even if sampling slows the life down.
fn span_ending_after(commands: u64, span: Lifespan) -> Lifespan {
    Lifespan { commands: Some(commands), limit_s: 4.0 * span.limit_s }
}

fn explain_pause(
    pause: &Pause,
    spec: &PairedComparison,
    span: Lifespan,
    life: &Life,
    debug_program: &Path,
) -> Explanation {
    let asked = spec.life_request(
        &spec.head,
        span_ending_after(pause.after_commands.min(life.commands()), span),
        Some(pause.slice..pause.slice + 1),
    );
    let function = request_life(debug_program, asked).ok().and_then(|lived| lived.life.profiled_function);
    let place = function.as_ref().map_or_else(String::new, |function| format!(" in {function}"));
    let cause = format!(
        "a pause of {}{place}, after {} commands",
        in_unit(pause.ns, "ns"),
        count(pause.after_commands as f64)
    );
    Explanation {
        function: function.map(|function| without_package(&function).into()),
        causes: vec![cause],
        ..Explanation::default()
    }
}

fn grown_with_age(
    pairing: &Pairing,
    spec: &PairedComparison,
    span: Lifespan,
    life: &Life,
) -> Option<Explanation> {
    let aged = life.old_age()?;
    let commands = (life.slice_commands * aged.len() as u64) as f64;
    let sample = |setup: &SideSetup| {
        let lived = request_life(
            &setup.program,
            spec.life_request(setup, span_ending_after(life.commands(), span), Some(aged.clone())),
        )
        .ok()?;
        let ns = 1e9 * lived.samples as f64 / f64::from(ThreadSampling::PER_S) / commands;
        Some((FunctionSamples { all: lived.samples, within: lived.within, ..FunctionSamples::default() }, ns))
    };
    // Run the sides one after the other, because these samples follow the wall clock.
    let sides = pairing.profiled_sides();
    let (base, base_ns) = sample(&sides[BASE])?;
    let (head, head_ns) = sample(&sides[HEAD])?;
    Some(explain([&base, &head], [base_ns, head_ns], &pairing.edits, per_commit))
}

/// Returns the functions that grew, or `None` if a side can't profile itself.
fn grown_in_blocks(pairing: &Pairing, spec: &PairedComparison, result: &PairedResult) -> Option<Explanation> {
    let (base, _) = *result.medians.get(BlockQuantity::CPU.metric)?;
    let cpu_ns = [base, base * (1.0 + result.metrics.get(BlockQuantity::CPU.metric)?.shift.relative)];
    let seconds = seconds_to_sample(cpu_ns)
        .map_or(MAX_PROFILE_S, |seconds| seconds.clamp(MIN_PROFILE_S, MAX_PROFILE_S));
    let load = match spec.load {
        ComparisonLoad::Timed(load) | ComparisonLoad::Long(load, _) => BlockLoad::new(load, 0, seconds),
        ComparisonLoad::Saturated(clients) => BlockLoad::Saturated { clients, commits: 0 },
        ComparisonLoad::Life(_) | ComparisonLoad::Fixed(..) | ComparisonLoad::Workload { .. } => return None,
    };
    let sample = |setup: &SideSetup| {
        let request = ChildRequest::Profile { block: Box::new(spec.block_request(setup, load)), seconds };
        ask::<FunctionSamples>(&setup.program, &request, ROW_BLOCK_TIMEOUT).ok()
    };
    Some(explain(sample_sides(pairing, sample)?.each_ref(), cpu_ns, &pairing.edits, per_commit))
}
