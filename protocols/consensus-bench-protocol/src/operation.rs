//! The operations that commands perform, for protocols whose commands are more than log entries.
//!
//! A command's payload is opaque, and its operation and key are derived from a hash of its id. The load generator, the
//! replicas and the safety check therefore agree on the operation without communicating, and an id means the same
//! operation in every run.

use serde::{Deserialize, Serialize};

use crate::command::CommandId;
use crate::settings::Settings;
use crate::tunable::Tunable;

/// The operation that a command performs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Appends the command to the agreed order. There is no output.
    Append,
    /// Reads a register. The [output](crate::Committed::output) is 0 if the register was never written, and otherwise
    /// the id of the observed write plus one.
    Read {
        /// The register.
        key: u64,
    },
    /// Writes the command itself to a register, so that no two writes have the same value.
    Write {
        /// The register.
        key: u64,
    },
}

impl Operation {
    /// The tunable for the number of registers. The default of 1,000 is the default number of records in a YCSB table
    /// (Cooper et al., 2010).
    pub const KEYS: Tunable = Tunable::logarithmic("keys", (1.0, 1e6), 1_000.0)
        .about("registers that reads and writes are spread over")
        .trades("the load itself");
    /// The tunable for the percentage of reads. The default of 50 matches YCSB's workload A. The range ends below 100,
    /// because without writes there would be nothing to read.
    pub const READ_PERCENT: Tunable = Tunable::linear("read_percent", (0.0, 99.0), 50.0)
        .about("share of requests that are reads; the others are writes")
        .trades("the load itself");
    /// The tunable for the percentage of reads, for a protocol whose commands are log entries. Its replicas then also
    /// keep registers, which the commands read and write. Without reads, commands are plain entries, unless
    /// [`KEYS`](Operation::KEYS) or [`SKEW`](Operation::SKEW) is set.
    pub const READ_PERCENT_OF_LOG: Tunable = Tunable::linear("read_percent", (0.0, 100.0), 0.0)
        .about("share of requests that read a register; the others write one. 0: commands are entries of the log, unless keys are set")
        .trades("the load itself");
    /// The tunable that sends reads through the log, for protocols that can also answer them without it
    /// ([`Replica::read`]).
    ///
    /// [`Replica::read`]: crate::Replica::read
    pub const LOG_READS: Tunable = Tunable::flag("log_reads_flag", false)
        .about("1: reads go through the log, as writes do; 0: the leader confirms its leadership with a majority (read index)")
        .trades("the load itself");
    /// The tunable that enables lease reads, for protocols whose leader can answer reads alone.
    pub const LEASE_READS: Tunable = Tunable::flag("lease_reads_flag", false)
        .about("1: the leader answers reads alone while its lease lasts, by its own clock")
        .trades("safety: reads may be stale after a pause, a drift of clocks or, with some libraries, a partition");

    /// The tunable for how unevenly the registers are used; YCSB's usual value is 0.99. Like [`KEYS`](Operation::KEYS),
    /// it can be set for every protocol with reads, even if the protocol does not list it.
    pub const SKEW: Tunable = Tunable::linear("keys_skew", (0.0, 3.0), 0.0)
        .about("0: keys are uniform; 0.99: keys follow a Zipf distribution with this exponent")
        .trades("the load itself");

    /// The tunable that makes commands vary in size. It can be set for every protocol, and the load generator then
    /// varies the payloads. A protocol that lists it receives full payloads, and [truncates
    /// them](Operation::payload_of) itself.
    #[doc(hidden)]
    pub const SIZES: Tunable = Tunable::flag("payload_sizes_flag", false)
        .about("1: payload sizes are uniform up to the scenario's size; 0: all have that size")
        .trades("the load itself");

    /// Returns a command's payload when sizes vary: a prefix of `largest` whose length is derived from the id, with all
    /// lengths equally likely.
    #[doc(hidden)]
    pub fn payload_of(id: CommandId, largest: &[u8]) -> &[u8] {
        let spread = id.0.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
        &largest[..((spread * (largest.len() as u64 + 1)) >> 32) as usize]
    }

    /// Returns the append operation, which every command of a plain log performs.
    pub fn append(_: CommandId, _: &Settings) -> Operation {
        Operation::Append
    }

    /// Returns the operation of a command in a log where some commands may be [reads](Operation::READ_PERCENT_OF_LOG).
    pub fn in_log(id: CommandId, settings: &Settings) -> Operation {
        Mix::of_log(settings).map_or(Operation::Append, |mix| mix.operation(id))
    }

    /// Returns the operation of a command in a register protocol, whose tunables include [`KEYS`](Operation::KEYS) and
    /// [`READ_PERCENT`](Operation::READ_PERCENT).
    pub fn on_register(id: CommandId, settings: &Settings) -> Operation {
        Mix::of_registers(settings).operation(id)
    }
}

/// A workload's mix of reads and writes, and the distribution of their keys.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Mix {
    keys: u64,
    skew: f64,
    read_percent: f64,
}

// No setting is NaN.
impl Eq for Mix {}

impl Mix {
    /// Returns the mix for a register protocol.
    pub fn of_registers(settings: &Settings) -> Mix {
        Mix {
            keys: (settings.get(&Operation::KEYS) as u64).max(1),
            skew: settings.get(&Operation::SKEW),
            read_percent: settings.get(&Operation::READ_PERCENT),
        }
    }

    /// Returns the mix for a protocol whose commands are log entries, or `None` if there are no reads and no keys are
    /// set.
    pub fn of_log(settings: &Settings) -> Option<Mix> {
        let read_percent = settings.get(&Operation::READ_PERCENT_OF_LOG);
        let is_set = |tunable: &Tunable| settings.values().contains_key(tunable.name);
        let has_keys = read_percent > 0.0 || is_set(&Operation::KEYS) || is_set(&Operation::SKEW);
        has_keys.then(|| Mix { read_percent, ..Mix::of_registers(settings) })
    }

    /// Returns the operation of a command.
    pub fn operation(&self, id: CommandId) -> Operation {
        let hash = splitmix64(id.0);
        let key = match self.skew > 0.0 {
            true => zipf_key(splitmix64(hash), self.keys, self.skew),
            false => splitmix64(hash) % self.keys,
        };
        if self.is_read(id) { Operation::Read { key } } else { Operation::Write { key } }
    }

    /// Returns whether a command is a read.
    pub fn is_read(&self, id: CommandId) -> bool {
        (splitmix64(id.0) % 10_000) as f64 / 100.0 < self.read_percent
    }
}

/// Chooses one of `keys` keys, favouring the first ones. It uses the continuous form of Zipf's law, which needs no
/// table.
fn zipf_key(hash: u64, keys: u64, skew: f64) -> u64 {
    let share = (hash >> 11) as f64 / (1_u64 << 53) as f64;
    let first = 0.5_f64;
    let last = keys as f64 + 0.5;
    let power = 1.0 - skew;
    let place = if power.abs() < 1e-9 {
        first * (last / first).powf(share)
    } else {
        let from = first.powf(power);
        let to = last.powf(power);
        (from + share * (to - from)).powf(power.recip())
    };
    (place.round() as u64).clamp(1, keys) - 1
}

/// Hashes an id with the output function of SplitMix64 (Steele et al., 2014), so that consecutive ids give unrelated
/// values.
fn splitmix64(id: u64) -> u64 {
    let mut z = id.wrapping_add(0x9E37_79B9_7F4A_7C15);
    z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_share_matches_the_setting_and_keys_are_uniform() {
        let settings = |keys: f64, percent: f64| {
            let none = Settings::default();
            none.or(&Operation::KEYS, keys).or(&Operation::READ_PERCENT, percent)
        };
        for (keys, percent) in [(1.0, 50.0), (10.0, 95.0), (100.0, 0.0)] {
            let settings = settings(keys, percent);
            let mut reads = 0;
            let mut hits = vec![0u64; keys as usize];
            for id in 0..100_000 {
                match Operation::on_register(CommandId(id), &settings) {
                    Operation::Read { key } => {
                        reads += 1;
                        hits[key as usize] += 1;
                    }
                    Operation::Write { key } => hits[key as usize] += 1,
                    Operation::Append => panic!("no register is appended to"),
                }
            }
            assert!((reads as f64 / 1_000.0 - percent).abs() < 1.0, "{reads} of 100,000 for {percent} %");
            let even = 100_000.0 / keys;
            // Allow ten standard deviations of the count under a uniform choice of keys.
            let off = 10.0 * even.sqrt();
            assert!(hits.iter().all(|&hit| (hit as f64 - even).abs() < off), "{hits:?}");
        }
    }

    #[test]
    fn skewed_keys_follow_zipf_s_law() {
        for skew in [0.5, 0.99, 1.0, 1.5] {
            let settings = Settings::default().or(&Operation::SKEW, skew);
            let mut hits = vec![0.0; 1_000];
            for id in 0..200_000 {
                match Operation::on_register(CommandId(id), &settings) {
                    Operation::Read { key } | Operation::Write { key } => {
                        hits[key as usize] += 1.0 / 200_000.0
                    }
                    Operation::Append => panic!("no register is appended to"),
                }
            }
            let weight = |rank: usize| (rank as f64).powf(-skew);
            let all: f64 = (1..=1_000).map(weight).sum();
            for rank in [1, 2, 10] {
                let seen = hits[rank - 1];
                let due = weight(rank) / all;
                assert!((seen / due - 1.0).abs() < 0.2, "rank {rank} with {skew}: {seen} for {due}");
            }
        }
    }
}
