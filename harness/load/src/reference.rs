//! A protocol whose CPU time, response times, memory and outage are planted, that is, fixed by its settings. It runs
//! through the same driver, load and statistics as any library, so the harness can be checked against known answers.
//!
//! It is not a consensus protocol: its replicas share their log and their view in memory, and send no messages.

mod replica;

use std::sync::Arc;

use protocol_core::{
    Boot, ClusterSpec, Command, Descriptor, DriverOptions, Family, LaunchError, Protocol, Replicas, Tunable,
};

use replica::{PlantedProperties, ReferenceReplica};

/// The name of the protocol with planted properties.
pub const REFERENCE: &str = "reference";

/// The CPU time per command.
pub const WORK: Tunable = Tunable::logarithmic("work_us", (0.0, 1e4), 0.0)
    .about("CPU time that the leader spends on each command, in real time");
/// The response time of ordinary commands.
pub const DELAY: Tunable =
    Tunable::logarithmic("delay_us", (0.0, 5e5), 0.0).about("the delay added to each command");
/// The response time of commands in the tail.
pub const TAIL: Tunable =
    Tunable::logarithmic("tail_us", (0.0, 5e5), 0.0).about("the delay added instead to commands in the tail");
/// The percentage of commands in the tail.
pub const TAIL_SHARE: Tunable =
    Tunable::linear("tail_percent", (0.0, 100.0), 0.0).about("the share of commands that are in the tail");
/// The memory retained per command.
pub const KEPT: Tunable = Tunable::logarithmic("kept_bytes", (0.0, 65_536.0), 0.0)
    .about("memory that the leader retains per command");
/// The length of the outage after the leader's crash.
pub const SILENCE: Tunable = Tunable::logarithmic("silence_ms", (0.0, 5_000.0), 0.0)
    .about("how long nothing is committed after the leader's crash");
/// The period with which the outage recurs.
pub const SILENCE_PERIOD: Tunable = Tunable::logarithmic("silence_period_ms", (0.0, 10_000.0), 0.0)
    .about("the interval at which the outage repeats while the former leader is down; 0 for never");

/// The length of the leader's periodic pause.
pub const PAUSE: Tunable = Tunable::logarithmic("pause_ms", (0.0, 5_000.0), 0.0)
    .about("CPU time that the leader spends once in every 100,000 commands, in real or virtual time");
/// The number of commands between two pauses.
pub(crate) const PAUSE_EVERY: u64 = 100_000;
/// The growth of the CPU time per command with age.
pub const AGEING: Tunable = Tunable::linear("ageing_percent", (0.0, 10_000.0), 0.0)
    .about("growth of work_us after 200,000 commands; unless it is 0, the work is done in virtual time too");
/// The number of commands after which the CPU time per command grows.
pub const AGEING_START_COMMANDS: u64 = 200_000;
/// The number of commands after which memory stops growing.
pub const KEPT_COMMANDS: Tunable = Tunable::logarithmic("kept_commands", (0.0, 1e9), 0.0)
    .about("the number of commands after which the leader retains no more memory; 0 for no limit");
/// The number of sequential flushes that a command waits for.
pub const FLUSHES: Tunable = Tunable::linear("flushes", (0.0, 10.0), 0.0)
    .about("the number of sequential flushes of the leader's log that a command waits for");

/// The law by which the work for a command follows the number of pending commands.
pub const GROWTH: Tunable = Tunable::linear("growth_law", (0.0, 3.0), 0.0)
    .about("added CPU time for each command: 1 for a constant, 2 for the logarithm of the pending commands, 3 for their number");

/// Returns the CPU time that a value of [`GROWTH`] adds to a command if it is one of so many pending ones.
pub fn growing_work_ns(law: u8, pending: usize) -> u64 {
    match law {
        0 => 0,
        1 => 50_000,
        2 => (5_000.0 * (pending as f64).log2()) as u64,
        _ => 200 * pending as u64,
    }
}

/// The protocol with planted properties.
pub struct Reference;

impl Protocol for Reference {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            implementation: "planted properties",
            commit_means: "applied by the leader after the planted work and delay",
            tolerates: |replicas, _| (replicas - 1) / 2,
            tunables: &[
                WORK,
                DELAY,
                TAIL,
                TAIL_SHARE,
                KEPT,
                SILENCE,
                SILENCE_PERIOD,
                PAUSE,
                AGEING,
                KEPT_COMMANDS,
                FLUSHES,
                GROWTH,
            ],
            ..Descriptor::new(REFERENCE, Family::Quorum)
        }
    }

    fn promise(&self) -> &'static str {
        "nothing: this row has known answers"
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let ns = |tunable: &Tunable, unit_ns: f64| (spec.settings.get(tunable) * unit_ns).round() as u64;
        let ageing = spec.settings.get(&AGEING) / 100.0;
        let work_ns = if spec.virtual_time && ageing == 0.0 { 0 } else { ns(&WORK, 1e3) };
        let planted = PlantedProperties {
            work_ns: [work_ns, (work_ns as f64 * (1.0 + ageing)) as u64],
            computes: spec.virtual_time,
            growth_law: spec.settings.get(&GROWTH) as u8,
            pause_ns: ns(&PAUSE, 1e6),
            flushes: spec.settings.get(&FLUSHES) as u64,
            kept_commands: Some(spec.settings.get(&KEPT_COMMANDS) as u64)
                .filter(|&most| most > 0)
                .unwrap_or(u64::MAX),
            delays_ns: [ns(&DELAY, 1e3), ns(&TAIL, 1e3)],
            tail_share: spec.settings.get(&TAIL_SHARE) / 100.0,
            kept_bytes: spec.settings.get(&KEPT) as usize,
            silence_ns: ns(&SILENCE, 1e6),
            silence_period_ns: ns(&SILENCE_PERIOD, 1e6),
        };
        let shared = Arc::default();
        let make = move |boot: Boot<Command>| Ok(ReferenceReplica::new(&boot, planted, Arc::clone(&shared)));
        Ok(Replicas::new(DriverOptions::of(&self.descriptor()), make))
    }
}
