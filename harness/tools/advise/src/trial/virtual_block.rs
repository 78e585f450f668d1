//! Measures a block in virtual time: the scenario's number of commands, on its first topology and cluster size.

use consensus_bench_data::scenario::{ExactPlan, Work};
use consensus_bench_run::job::Job;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::{VirtualCluster, VirtualOpenLoop, simulation_spec};
use protocol_core::{Costs, SimulationSpec};

use super::{LoadKind, Sample, Trial};
use consensus_bench_model::calibration::{CostModel, FittedCell, WorkCosts};

/// Measures one block.
pub(super) fn measure(trial: &Trial, job: &Job, seed: u64) -> Result<Sample, RunError> {
    consensus_bench_run::isolated(&*job.protocol, || measure_on_this_thread(trial, job, seed))
}

fn measure_on_this_thread(trial: &Trial, job: &Job, seed: u64) -> Result<Sample, RunError> {
    let plan = exact_plan(job)?;
    let spec = spec(trial, job, seed)?;
    let mut cluster = VirtualCluster::start(&*job.protocol, &spec, job.scenario.payload_bytes)?;
    cluster.closed(1, plan.warm_up_commits.max(1))?;
    let before = cluster.observe();
    let sent_before = cluster.sent();
    let record = match trial.load {
        LoadKind::Closed { clients } => {
            cluster.closed_within(clients, plan.closed_loop_requests(clients), job.scenario.timeout())?
        }
        LoadKind::Open { rate_per_s } => cluster.open(&VirtualOpenLoop {
            arrivals: job.scenario.arrivals,
            rate_per_s,
            duration_s: plan.commits as f64 / rate_per_s,
            timeout: job.scenario.timeout(),
            seed,
            lateness: trial.costs.as_ref().and_then(|costs| costs.generator_lateness()),
        }),
    };
    let after = cluster.observe();
    let safety = cluster.check();
    if !safety.violations.is_empty() {
        return Err(RunError::Unsafe(safety.violations.join("; ")));
    }
    let commits = cluster.sent() - sent_before - record.counts().unanswered();
    let deliveries = |observed: &protocol_core::Observation| {
        observed.replicas.iter().map(|replica| replica.delivered).sum::<u64>()
    };
    let spent = after.total() - before.total();
    let work =
        FittedCell::default().with_work(&spent, deliveries(&after) - deliveries(&before), commits.max(1));
    let summary = record.summary();
    Ok(Sample {
        throughput_per_s: summary.rate_per_s,
        response_ns_p50: summary.p50_ns,
        response_ns_p99: summary.p99_ns,
        cpu_ns_per_commit: Some(work.cost_ns(&WorkCosts::from(spec.costs))).filter(|&ns| ns > 0.0),
        success: summary.success,
        disturbed: Vec::new(),
    })
}

/// Returns the simulated cluster that a trial's blocks run on, with the settings of `job`.
pub fn spec(trial: &Trial, job: &Job, seed: u64) -> Result<SimulationSpec, RunError> {
    match &trial.costs {
        Some(costs) => costs.spec(job, seed),
        None => spec_of_scenario(job, &exact_plan(job)?, seed),
    }
}

fn exact_plan(job: &Job) -> Result<ExactPlan, RunError> {
    match job.scenario.work.clone() {
        Work::Exact(plan) => Ok(plan),
        _ => Err(RunError::Failed("this scenario has no load in virtual time".into())),
    }
}

/// Returns the simulated cluster for a plan's first topology and size.
fn spec_of_scenario(job: &Job, plan: &ExactPlan, seed: u64) -> Result<SimulationSpec, RunError> {
    let first = |what: &str| RunError::Failed(format!("the scenario's plan lists no {what}"));
    let topology = plan.topologies.first().ok_or_else(|| first("topologies"))?;
    let replicas = *plan.replicas.first().ok_or_else(|| first("replicas"))?;
    let CostModel { costs, cores, .. } = CostModel::of_pair(job, plan)?;
    let costs: Costs = costs;
    Ok(SimulationSpec { costs, cores, ..simulation_spec(job, topology, replicas, seed)? })
}
