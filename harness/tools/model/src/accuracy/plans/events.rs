//! Faults under load, on both clocks.

use consensus_bench_data::metric::*;
use consensus_bench_data::summary::ON_TIME_DELAY_MS;
use consensus_bench_load::reference::{FLUSHES, LOST, MESSAGES, SERVICE, SILENCE, SILENCE_PERIOD};

use super::plan::*;
use crate::accuracy::answer::{Answer, Truth, value};
use crate::accuracy::experiment::{Experiment, Procedure};
use crate::accuracy::property::Property;
use crate::accuracy::site::System;

const RATE_PER_S: f64 = 2_000.0;
const VIRTUAL_PER_S: f64 = 1_000.0;
/// The shortest fault. It has enough requests for a p99.
const SHORTEST_FAULT_S: f64 = 0.9;
const CRASH_OF_LEADER: &str = "kind = \"crash\", target = \"leader\"";

/// One fault, with the load around it.
struct Fault {
    /// The keys of the event.
    event: &'static str,
    rate_per_s: f64,
    before_s: f64,
    for_s: f64,
    /// The number of cycles or seeds.
    repeats: f64,
    timeout_s: f64,
}

pub(super) fn plan(plan: &mut Plan) {
    plan.add(outage(plan));
    plan.add(time_outs(plan));
    plan.add(backlog(plan));
    plan.add(lost_writes(plan));
    plan.add(crash_of_follower(plan));
    disks(plan);

    if plan.site.is_real() {
        plan.add(many_outages(plan));
        plan.excuse("it is the time that this machine takes to start a replica", &[RESTART_NS]);
    } else {
        plan.excuse("in virtual time only changes of members have it", &[RESPONSE_NS_P99_BEFORE]);
    }
    plan.excuse(
        "the planted systems can't change their members",
        &[
            CHANGED_NS,
            CHANGED_NS_FLOOR,
            MESSAGES_PER_CHANGE,
            MESSAGES_PER_CHANGE_FLOOR,
            SNAPSHOT_BYTES_SENT,
            LEADER_CPU_NS,
        ],
    );
    plan.excuse(
        "the planted systems read through their log, so reads have no outage of their own",
        &[READS_UNAVAILABILITY_NS],
    );
    plan.excuse("the leader of a planted system changes only when it crashes", &[LEADER_ROTATES_SHARE]);
    plan.excuse(
        "only a server's disk fault is probed by reads, and that needs strace",
        &[READS_ANSWERED_SHARE],
    );
}

/// Returns an experiment in which the new leader is silent, at once and perhaps periodically.
fn outage(plan: &Plan) -> Experiment {
    let silence_s = plan.parameters.get(SILENCE) / 1e3;
    let period_s = plan.parameters.get(SILENCE_PERIOD) / 1e3;
    let fault = Fault::of_leader(plan, silence_s);

    let mut answers = vec![
        value(UNAVAILABILITY_NS, silence_s * 1e9),
        value(FIRST_COMMIT_NS, silence_s * 1e9),
        value(AVAILABILITY_RATIO, 1.0),
        value(ON_TIME_RATIO, on_time_share(silence_s, period_s, fault.for_s)),
    ];
    if plan.site.is_real() {
        // The successor leads at once, and only then is silent.
        answers.push(Answer::new(NEW_LEADER_NS, Truth::Negligible(fault.for_s * 1e9)));
    }
    fault
        .experiment(plan, "outage", "crash_leader", answers)
        .planting([(SILENCE, silence_s * 1e3), (SILENCE_PERIOD, period_s * 1e3)])
}

/// Returns the share of the requests during a fault that are answered on time. A silence begins with the fault and
/// repeats every period, and its requests are answered at its end.
fn on_time_share(silence_s: f64, period_s: f64, fault_s: f64) -> f64 {
    let period_s = if period_s > 0.0 { period_s } else { fault_s };
    let late_s = (silence_s - ON_TIME_DELAY_MS as f64 / 1e3).max(0.0);
    1.0 - ((fault_s / period_s).floor() * late_s + (fault_s % period_s).min(late_s)) / fault_s
}

/// Returns an experiment in which the clients give up before the outage ends.
fn time_outs(plan: &Plan) -> Experiment {
    const TIMEOUT_S: f64 = 0.2;

    let failing_s = (plan.parameters.get(SILENCE) / 1e3).max(0.4);
    let silence_s = failing_s + TIMEOUT_S;
    let fault = Fault { timeout_s: TIMEOUT_S, ..Fault::of_leader(plan, silence_s) };

    let answers = vec![
        value(UNAVAILABILITY_NS, silence_s * 1e9),
        value(FAILED_REQUESTS, fault.repeats * fault.rate_per_s * failing_s),
        value(AVAILABILITY_RATIO, 1.0 - failing_s / fault.for_s),
        Answer::new(RESPONSE_NS_P99_DURING, Truth::AtLeast(TIMEOUT_S * 1e9)),
    ];
    fault
        .experiment(plan, "outage-with-time-outs", "crash_leader", answers)
        .planting([(SILENCE, silence_s * 1e3)])
}

/// Returns an experiment with twice the capacity that its load needs, so the backlog takes as long as the outage.
fn backlog(plan: &Plan) -> Experiment {
    let silence_s = plan.parameters.get(SILENCE) / 1e3;
    let fault = Fault::of_leader(plan, 1.5 * silence_s);

    // The first request waits for the whole outage, and each second of later requests for half a second less.
    let mut answers = vec![
        value(RECOVERED_NS, silence_s * 1e9),
        value(RESPONSE_NS_P99_DURING, (silence_s - 0.01 * fault.for_s / 2.0) * 1e9),
    ];
    if plan.site.is_real() {
        answers.push(value(BACKLOG_DRAIN_NS, silence_s * 1e9));
    }

    let settings = [(SILENCE, silence_s * 1e3), (SERVICE, 1e6 / (2.0 * fault.rate_per_s))];
    fault.experiment(plan, "outage-with-backlog", "crash_leader", answers).planting(settings)
}

/// Returns an experiment in which the new leader acknowledges writes that it does not keep.
fn lost_writes(plan: &Plan) -> Experiment {
    let lost_s = plan.parameters.get(LOST) / 1e3;
    let fault = Fault::of_leader(plan, lost_s);
    let lost = fault.rate_per_s * lost_s;

    // Only the server's guarantee allows that. Another system's first cycle is a violation, and has no other number.
    let experiment = if plan.is(System::Server) {
        let answers = vec![
            value(COMMANDS_LOST, fault.repeats * lost),
            value(UNAVAILABILITY_NS, lost_s * 1e9),
            value(AVAILABILITY_RATIO, 1.0 - lost_s / fault.for_s),
            value(ON_TIME_RATIO, 1.0 - lost_s / fault.for_s),
        ];
        fault.experiment(plan, "lost-writes", "crash_leader", answers)
    } else {
        let once =
            Fault { repeats: 1.0, ..fault }.experiment(plan, "lost-writes", "crash_leader", Vec::new());
        let once = once.by(Procedure::UnsafeRow).expecting([value(COMMANDS_LOST, lost)]);
        // The safety check waits ten seconds for the missing writes.
        if plan.site.is_real() { once.slow() } else { once }
    };
    experiment.planting([(LOST, lost_s * 1e3)])
}

/// Returns an experiment whose fault changes nothing for the clients.
fn crash_of_follower(plan: &Plan) -> Experiment {
    let tail = plan.planted(Property::Tail);
    let event = "kind = \"crash\", target = \"follower\"";
    let fault = Fault { event, before_s: SHORTEST_FAULT_S + tail.warm_up_s(), ..Fault::of_leader(plan, 0.0) };

    let p99 = tail.open(fault.rate_per_s, fault.for_s).answers(&[RESPONSE_NS_P99]);
    let mut answers = vec![value(AVAILABILITY_RATIO, 1.0), value(FAILED_REQUESTS, 0.0)];
    answers.extend(p99.iter().map(|answer| Answer::new(RESPONSE_NS_P99_DURING, answer.truth)));
    if plan.site.is_real() {
        answers.extend(p99.iter().map(|answer| Answer::new(RESPONSE_NS_P99_BEFORE, answer.truth)));
    } else {
        // A message has a length of 4 bytes, an id of 8 and a payload of 128.
        answers.push(value(BYTES_TO_DOWN, fault.rate_per_s * fault.for_s * 140.0));
        answers.push(Answer::new(CAUGHT_UP_NS, Truth::Negligible(fault.for_s * 1e9)));
    }

    let copies = if plan.site.is_real() { 0.0 } else { 1.0 };
    fault
        .experiment(plan, "crash-of-follower", "crash_follower", answers)
        .planting(tail.open_settings())
        .planting([(MESSAGES, copies)])
}

/// Returns an experiment with enough cycles for a 90th percentile.
fn many_outages(plan: &Plan) -> Experiment {
    let silence_s = plan.parameters.get(SILENCE) / 1e3;
    let fault =
        Fault { repeats: 20.0, before_s: 0.1, for_s: 1.5 * silence_s, ..Fault::of_leader(plan, silence_s) };

    let answers = vec![value(UNAVAILABILITY_NS_P90, silence_s * 1e9)];
    fault
        .experiment(plan, "many-outages", "crash_leader", answers)
        .planting([(SILENCE, silence_s * 1e3)])
        .slow()
}

fn disks(plan: &mut Plan) {
    if plan.is(System::Server) {
        let keys = [STOPPED_SHARE, REPLACED_SHARE, RESTART_NEEDED_SHARE, FLUSHES_FAILED, FLUSHES_HELD];
        return plan.excuse("a server's disk faults need strace", &keys);
    }

    // A leader has one flush in progress. It stops if that fails, and goes on leading if it stalls.
    let mut after_error = vec![value(STOPPED_SHARE, 1.0), value(REPLACED_SHARE, 1.0)];
    let mut after_stall = vec![value(STOPPED_SHARE, 0.0), value(REPLACED_SHARE, 0.0)];
    if plan.site.is_real() {
        after_error.extend([value(FLUSHES_FAILED, 1.0), value(RESTART_NEEDED_SHARE, 0.0)]);
        after_stall.push(value(FLUSHES_HELD, 1.0));
    } else {
        plan.excuse(
            "it is listed only if a restart was needed, and no planted replica needs one",
            &[RESTART_NEEDED_SHARE],
        );
    }

    let cases = [
        ("flush-error", "flush_error_leader", "kind = \"flush_error\", target = \"leader\"", after_error),
        ("disk-stall", "disk_stall_leader", "kind = \"disk_stall\", target = \"leader\"", after_stall),
    ];
    for (name, episode, event, answers) in cases {
        let fault = Fault { event, rate_per_s: 200.0, for_s: 0.3, ..Fault::of_leader(plan, 0.0) };
        plan.add(fault.experiment(plan, name, episode, answers).planting([(FLUSHES, 1.0)]));
    }
}

impl Fault {
    /// Returns a crash of the leader that lasts at least twice as long as its effect.
    fn of_leader(plan: &Plan, effect_s: f64) -> Fault {
        Fault {
            event: CRASH_OF_LEADER,
            rate_per_s: if plan.site.is_real() { RATE_PER_S } else { VIRTUAL_PER_S },
            before_s: 0.3,
            for_s: SHORTEST_FAULT_S.max(2.0 * effect_s),
            repeats: if plan.site.is_real() { 1.0 } else { 2.0 },
            timeout_s: 8.0,
        }
    }

    /// Returns the experiment, whose metrics are listed under the name of its episode.
    fn experiment(
        &self,
        plan: &Plan,
        property: &'static str,
        episode: &str,
        answers: Vec<Answer>,
    ) -> Experiment {
        let Fault { event, rate_per_s, before_s, for_s, repeats, timeout_s } = self;
        let kind = if plan.site.is_real() {
            format!("kind = \"fault_tolerance\", cycles = {repeats}")
        } else {
            format!("kind = \"virtual_fault_tolerance\", seeds = {repeats}")
        };
        let scenario = format!(
            "replicas = {REPLICAS}\nstorage = \"wal\"\ntimeout_ms = {}\nmeasure = {{ {kind}, rate_per_s = {rate_per_s}, \
             before_s = {before_s}, for_s = {for_s}, after_s = 0.3, fault = [{{ {event} }}] }}\n",
            timeout_s * 1e3
        );

        let part = Part::Episode(episode.into());
        Experiment::new(plan.site, property, scenario)
            .expecting(answers.into_iter().map(|answer| answer.at(&part)))
    }
}
