//! Runs the workloads of two programs under callgrind, and remembers what each run has executed.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};

use crate::counts::side::{END_OF_WORKLOAD, SURVEY_TIMEOUT};
use crate::request::{ChildRequest, WorkloadsRequest};
use crate::sides::{BASE, ComparisonError, HEAD, SideSetup, on_all_cores};
use consensus_bench_callgrind::{Executed, NO_SYMBOLS};
use consensus_bench_load::machine::allowed_cores;
use consensus_bench_process::child::ChildError;
use consensus_bench_run::workloads::{METERED_FUNCTION, PLAIN_SEED, Workload};
use protocol_core::locked;

use super::counting::CountedPart;
use super::kept::KeptCounts;

const WORKLOAD: CountedPart = CountedPart { function: METERED_FUNCTION, forks_after: Some(END_OF_WORKLOAD) };
/// Starting callgrind takes as long as this many runs.
const RUNS_PER_START: usize = 8;

/// One run of a workload.
#[derive(Clone, Copy)]
pub(super) struct Run<'a> {
    pub(super) side: usize,
    pub(super) setup: &'a SideSetup,
    pub(super) workload: &'a Workload,
    pub(super) seed: u64,
}

impl Run<'_> {
    fn request(&self) -> WorkloadsRequest {
        WorkloadsRequest::new(self.setup, std::slice::from_ref(self.workload))
    }

    /// Returns a text that tells the run from all others of its program.
    fn description(&self) -> String {
        format!("{:?} {}", self.request(), self.seed)
    }
}

/// The runs of the two programs. Callgrind takes seconds to start, so callers ask for many runs at once.
pub(super) struct Runs {
    kept: [KeptCounts; 2],
    executed: Mutex<BTreeMap<(usize, String), Arc<Executed>>>,
}

impl Runs {
    /// Prepares the runs of two programs.
    pub(super) fn new(programs: [&Path; 2], valgrind: &str) -> Runs {
        let tool = format!("{valgrind} {:?}", WORKLOAD.command("".as_ref(), "".as_ref()));
        let home = consensus_bench_command::store().home;
        Runs {
            kept: programs.map(|program| KeptCounts::of(&home, program, &tool)),
            executed: Mutex::default(),
        }
    }

    /// Returns a run that [`add`](Self::add) has counted.
    pub(super) fn get(&self, run: &Run<'_>) -> Option<Arc<Executed>> {
        locked(&self.executed).get(&(run.side, run.description())).cloned()
    }

    /// Counts the runs that are neither counted nor kept.
    pub(super) fn add(&self, runs: &[Run<'_>]) -> Result<(), ComparisonError> {
        let is_known = |run: &Run<'_>| {
            let kept = || {
                WORKLOAD.parse(&self.kept_for(run)?.get(&run.description())?).filter(|kept| kept.total > 0)
            };
            self.get(run).is_some() || kept().map(|executed| self.remember(run, executed)).is_some()
        };
        let missing: Vec<Run<'_>> = runs.iter().filter(|run| !is_known(run)).copied().collect();
        let batches = self.batches(&missing);
        let ended = on_all_cores(batches.len(), |index, _| {
            self.count(&batches[index])
                .map_err(|error| ComparisonError::of_side(batches[index][0].side, error))
        });
        ComparisonError::first_of(ended.into_iter().filter_map(Result::err)).map_or(Ok(()), Err)
    }

    /// Returns the place for a run's file. A scenario may read other files.
    fn kept_for(&self, run: &Run<'_>) -> Option<&KeptCounts> {
        matches!(run.workload, Workload::Path(_)).then(|| &self.kept[run.side])
    }

    fn remember(&self, run: &Run<'_>, executed: Executed) {
        locked(&self.executed).insert((run.side, run.description()), Arc::new(executed));
    }

    /// Divides runs among the processes of callgrind.
    fn batches<'a>(&self, runs: &[Run<'a>]) -> Vec<Vec<Run<'a>>> {
        let mut batches = BTreeMap::<_, Vec<Run<'a>>>::new();
        let sides = [BASE, HEAD].map(|side| runs.iter().filter(|run| run.side == side).count());
        let cores = allowed_cores().len().max(1);
        let mut seen = [0; 2];
        for run in runs {
            let own = sides[run.side];
            let parts = (cores * own / runs.len()).min(own / RUNS_PER_START).max(1);
            seen[run.side] += 1;
            batches.entry((seen[run.side] % parts, run.side)).or_default().push(*run);
        }
        batches.into_values().collect()
    }

    /// Counts runs of one side in one process of callgrind.
    fn count(&self, runs: &[Run<'_>]) -> Result<(), ChildError> {
        let program = &runs[0].setup.program;
        let request =
            ChildRequest::Warmed { runs: runs.iter().map(|run| (run.request(), run.seed)).collect() };
        let (processes, files) = WORKLOAD.ask::<Vec<u32>>(program, &request, SURVEY_TIMEOUT)?;

        for (run, process) in runs.iter().zip(processes) {
            let (executed, file) = files.read(Some(process))?;
            match executed.total {
                0 if run.seed == PLAIN_SEED => {
                    return Err(ChildError::Failed { program: program.clone(), reason: NO_SYMBOLS.into() });
                }
                // The judge reports a seed under which the workload fails before it is measured.
                0 => self.remember(run, Executed::default()),
                _ => {
                    self.kept_for(run).iter().for_each(|kept| kept.keep(&run.description(), &file));
                    self.remember(run, executed);
                }
            }
        }
        Ok(())
    }
}
