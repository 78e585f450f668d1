//! A job in the form in which a program sends it to a child process of its own.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use consensus_bench_data::scenario::Scenario;
use consensus_bench_data::stored::StoredWork;
use serde::{Deserialize, Serialize};

use crate::job::{Job, Limits};
use crate::settle::job_of;
use crate::suite::{Suite, SuiteError};

/// A job, with the folder for its histograms and logs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct JobRequest {
    protocol: String,
    settings: BTreeMap<String, f64>,
    variant: Vec<String>,
    scenario: Scenario,
    /// The work, of which a serialized scenario may hold only a part.
    work: StoredWork,
    /// The limits `start`, `settle` and `grace`.
    limits: [Duration; 3],
    folder: PathBuf,
}

impl JobRequest {
    pub(crate) fn new(job: &Job, folder: &Path) -> JobRequest {
        JobRequest {
            protocol: job.name.clone(),
            settings: job.settings.clone(),
            variant: job.variant.clone(),
            scenario: job.scenario.clone(),
            work: StoredWork::from(&job.scenario),
            limits: [job.limits.start, job.limits.settle, job.limits.grace],
            folder: folder.into(),
        }
    }

    /// Returns the job, whose protocol is taken from `suite`, and its folder.
    pub(crate) fn resolve(self, suite: &Suite) -> Result<(Job, PathBuf), SuiteError> {
        let JobRequest { protocol, settings, variant, mut scenario, work, limits, folder } = self;
        work.restore(&mut scenario);
        let [start, settle, grace] = limits;
        // The parent has settled the scenario already. Only its placement is missing, which requests do not hold.
        let here = job_of(suite.get(&protocol)?, &scenario, Limits { start, settle, grace });
        let scenario = Scenario { placement: here.scenario.placement.clone(), ..scenario };
        Ok((Job { scenario, settings, variant, ..here }, folder))
    }
}
