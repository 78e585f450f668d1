//! Runs each long life in its own process. Otherwise the global state of a library or the allocator would carry over
//! from one life to the next, and move its pauses.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use consensus_bench_data::results::ScenarioResult;
use consensus_bench_load::progress::Progress;
use consensus_bench_process::child::{ChildError, ask};
use consensus_bench_run::job::Job;
use consensus_bench_run::life::Life;
use consensus_bench_run::runner::RunError;
use serde::{Deserialize, Serialize};

use crate::request::{ChildRequest, LifeRequest};

/// A life times out after this multiple of its own limit plus `TIMEOUT_MARGIN`. It may share its core with many other
/// lives.
const TIMEOUT_FACTOR: f64 = 20.0;
const TIMEOUT_MARGIN: Duration = Duration::from_secs(120);

/// The answer of a process that has run a life.
#[derive(Debug, Serialize, Deserialize)]
pub struct LifeResponse {
    /// The measurements.
    pub life: Life,
    /// The number of samples in the profiled slices.
    pub samples: u64,
    /// The number of samples within each function of the code under test.
    pub within: BTreeMap<String, u64>,
}

/// Runs a job, with each of its simulated lives in a child process. A job without lives runs as usual.
pub fn run_with_fresh_lives(job: &Job, folder: &Path, progress: &Progress) -> ScenarioResult {
    job.run_lives(folder, progress, |span, slice| {
        let protocol = job.name.clone();
        let settings = job.settings.clone();
        let cluster = job.scenario.clone();
        let asked =
            LifeRequest { protocol, settings, cluster, span, profiled: slice.map(|slice| slice..slice + 1) };
        let program = std::env::current_exe().map_err(|error| RunError::Failed(error.to_string()))?;
        Ok(request_life(&program, asked).map_err(|error| RunError::Failed(error.reason()))?.life)
    })
}

/// Asks a program to run a life.
pub fn request_life(program: &Path, asked: LifeRequest) -> Result<LifeResponse, ChildError> {
    let limit = TIMEOUT_MARGIN + Duration::from_secs_f64(TIMEOUT_FACTOR * asked.span.limit_s);
    ask(program, &ChildRequest::Life(Box::new(asked)), limit)
}
