//! Results as programs read and build them. A [`Row`] holds more.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use consensus_bench_data::analysis;
use consensus_bench_data::files::{self, FileError, RESULTS_DOCUMENT};
use consensus_bench_data::metric::{Key, part_of};
use consensus_bench_data::results::{
    self, Analysis, Bottleneck, ClusterConduct, ClusterQuorums, FsyncCalibration, Knob, Manifest, Outcome,
    Ranking, ResourceUse, Safety, Scalability, ThroughputSummary, TimingUsed, Verdict,
};
use consensus_bench_data::row::{Row, Run};
use consensus_bench_data::threshold::{self, ThresholdOutcome};
use consensus_bench_run::findings;
use protocol_core::Descriptor;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::convert;
use crate::metrics::{Metric, Number};
use crate::parts::{ExactCell, ExactResult, FaultResult, PhaseResult};
use crate::scenario::Scenario;

/// One run: one manifest, and a result for every pair of protocol and scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunResults {
    /// The [`SCHEMA_VERSION`](results::SCHEMA_VERSION) of the program that wrote the file.
    pub schema_version: u32,
    /// The name of the run's folder. Run ids sort chronologically.
    pub run_id: String,
    /// Start, in seconds since 1970.
    pub started_unix_s: u64,
    /// Whether the run finished. It is false during the run and after an interruption.
    pub complete: bool,
    /// The information needed to repeat the run.
    pub manifest: Manifest,
    /// One result per protocol and scenario, in the order in which they ran.
    pub results: Vec<ScenarioResult>,
    /// The comparison of the protocols; none until the run ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analysis: Option<Analysis>,
}

crate::mirror! {
    RunResults, Run;
    equal: schema_version, run_id, started_unix_s, complete, manifest, analysis;
    lists: results as rows;
    defaults: refused, build;
}

crate::accepted_as!(RunResults, Run);

/// The result of one protocol in one scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ScenarioResult {
    /// Protocol.
    pub protocol: String,
    /// The library that implements the protocol, with its version.
    pub implementation: String,
    /// The protocol's family, which groups protocols by design.
    pub family: String,
    /// The guarantee that clients get. Only rows with the same guarantee are ranked against each other. Empty in older
    /// results.
    #[serde(default)]
    pub promise: String,
    /// The definition of a commit for this protocol.
    pub commit_means: String,
    /// The quorum sizes of the protocol's steps, for each cluster size of the scenario. Empty in older results.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quorums: Vec<ClusterQuorums>,
    /// The complete scenario as it ran.
    pub scenario: Scenario,
    /// Settings that differ from the protocol's defaults.
    pub settings: BTreeMap<String, f64>,
    /// The failure-detection times that were used.
    pub timing: TimingUsed,
    /// The outcome of the measurement.
    pub outcome: Outcome,
    /// The reasons why the wall-clock numbers are unreliable; empty if the run was undisturbed.
    pub disturbed: Vec<String>,
    /// The safety check.
    pub safety: Safety,
    /// The metrics of the measured phase; empty if the outcome withholds them.
    pub metrics: Vec<Metric>,
    /// All phases, in order.
    pub phases: Vec<PhaseResult>,
    /// The duration of one `fdatasync` of a small append on the logs' disk; none without logs.
    pub fsync: Option<FsyncCalibration>,
    /// The results of the throughput measurement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throughput: Option<ThroughputSummary>,
    /// The results of the scalability measurement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scalability: Option<Scalability>,
    /// The behaviour of the cluster in the measured phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conduct: Option<ClusterConduct>,
    /// The exact counts from virtual time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exact: Option<ExactResult>,
    /// The results of the fault-tolerance measurement.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultResult>,
    /// The run's resource use and bottlenecks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceUse>,
}

crate::mirror! {
    ScenarioResult, Row;
    equal: protocol, implementation, family, promise, commit_means, quorums, settings, timing, outcome,
        disturbed, safety, fsync, throughput, scalability, conduct, resources;
    converted: scenario as plan;
    lists: metrics as metrics, phases as phases, faults as faults;
    options: exact;
    defaults: variant, record, served_nothing, doubled, features;
    completed_by: with_inferred_fields;
}

crate::accepted_as!(ScenarioResult, Row);

impl ScenarioResult {
    /// Returns the row's name in tables, which includes the network and the storage.
    pub fn row_name(&self) -> String {
        Row::from(self).row_name()
    }

    /// Returns the name of the transport.
    pub fn network_name(&self) -> &'static str {
        Row::from(self).network_name()
    }

    /// Removes all numbers of a run that was unsafe or did not finish. The entries of individual faults remain without
    /// their metrics, because they show which fault was the cause.
    pub fn withhold(&mut self) {
        let mut row = Row::from(&*self);
        row.withhold();
        *self = ScenarioResult { scenario: self.scenario.clone(), ..row.into() };
    }

    /// Returns the number of acknowledged commands that were lost or applied twice under faults. Returns `None` if no
    /// fault was injected, or if the number is unknown because [reads missed
    /// some](ScenarioResult::reads_missed_writes).
    pub fn commands_lost(&self) -> Option<u64> {
        Row::from(self).commands_lost()
    }

    /// Returns whether register reads missed acknowledged writes. Such writes may be either late or lost.
    pub fn reads_missed_writes(&self) -> bool {
        Row::from(self).reads_missed_writes()
    }

    /// Returns the measured phase's metric with this name.
    pub fn metric(&self, name: &str) -> Option<&Metric> {
        self.metrics.iter().find(|metric| metric.name == name)
    }

    /// Returns the prefix of a cell's metric names in this result's list.
    pub fn prefix_of(&self, cell: &ExactCell) -> String {
        part_of(&self.into(), &cell.into()).prefix()
    }

    /// Returns the metric as headline tables, latency targets and rankings use it. For a response time this is the
    /// value outside the machine's stalls, if available, because the protocol does not cause those stalls.
    pub fn headline(&self, name: &str) -> Option<&Metric> {
        self.metric(Row::from(self).headline(&Key::parse(name))?.key.name())
    }

    /// Returns the share of requests that [`headline`](ScenarioResult::headline) excludes from response times, or
    /// `None` if it excludes none.
    pub fn left_out_share(&self) -> Option<f64> {
        Row::from(self).left_out_share()
    }

    /// Returns the share of periods in which this process exhausted its CPU quota, which made requests wait, or `None`
    /// if that never happened.
    pub fn throttled_share(&self) -> Option<f64> {
        Row::from(self).throttled_share()
    }

    /// Returns all metrics except those measured with a doubled knob, those of single points of the curve, and
    /// latencies that exclude too many requests (which earlier versions wrote).
    pub fn sound_metrics(&self) -> impl Iterator<Item = &Metric> {
        let sound: BTreeSet<_> =
            Row::from(self).sound_metrics().map(|metric| metric.key.to_string()).collect();
        self.metrics.iter().filter(move |metric| sound.contains(&metric.name))
    }

    /// Returns the [headline](ScenarioResult::headline) metric with this name as a classified number.
    pub fn number(&self, name: &str) -> Option<Number> {
        Row::from(self).number(&Key::parse(name)).map(Into::into)
    }

    /// Classifies a metric of this result or of one of its phases.
    pub fn number_of(&self, metric: &Metric) -> Number {
        Row::from(self).number_of(&metric.into()).into()
    }

    /// Returns whether the metric with this name changed when a knob was doubled.
    pub fn follows_a_knob(&self, name: &str) -> bool {
        Knob::ALL.iter().any(|knob| self.metric(&knob.name_of(name)).is_some())
    }

    /// Returns the evidence that response times are mostly queueing time and therefore depend on the offered rate, or
    /// `None` if they are not.
    pub fn queueing(&self) -> Option<String> {
        Row::from(self).queueing()
    }

    /// Returns the highest commit rate in any interval of the measured phase.
    pub fn reached_rate(&self) -> Option<Number> {
        Row::from(self).reached_rate().map(Into::into)
    }

    /// Returns the offered rate at which the stress phase first missed the latency target.
    pub fn breaking_point(&self) -> Option<Number> {
        Row::from(self).breaking_point().map(Into::into)
    }

    /// Returns the time from the end of the overload until the p99 was back at its steady value.
    pub fn recovery_time(&self) -> Option<Number> {
        Row::from(self).recovery_time().map(Into::into)
    }

    /// Returns the percentage of requests that were reads, or `None` if all were writes. Register protocols read by
    /// default.
    #[doc(hidden)]
    pub fn read_percent(&self) -> Option<f64> {
        Row::from(self).read_percent()
    }
}

/// Writes results as JSON, atomically.
///
/// Results that could not be read back are refused; JSON has no infinity, for example. An error now costs less than a
/// baseline that fails to load weeks later.
pub fn write_results(path: &Path, results: &RunResults) -> Result<(), FileError> {
    files::write_readable_results(path, results)
}

/// Reads the results of a run.
pub fn read_results(path: &Path) -> Result<RunResults, FileError> {
    RESULTS_DOCUMENT.read(path)
}

/// Parses the results of a run. `path` is used in error messages.
pub fn parse_results(path: &Path, text: &[u8]) -> Result<RunResults, FileError> {
    RESULTS_DOCUMENT.parse(path, text)
}

/// Returns the verdict for a row of this or an older version.
pub fn verdict_of(result: &ScenarioResult) -> Verdict {
    results::verdict_of(&result.into())
}

/// Compares the protocols of a run, scenario by scenario. Scenarios with only one row are skipped.
pub fn compare_protocols(results: &[ScenarioResult]) -> Analysis {
    analysis::analysis_of(&convert(results))
}

/// Returns only the rankings. The results may come from one or several runs.
pub fn rankings<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<Ranking> {
    analysis::rankings_of(&convert::<_, Row>(results))
}

/// Returns whether two results are comparable: they have the same scenario (as it ran), guarantee, client
/// authentication and log compaction.
pub fn are_peers(a: &ScenarioResult, b: &ScenarioResult) -> bool {
    analysis::are_peer_rows(&a.into(), &b.into())
}

/// Returns whether two scenarios measure the same thing, ignoring their descriptions.
pub fn is_same_scenario(a: &Scenario, b: &Scenario) -> bool {
    a.as_measured() == b.as_measured()
}

/// Returns the bottlenecks of a result, the most severe first. If the generator fell behind, only that is reported.
pub fn bottlenecks(result: &ScenarioResult, descriptor: Option<&Descriptor>) -> Vec<Bottleneck> {
    findings::bottlenecks(&result.into(), descriptor)
}

/// Returns whether a result's metric is within `[least, most]`, in the metric's unit. A value without an interval is
/// treated as a point. A bound is treated as an interval that is open on its other side.
pub fn kept(result: &ScenarioResult, metric: &Metric, least: f64, most: f64) -> ThresholdOutcome {
    threshold::kept(&result.into(), &metric.into(), least, most)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_and_rows_read_and_write_the_same_file() {
        let results = parse_results(Path::new("sample"), files::SAMPLE).unwrap();
        let run = files::parse_results(Path::new("sample"), files::SAMPLE).unwrap();
        assert_eq!(Run::from(&results), run);
        assert_eq!(
            serde_json::to_string(&run.rows).unwrap(),
            serde_json::to_string(&results.results).unwrap()
        );
        assert_eq!(RunResults::from(run), results);
    }
}
