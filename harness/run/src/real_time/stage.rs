//! A `Stage` is a cluster that was launched for a scenario, with its logs in a temporary folder. Every call to the
//! cluster has a time limit, so that an adapter that hangs or panics ends one measurement and not the whole run.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

use consensus_bench_data::machine::calibrate_fsync;
use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::{FsyncCalibration, Metric, Safety};
use consensus_bench_data::scenario::{Scenario, StorageConfig};
use consensus_bench_load::command_maker::CommandMaker;
use consensus_bench_load::interrupt;
use consensus_bench_owned::Temporary;
use protocol_core::{AppliedLog, Cluster, LaunchError, Observation, ReplicaId, Span};
use tokio::runtime::Handle;

use crate::host::{Host, HostError};
use crate::job::Job;
use crate::job::Limits;
use crate::place::is_server;
use crate::runner::RunError;
use crate::safety::{
    Claims, SettleOutcome, check, check_unless_behind, conflicts, describe_wrong_payload, settle, stopped,
};

/// The wait before a server's logs are read again. It is longer than the heartbeat that tells followers of the last
/// commit.
const REREAD_DELAY: Duration = Duration::from_secs(1);

/// A launched cluster. Dropping it stops the cluster and removes its logs.
pub struct Stage {
    // Fields are dropped in order, so the host must come before the logs.
    host: Host,
    limits: Limits,
    is_server: bool,
    /// The commands that the harness's own loads send.
    maker: CommandMaker,
    fsync: Option<FsyncCalibration>,
    _logs: Temporary,
}

impl Stage {
    /// Launches the job's protocol for a scenario, which may differ from the job's own in size.
    /// Logs are kept in a new folder below `folder`.
    pub fn start(job: &Job, scenario: &Scenario, folder: &Path) -> Result<Stage, RunError> {
        let logs = Temporary::folder_in(folder).map_err(io("folder for logs in", folder))?;
        let fsync = match scenario.storage {
            StorageConfig::Memory => None,
            StorageConfig::Wal => Some(calibrate_fsync(logs.path()).map_err(io("fsync in", logs.path()))?),
        };
        let spec = job.launch_spec(scenario, logs.path())?;
        let host = Host::launch(job.protocol.clone(), spec, job.limits.start)?;
        let maker =
            CommandMaker::of(&job.protocol.descriptor(), &job.checked_settings()?, scenario.payload_bytes);
        let is_server = is_server(&*job.protocol);
        Ok(Stage { host, limits: job.limits, is_server, maker, fsync, _logs: logs })
    }

    /// Returns the cluster, for calls that do not block.
    pub fn cluster(&self) -> &Arc<dyn Cluster> {
        self.host.cluster()
    }

    /// Returns the cluster's runtime.
    pub fn runtime(&self) -> &Handle {
        self.host.runtime()
    }

    /// Returns the kernel's id of the cluster's thread, if known.
    pub(crate) fn cluster_thread(&self) -> Option<i32> {
        self.host.thread_id()
    }

    /// Returns metrics about the cluster's hosts, with the minimum and the maximum as bounds. For a single host only
    /// the cores are reported.
    pub(crate) fn hosts(&self) -> Vec<Metric> {
        let cores = self.cluster().host_cores().into_iter().map(|(host, cores)| {
            Metric::measured(&metric::CORES.at(Part::Host(host)), cores as f64, None, 1)
        });
        let Some(hosts) = self.cluster().hosts() else { return cores.collect() };
        let of_span = |(key, Span { least, median, most }): (&Key, Span)| {
            let bounds = (least as f64, most as f64);
            Metric::measured(key, median as f64, Some(bounds), 1)
        };
        let all = [
            (metric::HOST_ROUND_TRIP_NS, hosts.round_trip_ns),
            (metric::HOST_BANDWIDTH_PER_S, hosts.bytes_per_s),
            (metric::HOST_FLUSH_NS, hosts.flush_ns),
        ];
        let by_kernel = f64::from(u8::from(hosts.links_by_kernel));
        let links = Metric::measured(metric::LINKS_BY_KERNEL, by_kernel, None, 1);
        all.into_iter().map(of_span).chain([links]).chain(cores).collect()
    }

    /// Returns the cost of one flush in the logs' folder, or `None` if there are no logs.
    pub(crate) fn fsync(&self) -> Option<FsyncCalibration> {
        self.fsync
    }

    /// Returns the cluster's current state.
    pub fn observe(&self) -> Result<Observation, RunError> {
        self.ask("observe", |cluster| cluster.observe())
    }

    /// Runs a non-blocking query on the cluster's runtime, with a time limit.
    pub(crate) fn ask<T: Send + 'static>(
        &self,
        what: &'static str,
        question: impl FnOnce(&dyn Cluster) -> T + Send + 'static,
    ) -> Result<T, RunError> {
        let cluster = self.cluster().clone();
        self.call(what, self.limits.grace, async move { question(&*cluster) })
    }

    /// Returns the cluster's time limits.
    pub(crate) fn limits(&self) -> Limits {
        self.limits
    }

    /// Waits until the live replicas have caught up with each other, and checks their logs.
    pub fn check(&self, claims: Claims) -> Result<Safety, RunError> {
        self.check_against(claims, 0, None)
    }

    /// Checks the logs after a load of the harness, including the payloads. `sent_again` is the number of commands that
    /// other generators resent.
    pub(crate) fn check_load(&self, claims: Claims, sent_again: u64) -> Result<Safety, RunError> {
        self.check_against(claims, sent_again, Some(&self.maker))
    }

    fn check_against(
        &self,
        claims: Claims,
        sent_again: u64,
        sent: Option<&CommandMaker>,
    ) -> Result<Safety, RunError> {
        let limit = self.limits.settle + self.limits.grace;
        let mut deliveries = 0;
        let mut lost_before = u64::MAX;
        loop {
            // The logs of a failed replica program are no evidence about its protocol.
            if let Some(why) = self.cluster().refuses().filter(|_| !self.is_server) {
                return Err(RunError::Failed(why));
            }
            let settling = settle(self.cluster().clone(), claims.clone(), deliveries, self.limits.settle);
            let may_go_on = match self.call("safety check", limit, settling)? {
                SettleOutcome::Progressing => continue,
                SettleOutcome::Interrupted => return Ok(Safety::default()),
                SettleOutcome::CaughtUp => true,
                SettleOutcome::NoProgress => false,
            };
            let cluster = self.cluster().clone();
            let (mut observation, logs) =
                self.call("safety check", limit, async move { (cluster.observe(), cluster.audit()) })?;
            observation.resubmissions += sent_again;
            let safety = check(&logs, &observation, &claims);
            if let Some(error) = self.stop_that_spoils(&logs, &observation, &safety) {
                return Err(error);
            }
            // Replicas can appear caught up while they still apply commands: reads and unanswered commands count as
            // deliveries, and processes report deliveries late. So wait for the longest log, or for one more delivery
            // if all logs are equally long.
            let lengths = || logs.iter().map(|(_, log)| log.delivered());
            let next = lengths().max().max(lengths().min().map(|least| least + 1)).unwrap_or(0);
            let possible = claims.submitted.saturating_add(observation.resubmissions);
            let may_catch_up = may_go_on && safety.lost > 0;
            if may_catch_up && !self.is_server && deliveries < next && next <= possible {
                deliveries = next;
                continue;
            }
            // A server's command count may differ from the length of its log, so reread the log while fewer commands
            // are missing each time.
            if may_catch_up && self.is_server && safety.lost < lost_before && !interrupt::requested() {
                lost_before = safety.lost;
                std::thread::sleep(REREAD_DELAY);
                continue;
            }
            // A log read back from a server has no slots, so a gap cannot be distinguished from a missing end.
            let mut safety = match self.is_server || safety.violations.is_empty() {
                true => safety,
                false => check_unless_behind(&logs, &observation, &claims).map_err(RunError::Failed)?,
            };
            // Some servers return only the ids of their commands.
            let has_payloads =
                |log: &AppliedLog| !self.is_server || log.sample().is_some_and(|(_, bytes, _)| bytes > 0);
            let sampled = logs.iter().filter(|(_, log)| has_payloads(log));
            safety.violations.extend(sent.and_then(|sent| describe_wrong_payload(sampled, sent)));
            return Ok(safety);
        }
    }

    /// Returns the error of a node that has exited or can't be read back, unless the other logs show a violation. If
    /// the node was down `before` they were read, missing commands are none: the others may never catch up without it.
    fn stop_that_spoils(
        &self,
        logs: &[(ReplicaId, AppliedLog)],
        before: &Observation,
        safety: &Safety,
    ) -> Option<RunError> {
        if !self.is_server && self.cluster().refuses().is_none() {
            return None;
        }
        let why = stopped(&self.observe().ok()?)?;
        let is_violated = if before.replicas.iter().any(|one| !one.live && one.failure.is_some()) {
            let is_invalid = logs.iter().any(|(_, log)| !log.violations().is_empty());
            is_invalid || safety.applied_twice > 0 || !conflicts(logs).is_empty()
        } else {
            !safety.violations.is_empty()
        };
        (!is_violated).then_some(RunError::ReplicaStopped(why))
    }

    /// Runs a future on the cluster's runtime, within `limit`.
    pub(crate) fn call<T: Send + 'static>(
        &self,
        what: &'static str,
        limit: Duration,
        future: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, RunError> {
        Ok(self.host.call(what, limit, future)?)
    }

    /// Starts the load on its own thread. [`wait`](RunningLoad::wait) returns its record.
    pub fn start_load<T: Send + 'static>(
        &self,
        load: impl FnOnce(&Arc<dyn Cluster>) -> Result<T, RunError> + Send + 'static,
    ) -> Result<RunningLoad<T>, RunError> {
        let (sender, receiver) = sync_channel(1);
        let cluster = self.cluster().clone();
        std::thread::Builder::new()
            .name("load".into())
            .spawn(move || sender.send(load(&cluster)).ok())
            .map_err(HostError::Thread)?;
        Ok(RunningLoad { receiver })
    }

    /// Returns the error to report for a failed load. If a replica has stopped, that is the cause, whatever symptom the
    /// load saw. A node that does not answer is added to the error.
    pub fn cause_of(&self, error: RunError) -> RunError {
        if let Some(stopped) = self.replica_stopped() {
            return stopped;
        }
        let Ok(Some(silence)) = self.ask("silence", |cluster| cluster.silence()) else { return error };
        let why = format!("{error}; {silence}");
        match error {
            // Both mean that a server has served nothing.
            RunError::NoFirstCommit(_) => HostError::from(LaunchError::Library(why)).into(),
            _ => RunError::Failed(why),
        }
    }

    /// Returns an error if a replica has stopped by itself or the cluster accepts no more commands.
    pub fn replica_stopped(&self) -> Option<RunError> {
        if let Some(why) = self.cluster().refuses() {
            return Some(RunError::Failed(why));
        }
        stopped(&self.observe().ok()?).map(RunError::ReplicaStopped)
    }
}

/// A handle to a running load.
pub struct RunningLoad<T> {
    receiver: std::sync::mpsc::Receiver<Result<T, RunError>>,
}

impl<T> RunningLoad<T> {
    /// Waits for the load to end, for at most `limit`, and only briefly after Ctrl-C.
    pub fn wait(self, limit: Duration) -> Result<T, RunError> {
        // Only a load that hangs uses it up. Further generators need several round trips to hand over their records.
        const INTERRUPT_GRACE: Duration = Duration::from_secs(5);
        match interrupt::receive(&self.receiver, limit, INTERRUPT_GRACE) {
            Ok(record) => record,
            Err(RecvTimeoutError::Timeout) => Err(RunError::LoadHung(limit)),
            Err(RecvTimeoutError::Disconnected) => Err(HostError::Panicked { what: "load" }.into()),
        }
    }
}

pub(super) fn io(what: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> RunError {
    let path: PathBuf = path.into();
    move |source| RunError::Io { what, path, source }
}
