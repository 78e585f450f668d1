//! Runs parts of a measurement in child processes. A suite's executable that is started as a
//! [child](consensus_bench_process::child) ignores its arguments and answers the parent's request.

use std::process::ExitCode;

use consensus_bench_compare::counts::forked_runs::run_warmed;
use consensus_bench_compare::counts::side::WorkloadsError;
use consensus_bench_compare::request::{ChildRequest, HARNESS_VERSION};
use consensus_bench_compare::timings::measure_row_block;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_explore::TraceRequest;
use consensus_bench_gate::instructions::count_work;
use consensus_bench_gate::run_schedules;
use consensus_bench_process::child::{VARIABLE, enable_child_requests};
use consensus_bench_process::exit::{EXIT_OK, EXIT_TOOL, EXIT_UNSAFE, EXIT_USAGE, refuse_aborting_panics};
use consensus_bench_process::output::{note, say};
use consensus_bench_process::printed;
use consensus_bench_profile::{run_life_here, sample_block, sample_owners, sample_workloads};
use consensus_bench_run::count_flushes;
use consensus_bench_run::job::Limits;
use consensus_bench_run::runner::RunError;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::{Suite, SuiteError};
use consensus_bench_schedules::{ExploreError, ScheduleSeries};
use thiserror::Error;

/// The reason why a child process could not answer.
#[derive(Debug, Error)]
enum AnswerError {
    #[error("the request: {0}")]
    Request(#[from] serde_json::Error),
    #[error("the request: {0}")]
    Input(#[from] std::io::Error),
    #[error(transparent)]
    Suite(#[from] SuiteError),
    #[error(transparent)]
    Run(#[from] RunError),
    #[error(transparent)]
    Explore(#[from] ExploreError),
    #[error(transparent)]
    Workloads(#[from] WorkloadsError),
    #[error(transparent)]
    Replica(#[from] anyhow::Error),
}

impl AnswerError {
    fn exit_code(&self) -> u8 {
        match self {
            AnswerError::Workloads(WorkloadsError::Fork(_)) => EXIT_TOOL,
            AnswerError::Request(_)
            | AnswerError::Suite(_)
            | AnswerError::Workloads(_)
            | AnswerError::Run(RunError::Settings(_)) => EXIT_USAGE,
            AnswerError::Run(RunError::Unsafe(_)) => EXIT_UNSAFE,
            AnswerError::Input(_)
            | AnswerError::Run(_)
            | AnswerError::Explore(_)
            | AnswerError::Replica(_) => EXIT_TOOL,
        }
    }
}

/// Answers the parent's request and returns the exit code, or returns `None` if this process was not started as a
/// child. Every entry point calls this with all its protocols before it parses its arguments.
pub(crate) fn take_over(suite: &Suite) -> Option<ExitCode> {
    if std::env::var_os(VARIABLE).is_none() {
        enable_child_requests();
        return None;
    }
    if let Some(code) = refuse_aborting_panics() {
        return Some(code.into());
    }
    printed::divert_to_parent();
    Some(match handle_request(suite) {
        Ok(answer) => {
            say!("{answer}");
            ExitCode::from(EXIT_OK)
        }
        Err(error) => {
            note!("{error}");
            ExitCode::from(error.exit_code())
        }
    })
}

fn handle_request(suite: &Suite) -> Result<String, AnswerError> {
    let mut question = String::new();
    // Read only one line, because a child that takes turns reads further input later.
    std::io::stdin().read_line(&mut question)?;
    Ok(match serde_json::from_str(&question)? {
        ChildRequest::Harness => HARNESS_VERSION.to_string(),
        ChildRequest::Protocols => {
            let names: Vec<&str> = suite.all().iter().map(|one| one.name.as_str()).collect();
            serde_json::to_string(&names)?
        }
        ChildRequest::Implementation { protocol } => {
            serde_json::to_string(suite.get(&protocol)?.protocol.descriptor().implementation)?
        }
        ChildRequest::Block(block) => serde_json::to_string(&measure_row_block(suite, &block)?)?,
        ChildRequest::Profile { block, seconds } => {
            serde_json::to_string(&sample_block(suite, &block, seconds)?)?
        }
        ChildRequest::Life(asked) => {
            serde_json::to_string(&run_life_here(suite.get(&asked.protocol)?, &asked)?)?
        }
        ChildRequest::Flushes { protocol, settings } => {
            let mut protocol = suite.get(&protocol)?.clone();
            protocol.settings = settings.unwrap_or(protocol.settings);
            let job = job_of(&protocol, &Scenario::named("flushes"), Limits::default());
            serde_json::to_string(&consensus_bench_run::isolated(&*job.protocol, || count_flushes(&job))?)?
        }
        ChildRequest::Count(asked) => serde_json::to_string(&count_work(suite, &asked)?)?,
        ChildRequest::Workloads(asked) => serde_json::to_string(&asked.answer(suite)?)?,
        ChildRequest::Seeds(asked) => serde_json::to_string(&asked.answer(suite)?)?,
        ChildRequest::Warmed { runs } => serde_json::to_string(&run_warmed(suite, &runs)?)?,
        ChildRequest::WorkloadProfile { asked, metric, cpu_s } => {
            let (protocol, workloads) = asked.resolve(suite)?;
            serde_json::to_string(&sample_workloads(&protocol, &workloads, &metric, cpu_s))?
        }
        ChildRequest::Owners(asked) => {
            let (protocol, workloads) = asked.resolve(suite)?;
            serde_json::to_string(&sample_owners(&protocol, &workloads))?
        }
        ChildRequest::Schedules(asked) => serde_json::to_string(&run_schedules(
            suite.get(&asked.protocol)?,
            &asked,
            ScheduleSeries::Plain,
        )?)?,
        ChildRequest::VariedSchedules(asked) => serde_json::to_string(&run_schedules(
            suite.get(&asked.protocol)?,
            &asked,
            ScheduleSeries::Varied(None),
        )?)?,
        ChildRequest::WideSchedules(asked) => serde_json::to_string(&run_schedules(
            suite.get(&asked.protocol)?,
            &asked,
            ScheduleSeries::Wide(None),
        )?)?,
        ChildRequest::Trace(asked) => {
            let asked: TraceRequest = serde_json::from_value(asked)?;
            let known = suite.get(&asked.protocol)?;
            serde_json::to_string(&asked.answer(known)?)?
        }
        ChildRequest::Job(asked) => serde_json::to_string(&asked.serve(suite)?)?,
        ChildRequest::Memory(asked) => serde_json::to_string(&asked.serve(suite)?)?,
        ChildRequest::Host(asked) => serde_json::to_string(&asked.serve(suite)?)?,
        ChildRequest::Generator(asked) => serde_json::to_string(&asked.serve(suite)?)?,
        ChildRequest::Replica(asked) => serde_json::to_string(&asked.serve(suite)?)?,
    })
}
