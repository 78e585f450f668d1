//! Runs a job, or refuses it before it starts.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::time::Duration;

use consensus_bench_data::machine::file_system::in_memory;
use consensus_bench_data::metric;
use consensus_bench_data::results::{
    ExactResult, FaultResult, Metric, NO_OP, Outcome, Record, ScenarioResult, System,
};
use consensus_bench_data::scenario::{Episode, Lifespan, StorageConfig, Work};
use consensus_bench_load::generator::Turns;
use consensus_bench_load::interrupt;
use consensus_bench_load::progress::Progress;
use consensus_bench_process::child::own_program;
use protocol_core::{LaunchError, SimulationSpec, check_size};
use protocol_live::COUNT_FLUSHES;

use crate::cpu_share::cluster_cpu_share;
use crate::deployed::hint_after_failure;
use crate::host::HostError;
use crate::job::Job;
use crate::job_process::JobProcess;
use crate::life;
use crate::life::Life;
use crate::measure::fault_metrics_of_scenario;
use crate::place::{is_external, is_server};
use crate::real_time::phases::PhaseRunner;
use crate::resources::without_resident_memory;
use crate::runner::RunError;
use crate::virtual_time::try_launch;
use crate::{StopReason, events, groups, isolated, real_time, virtual_time};

impl Job {
    /// Runs the job, writing histograms and logs to `folder`. Every failure, including a panic of the adapter, is
    /// reported in the outcome, and the cluster is always stopped.
    pub fn run(&self, folder: &Path, progress: &Progress) -> ScenarioResult {
        if self.scenario.work.is_virtual() {
            isolated(&*self.protocol, || self.run_on_this_thread(folder, progress))
        } else if !self.reads_memory_of_its_process() {
            self.run_on_this_thread(folder, progress)
        } else if own_program().is_some() {
            JobProcess::run(self, folder, progress)
        } else {
            without_resident_memory(self.run_on_this_thread(folder, progress))
        }
    }

    /// Returns whether the row has the resident memory of the process that runs it, which therefore must be fresh.
    fn reads_memory_of_its_process(&self) -> bool {
        self.is_in_this_process()
            && matches!(self.scenario.work, Work::Resources | Work::Throughput(_) | Work::Groups { .. })
    }

    pub(crate) fn run_on_this_thread(&self, folder: &Path, progress: &Progress) -> ScenarioResult {
        self.run_guarded(folder, |result, record| match &self.scenario.work {
            Work::Groups { counts } => groups::run(self, counts, progress, result),
            Work::Events { .. } => events::run(
                self,
                self.scenario.placement.place,
                &self.scenario.episodes(),
                folder,
                progress,
                result,
                record,
            ),
            Work::LongLife(span) => {
                let live =
                    |span, _| isolated(&*self.protocol, || life::simulated_life(self, span, &mut |_| ()));
                life::run(self, *span, folder, progress, live, result, record)
            }
            Work::FixedWork(work) => real_time::fixed_work::run(self, *work, None, folder, progress, result),
            Work::Scalability(sweep) => real_time::sweep::run(self, sweep, folder, progress, result),
            Work::Path => self.run_path(result),
            Work::Exact(plan) => virtual_time::exact::run(self, plan, progress, result),
            Work::Load | Work::Latency | Work::Resources | Work::Throughput(_) => {
                PhaseRunner { job: self, folder, progress }.run(None, result)
            }
        })
    }

    /// Runs the job with threads that sleep between requests, as they did when costs and noise were
    /// calibrated.
    pub fn run_sleeping(&self, folder: &Path, progress: &Progress) -> ScenarioResult {
        Job { may_spin: false, ..self.clone() }.run(folder, progress)
    }

    /// Runs the job's load phases or its fixed work, taking turns with other loads.
    pub(crate) fn run_in_turns(
        &self,
        folder: &Path,
        turns: Box<dyn Turns + Send>,
        progress: &Progress,
    ) -> ScenarioResult {
        self.run_guarded(folder, |result, _| match self.scenario.work {
            Work::FixedWork(work) => {
                real_time::fixed_work::run(self, work, Some(turns), folder, progress, result)
            }
            _ => PhaseRunner { job: self, folder, progress }.run(Some(turns), result),
        })
    }

    /// Runs the job, using `live` to run the simulated lives of a long life. The second argument of `live` is the slice
    /// to profile.
    pub fn run_lives(
        &self,
        folder: &Path,
        progress: &Progress,
        live: impl FnMut(Lifespan, Option<usize>) -> Result<Life, RunError>,
    ) -> ScenarioResult {
        let Work::LongLife(span) = self.scenario.work else { return self.run(folder, progress) };
        self.run_guarded(folder, |result, record| {
            life::run(self, span, folder, progress, live, result, record)
        })
    }

    /// Returns whether the job is a long life that runs in virtual time, as it does for a library in this process.
    pub fn has_simulated_life(&self) -> bool {
        let protocol = &*self.protocol;
        let smallest = SimulationSpec::uniform(protocol.descriptor().size_for(3), Duration::ZERO, 1);
        let is_refused = || matches!(try_launch(protocol, &smallest), Err(LaunchError::NotSimulated { .. }));
        // Virtual time has neither sockets nor a disk.
        let scenario = &self.scenario;
        let is_plain = scenario.network == Default::default() && scenario.storage == StorageConfig::Memory;
        matches!(self.scenario.work, Work::LongLife(_))
            && self.is_in_this_process()
            && is_plain
            && !catch_unwind(AssertUnwindSafe(is_refused)).unwrap_or(false)
    }

    /// Returns whether the replicas and the generator are threads of this process.
    pub(crate) fn is_in_this_process(&self) -> bool {
        self.system() == System::Library && self.scenario.placement.generators.is_none()
    }

    /// Returns the reason why this job is refused, or `None` if it can run. A job is also refused if its numbers would
    /// be meaningless.
    pub fn refusal(&self) -> Option<String> {
        // An adapter that fails or panics here does so again in the run, which reports it.
        match catch_unwind(AssertUnwindSafe(|| self.find_refusal())) {
            Ok(Err(RunError::Settings(error @ LaunchError::NotSimulated { .. }))) => Some(error.to_string()),
            Ok(Ok(why)) => why,
            Ok(Err(_)) | Err(_) => None,
        }
    }

    /// Returns a note if the scenario has a limit that has no effect on this job.
    pub fn unused_limit_note(&self) -> Option<String> {
        let scenario = &self.scenario;
        let is_open = !matches!(&scenario.work, Work::Exact(exact) if exact.rates_per_s.is_empty());
        let is_lowered =
            scenario.max_in_flight < consensus_bench_data::scenario::Scenario::named("").max_in_flight;
        (scenario.work.is_virtual() && is_open && is_lowered)
            .then(|| format!("{}: `max_in_flight` has no effect in virtual time", scenario.name))
    }

    fn find_refusal(&self) -> Result<Option<String>, RunError> {
        let protocol = &*self.protocol;
        let is_placed =
            self.scenario.placement.place.is_some() || self.scenario.placement.generators.is_some();
        if protocol.is_program() && (is_placed || matches!(self.scenario.work, Work::Groups { .. })) {
            let why = "a replica program runs as one cluster in one child process, without a place, generators or groups";
            return Ok(Some(why.into()));
        }
        if self.scenario.work.is_virtual() {
            let smallest = SimulationSpec::uniform(protocol.descriptor().size_for(3), Duration::ZERO, 1);
            match try_launch(protocol, &smallest) {
                Err(_) if self.scenario.placement.place.is_some() && !is_server(protocol) => {
                    return Ok(Some("virtual time runs in this process: remove `place` or `--place`".into()));
                }
                Err(error @ LaunchError::NotSimulated { .. }) => return Err(error.into()),
                _ => {}
            }
        }
        if let Some(why) = self.generators_refusal()? {
            return Ok(Some(why.into()));
        }
        match &self.scenario.work {
            Work::Path => Ok(self.path_refusal().map(String::from)),
            Work::Groups { .. } => Ok(groups::refusal(self).map(String::from)),
            Work::Events { .. } if protocol.descriptor().name == NO_OP => Ok(Some(
                "it can't run faults or membership changes; use `reference`, which has a configurable outage".into(),
            )),
            Work::Events { .. } if is_external(protocol) => Ok(Some(
                "this cluster is managed externally, so no faults are injected; use a scenario without faults, such \
                 as low_load, high_load and throughput"
                    .into(),
            )),
            Work::Events { .. } => self.events_refusal(),
            _ => Ok(None),
        }
    }

    fn generators_refusal(&self) -> Result<Option<&'static str>, RunError> {
        Ok(if self.scenario.placement.generators.is_none() {
            None
        } else if self.scenario.placement.place.is_none() && !is_server(&*self.protocol) {
            Some("several generators need replicas in processes of their own: add `--place processes`")
        } else if self.scenario.phases.is_empty() {
            // Only loads with phases use generators.
            None
        } else {
            let why = "several generators can't send reads, because checking reads needs a single clock: remove the reads";
            self.registers()?.map(|_| why)
        })
    }

    /// Refuses the job if none of its episodes can run. Otherwise the results name the episodes that did not run.
    fn events_refusal(&self) -> Result<Option<String>, RunError> {
        let mut first = None;
        let mut runs = false;
        for episode in self.scenario.episodes() {
            let why = events::refusal(self, self.scenario.placement.place, &episode)?;
            let size = check_size(&self.protocol.descriptor(), episode.replicas());
            if let (None, Err(error)) = (&why, size) {
                let name = &episode.name;
                let members = episode.members;
                return Ok(Some(format!(
                    "{name} needs replicas in addition to the {members} members: {error}"
                )));
            }
            runs |= why.is_none();
            first = first.or(why);
        }
        Ok(first.filter(|_| !runs))
    }

    /// Returns the result for a caller that runs the job although it is refused.
    fn refused_row(&self, why: String) -> ScenarioResult {
        let not_run = |episode: Episode| FaultResult {
            not_measured: Some(why.clone()),
            ..FaultResult::empty(episode.name, true)
        };
        let exact = ExactResult { not_simulated: Some(why.clone()), ..ExactResult::default() };
        ScenarioResult {
            faults: self.scenario.episodes().into_iter().map(not_run).collect(),
            exact: self.scenario.work.is_virtual().then_some(exact),
            outcome: Outcome::Failed { reason: format!("not run: {why}") },
            ..self.blank()
        }
    }

    fn run_guarded(
        &self,
        folder: &Path,
        measure: impl FnOnce(&mut ScenarioResult, &mut Record) -> Result<(), RunError>,
    ) -> ScenarioResult {
        if let Some(why) = self.refusal() {
            return self.refused_row(why);
        }
        let mut result = self.blank();
        let mut record = Record::default();
        let mut served_nothing = false;
        let measured = catch_unwind(AssertUnwindSafe(|| measure(&mut result, &mut record)));
        let has_panicked = measured.is_err();
        match measured {
            Ok(Ok(())) => {}
            // An interrupted run has not failed.
            Ok(Err(_)) if interrupt::requested() => result.outcome = Outcome::Interrupted,
            Ok(Err(RunError::Settings(error @ LaunchError::NotSimulated { .. }))) => {
                return self.refused_row(error.to_string());
            }
            Ok(Err(error)) => {
                served_nothing = self.served_nothing(&error);
                result.outcome = Outcome::Failed { reason: error.to_string() };
            }
            Err(panic) => match StopReason::of(&*panic) {
                Some(StopReason::Interrupted) => result.outcome = Outcome::Interrupted,
                // The code that set the time limit handles this.
                Some(StopReason::OutOfTime) => resume_unwind(panic),
                None => result.outcome = Outcome::Failed { reason: panic_message(&*panic) },
            },
        }
        if !has_panicked && let Outcome::Failed { reason } = &mut result.outcome {
            reason.push_str(hint_after_failure(&self.scenario));
        }
        if let Some(first) = result.safety.violations.first_mut() {
            if let Outcome::Failed { reason } = &result.outcome {
                *first += &format!("; the run also failed: {reason}");
            }
            result.outcome = Outcome::Unsafe;
        }
        match result.outcome {
            Outcome::Unsafe | Outcome::Failed { .. } => withhold_all_but_faults(&mut result),
            Outcome::Completed | Outcome::Interrupted => {}
        }
        result.disturbed.extend(self.in_memory_log_warning(folder));
        let is_real = result.outcome == Outcome::Completed && !self.scenario.work.is_virtual();
        // Outages are shown beside the election timeout, in real and virtual time, and even if other faults failed.
        if is_real || result.faults.iter().any(|fault| !fault.metrics.is_empty()) {
            result.metrics.extend(self.own_election_window());
        }
        if is_real {
            let cores = std::thread::available_parallelism().map_or(1, usize::from);
            result.metrics.extend(cluster_cpu_share(&result, cores));
        }
        if result.is_piped() && result.outcome == Outcome::Completed {
            result.metrics.push(Metric::measured(metric::THROUGH_PIPE, 1.0, None, 1));
        }
        result.remove_absent_metrics();
        if result.system == System::Server {
            self.remove_uncounted_metrics(&mut result);
        }
        ScenarioResult { record, served_nothing, ..result }
    }

    /// Removes the metrics of a server that its settings left uncounted: flushes need the tracer, and bytes the proxy.
    fn remove_uncounted_metrics(&self, row: &mut ScenarioResult) {
        let counts_flushes = self.settings.get(COUNT_FLUSHES.name).is_some_and(|flag| *flag != 0.0);
        row.retain_metrics(|metric| match &metric.key {
            key if [metric::SYNCS_PER_S, metric::SYNCS_PER_COMMIT].contains(&key) => counts_flushes,
            key if key == metric::TRANSPORT_BYTES_PER_S => metric.value > 0.0,
            _ => true,
        });
    }

    /// Returns whether an error means that the cluster served nothing. A server's launch includes its first election,
    /// so a failed launch counts too.
    fn served_nothing(&self, error: &RunError) -> bool {
        match error {
            RunError::NoFirstCommit(_) | RunError::NotServed(_) | RunError::Stalled(_) => true,
            RunError::Host(HostError::Launch(LaunchError::Library(_))) => is_server(&*self.protocol),
            _ => false,
        }
    }

    /// Returns a warning if the logs are on an in-memory file system, where flushes cost nothing.
    fn in_memory_log_warning(&self, folder: &Path) -> Option<String> {
        let scenario = &self.scenario;
        let writes = scenario.storage == StorageConfig::Wal && !self.scenario.work.is_virtual();
        let kind = in_memory(folder).filter(|_| writes)?;
        Some(format!(
            "logs are on {kind}, which is in memory, so an fsync costs nothing: set CONSENSUS_BENCH_HOME to a \
             folder on a disk"
        ))
    }
}

/// Removes the numbers of a run that was unsafe or did not finish. The faults keep theirs, because each had its own
/// cluster and safety check, which another fault's failure does not invalidate.
fn withhold_all_but_faults(row: &mut ScenarioResult) {
    let faults = std::mem::take(&mut row.faults);
    row.withhold();
    row.metrics = fault_metrics_of_scenario(&faults);
    row.faults = faults;
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    if let Some(error) = panic.downcast_ref::<LaunchError>() {
        return error.to_string();
    }
    let text = panic.downcast_ref::<&str>().map(ToString::to_string);
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    format!("panicked: {}", text.unwrap_or_else(|| "its message is on standard error".into()))
}
