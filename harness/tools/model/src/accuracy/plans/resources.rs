//! The use of cores, links, logs and memory.

use consensus_bench_data::metric::*;
use consensus_bench_data::summary::MEMORY_COMMANDS;
use consensus_bench_load::reference::{FLUSHES, KEPT, KEPT_COMMANDS};

use super::phases::{self, UNBATCHED_PER_S, WORKING_CORES};
use super::plan::*;
use crate::accuracy::answer::value;
use crate::accuracy::experiment::Experiment;
use crate::accuracy::property::Property;
use crate::accuracy::site::System;

const RESOURCES: &str = "{ kind = \"resources\" }";

/// The metrics that sampling adds to those of the phases.
pub(super) const OF_RESOURCES: [&Key; 11] = [
    CPU_PROCESS_CORES,
    CLUSTER_THREAD_CORES,
    GENERATOR_THREAD_CORES,
    OWN_HEAP_BYTES,
    RSS_BYTES_ADDED,
    RSS_BYTES_MAX,
    MEMORY_GROWTH_BYTES_PER_S,
    TRANSPORT_BYTES_PER_S,
    TRANSPORT_MESSAGES_PER_S,
    LOG_BYTES_PER_S,
    SYNCS_PER_S,
];

pub(super) fn plan(plan: &mut Plan) {
    let mut working = phases::work(plan, RESOURCES).expecting([value(CPU_PROCESS_CORES, WORKING_CORES)]);
    if plan.is(System::Program) {
        plan.excuse("that thread runs only the program's links and logs", &[CLUSTER_THREAD_CORES]);
    } else {
        working.answers.push(value(CLUSTER_THREAD_CORES, WORKING_CORES));
    }
    plan.add(working);
    plan.add_each(&[Property::Tail], |planted| phases::responses(planted, RESOURCES));
    phases::excuse_phases(plan);
    plan.excuse("it is the harness's own work, which can't be planted", &[GENERATOR_THREAD_CORES]);

    traffic(plan);
    match plan.site.system {
        System::Library => memory_of_library(plan),
        System::Program => {}
        System::Server => memory_of_server(plan),
    }
}

fn traffic(plan: &mut Plan) {
    let messages_per_s = UNBATCHED_PER_S * MESSAGES_PER_COMMAND;
    let syncs_per_s = UNBATCHED_PER_S * plan.parameters.get(FLUSHES);

    let mut answers = vec![value(TRANSPORT_BYTES_PER_S, messages_per_s * PAYLOAD_BYTES)];
    if plan.is(System::Server) {
        plan.excuse(FLUSHES_NEED_STRACE, &[SYNCS_PER_S]);
    } else {
        answers.extend([
            value(TRANSPORT_MESSAGES_PER_S, messages_per_s),
            value(SYNCS_PER_S, syncs_per_s),
            value(LOG_BYTES_PER_S, syncs_per_s * PAYLOAD_BYTES),
        ]);
    }
    plan.add(phases::counts(plan, RESOURCES).expecting(answers));
}

fn memory_of_library(plan: &mut Plan) {
    const RATE_PER_S: f64 = 5_000.0;
    // The driver, the clients and the stacks of their threads take up to a megabyte.
    const LEAST_BYTES: f64 = 10e6;

    // Memory that an earlier row has freed must neither count for a row nor hide its own.
    let commands = MEMORY_COMMANDS as f64;
    let usual = plan.kept_bytes(commands, LEAST_BYTES);
    let larger = (4.0 * usual).min(65_536.0);
    for (name, kept) in [("memory", usual), ("more-memory", larger), ("memory-after-more", usual)] {
        let scenario = format!("replicas = 1\n{}", phases::steady(RATE_PER_S, 0.0, 1.2, RESOURCES));
        plan.add(
            Experiment::new(plan.site, name, scenario)
                .planting([(KEPT, kept), (KEPT_COMMANDS, commands)])
                .expecting([
                    value(OWN_HEAP_BYTES, kept * commands),
                    value(RSS_BYTES_ADDED, kept * commands),
                    value(MEMORY_GROWTH_BYTES_PER_S, kept * RATE_PER_S),
                ]),
        );
    }
    plan.excuse("most of it is the harness's, so a library's column shows what it adds", &[RSS_BYTES_MAX]);
}

fn memory_of_server(plan: &mut Plan) {
    const RATE_PER_S: f64 = 1_000.0;
    // In less time, the first page faults of a virtual machine can keep the server from serving the rate.
    const SECONDS: f64 = 6.0;
    // The server's own code and threads take about 30 MB.
    const LEAST_BYTES: f64 = 600e6;

    let kept = plan.kept_bytes(RATE_PER_S * SECONDS, LEAST_BYTES);
    let scenario = format!("replicas = 1\n{}", phases::steady(RATE_PER_S, 0.0, SECONDS, RESOURCES));
    plan.add(Experiment::new(plan.site, "memory", scenario).planting([(KEPT, kept)]).expecting([
        value(RSS_BYTES_MAX, kept * RATE_PER_S * SECONDS),
        value(MEMORY_GROWTH_BYTES_PER_S, kept * RATE_PER_S),
    ]));
}
