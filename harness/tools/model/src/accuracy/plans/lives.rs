//! Long lives. A library's is simulated, and the others' are closed loops.

use consensus_bench_data::metric::*;
use consensus_bench_load::reference::{
    AGEING, KEPT, KEPT_COMMANDS, PAUSE, PAUSE_PERIOD, SERVICE, WORK, YOUNG_COMMANDS,
};

use super::closed_loops::COMMANDS;
use super::plan::{HEAP_OF_OTHERS, Plan};
use crate::accuracy::answer::{Answer, Truth, value};
use crate::accuracy::experiment::Experiment;
use crate::accuracy::property::{PATIENT_TIMEOUT_MS, Property};
use crate::accuracy::site::System;

/// The commands per second of a simulated life.
const SIMULATED_PER_S: f64 = 3_200.0;
/// The clients of a life in real time.
const CLIENTS: usize = 256;
/// The key with which a library lives in real time.
const SOCKETS: &str = "network = { kind = \"tcp\" }\n";

pub(super) fn plan(plan: &mut Plan) {
    if plan.is(System::Library) {
        simulated(plan);
    } else {
        ageing_in_real_time(plan);
    }

    plan.add_each(&[Property::Tail, Property::TimeOuts, Property::Capacity, Property::Busy], |planted| {
        let commands = COMMANDS.max((2.0 * planted.closed_per_s(CLIENTS)).round());
        let network = if planted.site.system == System::Library { SOCKETS } else { "" };
        Experiment::new(planted.site, planted.property.name(), life(commands, planted.timeout_ms()) + network)
            .planting(planted.closed_settings())
            .expecting(planted.closed(CLIENTS).answers(&[
                SUCCESS_RATIO,
                RESPONSE_NS_MEAN,
                RESPONSE_NS_P50,
                RESPONSE_NS_P99,
            ]))
    });
}

fn life(commands: f64, timeout_ms: f64) -> String {
    format!(
        "replicas = 1\ntimeout_ms = {timeout_ms}\nmeasure = {{ kind = \"long_life\", commands = {commands}, limit_s = 60 }}\n"
    )
}

fn simulated(plan: &mut Plan) {
    const LENGTH: f64 = 40_000.0;
    const KEEPING: f64 = 10_000.0;
    // The simulation and its clients take some hundred kilobytes.
    const LEAST_BYTES: f64 = 10e6;

    let pause_ms = plan.parameters.get(PAUSE);
    let kept = plan.kept_bytes(KEEPING, LEAST_BYTES);
    let pausing = Experiment::new(plan.site, "pause-and-memory", life(LENGTH, PATIENT_TIMEOUT_MS))
        .planting([(PAUSE, pause_ms), (PAUSE_PERIOD, 0.75 * LENGTH), (KEPT, kept), (KEPT_COMMANDS, KEEPING)])
        .expecting([
            value(LIFE_COMMANDS, LENGTH),
            value(LIFE_AGE_NS, LENGTH / SIMULATED_PER_S * 1e9),
            value(LONGEST_PAUSE_NS, pause_ms * 1e6),
            value(LONGEST_PAUSE_AFTER_COMMANDS, 0.75 * LENGTH),
            value(SETTLED_HEAP_BYTES, kept * KEEPING),
        ]);
    plan.add(pausing);

    // Ageing has its own life, because work blurs a pause. The time of its work is the machine's.
    let ageing_percent = plan.parameters.get(AGEING);
    let ageing = Experiment::new(plan.site, "ageing", life(LENGTH, PATIENT_TIMEOUT_MS))
        .planting([(WORK, 50.0), (AGEING, ageing_percent), (YOUNG_COMMANDS, LENGTH / 2.0)])
        .expecting([value(AGEING_FACTOR, 1.0 + ageing_percent / 100.0)]);
    plan.add(ageing);

    // A simulated life scales its times to the machine's usual speed, so only one in real time has an absolute answer.
    plan.add(ageing_loop(plan, SOCKETS));
}

/// Returns the experiment on the work of a closed loop that ages.
fn ageing_loop(plan: &Plan, network: &str) -> Experiment {
    // Sockets and clients take some microseconds for each command.
    const LEAST_WORK_US: f64 = 200.0;

    let work_ns = plan.parameters.get(WORK).max(LEAST_WORK_US) * 1e3;
    let factor = 1.0 + plan.parameters.get(AGEING) / 100.0;
    Experiment::new(plan.site, "ageing-in-a-loop", life(2.0 * COMMANDS, PATIENT_TIMEOUT_MS) + network)
        .planting([(WORK, work_ns / 1e3), (AGEING, plan.parameters.get(AGEING)), (YOUNG_COMMANDS, COMMANDS)])
        .expecting([
            value(YOUNG_NS_PER_COMMIT, work_ns),
            value(AGED_NS_PER_COMMIT, factor * work_ns),
            value(AGEING_FACTOR, factor),
        ])
        .slow()
}

fn ageing_in_real_time(plan: &mut Plan) {
    const PAUSE_MS: f64 = 1_000.0;
    // The server's own code and threads take about 30 MB.
    const LEAST_BYTES: f64 = 600e6;

    // One life can't tell its own pause from the machine's. The pause is far longer than the clients' queue.
    let length = 2.0 * COMMANDS;
    let service_us = plan.parameters.get(SERVICE);
    let pausing = Experiment::new(plan.site, "pause", life(length, PATIENT_TIMEOUT_MS))
        .planting([(SERVICE, service_us), (PAUSE, PAUSE_MS), (PAUSE_PERIOD, 0.8 * length)])
        .expecting([
            value(LIFE_COMMANDS, length),
            value(LIFE_AGE_NS, length * service_us * 1e3 + PAUSE_MS * 1e6),
            Answer::new(LONGEST_PAUSE_NS, Truth::AtMost(PAUSE_MS * 1e6)),
            value(LONGEST_PAUSE_AFTER_COMMANDS, 0.8 * length),
        ]);
    plan.experiments.extend([pausing, ageing_loop(plan, "")]);

    // Memory has its own life, because its page faults take time that is not planted.
    if plan.is(System::Server) {
        let keeping = COMMANDS / 4.0;
        let kept = plan.kept_bytes(keeping, LEAST_BYTES);
        let memory = Experiment::new(plan.site, "memory", life(COMMANDS, PATIENT_TIMEOUT_MS))
            .planting([(SERVICE, service_us), (KEPT, kept), (KEPT_COMMANDS, keeping)])
            .expecting([value(SETTLED_HEAP_BYTES, kept * keeping)]);
        plan.add(memory.slow());
    } else {
        plan.excuse(HEAP_OF_OTHERS, &[SETTLED_HEAP_BYTES]);
    }
}
