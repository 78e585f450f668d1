//! The tools that measure or read by themselves: the tuner, a comparison and an import.

use consensus_bench_compare::request::BlockLoad;
use consensus_bench_data::metric::*;
use consensus_bench_load::reference::{DELAY, KEPT, SILENCE, WORK};
use consensus_bench_run::LivePlan;
use protocol_core::DriverOptions;
use serde_json::json;

use super::plan::Plan;
use crate::accuracy::answer::{Answer, value};
use crate::accuracy::experiment::{Experiment, Procedure};
use crate::accuracy::property::{PATIENT_TIMEOUT_MS, Planted, Property, STOP_PERIOD_S, Times};
use crate::accuracy::site::System;

const RATE_PER_S: f64 = 2_000.0;
const IMPORTED_PER_S: f64 = 100.0;

pub(super) fn intervals(plan: &mut Plan) {
    const INTERVAL_S: f64 = 2.0 * STOP_PERIOD_S;

    plan.add_each(&Property::ALL, |planted| {
        let rate_per_s = planted.offered_per_s(RATE_PER_S / 2.0);
        let settings = planted.open_settings();

        // The tuned setting keeps its value.
        let tuned = if planted.site.system == System::Library { DELAY } else { DriverOptions::LINGER };
        let start =
            settings.iter().find(|(tunable, _)| tunable.name == tuned.name).map_or(0.0, |(_, value)| *value);
        let live =
            LivePlan { tunable: tuned.name, start, rates_per_s: vec![rate_per_s; 3], interval_s: INTERVAL_S };

        let mut answers = planted.open(rate_per_s, INTERVAL_S).answers(&[
            THROUGHPUT_PER_S,
            SUCCESS_RATIO,
            RESPONSE_NS_P50,
            RESPONSE_NS_P99,
        ]);
        if planted.property == Property::Capacity {
            // The middle interval begins with the backlog of the first.
            answers.truncate(2);
            answers.extend(
                [(RESPONSE_NS_P50, 1.5), (RESPONSE_NS_P99, 1.99)]
                    .map(|(key, intervals)| value(key, intervals * INTERVAL_S * 1e9)),
            );
        }

        Experiment::new(planted.site, planted.property.name(), cluster(planted.timeout_ms()))
            .by(Procedure::Intervals(live))
            .planting(settings)
            .expecting(answers.into_iter().map(Answer::unqualified))
    });
}

/// Returns the keys of a single replica, for a tool that brings its own load.
fn cluster(timeout_ms: f64) -> String {
    format!(
        "replicas = 1\ntimeout_ms = {timeout_ms}\nphase = [{{ kind = \"steady\", duration_s = 1, rate_per_s = 1 }}]\n"
    )
}

pub(super) fn blocks(plan: &mut Plan) {
    // A closed block gives each request 10 s, so requests without an answer would hold its clients for minutes.
    let answering = [Property::Tail, Property::Delay, Property::Capacity, Property::Asleep, Property::Busy];
    plan.add_each(&answering, closed_block);
    plan.add_each(&Property::ALL, open_block);

    let work_us = plan.parameters.get(WORK);
    let commits = (1e6 / work_us) as u64;
    for (name, load) in [
        ("work-at-saturation", BlockLoad::Closed { clients: 64, commits }),
        ("work-on-a-shared-core", BlockLoad::Saturated { clients: 64, commits }),
    ] {
        let working =
            Experiment::new(plan.site, name, cluster(PATIENT_TIMEOUT_MS)).by(Procedure::Block(load));
        let answers = [value(CPU_NS_PER_COMMIT, work_us * 1e3), value(SUCCESS_RATIO, 1.0)];
        plan.add(working.planting([(WORK, work_us)]).expecting(answers));
    }

    if plan.is(System::Library) {
        let commits = 10_000;
        let kept = plan.kept_bytes(commits as f64, 10e6);
        let keeping = Experiment::new(plan.site, "memory", cluster(PATIENT_TIMEOUT_MS))
            .by(Procedure::Block(BlockLoad::Heap { commits }));
        plan.add(keeping.planting([(KEPT, kept)]).expecting([value(OWN_HEAP_BYTES, kept * commits as f64)]));
    }

    let silence_ms = plan.parameters.get(SILENCE);
    let crash = format!(
        "storage = \"wal\"\ntimeout_ms = 8000\nmeasure = {{ kind = \"fault_tolerance\", cycles = 1, for_s = {}, \
         fault = [{{ kind = \"crash\", target = \"leader\" }}] }}\n",
        2.0 * silence_ms / 1e3
    );
    let crash = Experiment::new(plan.site, "outage", crash).by(Procedure::Block(BlockLoad::Fault));
    plan.add(crash.planting([(SILENCE, silence_ms)]).expecting([value(UNAVAILABILITY_NS, silence_ms * 1e6)]));
}

fn closed_block(planted: Planted) -> Experiment {
    // A block also sends a twentieth of its commands from a single client, so more clients would make it long.
    let clients = planted.clients_for(400.0);
    let commits = (2.0 * planted.closed_per_s(clients)) as u64;

    // The median is that of the single client.
    let mut answers = planted.closed(clients).answers(&[THROUGHPUT_PER_S, SUCCESS_RATIO]);
    if matches!(planted.property, Property::Tail | Property::Delay) {
        answers.extend(planted.closed(1).answers(&[RESPONSE_NS_P50]));
    }

    Experiment::new(planted.site, planted.property.name(), cluster(planted.timeout_ms()))
        .by(Procedure::Block(BlockLoad::Closed { clients, commits }))
        .planting(planted.closed_settings())
        .expecting(answers.into_iter().map(Answer::unqualified))
}

fn open_block(planted: Planted) -> Experiment {
    const SECONDS: f64 = 5.0 * STOP_PERIOD_S;

    // The warm-up of a block leaves a backlog of its own.
    let keys: &[&Key] = match planted.property {
        Property::Capacity => &[THROUGHPUT_PER_S, SUCCESS_RATIO],
        _ => &[THROUGHPUT_PER_S, SUCCESS_RATIO, RESPONSE_NS_P50, RESPONSE_NS_P99],
    };
    let rate_per_s = planted.offered_per_s(RATE_PER_S);

    let experiment = Experiment::new(planted.site, planted.property.name(), cluster(planted.timeout_ms()))
        .by(Procedure::Block(BlockLoad::Open { rate_per_s, seconds: SECONDS }))
        .planting(planted.open_settings())
        .expecting(planted.open(rate_per_s, SECONDS).answers(keys).into_iter().map(Answer::unqualified));
    Experiment { variant: "/open", ..experiment }
}

pub(super) fn import(plan: &mut Plan) {
    // The last time-out lengthens the history, which must not matter for its rate.
    const SECONDS: f64 = 40.0;

    plan.add_each(&[Property::Tail, Property::Delay, Property::Failures, Property::TimeOuts], |planted| {
        let expected = planted.open(IMPORTED_PER_S, SECONDS);
        let history = history(planted, expected.times, IMPORTED_PER_S, SECONDS);

        let rates = expected.answers(&[THROUGHPUT_PER_S, SUCCESS_RATIO]).into_iter().map(Answer::unqualified);
        // In a history `fail` is a definite answer, as after a comparison that did not match, and is not timed.
        let mut timed = planted;
        if planted.property == Property::Failures {
            timed.property = Property::Delay;
        }
        let times = timed.open(IMPORTED_PER_S, SECONDS).answers(&RESPONSE_PERCENTILES.map(|(key, _)| key));

        Experiment::new(planted.site, planted.property.name(), cluster(PATIENT_TIMEOUT_MS))
            .by(Procedure::Import(history))
            .expecting(rates)
            .expecting(times)
    });
}

/// Returns the history that another tool would record of an open loop. Each write has its own client and key.
fn history(planted: Planted, times: Times, rate_per_s: f64, seconds: f64) -> String {
    let Times::Steps { usual_ns, slow_ns, slow_share, .. } = times else { return String::new() };
    let slow_outcome = match planted.property {
        Property::Failures => "fail",
        Property::TimeOuts => "info",
        _ => "ok",
    };

    let mut entries = Vec::new();
    for index in 0..(rate_per_s * seconds) as u64 {
        let is_slow = ((index + 1) as f64 * slow_share).floor() > (index as f64 * slow_share).floor();
        let (outcome, took_ns) = if is_slow { (slow_outcome, slow_ns) } else { ("ok", usual_ns) };
        let sent_ns = index as f64 * 1e9 / rate_per_s;
        entries.extend([(sent_ns as u64, index, "invoke"), ((sent_ns + took_ns) as u64, index, outcome)]);
    }
    entries.sort_unstable();

    let line = |(time, index, kind)| {
        format!(
            "{}\n",
            json!({ "process": index, "type": kind, "f": "write", "key": index, "value": 1, "time": time })
        )
    };
    entries.into_iter().map(line).collect()
}
