//! Runs one side's workloads under callgrind, and keeps what each run has executed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use consensus_bench_paired::SideSetup;
use consensus_bench_paired::counted_side::{END_OF_WORKLOAD, SURVEY_TIMEOUT};
use consensus_bench_paired::request::{ChildRequest, WorkloadsRequest};
use consensus_bench_process::child::{ChildError, ask_within};
use consensus_bench_run::workloads::{METERED_FUNCTION, PLAIN_SEED, Workload, WorkloadOutcome};
use protocol_core::locked;

use super::callgrind::{self, Executed};
use super::program::NO_SYMBOLS;

/// The runs of one side. Callgrind takes seconds to start, so callers ask for many runs at once.
pub(super) struct Runs<'a> {
    side: &'a SideSetup,
    /// Whether the plain seed's runs share one process, because a side is an earlier program that can't do otherwise.
    shares_process: bool,
    executed: Mutex<BTreeMap<(String, u64), Arc<Executed>>>,
}

impl<'a> Runs<'a> {
    pub(super) fn new(side: &'a SideSetup, shares_process: bool) -> Self {
        Runs { side, shares_process, executed: Mutex::default() }
    }

    /// Returns a workload's runs so far, by seed.
    pub(super) fn of(&self, workload: &Workload) -> BTreeMap<u64, Arc<Executed>> {
        let executed = locked(&self.executed);
        let own = executed.iter().filter(|((name, _), _)| name == workload.name());
        own.map(|((_, seed), run)| (*seed, run.clone())).collect()
    }

    /// Runs each workload under those of the seeds that are still missing. Each run gets a process of its own, because
    /// the allocator's work depends on what ran before.
    pub(super) fn add(&self, workloads: &[Workload], seeds: &[u64]) -> Result<(), ChildError> {
        let is_missing = |seed: &u64| workloads.iter().any(|workload| !self.of(workload).contains_key(seed));
        let seeds: Vec<u64> = seeds.iter().copied().filter(is_missing).collect();
        if seeds.is_empty() {
            return Ok(());
        }
        let program = &self.side.program;
        let failed = |reason: String| ChildError::Failed { program: program.clone(), reason };
        let folder = tempfile::tempdir().map_err(|error| failed(error.to_string()))?;
        let file = folder.path().join("counts");
        let asked = Box::new(WorkloadsRequest::new(self.side, workloads));
        let extensions: Vec<u32> = if self.shares_process && seeds == [PLAIN_SEED] {
            let command = callgrind::command(
                program,
                METERED_FUNCTION,
                &file,
                &[format!("--dump-before=*{END_OF_WORKLOAD}*")],
            );
            ask_within::<Vec<WorkloadOutcome>>(
                command,
                program,
                &ChildRequest::Workloads(asked),
                SURVEY_TIMEOUT,
            )?;
            (1..).take(workloads.len()).collect()
        } else {
            let command = callgrind::command(program, METERED_FUNCTION, &file.with_extension("%p"), &[]);
            ask_within(
                command,
                program,
                &ChildRequest::Forked { asked, seeds: seeds.clone() },
                SURVEY_TIMEOUT,
            )?
        };
        let keys = workloads.iter().flat_map(|one| seeds.iter().map(|&seed| (one.name().to_string(), seed)));
        for (key, extension) in keys.zip(extensions) {
            let text = std::fs::read(file.with_extension(extension.to_string())).unwrap_or_default();
            let run = Executed::parse(&String::from_utf8_lossy(&text));
            if run.total == 0 && key.1 == PLAIN_SEED {
                return Err(failed(NO_SYMBOLS.into()));
            }
            locked(&self.executed).insert(key, Arc::new(run));
        }
        Ok(())
    }
}
