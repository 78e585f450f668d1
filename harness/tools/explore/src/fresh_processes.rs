//! Checks in new processes that a schedule is deterministic. Some differences appear only between processes: addresses,
//! and seeds that a library draws once per process.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use consensus_bench_load::interrupt;
use consensus_bench_owned::Temporary;
use consensus_bench_process::child::{ChildError, ask, own_program};
use consensus_bench_run::StopReason;
use consensus_bench_run::suite::Registration;
use consensus_bench_schedules::{Case, ExploreError, cases_to_repeat};
use protocol_core::LaunchError;
use protocol_core::simulation::Trace;
use serde::{Deserialize, Serialize};

/// The number of new processes that repeat a schedule.
const REPEAT_PROCESSES: usize = 2;
/// The time limit of a repetition. This process has already run the schedule to its end.
const REPEAT_TIMEOUT: Duration = Duration::from_secs(600);

/// A request for a child process to run a schedule and write its trace.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TraceRequest {
    /// The protocol, by its name in the suite.
    pub protocol: String,
    /// The settings, which replace those of the protocol's registration.
    settings: BTreeMap<String, f64>,
    /// The text of the schedule file.
    schedule: String,
    /// The file for the trace.
    trace: PathBuf,
}

#[derive(Serialize)]
#[serde(tag = "part", rename_all = "snake_case")]
enum ChildRequest {
    Trace(TraceRequest),
}

impl TraceRequest {
    /// Runs the schedule in this process, and writes its trace.
    pub fn answer(self, known: &Registration) -> Result<(), ExploreError> {
        let case = Case::parse(&self.schedule).map_err(repeat_error)?;
        let trace = case.trace((&Registration { settings: self.settings, ..known.clone() }).into())?;
        std::fs::write(&self.trace, trace.to_text()).map_err(repeat_error)
    }
}

/// Runs a case in this process and in new ones. Describes the first event that differs, if any.
pub(crate) fn first_difference(case: &Case, on: &Registration) -> Result<Option<String>, ExploreError> {
    // A replica program already runs in its own process.
    let Some(program) = own_program().filter(|_| !on.protocol.is_program()) else {
        return case.first_difference(on.into());
    };
    let here = case.trace(on.into())?;
    let folder = Temporary::folder().map_err(repeat_error)?;
    let traces = std::thread::scope(|scope| {
        let files = (0..REPEAT_PROCESSES).map(|number| folder.path().join(number.to_string()));
        let program = &program;
        let threads: Vec<_> =
            files.map(|file| scope.spawn(move || trace_in_child(case, program, on, file))).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect::<Vec<_>>()
    });
    if interrupt::requested() {
        std::panic::resume_unwind(Box::new(StopReason::Interrupted));
    }
    let mut differences = traces.into_iter().map(|trace| Ok(here.difference(&trace?)));
    differences.find_map(Result::transpose).transpose()
}

fn trace_in_child(
    case: &Case,
    program: &Path,
    on: &Registration,
    file: PathBuf,
) -> Result<Trace, ExploreError> {
    let protocol = on.name.clone();
    let settings = on.settings.clone();
    let request = ChildRequest::Trace(TraceRequest {
        protocol,
        settings,
        schedule: case.to_text(),
        trace: file.clone(),
    });
    ask::<()>(program, &request, REPEAT_TIMEOUT).map_err(|error: ChildError| repeat_error(error.reason()))?;
    Trace::from_text(&std::fs::read_to_string(file).map_err(repeat_error)?)
        .ok_or_else(|| repeat_error("its trace is damaged"))
}

/// Repeats a few schedules in new processes, on a cluster of the default size. Describes the first event that differs,
/// if any.
pub fn check_determinism_of(on: &Registration) -> Result<Option<String>, ExploreError> {
    cases_to_repeat(on.into())?.iter().find_map(|case| first_difference(case, on).transpose()).transpose()
}

fn repeat_error(why: impl std::fmt::Display) -> ExploreError {
    LaunchError::Library(format!("a schedule could not be repeated in a new process: {why}")).into()
}
