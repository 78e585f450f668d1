//! Measures the read and write latencies of a pair of quorums in the simulator.

use consensus_bench_load::command_maker::CommandMaker;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::safety::{Claims, check};
use consensus_bench_run::simulate;
use protocol_core::{CommandId, IdSet, Operation, Protocol, Settings, SimulationSpec, Time};
use serde::Serialize;

use super::{Choice, Latency, QuorumError};

/// The number of commands that are measured, one at a time.
const MEASURED_COMMANDS: u64 = 2_000;
/// The number of warm-up commands, after which every register has been written.
const WARM_UP_COMMANDS: u64 = 400;
/// The number of registers. It is small, so that reads find written values.
const KEYS: f64 = 16.0;
/// The largest share of reads that protocols accept, in per cent.
const MAX_READ_PERCENT: f64 = 99.0;
/// The timeout of a command, in virtual seconds.
const COMMAND_TIMEOUT_S: u64 = 600;
const SECOND_NS: u64 = 1_000_000_000;
const PAYLOAD_BYTES: usize = 128;

/// Simulated latencies. Work costs nothing in this simulation, so they consist of link delays only.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct MeasuredLatency {
    /// The latency of reads, or `None` for a log.
    pub reads: Option<Latency>,
    /// The latency of writes, or of a log's commands.
    pub writes: Latency,
    /// The leader at the end, or `None` if there is no leader.
    pub leader: Option<usize>,
}

/// Runs one client over the links of `spec` with the quorums of `choice`.
pub fn verify(
    protocol: &dyn Protocol,
    base: &Settings,
    choice: &Choice,
    spec: &SimulationSpec,
    read_share: f64,
) -> Result<MeasuredLatency, QuorumError> {
    let descriptor = protocol.descriptor();
    let mut values = base.values().clone();
    values.extend(choice.settings.clone());
    if descriptor.tunables.contains(&Operation::READ_PERCENT) {
        values.insert(Operation::READ_PERCENT.name.into(), (read_share * 100.0).min(MAX_READ_PERCENT));
        values.insert(Operation::KEYS.name.into(), KEYS);
    }
    let settings = Settings::checked(values, &descriptor)?;
    let mut simulation = simulate(protocol, &SimulationSpec { settings: settings.clone(), ..spec.clone() })?;
    let maker = CommandMaker::of(&descriptor, &settings, PAYLOAD_BYTES);
    let mut reads = Vec::new();
    let mut writes = Vec::new();
    let mut claims = Claims { submitted: 0, acknowledged: IdSet::default() };
    for id in (0..WARM_UP_COMMANDS + MEASURED_COMMANDS).map(CommandId) {
        let now = simulation.now();
        simulation.submit(now, maker.command(id), Time(u64::MAX));
        claims.submitted += 1;
        if !simulation.run_until_answer(Time(now.0 + COMMAND_TIMEOUT_S * SECOND_NS)) {
            return Err(RunError::Stalled(COMMAND_TIMEOUT_S).into());
        }
        for answered in simulation.take_answers().into_iter().filter(|answered| answered.outcome.is_ok()) {
            claims.acknowledged.insert(answered.id);
            if id.0 >= WARM_UP_COMMANDS {
                let took = (answered.answered.0 - answered.submitted.0) as f64;
                match (descriptor.operation)(answered.id, &settings) {
                    Operation::Read { .. } => reads.push(took),
                    Operation::Write { .. } | Operation::Append => writes.push(took),
                }
            }
        }
    }
    let leader = simulation.observe().leader.map(|leader| leader.index());
    simulation.run_until(Time(simulation.now().0 + 10 * SECOND_NS));
    let safety = check(&simulation.audit(), &simulation.observe(), &claims);
    if !safety.violations.is_empty() {
        return Err(RunError::Unsafe(safety.violations.join("; ")).into());
    }
    let reads = (!reads.is_empty()).then(|| Latency::of(&reads));
    Ok(MeasuredLatency { reads, writes: Latency::of(&writes), leader })
}
