//! Runs many groups in one process, of which one is busy. It measures the cost of an idle group, and the latencies of
//! the busy and the idle groups.

use std::panic::resume_unwind;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus_bench_data::machine::{CpuTimes, free_memory_bytes, reservable_memory_bytes};
use consensus_bench_data::metric::{self, Key, Part};
use consensus_bench_data::results::{Metric, Outcome, Safety, ScenarioResult};
use consensus_bench_data::scenario::{NetworkConfig, StorageConfig};
use consensus_bench_data::threshold::RUN_DELAY_AT_MOST;
use consensus_bench_load::generator::{ClosedLoop, ClosedLoopError};
use consensus_bench_load::interrupt;
use consensus_bench_load::ledger::{Tally, Times};
use consensus_bench_load::progress::Progress;
use consensus_bench_load::quantity::{self, in_unit};
use hdrhistogram::Histogram;
use protocol_core::{Cluster, LaunchError, Order};
use tokio::task::JoinError;

use crate::core_use::CoreUse;
use crate::host::Host;
use crate::job::Job;
use crate::place::is_server;
use crate::resources::{HeapCounts, resident_bytes_in_use};
use crate::runner::RunError;
use crate::safety::{Claims, settle_and_check};

/// The time for which all groups are measured while idle.
pub(crate) const IDLE_DURATION: Duration = Duration::from_secs(2);
/// The busy group receives commands until it has had `MAX_BUSY_COMMANDS` of them, or for the time `MAX_BUSY_DURATION`.
pub(crate) const MAX_BUSY_COMMANDS: u64 = 20_000;
pub(crate) const MAX_BUSY_DURATION: Duration = Duration::from_secs(2);
/// The fewest commands between two looks at these limits.
const BUSY_ROUND_COMMANDS: u64 = 16;
/// The number of idle groups that each get a command meanwhile, one after the other. The busy group goes on until they have.
const PROBED_IDLE_GROUPS: usize = 200;
/// The number of them that are probed even if that takes longer than `MAX_BUSY_DURATION`.
const FEWEST_PROBED_GROUPS: usize = 20;
/// The number of groups from which the memory of all groups is estimated.
const SAMPLE_GROUPS: usize = 20;
/// The share of the free memory that the groups may use.
const MAX_MEMORY_SHARE: f64 = 0.7;
/// The number of groups that are launched or checked in one step, and from which the idle CPU time of all groups is estimated.
const GROUPS_PER_STEP: usize = 1_000;
/// The share of their thread that idle groups may use. Above it, their heartbeats leave no time for commands.
const MAX_THREAD_SHARE: f64 = 0.9;
/// The time limit for each step, for all groups together.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);

/// Returns the reason why a job cannot run in groups, or `None` if it can.
pub(crate) fn refusal(job: &Job) -> Option<&'static str> {
    let scenario = &job.scenario;
    let is_plain = scenario.network == NetworkConfig::default() && scenario.storage == StorageConfig::Memory;
    if job.protocol.descriptor().order == Order::Set {
        return Some("gossip is not run in groups");
    }
    let why = "groups need a library that runs in this process, with channels and in-memory logs: remove network, storage and place";
    (is_server(&*job.protocol) || !is_plain).then_some(why)
}

/// Estimates the memory of `count` groups from a few groups. Returns an error if they do not fit this machine.
pub(crate) fn estimate_memory(job: &Job, count: u64) -> Result<f64, String> {
    if count <= SAMPLE_GROUPS as u64 {
        return Ok(0.0);
    }
    // A protocol that does not start fails again in the run, which reports the reason.
    let Ok(estimate) = Groups::launch(job).and_then(|mut groups| groups.estimate(count as usize)) else {
        return Ok(0.0);
    };
    estimate.refusal_reason.map_or(Ok(estimate.memory_bytes), Err)
}

/// Measures each number of groups. If a number does not fit this machine, only the needs of one group are reported.
pub(crate) fn run(
    job: &Job,
    counts: &[u64],
    progress: &Progress,
    row: &mut ScenarioResult,
) -> Result<(), RunError> {
    let mut waited = Vec::new();
    for &count in counts {
        if interrupt::requested() {
            row.outcome = Outcome::Interrupted;
            break;
        }
        progress.step(&format!("{count} groups"));
        let mut groups = Groups::launch(job)?;
        let before = CoreUse::of(&**groups.host.cluster());
        let metrics = match groups.estimate(count as usize)? {
            GroupEstimate { refusal_reason: Some(why), .. } if row.metrics.is_empty() => {
                return Err(RunError::Failed(why));
            }
            GroupEstimate { refusal_reason: Some(_), metrics, .. } => metrics,
            GroupEstimate { metrics, cores_per_group, .. } => {
                match groups.launch_all(count as usize, cores_per_group, progress)? {
                    Some(starved) => {
                        row.disturbed.push(starved);
                        metrics
                    }
                    None => groups.measure()?,
                }
            }
        };
        waited.push(CoreUse::of(&**groups.host.cluster()).share_waited_since(&before));
        progress.step(&format!("{count} groups, safety check"));
        groups.check_and_stop(&mut row.safety)?;
        row.metrics.extend(metrics.iter().map(|metric| Part::Groups(count).listed(metric)));
    }
    // Even short waits change the tail of response times.
    row.disturbed.extend(CoreUse::disturbance_above(RUN_DELAY_AT_MOST, &waited));
    Ok(())
}

/// Clusters on one thread, each with its clients.
struct Groups<'a> {
    job: &'a Job,
    clusters: Vec<Arc<dyn Cluster>>,
    loops: Vec<Arc<ClosedLoop>>,
    host: Host,
    /// The live heap with only the first group, which includes everything that the groups share.
    heap_of_first: Option<f64>,
    /// The resident memory at the same time.
    resident_of_first: Option<f64>,
}

/// An estimate for many groups, made from a few.
struct GroupEstimate {
    /// The metrics of one group.
    metrics: Vec<Metric>,
    /// The memory of all groups.
    memory_bytes: f64,
    /// The cores that an idle group uses, or 0 if there are too few groups for that to matter.
    cores_per_group: f64,
    /// The reason why the groups do not fit this machine, if they do not.
    refusal_reason: Option<String>,
}

impl<'a> Groups<'a> {
    /// Launches the first group.
    fn launch(job: &'a Job) -> Result<Self, RunError> {
        let spec = job.launch_spec(&job.scenario, Path::new(""))?;
        let host = Host::launch(job.protocol.clone(), spec, job.limits.start)?;
        let mut groups = Groups {
            job,
            clusters: vec![host.cluster().clone()],
            loops: Vec::new(),
            host,
            heap_of_first: None,
            resident_of_first: None,
        };
        groups.grow_to(1)?;
        groups.resident_of_first = resident_bytes();
        groups.heap_of_first = live_bytes();
        Ok(groups)
    }

    /// Launches further groups up to `count`, and commits one command in each.
    fn grow_to(&mut self, count: usize) -> Result<(), RunError> {
        let Groups { job, clusters, loops, host, .. } = self;
        let protocol = job.protocol.clone();
        let spec = job.launch_spec(&job.scenario, Path::new(""))?;
        let new = clusters.len()..count;
        let launching = async move {
            let mut launched = Vec::new();
            for _ in new {
                launched.push(protocol.launch(spec.clone()).await?);
            }
            Ok::<_, LaunchError>(launched)
        };
        clusters.extend(host.call("launch of all groups", STEP_TIMEOUT, launching)??);
        let known = loops.len();
        for cluster in &clusters[known..] {
            let runtime = host.runtime().clone();
            let maker = job.command_maker()?;
            loops.push(Arc::new(ClosedLoop::new(cluster.clone(), runtime, maker, job.scenario.timeout())));
        }
        // A cluster that can't answer within the time-out shows that in the first group.
        let limit = if known == 0 { job.limits.start } else { STEP_TIMEOUT };
        let first = |clients: &Arc<ClosedLoop>| {
            let clients = clients.clone();
            async move { clients.commit(1, 1, limit).await }
        };
        let firsts = all_at_once(loops[known..].iter().map(first).collect());
        host.call("first commands", STEP_TIMEOUT, firsts)?.into_iter().collect::<Result<(), _>>()?;
        Ok(())
    }

    /// Returns the heap and resident memory per group, excluding the first group.
    fn memory_per_group(&self) -> [Option<Metric>; 2] {
        let further = self.loops.len() as u64 - 1;
        let each = |key: &Key, now: Option<f64>, of_first: Option<f64>| {
            // The kernel counts whole pages, so a few small groups may add nothing.
            let added = Some(now? - of_first?).filter(|&added| further > 0 && added > 0.0)?;
            Some(Metric::measured(key, added / further as f64, None, further))
        };
        [
            each(metric::HEAP_BYTES_PER_GROUP, live_bytes(), self.heap_of_first),
            each(metric::RESIDENT_BYTES_PER_GROUP, resident_bytes(), self.resident_of_first),
        ]
    }

    fn idle_cpu_per_group(&self) -> Option<Metric> {
        let ns = measure_idle_cores()? * 1e9 / self.loops.len() as f64;
        Some(Metric::measured(metric::IDLE_CPU_NS_PER_GROUP_AND_S, ns, None, 1))
    }

    /// Launches enough groups to estimate whether `count` groups fit.
    fn estimate(&mut self, count: usize) -> Result<GroupEstimate, RunError> {
        let [room, reservable] =
            [free_memory_bytes(), reservable_memory_bytes()].map(|bytes| bytes as f64 * MAX_MEMORY_SHARE);
        self.grow_to(count.min(SAMPLE_GROUPS))?;
        let each = self.memory_per_group();
        let [reserved, resident] = each.each_ref().map(|each| Some(each.as_ref()?.value * count as f64));
        let memory_bytes = resident.or(reserved).unwrap_or(0.0);
        let reserved = reserved.unwrap_or(0.0);
        let mut metrics: Vec<Metric> = each.into_iter().flatten().collect();
        let mut refusal_reason = None;
        let mut cores_per_group = 0.0;
        if memory_bytes > room {
            let [needed, room] = [memory_bytes, room].map(|bytes| in_unit(bytes, "bytes"));
            refusal_reason = Some(format!(
                "{count} groups need {needed} of memory, but only {room} is available: use fewer groups"
            ));
        } else if reserved > reservable {
            let [needed, room] = [reserved, reservable].map(|bytes| in_unit(bytes, "bytes"));
            refusal_reason = Some(format!(
                "{count} groups need {needed} of address space, but only {room} is available: use fewer groups, or \
                 raise `ulimit -v` and `-d`"
            ));
        } else if count > GROUPS_PER_STEP {
            self.grow_to(GROUPS_PER_STEP)?;
            let idle = self.idle_cpu_per_group();
            cores_per_group = idle.as_ref().map_or(0.0, |each| each.value / 1e9);
            let cores = cores_per_group * count as f64;
            refusal_reason = (cores > MAX_THREAD_SHARE).then(|| {
                format!("{count} idle groups need {cores:.1} cores, but share one thread: use fewer groups, or a longer `heartbeat_ms`")
            });
            metrics.extend(idle);
        }
        Ok(GroupEstimate { metrics, memory_bytes, cores_per_group, refusal_reason })
    }

    /// Launches groups up to `count`. Stops and returns the reason if other programs leave them too little of their core.
    fn launch_all(
        &mut self,
        count: usize,
        cores_per_group: f64,
        progress: &Progress,
    ) -> Result<Option<String>, RunError> {
        let before = CoreUse::of(&**self.host.cluster());
        let mut waited = 0.0;
        while self.loops.len() < count {
            let next = count.min(self.loops.len() + GROUPS_PER_STEP);
            if would_starve(next as f64 * cores_per_group, waited) {
                let share = quantity::share(waited.min(1.0));
                return Ok(Some(format!(
                    "{count} groups did not run, because other programs used their core for {share} of the time"
                )));
            }
            progress.step(&format!("{count} groups, {} launched", self.loops.len()));
            self.grow_to(next)?;
            waited = CoreUse::of(&**self.host.cluster()).share_waited_since(&before);
        }
        Ok(None)
    }

    fn measure(&mut self) -> Result<Vec<Metric>, RunError> {
        let mut metrics: Vec<Metric> =
            self.memory_per_group().into_iter().flatten().chain(self.idle_cpu_per_group()).collect();
        let (busy, idle) = self.host.call(
            "work of a group",
            STEP_TIMEOUT,
            run_busy_and_idle(self.loops.clone(), self.job.scenario.clients),
        )??;
        let timeout = self.job.scenario.timeout();
        metrics.extend(
            [
                percentiles([metric::BUSY_RESPONSE_NS_P50, metric::BUSY_RESPONSE_NS_P99], &busy, timeout),
                percentiles([metric::IDLE_RESPONSE_NS_P50, metric::IDLE_RESPONSE_NS_P99], &idle, timeout),
            ]
            .concat(),
        );
        let counts = busy.counts + idle.counts;
        metrics.push(Metric::measured(metric::SUCCESS_RATIO, counts.success(), None, counts.due));
        Ok(metrics)
    }

    fn check_and_stop(self, safety: &mut Safety) -> Result<(), RunError> {
        let limits = self.job.limits;
        let check = |(cluster, clients): (&Arc<dyn Cluster>, &Arc<ClosedLoop>)| {
            let claims = Claims { submitted: clients.submitted(), acknowledged: clients.acknowledged() };
            let is_first = Arc::ptr_eq(cluster, self.host.cluster());
            let cluster = cluster.clone();
            async move {
                let checked = settle_and_check(cluster.clone(), claims, limits.settle).await;
                // The host stops its own cluster.
                if !is_first {
                    cluster.stop().await;
                }
                checked
            }
        };
        for (clusters, loops) in self.clusters.chunks(GROUPS_PER_STEP).zip(self.loops.chunks(GROUPS_PER_STEP))
        {
            let checks = all_at_once(clusters.iter().zip(loops).map(check).collect());
            let limit = if clusters.len() > 1 { STEP_TIMEOUT } else { limits.settle + limits.grace };
            for (mut checked, clients) in
                self.host.call("safety check", limit, checks)?.into_iter().zip(loops)
            {
                if let Some(registers) = clients.registers() {
                    registers.judge(&mut checked);
                }
                safety.include(checked);
            }
        }
        Ok(())
    }
}

/// Returns whether idle groups need more than the part of a core that other programs leave them. Their heartbeats would then
/// fall behind for good, and every further step would take minutes.
fn would_starve(needed_cores: f64, waited_share: f64) -> bool {
    needed_cores > MAX_THREAD_SHARE * (1.0 - waited_share)
}

/// Runs the futures concurrently, and returns their outputs in order. One after the other, each would wait for the heartbeats
/// of all groups, and on a busy machine for a core.
async fn all_at_once<T: Send + 'static>(futures: Vec<impl Future<Output = T> + Send + 'static>) -> Vec<T> {
    let tasks: Vec<_> = futures.into_iter().map(tokio::spawn).collect();
    let mut outputs = Vec::with_capacity(tasks.len());
    for task in tasks {
        match task.await.map_err(JoinError::try_into_panic) {
            Ok(output) => outputs.push(output),
            Err(panic) => resume_unwind(panic.unwrap_or_else(|cancelled| Box::new(cancelled))),
        }
    }
    outputs
}

fn live_bytes() -> Option<f64> {
    HeapCounts::now().map(|counts| counts.live_bytes as f64)
}

fn resident_bytes() -> Option<f64> {
    resident_bytes_in_use().map(|bytes| bytes as f64)
}

/// Measures how many cores this process uses while it is idle.
fn measure_idle_cores() -> Option<f64> {
    let started = Instant::now();
    let before = CpuTimes::now()?;
    std::thread::sleep(IDLE_DURATION);
    let spent = CpuTimes::now()? - before;
    Some(spent.process_ns as f64 / started.elapsed().as_nanos() as f64)
}

/// Loads the first group while sending commands to some of the others. Returns the tallies of the busy group and of
/// the idle groups.
async fn run_busy_and_idle(
    loops: Vec<Arc<ClosedLoop>>,
    clients: usize,
) -> Result<(Tally<Histogram<u64>>, Tally<Histogram<u64>>), ClosedLoopError> {
    let started = Instant::now();
    let burst = clients as u64;
    let round = burst.max(BUSY_ROUND_COMMANDS);
    let running = loops[0].start(clients, burst, round, usize::MAX);

    let busy = async {
        let mut committed = 0;
        while committed < MAX_BUSY_COMMANDS && started.elapsed() < MAX_BUSY_DURATION {
            committed += round * running.next_rounds(STEP_TIMEOUT).await?.len() as u64;
        }
        Ok(())
    };
    let idle = async {
        let mut requests = loops[0].empty_tally();
        for (probed, group) in loops.iter().skip(1).take(PROBED_IDLE_GROUPS).enumerate() {
            if probed >= FEWEST_PROBED_GROUPS && started.elapsed() >= MAX_BUSY_DURATION {
                break;
            }
            requests = group.commit_timed(1, STEP_TIMEOUT, requests).await?;
        }
        Ok(requests)
    };
    let ((), idle) = tokio::try_join!(busy, idle)?;

    let busy = running.take_requests().await?;
    running.stop().await?;
    Ok((busy, idle))
}

/// Returns the median and the 99th percentile.
fn percentiles([p50, p99]: [&Key; 2], requests: &Tally<Histogram<u64>>, timeout: Duration) -> Vec<Metric> {
    // The histogram rounds up, but no request waits beyond the time-out.
    let timeout_ns = timeout.as_nanos() as f64;
    let at = |(key, quantile)| {
        Metric::measured(
            key,
            requests.response.quantile(quantile).clamp(0.0, timeout_ns),
            None,
            requests.counts.due,
        )
    };
    [(p50, 0.5), (p99, 0.99)].into_iter().map(at).filter(|metric| metric.value.is_finite()).collect()
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::scenario::Scenarios;
    use consensus_bench_load::reference::REFERENCE;

    use super::*;
    use crate::job::Limits;
    use crate::settle::job_of;
    use crate::suite::Suite;

    #[test]
    fn groups_that_would_starve_are_not_launched() {
        assert!(would_starve(0.4, 0.8) && !would_starve(0.4, 0.3));
        let scenario = Scenarios::of_profile("quick").unwrap().take("groups").unwrap();
        let job = job_of(Suite::default().get(REFERENCE).unwrap(), &scenario, Limits::default());
        let mut groups = Groups::launch(&job).unwrap();
        assert_eq!(groups.launch_all(3, 0.0, &Progress::default()).unwrap(), None);
        let starved = groups.launch_all(5, 1.0, &Progress::default()).unwrap();
        assert!(starved.unwrap().starts_with("5 groups did not run") && groups.loops.len() == 3);
    }

    #[test]
    fn groups_do_not_wait_for_each_other() {
        let barrier = Arc::new(tokio::sync::Barrier::new(3));
        let meet = |number: usize| {
            let barrier = barrier.clone();
            async move { (barrier.wait().await, number).1 }
        };
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        assert_eq!(runtime.block_on(all_at_once((0..3).map(meet).collect())), [0, 1, 2]);
    }
}
