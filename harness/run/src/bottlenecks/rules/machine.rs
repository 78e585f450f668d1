//! Rules for limits of the machine: cores and memory. They report symptoms and recommend nothing, because only a
//! profile shows what uses these resources.

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::Finding;
use consensus_bench_data::metric;
use consensus_bench_data::results::{Confidence, Resource, ScenarioResult, Severity};
use consensus_bench_data::threshold::{RUN_DELAY_AT_MOST, describe_run_delay};

const RULE: &str = "resource-constraint";
/// Above this share of all cores, other processes on the machine interfere.
const MAX_MACHINE_CPU_SHARE: f64 = 0.8;
/// Above this share of a core, the cluster's thread is about to saturate.
const MAX_CLUSTER_CORES: f64 = 0.8;
/// The allowed memory growth, in bytes per second.
const MAX_GROWTH_BYTES_PER_S: f64 = 1024.0 * 1024.0;
/// The share of time waiting for a core above which the severity is high. The threshold for medium severity also marks
/// a run as disturbed.
const RUN_DELAY_HIGH: f64 = 0.1;
/// The share of exhausted CPU quota periods above which the severity is high.
const THROTTLED_SHARE_HIGH: f64 = 0.1;
const THROTTLED_EVIDENCE: &str = metric::THROTTLED_SHARE.name();

pub(super) fn cluster_thread_busy(facts: &Facts) -> Option<Finding> {
    let cores = facts.cluster_thread_cores.filter(|&cores| cores > MAX_CLUSTER_CORES)?;
    let reason = format!(
        "the single thread that runs all replicas used {:.0} % of a core, and can't use a second core",
        cores * 100.0
    );
    Some(
        Finding::new(RULE, Resource::ClusterThread, Severity::High, reason)
            .impact(cores)
            .confidence(Confidence::High)
            .seen(facts, metric::CLUSTER_THREAD_CORES.name(), cores, Some(MAX_CLUSTER_CORES), "cores"),
    )
}

/// Finds that the CPU quota of the run's container or service was exhausted. It reads the result itself, because the
/// facts do not include the quota.
pub(crate) fn quota_exhausted(result: &ScenarioResult) -> Option<Finding> {
    let share = result.throttled_share()?;
    let reason = format!(
        "the CPU quota was used up in {:.0} % of its periods, and all threads waited for the next one",
        share * 100.0
    );
    let severity = if share > THROTTLED_SHARE_HIGH { Severity::High } else { Severity::Medium };
    let facts = Facts { source: "the run".into(), ..Facts::default() };
    let found =
        Finding::new(RULE, Resource::Cpu, severity, reason).impact(share).confidence(Confidence::High);
    Some(found.seen(&facts, THROTTLED_EVIDENCE, share, Some(0.0), "1"))
}

/// Returns whether a finding comes from [`quota_exhausted`]. An exhausted quota slows down the generator too.
pub(super) fn is_quota_finding(found: &Finding) -> bool {
    found.evidence.iter().any(|seen| seen.what == THROTTLED_EVIDENCE)
}

pub(super) fn cores_busy(facts: &Facts) -> Option<Finding> {
    let share = facts.cpu_machine_share.filter(|&share| share > MAX_MACHINE_CPU_SHARE)?;
    let mut reason = format!("the machine's cores were busy for {:.0} % of the time", share * 100.0);
    if let Some(cores) = facts.cpu_process_cores {
        reason += &format!("; the cluster's processes used {cores:.2} cores");
    }
    Some(Finding::new(RULE, Resource::Cpu, Severity::High, reason).impact(share).seen(
        facts,
        metric::CPU_MACHINE_SHARE.name(),
        share,
        Some(MAX_MACHINE_CPU_SHARE),
        "1",
    ))
}

pub(super) fn run_queue_delay(facts: &Facts) -> Option<Finding> {
    let share = facts.run_delay_share.filter(|&share| share > RUN_DELAY_AT_MOST)?;
    let reason = describe_run_delay(share);
    let is_high = share > RUN_DELAY_HIGH;
    let (severity, threshold) =
        if is_high { (Severity::High, RUN_DELAY_HIGH) } else { (Severity::Medium, RUN_DELAY_AT_MOST) };
    Some(Finding::new(RULE, Resource::RunQueue, severity, reason).impact(share).seen(
        facts,
        metric::RUN_DELAY_SHARE.name(),
        share,
        Some(threshold),
        "1",
    ))
}

pub(super) fn memory_growth(facts: &Facts) -> Option<Finding> {
    let growth = facts.memory_growth_lower_bytes_per_s.filter(|&growth| growth > MAX_GROWTH_BYTES_PER_S)?;
    let reason = format!(
        "memory grew by at least {:.1} MiB/s; this includes the replicas' in-memory logs",
        growth / MAX_GROWTH_BYTES_PER_S
    );
    Some(Finding::new(RULE, Resource::Memory, Severity::Medium, reason).seen(
        facts,
        metric::MEMORY_GROWTH_BYTES_PER_S.name(),
        growth,
        Some(MAX_GROWTH_BYTES_PER_S),
        "bytes/s",
    ))
}
