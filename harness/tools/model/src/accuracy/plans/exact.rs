//! Closed and open loops in virtual time.

use consensus_bench_data::metric::*;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_load::reference::{
    ALLOCATION_BYTES, ALLOCATIONS, BEAT, DELAY, FLUSHES, MESSAGES, SIGNATURES, SILENCE,
};
use protocol_core::Operation;

use super::plan::*;
use crate::accuracy::answer::{Answer, value};
use crate::accuracy::experiment::Experiment;
use crate::accuracy::property::{Planted, Property, STOP_PERIOD_S};
use crate::accuracy::site::System;

const AT_CLIENTS: [&Key; 5] =
    [THROUGHPUT_PER_S, SUCCESS_RATIO, CLIENT_LATENCY_NS_MEAN, CLIENT_LATENCY_NS_P50, CLIENT_LATENCY_NS_P99];
const RATE_PER_S: f64 = 500.0;
/// The length of a loop. It is a whole number of periods, and far longer than a time-out.
const SECONDS: f64 = 5.0 * STOP_PERIOD_S;

pub(super) fn plan(plan: &mut Plan) {
    plan.add_each(&Property::ALL, closed_loop);
    plan.add_each(&Property::ALL, open_loop);
    counts(plan);
    plan.add(growth(plan));
    plan.add(reads(plan));
    plan.add(crash(plan));

    plan.excuse(
        ONLY_GOSSIP,
        &[
            SPREAD_50_NS_P50,
            SPREAD_90_NS_P50,
            SPREAD_99_NS_P50,
            SPREAD_100_NS_P50,
            SPREAD_100_NS_P99,
            COMPLETENESS_RATIO,
            PAYLOAD_MESSAGES_PER_DELIVERY,
            CONTROL_MESSAGES_PER_DELIVERY,
            CONTROL_MESSAGES_PER_COMMIT,
            DETECTION_NS,
            CONVERGENCE_NS,
            FALSE_SUSPICIONS,
        ],
    );
    plan.excuse("the planted systems can't transfer the leadership", &[FAILED_HAND_OVER_NS]);
    plan.excuse("the phase of the followers' timer decides it", &[CAUGHT_UP_NS]);
}

fn exact(replicas: f64, clients: usize, commits: f64, more: &str) -> String {
    let commits = commits.round();
    format!(
        "measure = {{ kind = \"exact\", replicas = [{replicas}], clients = [{clients}], commits = {commits}, {more} }}\n"
    )
}

fn cell(replicas: f64, load: LoadKind) -> Part {
    Part::Cell { place: "lan".into(), replicas: replicas as usize, load }
}

fn in_cell(part: Part, answers: impl IntoIterator<Item = Answer>) -> impl Iterator<Item = Answer> {
    answers.into_iter().map(move |answer| answer.at(&part))
}

fn closed_loop(planted: Planted) -> Experiment {
    let clients = planted.clients_for(RATE_PER_S);
    let expected = planted.closed(clients);
    let requests = SECONDS * planted.closed_per_s(clients) / expected.success;
    let measure = exact(
        1.0,
        clients,
        requests,
        &format!("warm_up_commits = {}, recovery = false", (requests / 2.0).round()),
    );

    let mut answers = expected.answers(&AT_CLIENTS);
    if matches!(planted.property, Property::Tail | Property::Delay) {
        let at_leader = Planted { hop_ns: 0.0, ..planted }.closed(clients);
        answers.extend(at_leader.answers(&[LEADER_LATENCY_NS_P50, LEADER_LATENCY_NS_P99]));
    }

    Experiment::new(
        planted.site,
        planted.property.name(),
        format!("timeout_ms = {}\n{measure}", planted.timeout_ms()),
    )
    .planting(planted.closed_settings())
    .expecting(in_cell(cell(1.0, LoadKind::Closed { clients }), answers))
}

fn open_loop(planted: Planted) -> Experiment {
    let rate_per_s = planted.offered_per_s(RATE_PER_S).round();
    let measure = exact(
        1.0,
        64,
        rate_per_s * SECONDS,
        &format!("rates_per_s = [{rate_per_s}], warm_up_commits = 1, recovery = false"),
    );

    let mut answers = Vec::new();
    for answer in planted.open(rate_per_s, SECONDS).answers(&AT_CLIENTS) {
        // The rate of a cell is what was served, and no claim about the capacity.
        let is_rate = answer.key.has_quantity_of(THROUGHPUT_PER_S);
        answers.push(if is_rate { answer.unqualified() } else { planted.with_backlog(answer) });
    }

    let scenario = format!("timeout_ms = {}\n{measure}", planted.timeout_ms());
    let experiment = Experiment::new(planted.site, planted.property.name(), scenario)
        .planting(planted.open_settings())
        .expecting(in_cell(cell(1.0, LoadKind::Open { rate_per_s }), answers));
    Experiment { variant: "/open", ..experiment }
}

fn counts(plan: &mut Plan) {
    const BEAT_MS: f64 = 100.0;
    const SIGNED: f64 = 2.0;

    let flushes = plan.parameters.get(FLUSHES);
    let sent_bytes = MESSAGES_PER_COMMAND * PAYLOAD_BYTES;
    let mut answers = vec![
        value(MESSAGES_PER_COMMIT, MESSAGES_PER_COMMAND),
        value(BYTES_PER_COMMIT, sent_bytes),
        value(LEADER_BYTES_SHARE, 1.0),
        value(BUSIEST_CARD_IN_BYTES_PER_COMMIT, COPIES * PAYLOAD_BYTES),
        value(BUSIEST_CARD_OUT_BYTES_PER_COMMIT, sent_bytes),
        value(COMMANDS_PER_PROPOSAL, 1.0),
        value(SYNCS_PER_COMMIT, flushes),
        value(FLUSHES_IN_SEQUENCE, flushes),
        value(IDLE_MESSAGES_PER_S, (REPLICAS - 1.0) * 1e3 / BEAT_MS),
    ];
    if plan.is(System::Library) {
        answers.extend([
            value(ALLOCATIONS_PER_COMMIT, ALLOCATIONS_PER_COMMAND),
            value(ALLOCATED_BYTES_PER_COMMIT, ALLOCATIONS_PER_COMMAND * ALLOCATION_BYTES as f64),
            value(SIGNATURES_PER_COMMIT, SIGNED),
            value(VERIFICATIONS_PER_COMMIT, 2.0 * SIGNED),
            value(MACS_PER_COMMIT, 3.0 * SIGNED),
        ]);
    } else {
        plan.excuse(NO_SIGNATURES, &[SIGNATURES_PER_COMMIT, VERIFICATIONS_PER_COMMIT, MACS_PER_COMMIT]);
    }

    let measure = exact(REPLICAS, 1, 200.0, "warm_up_commits = 10, recovery = false");
    let scenario = format!(
        "payload_bytes = {PAYLOAD_BYTES}\nstorage = \"wal\"\ndeployment = {{ cores = 1 }}\n{measure}"
    );
    let counting = Experiment::new(plan.site, "counts", scenario)
        .planting([(MESSAGES, COPIES), (FLUSHES, flushes), (BEAT, BEAT_MS)])
        .planting([(ALLOCATIONS, ALLOCATIONS_PER_COMMAND), (SIGNATURES, SIGNED)]);
    plan.add(counting.expecting(in_cell(cell(REPLICAS, LoadKind::Closed { clients: 1 }), answers)));
}

/// Returns the experiment on the law by which messages follow the size of the cluster.
fn growth(plan: &Plan) -> Experiment {
    // Each follower gets the same messages. Through three evenly spaced points, the fitted slope is that of the outer two.
    let scenario = "measure = { kind = \"exact\", replicas = [3, 6, 12], clients = [8], commits = 200, recovery = false }";
    let exponent = (11.0_f64 / 2.0).ln() / (12.0_f64 / 3.0).ln();
    let fit = Part::Growth { place: "lan".into(), clients: 8 };

    Experiment::new(plan.site, "sizes", scenario.into()).planting([(MESSAGES, 1.0)]).expecting([
        value(&GROWTH_EXPONENT.about(BYTES_PER_COMMIT.name()), exponent).at(&fit),
        // The clients run in lockstep.
        value(COMMANDS_PER_PROPOSAL, 8.0).at(&cell(3.0, LoadKind::Closed { clients: 8 })),
    ])
}

/// Returns the experiment on reads, which go through the log like writes.
fn reads(plan: &Plan) -> Experiment {
    let delay_us = plan.parameters.get(DELAY);
    let rounds = delay_us * 1e3 / (plan.hop_ns() / 2.0);
    let answers = [
        value(WRITE_LATENCY_NS_P50, delay_us * 1e3),
        value(ROUNDS_PER_COMMIT, rounds),
        value(&MESSAGES_PER_READ.about("log"), MESSAGES_PER_COMMAND),
    ];

    Experiment::new(plan.site, "reads", exact(REPLICAS, 1, 100.0, "warm_up_commits = 10, recovery = false"))
        .planting([(DELAY, delay_us), (MESSAGES, COPIES), (Operation::READ_PERCENT_OF_LOG, 50.0)])
        .expecting(in_cell(cell(REPLICAS, LoadKind::Closed { clients: 1 }), answers))
}

fn crash(plan: &Plan) -> Experiment {
    let silence_ms = plan.parameters.get(SILENCE);
    let recovery = value(RECOVERY_NS, silence_ms * 1e6 + plan.hop_ns() / 2.0);

    Experiment::new(plan.site, "outage", exact(REPLICAS, 2, 100.0, "recovery = true"))
        .planting([(SILENCE, silence_ms)])
        .expecting([recovery.at(&cell(REPLICAS, LoadKind::Closed { clients: 2 }))])
}
