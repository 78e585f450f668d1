//! The findings of a long life: a pause, a cost that grows with age, and memory that does not settle.

use consensus_bench_load::quantity::{count, in_unit};

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::Finding;
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Change, Confidence, Resource, ScenarioResult, Severity};
use consensus_bench_data::scenario::StorageConfig;

/// The name of the rules about a long life, and of their page.
pub const LONG_LIFE: &str = "long-life";
/// A pause is reported if it exceeds this share of the latency target's p99.
const MAX_PAUSE_SHARE: f64 = 0.1;
/// A cost is reported when it has grown by this factor.
const AGEING_THRESHOLD: f64 = 1.5;

/// Returns the long-life findings of a row. Rows of other work have none.
pub(crate) fn long_life(row: &ScenarioResult) -> impl Iterator<Item = Finding> {
    [long_pause(row), ageing(row), memory_growth(row)].into_iter().flatten()
}

fn metric_value(row: &ScenarioResult, key: &Key) -> Option<f64> {
    Some(row.metric(key)?.value)
}

fn facts() -> Facts {
    Facts { source: "the long-life run".into(), ..Facts::default() }
}

fn long_pause(row: &ScenarioResult) -> Option<Finding> {
    let target_ns = row.scenario.target.response_p99_ms * 1e6;
    let limit_ns = MAX_PAUSE_SHARE * target_ns;
    let pause_ns = metric_value(row, metric::LONGEST_PAUSE_NS).filter(|&pause_ns| pause_ns > limit_ns)?;
    let place = count(metric_value(row, metric::LONGEST_PAUSE_AFTER_COMMANDS)?);
    let reason = format!("it pauses for {} after {place} commands", in_unit(pause_ns, "ns"));
    let severity = if pause_ns > target_ns { Severity::High } else { Severity::Medium };
    // A cluster with a log on disk that pauses outside its own functions waits for the disk.
    let waits_for_disk = row.scenario.storage == StorageConfig::Wal && row.record.paused_in.is_none();
    let resource = if waits_for_disk { Resource::Fsync } else { Resource::ClusterThread };
    let found = Finding::new(LONG_LIFE, resource, severity, reason)
        .impact(pause_ns / target_ns)
        .confidence(Confidence::High)
        .seen(&facts(), metric::LONGEST_PAUSE_NS.name(), pause_ns, Some(limit_ns), "ns");
    let change = |place| Change::Code { place, action: "spread this work out".into() };
    Some(Finding { change: row.record.paused_in.clone().map(change), ..found })
}

fn ageing(row: &ScenarioResult) -> Option<Finding> {
    let factor = metric_value(row, metric::AGEING_FACTOR).filter(|&factor| factor >= AGEING_THRESHOLD)?;
    let reason = format!(
        "a commit costs {factor:.1} times as much after {} commands",
        count(metric_value(row, metric::LIFE_COMMANDS)?)
    );
    let found = Finding::new(LONG_LIFE, Resource::Cpu, Severity::High, reason).impact(1.0 - 1.0 / factor);
    Some(found.seen(&facts(), metric::AGEING_FACTOR.name(), factor, Some(AGEING_THRESHOLD), "1"))
}

fn memory_growth(row: &ScenarioResult) -> Option<Finding> {
    let bytes = metric_value(row, metric::UNSETTLED_BYTES_PER_COMMIT)?;
    let each = in_unit(bytes, "bytes");
    let commands = count(metric_value(row, metric::LIFE_COMMANDS)?);
    let reason = format!("memory still grows by {each} per command after {commands} commands");
    let found = Finding::new(LONG_LIFE, Resource::Memory, Severity::High, reason);
    Some(found.seen(&facts(), metric::UNSETTLED_BYTES_PER_COMMIT.name(), bytes, Some(0.0), "bytes"))
}
