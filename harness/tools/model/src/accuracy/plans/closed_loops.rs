//! Closed loops in real time: fixed work, sweeps and groups.

use consensus_bench_data::metric::*;
use consensus_bench_data::results::NO_OP;
use consensus_bench_data::summary::fewer_clients;
use consensus_bench_load::reference::{BEAT, FLUSHES, KEPT, KEPT_COMMANDS, SERVICE, WORK};

use super::plan::*;
use crate::accuracy::answer::{Answer, TIGHT_TOLERANCE, Truth, value};
use crate::accuracy::experiment::Experiment;
use crate::accuracy::property::{PATIENT_TIMEOUT_MS, Planted, Property, STOP_PERIOD_S};
use crate::accuracy::site::System;

/// The metrics of fixed work and of a sweep.
const OF_CLOSED_LOOPS: [&Key; 5] =
    [THROUGHPUT_PER_S, SUCCESS_RATIO, RESPONSE_NS_MEAN, RESPONSE_NS_P50, RESPONSE_NS_P99];
/// The requests per second for which the clients are chosen.
const REQUESTS_PER_S: f64 = 4_000.0;
/// The fewest commands that fixed work and a long life accept.
pub(super) const COMMANDS: f64 = 10_000.0;

pub(super) fn fixed_work(plan: &mut Plan) {
    plan.add_each(&Property::ALL, |planted| {
        let clients = planted.clients_for(REQUESTS_PER_S);
        let fewer_per_s = planted.closed_per_s(fewer_clients(clients));
        let experiment = closed_loop(planted, clients, &commit(COMMANDS))
            .expecting(planted.closed(clients).answers(&OF_CLOSED_LOOPS));
        if planted.property == Property::Delay {
            experiment.expecting([value(FEWER_CLIENTS_PER_S, fewer_per_s), value(FIXED_COMMANDS, COMMANDS)])
        } else {
            experiment
        }
    });

    let work_us = plan.parameters.get(WORK);
    let keys = format!("replicas = 1\nclients = 64\ntimeout_ms = {PATIENT_TIMEOUT_MS}\n");
    let measure = format!("measure = {}\n", commit(COMMANDS.max((2e6 / work_us).round())));
    let rate = value(THROUGHPUT_PER_S, 1e6 / work_us);
    let tolerance = if plan.is(System::Library) { Some(TIGHT_TOLERANCE) } else { None };
    let working = Experiment::new(plan.site, "work-at-saturation", format!("{keys}{measure}"))
        .planting([(WORK, work_us)])
        .expecting(
            [rate.clone(), value(CPU_NS_PER_COMMIT, work_us * 1e3)].map(|one| Answer { tolerance, ..one }),
        );
    plan.add(working);

    if plan.is(System::Library) {
        let durable = "replicas = 1\nclients = 1000\nnetwork = { kind = \"tcp\" }\nstorage = \"wal\"\n";
        let durable = format!("{durable}timeout_ms = {PATIENT_TIMEOUT_MS}\n{measure}");
        plan.add(
            Experiment::new(plan.site, "work-with-log", durable)
                .planting([(WORK, work_us), (FLUSHES, 1.0)])
                .expecting([rate]),
        );

        let floor = Experiment::new(
            plan.site,
            "no-op-at-saturation",
            format!("{keys}measure = {}\n", commit(300_000.0)),
        );
        plan.add(Experiment {
            protocol: NO_OP,
            ..floor.expecting([Answer::new(CPU_NS_PER_COMMIT, Truth::Floor)])
        });
    }

    if !plan.is(System::Server) {
        // The service time keeps the two clients apart, so that no flush is shared.
        let scenario = format!(
            "replicas = 1\nclients = 2\npayload_bytes = {PAYLOAD_BYTES}\nstorage = \"wal\"\n\
             measure = {{ kind = \"fixed_work\", commands = {COMMANDS}, limit_s = 2 }}\n"
        );
        let flushes = plan.parameters.get(FLUSHES);
        let logging = Experiment::new(plan.site, "counts", scenario)
            .planting([(FLUSHES, flushes), (SERVICE, 20_000.0)]);
        plan.add(logging.expecting([value(LOG_BYTES_PER_COMMIT, flushes * PAYLOAD_BYTES)]));
    }
}

fn commit(commands: f64) -> String {
    format!("{{ kind = \"fixed_work\", commands = {commands}, limit_s = 60 }}")
}

pub(super) fn scalability(plan: &mut Plan) {
    plan.add_each(&Property::ALL, |planted| {
        let clients = planted.clients_for(REQUESTS_PER_S);
        let sweep = format!(
            "{{ kind = \"scalability\", replicas = [1], clients = [{clients}], rounds = 4, round_s = {STOP_PERIOD_S} }}"
        );
        let part = Part::Loop { replicas: 1, clients };
closed_loop(planted, clients, &sweep).expecting(planted.closed(clients).answers(&OF_CLOSED_LOOPS).into_iter().map(|answer| answer.at(&part)))
            .expecting([value(BEST_PER_S, planted.closed_per_s(clients)).at(&Part::Size(1))])
    });
    plan.excuse("it comes from a fitted law, and is no measurement", &[PEAK_PER_S, PEAK_CLIENTS]);
}

pub(super) fn groups(plan: &mut Plan) {
    const COUNT: u64 = 8;
    // An idle group takes some tens of kilobytes and of microseconds a second beyond these.
    const KEPT_BYTES: f64 = 2e6;
    const WORK_US: f64 = 1_000.0;
    const BEAT_MS: f64 = 50.0;

    let part = Part::Groups(COUNT);
    let measure = format!("{{ kind = \"groups\", groups = [{COUNT}] }}");
    plan.add_each(&Property::ALL, |planted| {
        let clients = planted.clients_for(REQUESTS_PER_S);
        let mut answers =
            planted.closed(clients).answers(&[SUCCESS_RATIO, BUSY_RESPONSE_NS_P50, BUSY_RESPONSE_NS_P99]);
        if planted.property == Property::Delay {
            answers.extend(planted.closed(1).answers(&[IDLE_RESPONSE_NS_P50]));
        }
        closed_loop(planted, clients, &measure).expecting(answers.into_iter().map(|answer| answer.at(&part)))
    });
    plan.excuse("at most 200 idle groups get a request, which are too few for it", &[IDLE_RESPONSE_NS_P99]);

    let answers = [
        value(HEAP_BYTES_PER_GROUP, KEPT_BYTES),
        value(RESIDENT_BYTES_PER_GROUP, KEPT_BYTES),
        value(IDLE_CPU_NS_PER_GROUP_AND_S, WORK_US * 1e3 * 1e3 / BEAT_MS),
    ];
    let idle = Experiment::new(
        plan.site,
        "idle-groups",
        format!("replicas = 1\nclients = 4\nmeasure = {measure}\n"),
    )
    .planting([(KEPT, KEPT_BYTES), (KEPT_COMMANDS, 1.0), (WORK, WORK_US), (BEAT, BEAT_MS)]);
    plan.add(idle.expecting(answers.map(|answer| answer.at(&part))));
}

/// Returns an experiment with a property under a closed loop, which has no answers yet.
fn closed_loop(planted: Planted, clients: usize, measure: &str) -> Experiment {
    let timeout_ms = planted.timeout_ms();
    let scenario =
        format!("replicas = 1\nclients = {clients}\ntimeout_ms = {timeout_ms}\nmeasure = {measure}\n");
    Experiment::new(planted.site, planted.property.name(), scenario).planting(planted.closed_settings())
}
