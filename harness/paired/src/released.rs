//! Released functions on blocks that are keyed by the names of their sides, and that the subcommand `block` measures.
//! The runner uses that subcommand only for the earliest programs, which answer no requests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use consensus_bench_process::child::{ChildError, answer_of, needed_to_start};
use consensus_bench_stats::{median, order};

use crate::block::{BLOCK_VERSION, Block, BlockSpec};
use crate::error::PairError;
use crate::verdicts::has_low_run_delay;

/// The commits of the pilot blocks that estimate the cost of a commit. The second is used if the first ends too soon.
const PILOT_COMMITS: [u64; 2] = [200, 3_000];
const MIN_PILOT_TIME: Duration = Duration::from_millis(100);
/// The fewest commits in a block. With fewer, it would measure only launch and warm-up.
const MIN_COMMITS: u64 = 200;
/// The timeout of a block. A block takes a fraction of a second, or minutes if a commit takes 0.1 s.
const BLOCK_TIMEOUT: Duration = Duration::from_secs(600);
/// The number of blocks whose median estimates a cost. A single block would be too noisy.
const COST_BLOCKS: usize = 9;

/// A program that is measured in every round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockProgram {
    /// Name: `base`, `head`, `copy`.
    pub name: String,
    /// The program.
    pub program: PathBuf,
    /// The iterations of an empty loop that are added to every commit.
    pub burn: u64,
}

/// The programs of all sides, and the seed of their order.
#[derive(Clone, Debug)]
pub struct BlockPrograms {
    /// The programs.
    pub arms: Vec<BlockProgram>,
    /// Seed of the order.
    pub seed: u64,
}

/// The blocks of one round, by the name of their side.
pub type NamedBlocks = BTreeMap<String, Block>;

/// Runs every program once. Every second round reverses the order of the round before it.
pub fn run_round(programs: &BlockPrograms, round: u64, spec: &BlockSpec) -> Result<NamedBlocks, PairError> {
    let sides = order(programs.arms.len(), round, programs.seed).into_iter().map(|side| &programs.arms[side]);
    sides.map(|side| Ok((side.name.clone(), run_block(side, spec)?))).collect()
}

/// Rounds, by the name of the benchmark.
pub type Blocks = BTreeMap<String, Vec<NamedBlocks>>;

/// Returns a metric's values for two sides, from the rounds in which both have it.
pub fn pairs_of(rounds: &[NamedBlocks], metric: &str, base: &str, arm: &str) -> Vec<(f64, f64)> {
    let value = |round: &NamedBlocks, arm: &str| round.get(arm)?.metric(metric);
    rounds.iter().filter_map(|round| value(round, base).zip(value(round, arm))).collect()
}

/// Returns whether the median block's threads waited for a core for less than the fraction `run_delay` of the time.
pub fn is_quiet<'a>(rounds: impl IntoIterator<Item = &'a NamedBlocks>, run_delay: f64) -> bool {
    has_low_run_delay(rounds.into_iter().flat_map(BTreeMap::values), run_delay)
}

/// Returns the CPU time of a commit in such blocks, in nanoseconds. Falls back to wall-clock time if the system reports
/// no CPU time.
pub fn cpu_per_commit_ns(side: &BlockProgram, spec: &BlockSpec) -> Result<f64, PairError> {
    let cost = |_| {
        let block = run_block(side, spec)?;
        Ok(block.cpu_ns_per_commit.unwrap_or(1e9 / block.throughput_per_s.max(f64::MIN_POSITIVE)))
    };
    let mut costs = (0..COST_BLOCKS).map(cost).collect::<Result<Vec<f64>, PairError>>()?;
    Ok(median(&mut costs).unwrap_or_default())
}

/// Returns the wall-clock time of a commit in a program, in nanoseconds. Wall-clock time determines a block's length,
/// also for a protocol that waits.
pub fn cost_of(side: &BlockProgram, protocol: &str, clients: usize) -> Result<f64, PairError> {
    let mut cost = 0.0;
    for commits in PILOT_COMMITS {
        let pilot = BlockSpec { protocol: protocol.into(), clients, commits, burn: side.burn };
        cost = 1e9 / run_block(side, &pilot)?.throughput_per_s.max(f64::MIN_POSITIVE);
        if cost * commits as f64 >= MIN_PILOT_TIME.as_nanos() as f64 {
            break;
        }
    }
    Ok(cost)
}

/// Returns the number of commits that take `block_ms` in this program. All sides then use this number, so that they do
/// the same work.
pub fn calibrate_commits(
    side: &BlockProgram,
    protocol: &str,
    clients: usize,
    block_ms: f64,
) -> Result<u64, PairError> {
    let commits = block_ms * 1e6 / cost_of(side, protocol, clients)?;
    Ok((commits as u64).max(MIN_COMMITS))
}

/// Measures one block in a process of this program.
fn run_block(side: &BlockProgram, spec: &BlockSpec) -> Result<Block, PairError> {
    let arm = side.name.clone();
    let protocol = spec.protocol.clone();
    ask_by_subcommand(&side.program, &BlockSpec { burn: side.burn, ..spec.clone() }).map_err(|error| {
        match error {
            ChildError::Interrupted => PairError::Interrupted,
            ChildError::NotStarted { program, source } => PairError::NotStarted { program, source },
            ChildError::NotUnderstood { reason, .. } => PairError::NoBlock { arm, reason },
            ChildError::Unsafe { reason } => PairError::Unsafe { arm, protocol, reason },
            ChildError::Failed { reason, .. } | ChildError::TimedOut { reason, .. } => {
                PairError::Failed { arm, protocol, reason }
            }
        }
    })
}

/// Measures a block with a program's subcommand `block`. The environment has only the variables that programs need to
/// start, because its size moves the stack and so changes the speed of unrelated code.
pub(super) fn ask_by_subcommand(program: &Path, spec: &BlockSpec) -> Result<Block, ChildError> {
    let mut command = Command::new(program);
    command
        .env_clear()
        .envs(needed_to_start())
        .arg("block")
        .args(["--protocol", &spec.protocol])
        .args(["--clients", &spec.clients.to_string()])
        .args(["--commits", &spec.commits.to_string()])
        .args(["--burn", &spec.burn.to_string()]);
    let unknown = |reason| ChildError::NotUnderstood { program: program.into(), reason };
    match serde_json::from_str::<Block>(&answer_of(command, &[], BLOCK_TIMEOUT, program)?) {
        Ok(block) if block.version == BLOCK_VERSION => Ok(block),
        Ok(block) => Err(unknown(format!("version {}, not {BLOCK_VERSION}", block.version))),
        Err(error) => Err(unknown(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn programs() -> BlockPrograms {
        let side = |name: &str| BlockProgram { name: name.into(), program: name.into(), burn: 0 };
        BlockPrograms { arms: ["base", "head", "copy"].map(side).to_vec(), seed: 7 }
    }

    #[test]
    fn missing_or_unsupported_program_is_an_error() {
        let spec = BlockSpec { protocol: "raft-rs".into(), clients: 1, commits: 1, burn: 0 };
        let error = run_round(&programs(), 0, &spec).unwrap_err();
        assert!(matches!(error, PairError::NotStarted { .. }), "{error}");
        let of = |program: &str| {
            let side = BlockProgram { name: "base".into(), program: program.into(), burn: 0 };
            run_block(&side, &spec).unwrap_err().to_string()
        };
        assert!(of("/bin/true").contains("can't measure this kind of block"), "{}", of("/bin/true"));
        assert!(of("/bin/false").ends_with("(exit status: 1); it printed nothing"), "{}", of("/bin/false"));
    }
}
