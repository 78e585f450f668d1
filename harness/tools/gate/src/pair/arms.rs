//! Programs as the arms of a comparison: each block is a process that runs the subcommand `block`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use consensus_bench_compare::interleave::{self, Sides, Stage, interleave};
use consensus_bench_data::child::{ChildError, needed_to_start, run_for_answer};
use consensus_bench_data::exit::{EXIT_UNSAFE, EXIT_USAGE};
use consensus_bench_stats::median;
use thiserror::Error;

use super::block::{BLOCK_VERSION, Block, BlockSpec};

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
pub struct Arm {
    /// Name: `base`, `head`, `copy`.
    pub name: String,
    /// The program.
    pub program: PathBuf,
    /// The iterations of an empty loop that are added to every commit.
    pub burn: u64,
}

/// The arms, and the seed of their order.
#[derive(Clone, Debug)]
pub struct Arms {
    /// All arms.
    pub arms: Vec<Arm>,
    /// Seed of the order.
    pub seed: u64,
}

/// The blocks of one round, by arm.
pub type Round = BTreeMap<String, Block>;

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

impl Arms {
    /// Measures a block of the arm with this index.
    pub(crate) fn block(&self, side: usize, spec: &BlockSpec) -> Result<Block, PairError> {
        run_block(&self.arms[side], spec)
    }

    /// Names the blocks of a round, which are in the order of the arms.
    pub(crate) fn name_blocks(&self, blocks: Vec<Block>) -> Round {
        self.arms.iter().map(|arm| arm.name.clone()).zip(blocks).collect()
    }
}

/// Runs every arm once. Every second round reverses the order of the round before it.
pub fn run_round(arms: &Arms, round: u64, spec: &BlockSpec) -> Result<Round, PairError> {
    let mut one = OneRound { arms, spec, measured: None };
    interleave(&mut one, arms.seed, round..round.saturating_add(1))?;
    one.measured.ok_or(PairError::Interrupted)
}

struct OneRound<'a> {
    arms: &'a Arms,
    spec: &'a BlockSpec,
    measured: Option<Round>,
}

impl Sides for OneRound<'_> {
    type Block = Block;
    type Error = PairError;

    fn sides(&self, _: Stage) -> usize {
        self.arms.arms.len()
    }

    fn measure(&mut self, _: interleave::Round, side: usize) -> Result<Option<Block>, PairError> {
        self.arms.block(side, self.spec).map(Some)
    }

    fn record(&mut self, _: interleave::Round, blocks: Vec<Block>) {
        self.measured = Some(self.arms.name_blocks(blocks));
    }
}

/// Returns the CPU time of a commit in such blocks, in nanoseconds. Falls back to wall-clock time if the system reports
/// no CPU time.
pub fn cpu_per_commit_ns(arm: &Arm, spec: &BlockSpec) -> Result<f64, PairError> {
    let cost = |_| {
        let block = run_block(arm, spec)?;
        Ok(block.cpu_ns_per_commit.unwrap_or(1e9 / block.throughput_per_s.max(f64::MIN_POSITIVE)))
    };
    let mut costs = (0..COST_BLOCKS).map(cost).collect::<Result<Vec<f64>, PairError>>()?;
    Ok(median(&mut costs).unwrap_or_default())
}

/// Returns the wall-clock time of a commit on an arm, in nanoseconds. Wall-clock time determines a block's length, also
/// for a protocol that waits.
pub fn cost_of(arm: &Arm, protocol: &str, clients: usize) -> Result<f64, PairError> {
    let mut cost = 0.0;
    for commits in PILOT_COMMITS {
        let pilot = BlockSpec { protocol: protocol.into(), clients, commits, burn: arm.burn };
        cost = 1e9 / run_block(arm, &pilot)?.throughput_per_s.max(f64::MIN_POSITIVE);
        if cost * commits as f64 >= MIN_PILOT_TIME.as_nanos() as f64 {
            break;
        }
    }
    Ok(cost)
}

/// Returns the number of commits that take `block_ms` on this arm. All arms then use this number, so that they do the
/// same work.
pub fn calibrate_commits(arm: &Arm, protocol: &str, clients: usize, block_ms: f64) -> Result<u64, PairError> {
    let commits = block_ms * 1e6 / cost_of(arm, protocol, clients)?;
    Ok((commits as u64).max(MIN_COMMITS))
}

fn run_block(arm: &Arm, spec: &BlockSpec) -> Result<Block, PairError> {
    let command = block_command(&arm.program, &BlockSpec { burn: arm.burn, ..spec.clone() });
    let output = run_for_answer(command, &[], BLOCK_TIMEOUT, &arm.program).map_err(|error| match error {
        ChildError::Interrupted => PairError::Interrupted,
        ChildError::NotStarted { program, source } => PairError::NotStarted { program, source },
        error => PairError::Failed {
            arm: arm.name.clone(),
            protocol: spec.protocol.clone(),
            reason: error.reason(),
        },
    })?;
    if !output.status.success() {
        let reason = output.reason();
        let (arm, protocol) = (arm.name.clone(), spec.protocol.clone());
        // Clap exits with `EXIT_USAGE` for an unknown subcommand.
        return Err(match output.status.code() {
            Some(code) if code == i32::from(EXIT_USAGE) => PairError::NoBlock { arm, reason },
            Some(code) if code == i32::from(EXIT_UNSAFE) => PairError::Unsafe { arm, protocol, reason },
            _ => PairError::Failed { arm, protocol, reason },
        });
    }
    let no_block = |reason: String| PairError::NoBlock { arm: arm.name.clone(), reason };
    let block: Block = serde_json::from_str(&output.answer()).map_err(|error| no_block(error.to_string()))?;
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

    fn arms() -> Arms {
        let arm = |name: &str| Arm { name: name.into(), program: name.into(), burn: 0 };
        Arms { arms: ["base", "head", "copy"].map(arm).to_vec(), seed: 7 }
    }

    #[test]
    fn missing_or_unsupported_program_is_an_error() {
        let spec = BlockSpec { protocol: "raft-rs".into(), clients: 1, commits: 1, burn: 0 };
        let error = run_round(&arms(), 0, &spec).unwrap_err();
        assert!(matches!(error, PairError::NotStarted { .. }), "{error}");
        let of = |program: &str| {
            let arm = Arm { name: "base".into(), program: program.into(), burn: 0 };
            run_block(&arm, &spec).unwrap_err().to_string()
        };
        assert!(of("/bin/true").contains("can't measure this kind of block"), "{}", of("/bin/true"));
        assert!(of("/bin/false").ends_with("(exit status: 1); it printed nothing"), "{}", of("/bin/false"));
    }
}
