//! Predicts the performance of servers on surveyed hosts before anything is installed there, and later reports the
//! error of those predictions. The predictions are pure functions.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use consensus_bench_data::files::{Document, FileError, write_atomically};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::{DiskTrouble, Event, EventKind, FaultTarget, Scenarios, Work};
use consensus_bench_data::summary::OUTAGE;
use consensus_bench_load::progress::Progress;
use consensus_bench_owned::Temporary;
use protocol_core::{Protocol, Settings, Timing};
use protocol_live::{DiskStall, Server, Usual};
use serde::{Deserialize, Serialize};

use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::Registration;

use protocol_live::{HostSurvey, Survey};

/// The file in the store's home that holds the latest predictions.
const EXPECTED_FILE: &str = "expected.json";
const EXPECTED_DOCUMENT: Document = Document { what: "expectations", version: 1 };

/// The factor within which predicted rates are accurate. `OUTAGE_WITHIN` is the relative accuracy of outages.
pub(crate) const RATE_WITHIN: f64 = 1.5;
/// See [`RATE_WITHIN`].
pub(crate) const OUTAGE_WITHIN: f64 = 0.3;
/// The latency target for the p99.
const P99_TARGET: Duration = Duration::from_millis(100);
/// The share of a command's CPU time that falls on the leader's host, if every node has its own host.
const LEADER_CPU_SHARE: f64 = 0.5;
/// The approximate number of flushes and round trips in an election.
const ELECTION_STEPS: u32 = 5;
/// The minimum election timeout in round trips, as etcd's documentation advises.
const MIN_ELECTION_ROUND_TRIPS: u32 = 10;
/// The minimum election timeout as a multiple of a host's longest stall.
const MIN_ELECTION_STALLS: u32 = 2;

/// The length of a simulated disk stall, longer than any election.
const SIMULATED_STALL: Duration = Duration::from_secs(5);

/// The predictions for one protocol.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ExpectedNumbers {
    /// The highest rate of three nodes with a p99 below 100 ms. It is `None` if the server's speed is unknown, or if
    /// the hosts cannot meet that latency target at all.
    pub held_per_s: Option<f64>,
    /// The outage after the leader is killed, in seconds.
    pub outage_s: Option<f64>,
    /// The bottleneck that limits the rate.
    pub limit: Option<String>,
    /// The minimum heartbeat interval and election timeout on these hosts, if the protocol's defaults are too short.
    pub longer_times_ms: Option<(f64, f64)>,
}

/// Returns the predictions for a protocol on these hosts.
pub(crate) fn expected(protocol: &dyn Protocol, survey: &Survey) -> ExpectedNumbers {
    let timing = protocol.timing(Timing::default(), &Settings::default());
    let longer_times_ms = advised_timing_ms(timing, survey);
    let Some(usual) = Server::behind(protocol).and_then(Server::usual) else {
        return ExpectedNumbers { held_per_s: None, outage_s: None, limit: None, longer_times_ms };
    };
    let (held_per_s, limit) = predict_rate(&usual, survey);
    let flush = max_over_hosts(survey, |host| host.flush.p50_ns);
    let more = ELECTION_STEPS * (flush + max_round_trip(survey));
    let outage_s = Some((usual.outage + more).as_secs_f64());
    ExpectedNumbers { held_per_s, outage_s, limit: Some(limit), longer_times_ms }
}

fn max_over_hosts(survey: &Survey, of: impl Fn(&HostSurvey) -> u64) -> Duration {
    Duration::from_nanos(survey.hosts.iter().map(|(_, host)| of(host)).max().unwrap_or(0))
}

fn max_round_trip(survey: &Survey) -> Duration {
    Duration::from_nanos(survey.links.iter().map(|link| link.0).max().unwrap_or(0))
}

fn predict_rate(usual: &Usual, survey: &Survey) -> (Option<f64>, String) {
    // A command waits for a flush in progress and then for its own, at both ends of a round trip.
    let slow = [
        (2 * max_over_hosts(survey, |host| host.flush.p99_ns), "flushes of the slowest disk"),
        (2 * max_round_trip(survey), "round trips between hosts"),
    ];
    if let Some((_, reason)) = slow.iter().find(|(time, _)| *time > P99_TARGET) {
        return (None, format!("{reason} take too long for a target of 100 ms"));
    }
    let share = if survey.hosts.len() > 1 { LEADER_CPU_SHARE } else { 1.0 };
    let of_host = |host: &HostSurvey| {
        let speed = usual.work_ns / host.work_ns.max(1) as f64;
        host.cores as f64 * (1.0 - host.stolen.unwrap_or(0.0)) * speed * 1e9
            / (share * usual.core_ns_per_commit)
    };
    let rates = survey.hosts.iter().map(|(name, host)| (of_host(host), name));
    let lowest = rates.min_by(|a, b| a.0.total_cmp(&b.0));
    (
        lowest.as_ref().map(|one| one.0),
        lowest.map_or_else(String::new, |(_, name)| format!("cores of {name}")),
    )
}

/// Returns a longer heartbeat interval and election timeout, in milliseconds, if a slow link or a short stall of a host
/// would otherwise replace the leader.
fn advised_timing_ms(timing: Timing, survey: &Survey) -> Option<(f64, f64)> {
    let standstill = max_over_hosts(survey, |host| host.late.most_ns.max(host.flush.most_ns));
    let election = (MIN_ELECTION_ROUND_TRIPS * max_round_trip(survey)).max(MIN_ELECTION_STALLS * standstill);
    let heartbeat = max_round_trip(survey).max(timing.heartbeat);
    let ms = |time: Duration| time.as_secs_f64() * 1e3;
    (election > timing.election_min && timing.election_min > Duration::ZERO)
        .then(|| (ms(heartbeat), ms(election)))
}

/// Returns a protocol's outage if its leader's disk stalls for as long as the longest flush of these hosts, or `None`
/// if that is unknown. A library's behaviour is determined in virtual time.
pub(crate) fn outage_of_stall(one: &Registration, survey: &Survey) -> Option<Duration> {
    let stall = match Server::behind(&*one.protocol) {
        Some(server) => server.on_disk_stall(),
        None => simulate_disk_stall(one),
    };
    Some(stall?.outage(longest_flush(survey)))
}

/// Returns the longest flush on any host.
pub(crate) fn longest_flush(survey: &Survey) -> Duration {
    max_over_hosts(survey, |host| host.flush.most_ns)
}

fn simulate_disk_stall(one: &Registration) -> Option<DiskStall> {
    let mut scenario = Scenarios::of_profile("quick").ok()?.take("virtual_disks").ok()?;
    let stall = Event::new(EventKind::Disk(DiskTrouble::Stall), Some(FaultTarget::Leader));
    if let Work::Events { load, faults, .. } = &mut scenario.work {
        load.rate_per_s = 100.0;
        load.for_s = SIMULATED_STALL.as_secs_f64();
        load.repeats = 1;
        *faults = vec![stall];
    }
    let folder = Temporary::folder().ok()?;
    let row = job_of(one, &scenario, Limits::default()).run(folder.path(), &Progress::default());
    let fault = row.faults.first()?;
    let metric = |key: &Key| fault.metric(key).map(|metric| metric.value);
    let outage = Duration::from_nanos(metric(metric::UNAVAILABILITY_NS)? as u64);
    Some(match outage {
        _ if metric(metric::REPLACED_SHARE) > Some(0.0) => DiskStall::ReplacedAfter(outage),
        _ if outage < SIMULATED_STALL / 2 => DiskStall::OthersServe,
        _ => DiskStall::Waits,
    })
}

#[derive(Serialize, Deserialize)]
struct StoredPredictions {
    schema_version: u32,
    expected: BTreeMap<String, ExpectedNumbers>,
}

/// Stores the predictions by protocol, for comparison with the next run.
pub(crate) fn keep(home: &Path, expected: BTreeMap<String, ExpectedNumbers>) -> Result<(), FileError> {
    let stored = StoredPredictions { schema_version: EXPECTED_DOCUMENT.version, expected };
    let path = home.join(EXPECTED_FILE);
    let text = serde_json::to_vec_pretty(&stored).unwrap_or_default();
    std::fs::create_dir_all(home).ok();
    write_atomically(&path, &text)
}

/// Compares the stored predictions with `results`, and returns a line for each prediction that was measured.
pub fn against(home: &Path, rows: &[ScenarioResult]) -> Vec<String> {
    let path = home.join(EXPECTED_FILE);
    if !path.exists() {
        return Vec::new();
    }
    let stored: StoredPredictions = match EXPECTED_DOCUMENT.read(&path) {
        Ok(stored) => stored,
        Err(error) => return vec![format!("{error}; `consensus-bench check` rewrites it")],
    };
    let mut lines = Vec::new();
    for result in rows {
        let Some(expected) = stored.expected.get(&result.protocol) else { continue };
        let measured = |key: &Key| result.metric(key).map(|metric| metric.value);
        if let (Some(expected), Some(held)) = (expected.held_per_s, measured(metric::SUSTAINABLE_PER_S)) {
            lines.push(format!(
                "`check` expected {} to sustain {expected:.0} requests/s; measured: {held:.0}, × {:.2}",
                result.protocol,
                held / expected
            ));
        }
        if let (Some(expected), Some(outage)) = (expected.outage_s, measured(&OUTAGE)) {
            lines.push(format!(
                "`check` expected {} to have an outage of {expected:.2} s after a leader crash; measured: {:.2} s, × {:.2}",
                result.protocol,
                outage / 1e9,
                outage / 1e9 / expected
            ));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::files;

    use protocol_live::Times;

    use super::*;

    const USUAL: Usual =
        Usual { core_ns_per_commit: 200_000.0, work_ns: 50e6, outage: Duration::from_millis(1_300) };

    fn host(flush_ms: u64, cores: usize) -> (String, HostSurvey) {
        let flush = Times { p50_ns: flush_ms * 500_000, p99_ns: flush_ms * 1_000_000, most_ns: 0, n: 100 };
        let late = Times { most_ns: 1_000_000, ..flush };
        let host =
            HostSurvey { flush, late, stolen: Some(0.0), cores, work_ns: 100_000_000, open_files: None };
        (format!("host{cores}"), host)
    }

    #[test]
    fn rate_is_limited_by_weakest_host_or_slow_disk() {
        // These hosts are half as fast as the machine that `USUAL` describes.
        let one = Survey { hosts: vec![host(1, 4)], links: Vec::new() };
        assert_eq!(predict_rate(&USUAL, &one), (Some(10_000.0), "cores of host4".into()));
        let several = Survey { hosts: vec![host(1, 4), host(1, 2)], links: vec![(500_000, 0); 2] };
        assert_eq!(predict_rate(&USUAL, &several), (Some(10_000.0), "cores of host2".into()));
        let slow = Survey { hosts: vec![host(1, 4), host(60, 4)], links: vec![(500_000, 0); 2] };
        let (held, reason) = predict_rate(&USUAL, &slow);
        assert!(held.is_none() && reason.starts_with("flushes of the slowest disk"), "{reason}");
    }

    #[test]
    fn longer_timeouts_are_advised_only_if_defaults_are_short() {
        let ms = Duration::from_millis;
        let timing = Timing { heartbeat: ms(100), election_min: ms(1_000), election_max: ms(2_000) };
        let near = Survey { hosts: vec![host(1, 4)], links: vec![(1_000_000, 0)] };
        assert_eq!(advised_timing_ms(timing, &near), None);
        let far = Survey { links: vec![(150_000_000, 0)], ..near.clone() };
        assert_eq!(advised_timing_ms(timing, &far), Some((150.0, 1_500.0)));
        let mut halting = near;
        halting.hosts[0].1.late.most_ns = 700_000_000;
        assert_eq!(advised_timing_ms(timing, &halting), Some((100.0, 1_400.0)));
    }

    #[test]
    fn stored_predictions_are_compared_with_measurements() {
        let home = tempfile::tempdir().unwrap();
        assert!(against(home.path(), &[]).is_empty());
        let expected =
            ExpectedNumbers { held_per_s: Some(1_000.0), outage_s: None, limit: None, longer_times_ms: None };
        let mut results = files::sample_run().results;
        results.truncate(1);
        let held = &mut results[0].metrics[0];
        held.key = metric::SUSTAINABLE_PER_S.clone();
        held.value = 1_500.0;
        keep(home.path(), BTreeMap::from([(results[0].protocol.clone(), expected)])).unwrap();
        let lines = against(home.path(), &results);
        assert!(lines.len() == 1 && lines[0].ends_with("measured: 1500, × 1.50"), "{lines:?}");
        std::fs::write(home.path().join(EXPECTED_FILE), "{").unwrap();
        let lines = against(home.path(), &results);
        assert!(lines.len() == 1 && lines[0].contains(EXPECTED_FILE), "{lines:?}");
    }
}
