//! Open loops in real time. Four kinds of work run such phases.

use consensus_bench_data::metric::*;
use consensus_bench_data::results::NO_OP;
use consensus_bench_load::reference::{
    ALLOCATION_BYTES, ALLOCATIONS, DELAY, FLUSHES, MESSAGES, TAIL, TAIL_SHARE, WORK,
};
use protocol_core::Operation;

use super::plan::*;
use crate::accuracy::answer::{Answer, Truth, value};
use crate::accuracy::experiment::{Experiment, Procedure};
use crate::accuracy::property::{PATIENT_TIMEOUT_MS, Planted, Property, STOP_PERIOD_S};
use crate::accuracy::site::System;

const RATE_PER_S: f64 = 1_000.0;
const STEADY_S: f64 = 5.0 * STOP_PERIOD_S;
/// A rate at which the flushes of a command end before the next request, so that no flush is shared.
pub(super) const UNBATCHED_PER_S: f64 = 50.0;
/// The share of a core that the planted work takes below saturation.
pub(super) const WORKING_CORES: f64 = 0.4;

const LOAD: &str = "{ kind = \"load\" }";
const OF_RESPONSES: [&Key; 9] = [
    THROUGHPUT_PER_S,
    SUCCESS_RATIO,
    RESPONSE_NS_MEAN,
    RESPONSE_NS_SD,
    RESPONSE_NS_P50,
    RESPONSE_NS_P75,
    RESPONSE_NS_P90,
    RESPONSE_NS_P95,
    RESPONSE_NS_P99,
];
const FAR_PERCENTILES: [&Key; 2] = [RESPONSE_NS_P999, RESPONSE_NS_P9999];
const OF_READS: [&Key; 4] =
    [READ_RESPONSE_NS_P50, READ_RESPONSE_NS_P99, WRITE_RESPONSE_NS_P50, WRITE_RESPONSE_NS_P99];

const OF_BREAKDOWN: [&Key; 8] = [
    SERVICE_NS_MEAN,
    SUBMISSION_NS_MEAN,
    REPLICATION_NS_MEAN,
    QUORUM_WAIT_NS_MEAN,
    CONSENSUS_NS_MEAN,
    FSYNC_NS_MEAN,
    APPLICATION_NS_MEAN,
    ANSWER_NS_MEAN,
];

pub(super) fn load(plan: &mut Plan) {
    plan.add_each(&Property::ALL, |planted| responses(planted, LOAD));
    plan.add(work(plan, LOAD));
    plan.add(counts(plan, LOAD));
    plan.add(far_tail(plan));
    excuse_phases(plan);

    if plan.is(System::Server) {
        plan.excuse("the line protocol has no reads", &OF_READS);
    } else {
        plan.add(reads(plan));
    }
    if plan.is(System::Library) {
        plan.experiments.extend(floors(plan));
    }
}

pub(super) fn latency(plan: &mut Plan) {
    const LATENCY: &str = "{ kind = \"latency\" }";

    // The delay passes between the proposal and the commit, and the work before the proposal is passed on.
    let tail = plan.planted(Property::Tail);
    let mean_ns = tail.open(RATE_PER_S, STEADY_S).times.mean_ns();
    let unplanted = [SUBMISSION_NS_MEAN, FSYNC_NS_MEAN, APPLICATION_NS_MEAN, ANSWER_NS_MEAN];
    let waiting = responses(tail, LATENCY)
        .expecting([SERVICE_NS_MEAN, QUORUM_WAIT_NS_MEAN, CONSENSUS_NS_MEAN].map(|key| value(key, mean_ns)))
        .expecting(unplanted.map(|key| Answer::new(key, Truth::Negligible(mean_ns))));
    let working =
        work(plan, LATENCY).expecting([value(REPLICATION_NS_MEAN, plan.unsaturated_work_us() * 1e3)]);

    plan.experiments.extend([waiting, working, counts(plan, LATENCY)]);
    excuse_phases(plan);
}

/// States the reasons that hold for every kind of work with phases.
pub(super) fn excuse_phases(plan: &mut Plan) {
    const AS_IN_LOAD: &str =
        "it needs a load of its own, which runs once, in the kind `load`; the code is the same";
    plan.excuse(AS_IN_LOAD, &FAR_PERCENTILES);
    if plan.is(System::Library) {
        plan.excuse(AS_IN_LOAD, &[RESPONSE_NS_P75, RESPONSE_NS_P90, RESPONSE_NS_P95]);
    }
    plan.excuse(AS_IN_LOAD, &OF_READS);
    plan.excuse(AS_IN_LOAD, &[BREAKING_POINT_PER_S, RECOVERY_NS]);
    plan.excuse("the same code computes it in the kind `latency`, where it has its answer", &OF_BREAKDOWN);
    plan.excuse("it is a suggestion for the next run, and no measurement", &[ESTIMATED_CAPACITY_PER_S]);
    plan.excuse("the scheduler decides which messages a replica finds at once", &[MESSAGES_PER_WAKE_UP]);
    plan.excuse(ONLY_GOSSIP, &[CONTROL_MESSAGES_PER_COMMIT]);

    if plan.is(System::Server) {
        plan.excuse(FLUSHES_NEED_STRACE, &[SYNCS_PER_COMMIT]);
    }
}

/// Returns the table of a phase. A number of requests keeps stalls of the machine from extending it.
pub(super) fn phase(kind: &str, rate_per_s: f64, seconds: f64) -> String {
    let requests = (rate_per_s * seconds).round();
    format!("{{ kind = \"{kind}\", rate_per_s = {rate_per_s}, requests = {requests} }}")
}

/// Returns the keys of a scenario with a constant load.
pub(super) fn steady(rate_per_s: f64, warm_up_s: f64, seconds: f64, measure: &str) -> String {
    let mut phases = vec![phase("steady", rate_per_s, seconds)];
    if warm_up_s > 0.0 {
        phases.insert(0, phase("warm_up", rate_per_s, warm_up_s));
    }
    format!("phase = [{}]\nmeasure = {measure}\n", phases.join(", "))
}

/// Returns the experiment on the rate and the response times under a property.
pub(super) fn responses(planted: Planted, measure: &str) -> Experiment {
    let rate_per_s = planted.offered_per_s(RATE_PER_S);
    let load = steady(rate_per_s, planted.warm_up_s(), STEADY_S, measure);
    let scenario = format!("replicas = 1\ntimeout_ms = {}\n{load}", planted.timeout_ms());

    let answers = planted.open(rate_per_s, STEADY_S).answers(&OF_RESPONSES);

    Experiment::new(planted.site, planted.property.name(), scenario)
        .planting(planted.open_settings())
        .expecting(answers.into_iter().map(|answer| planted.with_backlog(answer)))
}

/// Returns the experiment on CPU time.
pub(super) fn work(plan: &Plan, measure: &str) -> Experiment {
    let work_us = plan.unsaturated_work_us();
    let load = steady(WORKING_CORES * 1e6 / work_us, 0.2, STEADY_S, measure);

    Experiment::new(plan.site, "work", format!("replicas = 1\ntimeout_ms = {PATIENT_TIMEOUT_MS}\n{load}"))
        .by(Procedure::SleepingRow)
        .planting([(WORK, work_us)])
        .expecting([value(CPU_NS_PER_COMMIT, work_us * 1e3)])
}

/// Returns the experiment on messages, flushes and allocations.
pub(super) fn counts(plan: &Plan, measure: &str) -> Experiment {
    let flushes = plan.parameters.get(FLUSHES);
    let load = steady(UNBATCHED_PER_S, 0.2, STEADY_S, measure);
    let scenario =
        format!("replicas = {REPLICAS}\npayload_bytes = {PAYLOAD_BYTES}\nstorage = \"wal\"\n{load}");

    let mut answers = vec![
        value(MESSAGES_PER_COMMIT, MESSAGES_PER_COMMAND),
        value(BYTES_PER_COMMIT, MESSAGES_PER_COMMAND * PAYLOAD_BYTES),
        value(COMMANDS_PER_PROPOSAL, 1.0),
        value(LOG_BYTES_PER_COMMIT, flushes * PAYLOAD_BYTES),
        value(ALLOCATIONS_PER_COMMIT, ALLOCATIONS_PER_COMMAND),
        value(ALLOCATED_BYTES_PER_COMMIT, ALLOCATIONS_PER_COMMAND * ALLOCATION_BYTES as f64),
    ];
    if !plan.is(System::Server) {
        answers.push(value(SYNCS_PER_COMMIT, flushes));
    }

    Experiment::new(plan.site, "counts", scenario)
        .planting([(MESSAGES, COPIES), (FLUSHES, flushes), (ALLOCATIONS, ALLOCATIONS_PER_COMMAND)])
        .expecting(answers)
}

/// Returns an experiment with enough requests for p99.99. Its tail reaches far into the next phase, and is barely more
/// than the slowest 1 %. So p99 leaves it unless every request counts in the phase in which it was due.
fn far_tail(plan: &Plan) -> Experiment {
    const REQUESTS: f64 = 180_000.0;
    const TAIL_US: f64 = 500_000.0;
    const TAIL_PERCENT: f64 = 1.2;

    let rate_per_s = if plan.is(System::Library) { 75_000.0 } else { 12_000.0 };
    let phases =
        [phase("steady", rate_per_s, REQUESTS / rate_per_s), phase("recovery", 100.0, 0.6)].join(", ");
    let scenario = format!("replicas = 1\ntimeout_ms = {PATIENT_TIMEOUT_MS}\nphase = [{phases}]\n");

    let experiment = Experiment::new(plan.site, "far-tail", scenario)
        .planting([(DELAY, plan.parameters.get(DELAY)), (TAIL, TAIL_US), (TAIL_SHARE, TAIL_PERCENT)])
        .expecting(
            [RESPONSE_NS_P99, RESPONSE_NS_P999, RESPONSE_NS_P9999].map(|key| value(key, TAIL_US * 1e3)),
        );
    if plan.is(System::Library) { experiment } else { experiment.slow() }
}

/// Returns the experiment in which half of the requests read. They go through the log, and so take as long as writes.
fn reads(plan: &Plan) -> Experiment {
    let tail = plan.planted(Property::Tail);
    let rate_per_s = 2.0 * RATE_PER_S;
    let scenario = format!("replicas = 1\n{}", steady(rate_per_s, tail.warm_up_s(), STEADY_S, LOAD));

    Experiment::new(plan.site, "reads", scenario)
        .planting(tail.open_settings())
        .planting([(Operation::READ_PERCENT_OF_LOG, 50.0)])
        .expecting(tail.open(rate_per_s, STEADY_S).answers(&OF_READS))
}

/// Returns the experiments on the protocol that does nothing.
fn floors(plan: &Plan) -> [Experiment; 2] {
    let floor = Answer::new(RESPONSE_NS_P50, Truth::Floor);
    let in_memory = steady(RATE_PER_S, 0.2, 1.0, LOAD);
    let with_io = format!(
        "network = {{ kind = \"tcp\" }}\nstorage = \"wal\"\n{}",
        steady(UNBATCHED_PER_S, 0.2, STEADY_S, LOAD)
    );

    let in_memory = Experiment::new(plan.site, "no-op", in_memory).expecting([floor.clone()]);
    let with_io = Experiment::new(plan.site, "no-op-with-io", with_io).expecting([
        floor,
        value(MESSAGES_PER_COMMIT, 2.0),
        value(SYNCS_PER_COMMIT, 1.0),
    ]);
    [in_memory, with_io].map(|experiment| Experiment { protocol: NO_OP, ..experiment })
}
