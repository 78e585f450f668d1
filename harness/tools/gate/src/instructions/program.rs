//! Counts the instructions of any suite's protocols. The suite's own program commits in virtual time, and callgrind
//! counts only the work of its clusters.

use std::path::Path;
use std::time::Duration;

use consensus_bench_callgrind::NO_SYMBOLS;
use consensus_bench_compare::instructions::{CountedPart, STARTS_THREADS};
use consensus_bench_compare::request::{ChildRequest, CountRequest};
use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_data::machine::live_threads;
use consensus_bench_data::metric::{self, Key};
use consensus_bench_process::child::{ChildError, QUICK, ask};
use consensus_bench_run::runner::RunError;
use consensus_bench_run::suite::{Suite, SuiteError};
use consensus_bench_run::{COUNTED_FUNCTION, CountedCommits, count_commits};
use protocol_core::{LaunchError, Settings};
use serde::{Deserialize, Serialize};

use super::{InstructionsError, ROW_PREFIX, has_valgrind};

/// The number of commits that are counted, and the minimum for a protocol with slow commits.
const MAX_COMMITS: u64 = 1_024;
const MIN_COMMITS: u64 = 32;
/// The largest factor by which callgrind slows a program down.
const MAX_CALLGRIND_SLOWDOWN: f64 = 100.0;
/// The intended time per protocol under callgrind, and the timeout.
pub(super) const TARGET_COUNT_TIME: Duration = Duration::from_secs(30);
const COUNT_TIMEOUT: Duration = Duration::from_secs(600);
/// The relative difference that two counts of one program may have. It is below the default tolerance of the tier.
const MAX_SPREAD: f64 = 0.005;

/// The program's answer to a counting request.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CountResponse {
    /// The commits that were run.
    Counted(CountedCommits),
    /// The protocol has no virtual time, for this reason.
    NotSimulated(String),
}

/// Runs the counted commits in this process.
pub fn count_work(suite: &Suite, work: &CountRequest) -> Result<CountResponse, RunError> {
    let unknown = |error: SuiteError| RunError::Failed(error.to_string());
    let registration = suite.get(&work.protocol).map_err(unknown)?;
    let settings = Settings::checked(registration.settings.clone(), &registration.protocol.descriptor())?;
    let threads = live_threads();
    match count_commits(&*registration.protocol, &settings, work.commits) {
        Ok(_) if live_threads() > threads => Ok(CountResponse::NotSimulated(STARTS_THREADS.into())),
        Ok(counted) => Ok(CountResponse::Counted(counted)),
        Err(RunError::Settings(error @ LaunchError::NotSimulated { .. })) => {
            Ok(CountResponse::NotSimulated(error.to_string()))
        }
        Err(error) => Err(error),
    }
}

/// The counts that a second process must confirm.
#[derive(Clone, Copy)]
pub(super) enum Repeat<'a> {
    Never,
    /// Those that differ from this reference, or that it lacks.
    UnlessIn(&'a ExactValues),
}

impl Repeat<'_> {
    fn is_needed(self, row: &str, per_commit: f64) -> bool {
        let Repeat::UnlessIn(reference) = self else { return false };
        reference
            .get(row, metric::INSTRUCTIONS_PER_COMMIT.name())
            .is_none_or(|known| differ(known, per_commit))
    }
}

fn differ(one: f64, other: f64) -> bool {
    (one / other - 1.0).abs() > MAX_SPREAD
}

/// The counting requests in the order of protocols, kept so that both programs get the same requests.
#[derive(Debug, Default)]
pub(super) struct CountRequests {
    work: Vec<CountRequest>,
    /// A note for each protocol that can't be counted.
    pub(super) left_out: Vec<String>,
    /// The rows that were left out only for lack of time.
    pub(super) out_of_time: Vec<String>,
}

impl CountRequests {
    /// Determines how many commits of each protocol callgrind can count in `TARGET_COUNT_TIME`, and in at most `time`.
    pub(super) fn calibrate(
        program: &Path,
        protocols: &[String],
        time: Duration,
    ) -> Result<CountRequests, ChildError> {
        let mut asked = CountRequests::default();
        for protocol in protocols {
            match commits_within(program, protocol, time)? {
                Ok(0..MIN_COMMITS) => {
                    asked
                        .left_out
                        .push(format!("{protocol}: not counted: its commits take too long under callgrind"));
                    asked.out_of_time.push(format!("{ROW_PREFIX}{protocol}"));
                }
                Ok(commits) => asked.work.push(CountRequest { protocol: protocol.clone(), commits }),
                Err(why) if why == STARTS_THREADS => asked.left_out.push(format!("{protocol}: {why}")),
                Err(why) => asked.left_out.push(format!("{protocol}: not counted: {why}")),
            }
        }
        Ok(asked)
    }

    /// Returns the requests that another program supports. That program may come from a commit with fewer protocols.
    pub(super) fn supported_by(&self, program: &Path) -> Result<CountRequests, ChildError> {
        let known: Vec<String> = ask(program, &ChildRequest::Protocols, QUICK)?;
        let work =
            self.work.iter().filter(|work| known.contains(&work.protocol)).cloned().collect::<Vec<_>>();
        if let Some(first) = work.first() {
            ask::<CountResponse>(
                program,
                &ChildRequest::Count(CountRequest { commits: 1, ..first.clone() }),
                COUNT_TIMEOUT,
            )?;
        }
        Ok(CountRequests { work, ..CountRequests::default() })
    }

    /// Counts all requests with a program. Rows and metrics are those of [`measure`](super::measure).
    pub(super) fn count(
        &self,
        program: &Path,
        repeat: Repeat<'_>,
        progress: impl Fn(&str),
    ) -> Result<ExactValues, InstructionsError> {
        if !has_valgrind() {
            return Err(InstructionsError::NoValgrind);
        }
        let mut values = Vec::new();
        for work in &self.work {
            progress(&work.protocol);
            let row = format!("{ROW_PREFIX}{}", work.protocol);
            let Some((instructions, counted)) = count_once(program, work)? else { continue };
            let per_commit = instructions as f64 / counted.commits as f64;
            if repeat.is_needed(&row, per_commit) {
                require_again(program, work, per_commit)?;
            }
            let mut add = |key: &Key, count: u64| {
                values.push((row.clone(), key.to_string(), count as f64 / counted.commits as f64));
            };
            add(metric::INSTRUCTIONS_PER_COMMIT, instructions);
            if let Some(heap) = counted.heap {
                add(metric::ALLOCATIONS_PER_COMMIT, heap.allocations);
                add(metric::ALLOCATED_BYTES_PER_COMMIT, heap.bytes);
            }
        }
        Ok(values.into_iter().collect())
    }
}

/// Returns the number of commits that can be counted within `time`, or the reason why the protocol can't be counted.
fn commits_within(program: &Path, protocol: &str, time: Duration) -> Result<Result<u64, String>, ChildError> {
    let pilot = CountRequest { protocol: protocol.into(), commits: MIN_COMMITS };
    let counted = match ask(program, &ChildRequest::Count(pilot), COUNT_TIMEOUT)? {
        CountResponse::Counted(counted) => counted,
        CountResponse::NotSimulated(why) => return Ok(Err(why)),
    };
    let of_all = MAX_CALLGRIND_SLOWDOWN * Duration::from_nanos(counted.real_ns.max(1)).as_secs_f64();
    let within = |time: Duration| (MIN_COMMITS as f64 * time.as_secs_f64() / of_all) as u64;
    Ok(Ok(within(TARGET_COUNT_TIME).clamp(MIN_COMMITS, MAX_COMMITS).min(within(time))))
}

/// Counts in another process, and refuses a count that differs from `one`.
fn require_again(program: &Path, work: &CountRequest, one: f64) -> Result<(), InstructionsError> {
    match count_once(program, work)?
        .map(|(instructions, counted)| instructions as f64 / counted.commits as f64)
    {
        Some(other) if differ(one, other) => Err(InstructionsError::not_counted(
            &work.protocol,
            format!(
                "two runs of one program took {one:.0} and {other:.0} instructions for each commit; the likely causes are hash \
                 tables with a random seed, and code that reads a clock"
            ),
        )),
        _ => Ok(()),
    }
}

fn count_once(
    program: &Path,
    work: &CountRequest,
) -> Result<Option<(u64, CountedCommits)>, InstructionsError> {
    let failed = |reason: String| InstructionsError::Failed {
        command: format!("valgrind --tool=callgrind: {}", work.protocol),
        source_folder: program.into(),
        reason,
    };
    let of_child = |error| match error {
        ChildError::Unsafe { reason } => InstructionsError::Unsafe { reason },
        error => failed(error.reason()),
    };

    let commits = CountedPart { function: COUNTED_FUNCTION, forks_after: None };
    let (answer, files) =
        commits.ask(program, &ChildRequest::Count(work.clone()), COUNT_TIMEOUT).map_err(of_child)?;
    let CountResponse::Counted(counted) = answer else { return Ok(None) };
    match files.read(None).map_err(of_child)?.0.total {
        0 => Err(failed(NO_SYMBOLS.into())),
        instructions => Ok(Some((instructions, counted))),
    }
}
