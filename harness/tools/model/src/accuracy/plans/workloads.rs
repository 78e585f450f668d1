//! The costs of whole workloads.

use consensus_bench_data::metric::*;
use consensus_bench_load::reference::{
    ALLOCATIONS, DELAY, FLUSHES, GROWTH, KEPT, KEPT_COMMANDS, MESSAGES, SIGNATURES, growing_work_ns,
};
use consensus_bench_run::workloads::SMALL_WRITES;

use super::plan::*;
use crate::accuracy::answer::value;
use crate::accuracy::experiment::{Experiment, Procedure, Source};
use crate::accuracy::site::System;

/// The measured commands of `small_writes`.
const SMALL_COMMANDS: f64 = 2_048.0;
/// The measured bursts and commands of `large_commands`, and the size of each command.
const LARGE_BURSTS: f64 = 8.0;
const LARGE_COMMANDS: f64 = 64.0;
const LARGE_BYTES: f64 = 65_536.0;

pub(super) fn counts(plan: &mut Plan) {
    // The simulation and the shared log take about a megabyte.
    const KEPT_BYTES: f64 = 100e6;

    // The commands of a burst share their flushes, each of which writes one command.
    let flushes = plan.parameters.get(FLUSHES);
    let messages = LARGE_COMMANDS * MESSAGES_PER_COMMAND;
    let mut large = workload(plan, "counts", "large_commands")
        .planting([(MESSAGES, COPIES), (FLUSHES, flushes), (SIGNATURES, 1.0)])
        .expecting([
            value(TOTAL_MESSAGES, messages),
            value(TOTAL_SENT_BYTES, messages * LARGE_BYTES),
            value(TOTAL_FLUSHES, LARGE_BURSTS * flushes),
            value(TOTAL_LOG_WRITES, LARGE_BURSTS * flushes),
            value(TOTAL_LOGGED_BYTES, LARGE_BURSTS * flushes * LARGE_BYTES),
        ]);

    let delay_us = plan.parameters.get(DELAY);
    let delay = workload(plan, "delay", SMALL_WRITES).planting([(DELAY, delay_us)]);
    plan.add(delay.expecting([value(WAIT_NS_MEAN, delay_us * 1e3 + plan.hop_ns())]));

    if plan.is(System::Library) {
        large.answers.extend([
            value(TOTAL_SIGNATURES, LARGE_COMMANDS),
            value(TOTAL_SIGNATURE_CHECKS, 5.0 * LARGE_COMMANDS),
        ]);
        let memory = workload(plan, "memory", SMALL_WRITES)
            .planting([(ALLOCATIONS, 200.0), (KEPT, KEPT_BYTES / 100.0), (KEPT_COMMANDS, 100.0)])
            .expecting([
                value(TOTAL_ALLOCATIONS, SMALL_COMMANDS * 200.0),
                value(HELD_HEAP_BYTES, KEPT_BYTES),
            ]);
        plan.add(memory);
    } else {
        plan.excuse(NO_SIGNATURES, &[TOTAL_SIGNATURES, TOTAL_SIGNATURE_CHECKS]);
        plan.excuse(HEAP_OF_OTHERS, &[TOTAL_ALLOCATIONS, HELD_HEAP_BYTES]);
    }
    plan.add(large);

    plan.excuse("it is read from the real clock", &[TOTAL_CPU_NS]);
    plan.excuse("a planted replica reads all that it has missed when it starts", &[CATCH_UP_NS_MEAN]);
    plan.excuse(ONLY_GOSSIP, &[DETECTION_NS]);
    plan.excuse("only valgrind counts it, in a comparison", &[TOTAL_INSTRUCTIONS]);
}

pub(super) fn times(plan: &mut Plan) {
    let constant = workload(plan, "constant-work", SMALL_WRITES).planting([(GROWTH, 1.0)]);
    plan.add(constant.expecting([value(TOTAL_CPU_NS, SMALL_COMMANDS * growing_work_ns(1, 1) as f64)]));
    plan.excuse("it is counted in virtual time", WORKLOAD_COUNTS);

    for (law, name) in (1..).zip(["constant-growth", "logarithmic-growth", "linear-growth"]) {
        let factor = mean_work_ns(law, 2_048) / mean_work_ns(law, 512);
        let growing = workload(plan, name, "pending_writes").planting([(GROWTH, law.into()), (FLUSHES, 1.0)]);
        plan.add(growing.by(Procedure::Growth).expecting([value(AGEING_FACTOR, factor)]));
    }
}

/// Returns the mean work of a command while this many become pending.
fn mean_work_ns(law: u8, size: usize) -> f64 {
    (1..=size).map(|pending| growing_work_ns(law, pending)).sum::<u64>() as f64 / size as f64
}

fn workload(plan: &Plan, property: &'static str, name: &'static str) -> Experiment {
    Experiment { source: Source::Workload(name), ..Experiment::new(plan.site, property, String::new()) }
}
