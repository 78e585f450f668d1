//! Sizes the blocks of one comparison so that all sides do the same work, and measures one round of them.

use std::path::Path;
use std::time::Duration;

use consensus_bench_load::generator::burn_ns;
use consensus_bench_load::interrupt;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_load::machine::allowed_cores;
use consensus_bench_process::child::{ChildError, ask};
use consensus_bench_run::workloads::PLAIN_SEED;
use consensus_bench_stats::{Round, median};

use super::block::{Block, TIMEOUT_MS};
use super::decision::RoundReadings;
use super::fresh_files::FreshFiles;
use super::plan::{ComparisonLoad, PairedComparison, SamplingPlan};
use super::row_block::Readings;
use super::workloads;
use crate::request::{BlockLoad, ChildRequest, RowBlock};
use crate::sides::{BASE, ComparisonError, HEAD, SideFailure, SideSetup, run_concurrently};

/// The commits of the pilot blocks that estimate the time per commit. The first is enough on slow links or disks, and
/// the others are used while a pilot is too short.
const PILOT_COMMITS: [u64; 3] = [20, 400, 4_000];
/// The number of blocks that estimate the cost of a commit before a slow-down is injected.
const PILOT_BLOCKS: usize = 9;
const MIN_PILOT_TIME: Duration = Duration::from_millis(20);
const MIN_COMMITS: u64 = 20;
/// The block of a slower second protocol takes at most this many times as long as planned.
const MAX_BLOCK_STRETCH: f64 = 8.0;
/// The timeout of a block, which normally takes a fraction of a second.
pub const ROW_BLOCK_TIMEOUT: Duration = Duration::from_secs(90);

/// The blocks of a comparison. All sides have the same load, so that they do the same work.
pub(super) struct CalibratedBlocks<'a> {
    spec: &'a PairedComparison,
    files: &'a FreshFiles,
    pub(super) load: BlockLoad,
    /// The iterations of an empty loop that each side adds to a commit.
    burns: Vec<u64>,
    /// The seed of a workload in the present round.
    pub(super) seed: u64,
}

impl<'a> CalibratedBlocks<'a> {
    /// Calibrates the number of commits per block, and the slow-down of each side.
    pub(super) fn new(
        spec: &'a PairedComparison,
        files: &'a FreshFiles,
        plan: &SamplingPlan,
        slowdowns: &[f64],
    ) -> Result<Self, ComparisonError> {
        let with =
            |load| CalibratedBlocks { spec, files, load, burns: vec![0; slowdowns.len()], seed: PLAIN_SEED };
        let kind = match spec.load {
            ComparisonLoad::Timed(kind) | ComparisonLoad::Long(kind, _) => kind,
            ComparisonLoad::Saturated(clients) => LoadKind::Closed { clients },
            ComparisonLoad::Fixed(load, _) => return Ok(with(load)),
            // A workload needs no calibration, and ignores this load.
            ComparisonLoad::Workload { .. } => {
                return Ok(with(BlockLoad::Saturated { clients: 0, commits: 0 }));
            }
            ComparisonLoad::Life(_) => unreachable!("a long life is not measured in blocks"),
        };
        let is_duet = matches!(spec.load, ComparisonLoad::Saturated(_));
        let seconds = plan.block_s(spec);
        let of = |commits| match kind {
            LoadKind::Closed { clients } if is_duet => with(BlockLoad::Saturated { clients, commits }),
            _ => with(BlockLoad::new(kind, commits, seconds)),
        };
        let mut blocks = of(MIN_COMMITS);
        for commits in PILOT_COMMITS.into_iter().filter(|_| matches!(kind, LoadKind::Closed { .. })) {
            let pilot = again_after_a_stall(|| {
                let pilot = of(commits).pilot(BASE)?;
                // The head runs even so, because it may fail or violate a guarantee.
                let of_head = |stalls| of(commits).pilot(HEAD).and(Err(stalls));
                of(commits).require_answers(BASE, &pilot, plan).or_else(of_head).map(|()| pilot)
            })?;
            let mut per_s = pilot.throughput_per_s;
            // Another protocol may be a thousand times slower, and would not finish a block of the base.
            if spec.has_two_protocols() {
                let of_head = again_after_a_stall(|| {
                    let pilot = of(commits).pilot(HEAD)?;
                    of(commits).require_answers(HEAD, &pilot, plan).map(|()| pilot)
                })?;
                per_s = per_s.min(MAX_BLOCK_STRETCH * of_head.throughput_per_s);
            }
            blocks = of(((per_s * seconds) as u64).max(MIN_COMMITS));
            if commits as f64 / per_s > MIN_PILOT_TIME.as_secs_f64() {
                break;
            }
        }
        if slowdowns.iter().any(|&share| share > 0.0) {
            // An open loop injects its slow-down per request, and not all requests may be served.
            let cpu_ns = |block: Block| match kind {
                LoadKind::Open { rate_per_s } => {
                    Some(block.cpu_ns_per_commit? * block.throughput_per_s / rate_per_s)
                }
                LoadKind::Closed { .. } => block.cpu_ns_per_commit,
            };
            let pilots = (0..PILOT_BLOCKS).map(|_| blocks.pilot(BASE)).collect::<Result<Vec<_>, _>>()?;
            let cost_ns = median(&mut pilots.into_iter().filter_map(cpu_ns).collect::<Vec<_>>());
            let iterations = cost_ns.unwrap_or_default() / burn_ns();
            blocks.burns = slowdowns.iter().map(|share| (share * iterations).round() as u64).collect();
        }
        Ok(blocks)
    }

    /// Fails if a saturating block was idle for about a whole timeout beyond its planned length. A change that stalls
    /// is measured instead, because that is its loss.
    pub(super) fn require_answers(
        &self,
        side: usize,
        block: &Block,
        plan: &SamplingPlan,
    ) -> Result<(), ComparisonError> {
        let BlockLoad::Saturated { commits, .. } = self.load else { return Ok(()) };
        let idle_s =
            commits as f64 * (1.0 / block.throughput_per_s - block.cpu_ns_per_commit.unwrap_or(0.0) / 1e9);
        let has_stalled = idle_s > 2.0 * plan.block_s(self.spec) + 0.8 * TIMEOUT_MS / 1e3;
        match ComparisonError::stall_of([&self.spec.base, &self.spec.head], side) {
            Some(stall) if has_stalled => Err(stall),
            _ => Ok(()),
        }
    }

    /// Measures one side alone.
    fn pilot(&self, side: usize) -> Result<Block, ComparisonError> {
        let program = self.files.for_round(&self.setup(side).program, 0)?;
        let core = last_core().filter(|_| self.is_duet());
        Ok(run_concurrently(core, &[side], |side| self.measure(side, &program)).remove(0)?.block)
    }

    pub(super) fn is_duet(&self) -> bool {
        matches!(self.load, BlockLoad::Saturated { .. })
    }

    /// Measures all sides in turns, or at once on `core` in a duet, with the files of the round `number`.
    pub(super) fn round(
        &self,
        core: Option<usize>,
        number: u64,
        seed: u64,
    ) -> Result<RoundReadings, ComparisonError> {
        let round = Round { sides: self.burns.len(), number, seed };
        let copy = |side| self.files.for_round(&self.setup(side).program, number);
        let programs = (0..round.sides).map(copy).collect::<Result<Vec<_>, _>>()?;
        let measure = |side: usize| self.measure(side, &programs[side]);

        let answers = if self.is_duet() {
            let mut answers = run_concurrently(core, &round.order(), |side| (side, measure(side)));
            answers.sort_by_key(|(side, _)| *side);
            answers.into_iter().map(|(_, answer)| answer).collect()
        } else {
            round.run(|side| match measure(side) {
                // After the head has failed, the base shows whose failure it is.
                failure @ Err(ComparisonError::Head(SideFailure::Failed, _)) => Ok(failure),
                answer => answer.map(Ok),
            })?
        };

        let error = ComparisonError::first_of(answers.iter().filter_map(|answer| answer.clone().err()));
        error.map_or_else(|| answers.into_iter().collect(), Err)
    }

    fn measure(&self, side: usize, program: &Path) -> Result<Readings, ComparisonError> {
        let answer = self.request(side, program);
        // A block that Ctrl-C cut short is not a measurement, and its failure does not count.
        if interrupt::requested() {
            return Err(ComparisonError::Interrupted);
        }
        answer.map_err(|error| ComparisonError::between([&self.spec.base, &self.spec.head], side, error))
    }

    /// Returns the setup of a side. All sides after the head are the base again.
    fn setup(&self, side: usize) -> &'a SideSetup {
        if side == HEAD { &self.spec.head } else { &self.spec.base }
    }

    fn request(&self, side: usize, program: &Path) -> Result<Readings, ChildError> {
        let spec = self.spec;
        let burn = self.burns[side];
        let setup = self.setup(side);
        if let (ComparisonLoad::Workload { runs, .. }, Some(workload)) = (spec.load, spec.workload()) {
            return workloads::request_block(program, setup, &workload, runs, self.seed);
        }
        let block = RowBlock { burn, ..spec.block_request(setup, self.load) };
        ask(program, &ChildRequest::Block(Box::new(block)), ROW_BLOCK_TIMEOUT)
    }
}

/// Repeats a measurement in which a side seems to stall, because a pause of the machine looks the same.
pub(super) fn again_after_a_stall<T>(
    measure: impl Fn() -> Result<T, ComparisonError>,
) -> Result<T, ComparisonError> {
    match measure() {
        Err(ComparisonError::Stalls(_)) => measure(),
        measured => measured,
    }
}

pub(super) fn last_core() -> Option<usize> {
    allowed_cores().last().copied()
}
