//! A check that the counters are consistent.

use std::time::Duration;

use protocol_core::{FRAME_HEADER_BYTES, MessageKind, Protocol, Simulation, SimulationSpec};

use super::virtual_time::{PAYLOAD_BYTES, closed_loop, quiet, run_for, submit};
use super::{needs_a_log, size};

const COMMANDS: u64 = 50;
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// The time within which a new cluster answers, unless it waits for an election timeout.
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// The time to wait for the first leader, as a multiple of the maximum election timeout.
const MAX_ELECTION_TIMEOUTS: u32 = 3;

/// Commits one command at a time, with no other traffic. Every sent message must arrive, every replica must log the
/// commands that it applies, and no count may be below the descriptor's floors.
pub fn what_replicas_count_adds_up(protocol: &dyn Protocol) {
    for replicas in [size(protocol), protocol.descriptor().size_for(size(protocol) + 2)] {
        let one_way = Duration::from_millis(10);
        let mut spec = quiet(SimulationSpec::uniform(replicas, one_way, 1));
        spec.durable = true;
        spec.costs.fsync_ns = 1.0;
        let mut simulation = launch(protocol, &spec);
        closed_loop(&mut *simulation, 0..10);
        run_for(&mut *simulation, SETTLE_TIME);
        let before = simulation.observe();
        let latencies = closed_loop(&mut *simulation, 10..10 + COMMANDS);
        run_for(&mut *simulation, SETTLE_TIME);
        let after = simulation.observe();

        let spent = after.total() - before.total();
        let floors = (protocol.descriptor().floors)(replicas);
        let at_least = |what: &str, count: u64, floor: f64| {
            let counted = count as f64 >= COMMANDS as f64 * floor;
            assert!(
                counted,
                "{count} {what} for {COMMANDS} commands; the descriptor's floor is {floor} per command"
            );
        };
        let proposed = (spent.proposals, spent.proposed_commands);
        assert_eq!(
            proposed,
            (COMMANDS, COMMANDS),
            "proposals and the commands in them, when commands are sent one at a time: `Effects::proposed`, or the effect PROPOSED of a program, must count them"
        );
        at_least("messages", spent.of(MessageKind::Protocol).messages, floors.messages_per_batch);
        at_least("signatures made", spent.signatures, floors.signatures_per_batch);
        at_least("signatures checked", spent.verifications, floors.verifications_per_batch);
        at_least("MACs", spent.macs, floors.macs_per_batch + floors.macs_per_command);
        let floor_ns = (floors.delays * one_way.as_nanos() as f64) as u64;
        let least = latencies.iter().copied().min().unwrap_or(0);
        assert!(
            least >= floor_ns,
            "the fastest commit took {} one-way delays; `Floors::delays` declares at least {}",
            least as f64 / one_way.as_nanos() as f64,
            floors.delays
        );
        let sent: u64 = spent.traffic.iter().map(|traffic| traffic.messages).sum();
        for traffic in spent.traffic {
            let headers = traffic.messages * FRAME_HEADER_BYTES as u64;
            assert!(
                traffic.bytes >= headers,
                "fewer bytes were counted than the message headers alone need: {traffic:?}"
            );
        }
        // A library with its own runtime counts neither wake-ups nor drained messages.
        let received = spent.drained_messages;
        assert!(spent.wake_ups == 0 || received == sent, "{sent} messages sent and {received} received");
        for (before, after) in before.replicas.iter().zip(&after.replicas) {
            let spent = after.counters - before.counters;
            assert_eq!(after.delivered - before.delivered, COMMANDS, "commands that a replica delivered");
            let log_bytes = spent.log_bytes;
            let syncs = spent.syncs;
            let payload = COMMANDS * PAYLOAD_BYTES;
            let logged = log_bytes >= payload && syncs > 0;
            assert!(
                logged || !needs_a_log(protocol),
                "a replica logged {log_bytes} bytes in {syncs} flushes for {payload} bytes of commands"
            );
        }
    }
}

/// Launches a cluster that is ready for commands. Some replicas campaign only after a timeout, which is hours in a
/// quiet cluster. That time passes before the first command, whose client would otherwise retry millions of times.
fn launch(protocol: &dyn Protocol, spec: &SimulationSpec) -> Box<dyn Simulation> {
    let waits = !answers_from_the_start(protocol, spec);
    let mut simulation = protocol.simulate(spec).unwrap();
    let until = simulation.now() + spec.timing.election_max * MAX_ELECTION_TIMEOUTS;
    while waits && simulation.observe().leader.is_none() && simulation.now() < until {
        // Short steps ensure that the measurement ends long before the new leader's next heartbeat.
        run_for(&mut *simulation, spec.timing.heartbeat / 10);
    }
    simulation
}

/// Returns whether a new cluster answers without waiting for an election timeout. It submits a command, because some
/// clusters have no leader until they receive one.
fn answers_from_the_start(protocol: &dyn Protocol, spec: &SimulationSpec) -> bool {
    let mut simulation = protocol.simulate(spec).unwrap();
    submit(&mut *simulation, 0..1);
    let until = simulation.now() + START_TIMEOUT;
    simulation.run_until_answer(until)
}
