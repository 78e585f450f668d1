//! The settings with which properties are planted. They are the same for the library, the program and the server.

use protocol_core::Tunable;

/// The CPU time per command.
pub const WORK: Tunable = Tunable::logarithmic("work_us", (0.0, 1e4), 0.0)
    .about("CPU time that the leader spends on each command, in real time");
/// The response time of ordinary commands.
pub const DELAY: Tunable =
    Tunable::logarithmic("delay_us", (0.0, 5e5), 0.0).about("the delay added to each command").live();
/// The response time of commands in the tail.
pub const TAIL: Tunable =
    Tunable::logarithmic("tail_us", (0.0, 5e6), 0.0).about("the delay added instead to commands in the tail");
/// The percentage of commands in the tail.
pub const TAIL_SHARE: Tunable =
    Tunable::linear("tail_percent", (0.0, 100.0), 0.0).about("the share of commands that are in the tail");
/// The memory retained per command.
pub const KEPT: Tunable =
    Tunable::logarithmic("kept_bytes", (0.0, 4e6), 0.0).about("memory that the leader retains per command");
/// The length of the outage after the leader's crash.
pub const SILENCE: Tunable = Tunable::logarithmic("silence_ms", (0.0, 5_000.0), 0.0)
    .about("how long nothing is committed after the leader's crash");
/// The period with which the outage recurs.
pub const SILENCE_PERIOD: Tunable = Tunable::logarithmic("silence_period_ms", (0.0, 10_000.0), 0.0)
    .about("the interval at which the outage repeats while the former leader is down; 0 for never");

/// The length of the leader's periodic pause.
pub const PAUSE: Tunable = Tunable::logarithmic("pause_ms", (0.0, 5_000.0), 0.0)
    .about("CPU time that the leader spends once in every pause_period_commands, in real or virtual time");
/// The number of commands between two pauses.
pub const PAUSE_PERIOD: Tunable = Tunable::logarithmic("pause_period_commands", (1.0, 1e9), 100_000.0)
    .about("the number of commands between two pauses");
/// The growth of the CPU time per command with age.
pub const AGEING: Tunable = Tunable::linear("ageing_percent", (0.0, 10_000.0), 0.0)
    .about("growth of work_us after young_commands; unless it is 0, the work is done in virtual time too");
/// The number of commands after which the CPU time per command grows.
pub const YOUNG_COMMANDS: Tunable = Tunable::logarithmic("young_commands", (1.0, 1e9), 200_000.0)
    .about("the number of commands after which work_us grows");
/// The number of commands after which memory stops growing.
pub const KEPT_COMMANDS: Tunable = Tunable::logarithmic("kept_commands", (0.0, 1e9), 0.0)
    .about("the number of commands after which the leader retains no more memory; 0 for no limit");
/// The number of sequential flushes that a command waits for.
pub const FLUSHES: Tunable = Tunable::linear("flushes", (0.0, 10.0), 0.0)
    .about("the number of sequential flushes of the leader's log that a command waits for");

/// The percentage of commands that fail.
pub const FAILING: Tunable = Tunable::linear("failing_percent", (0.0, 100.0), 0.0)
    .about("the share of commands that the leader refuses, however often they are sent");
/// The percentage of commands that get no answer.
pub const UNANSWERED: Tunable = Tunable::linear("unanswered_percent", (0.0, 100.0), 0.0)
    .about("the share of commands that the leader accepts and never answers");
/// The time per command that limits the throughput.
pub const SERVICE: Tunable = Tunable::logarithmic("service_us", (0.0, 1e5), 0.0)
    .about("how long each command keeps the next one waiting, without CPU time; the capacity is its inverse");
/// The length of the periodic stop in which the leader sleeps.
pub const ASLEEP: Tunable = Tunable::logarithmic("asleep_ms", (0.0, 2_000.0), 0.0)
    .about("how long the leader's thread sleeps at the end of every stop_period_ms");
/// The length of the periodic stop in which the leader computes, as a garbage collector does.
pub const BUSY: Tunable = Tunable::logarithmic("busy_ms", (0.0, 2_000.0), 0.0)
    .about("how long the leader's thread computes at the end of every stop_period_ms, and answers nothing");
/// The period of the stops.
pub const STOP_PERIOD: Tunable = Tunable::logarithmic("stop_period_ms", (1.0, 60_000.0), 1_000.0)
    .about("the interval at which the leader stops for asleep_ms and busy_ms");
/// The time after the leader's crash in which acknowledged commands are lost.
pub const LOST: Tunable = Tunable::logarithmic("lost_ms", (0.0, 5_000.0), 0.0)
    .about("how long after the leader's crash its successor acknowledges commands without keeping them");

/// The number of messages per command and follower.
pub const MESSAGES: Tunable = Tunable::linear("messages", (0.0, 100.0), 0.0)
    .about("the number of copies of each command that the leader sends to each follower");
/// The interval between heartbeats.
pub const BEAT: Tunable = Tunable::logarithmic("beat_ms", (0.0, 10_000.0), 0.0)
    .about("the interval of the leader's heartbeats, each of which costs work_us; 0 for none");
/// The number of allocations per command.
pub const ALLOCATIONS: Tunable = Tunable::logarithmic("allocations", (0.0, 1e4), 0.0)
    .about("the number of times that the leader allocates and frees 1,000 bytes for each command");
/// The size of each planted allocation.
pub const ALLOCATION_BYTES: usize = 1_000;
/// The number of signatures per command.
pub const SIGNATURES: Tunable = Tunable::linear("signatures", (0.0, 100.0), 0.0)
    .about("signatures that a library counts for each command, with twice as many checks and three times as many MACs");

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

/// All settings that plant a property.
pub(super) const TUNABLES: [Tunable; 25] = [
    WORK,
    DELAY,
    TAIL,
    TAIL_SHARE,
    KEPT,
    SILENCE,
    SILENCE_PERIOD,
    PAUSE,
    PAUSE_PERIOD,
    AGEING,
    YOUNG_COMMANDS,
    KEPT_COMMANDS,
    FLUSHES,
    FAILING,
    UNANSWERED,
    SERVICE,
    ASLEEP,
    BUSY,
    STOP_PERIOD,
    LOST,
    MESSAGES,
    BEAT,
    ALLOCATIONS,
    SIGNATURES,
    GROWTH,
];
