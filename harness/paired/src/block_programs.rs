//! Programs as the sides of a comparison: each block is a process that runs the subcommand `block`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use consensus_bench_data::child::{ChildError, answer_of, needed_to_start};
use consensus_bench_stats::median;
use thiserror::Error;

use crate::block::{BLOCK_VERSION, Block, BlockSpec};
use crate::interleave::{self, RoundPurpose, Sides, interleave};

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

/// The reason why a block could not be measured.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum PairError {
    /// The program can't be started.
    #[error("{}: can't be started: {source}", program.display())]
    NotStarted { program: PathBuf, source: std::io::Error },
    #[error("{arm}: {protocol}: {reason}")]
    Failed {
        arm: String,
        protocol: String,
        /// The last line that the program printed.
        reason: String,
    },
    /// The run violated a guarantee, so it has no numbers.
    #[error("{arm}: {protocol}: SAFETY VIOLATION: {reason}")]
    Unsafe {
        arm: String,
        protocol: String,
        /// The last line that the program printed.
        reason: String,
    },
    /// The program's commit does not support blocks, or supports another version of them.
    #[error("{arm}: its program can't measure this kind of block ({reason}): compare with a later commit")]
    NoBlock { arm: String, reason: String },
    #[error("interrupted")]
    Interrupted,
}

/// Runs every program once. Every second round reverses the order of the round before it.
pub fn run_round(programs: &BlockPrograms, round: u64, spec: &BlockSpec) -> Result<NamedBlocks, PairError> {
    let mut one = OneRound { programs, spec, measured: None };
    interleave(&mut one, programs.seed, round..round.saturating_add(1))?;
    one.measured.ok_or(PairError::Interrupted)
}

struct OneRound<'a> {
    programs: &'a BlockPrograms,
    spec: &'a BlockSpec,
    measured: Option<NamedBlocks>,
}

impl Sides for OneRound<'_> {
    type Block = Block;
    type Error = PairError;

    fn sides(&self, _: RoundPurpose) -> usize {
        self.programs.arms.len()
    }

    fn measure(&mut self, _: interleave::Round, side: usize) -> Result<Option<Block>, PairError> {
        run_block(&self.programs.arms[side], self.spec).map(Some)
    }

    fn record(&mut self, _: interleave::Round, blocks: Vec<Block>) {
        self.measured = Some(self.programs.arms.iter().map(|side| side.name.clone()).zip(blocks).collect());
    }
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
pub fn run_block(side: &BlockProgram, spec: &BlockSpec) -> Result<Block, PairError> {
    let command = block_command(&side.program, &BlockSpec { burn: side.burn, ..spec.clone() });
    let (arm, protocol) = (side.name.clone(), spec.protocol.clone());
    let answer = answer_of(command, &[], BLOCK_TIMEOUT, &side.program).map_err(|error| match error {
        ChildError::Interrupted => PairError::Interrupted,
        ChildError::NotStarted { program, source } => PairError::NotStarted { program, source },
        ChildError::NotUnderstood { reason, .. } => PairError::NoBlock { arm, reason },
        ChildError::Unsafe { reason } => PairError::Unsafe { arm, protocol, reason },
        ChildError::Failed { reason, .. } => PairError::Failed { arm, protocol, reason },
    })?;
    let no_block = |reason: String| PairError::NoBlock { arm: side.name.clone(), reason };
    let block: Block = serde_json::from_str(&answer).map_err(|error| no_block(error.to_string()))?;
    if block.version != BLOCK_VERSION {
        return Err(no_block(format!("version {}, not {BLOCK_VERSION}", block.version)));
    }
    Ok(block)
}

/// Returns the command for a block. The environment has only the variables that programs need to start, because its
/// size moves the stack and so changes the speed of unrelated code.
fn block_command(program: &Path, spec: &BlockSpec) -> Command {
    let mut command = Command::new(program);
    command
        .env_clear()
        .envs(needed_to_start())
        .arg("block")
        .args(["--protocol", &spec.protocol])
        .args(["--clients", &spec.clients.to_string()])
        .args(["--commits", &spec.commits.to_string()])
        .args(["--burn", &spec.burn.to_string()]);
    command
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
