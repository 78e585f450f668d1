//! Chooses the read and write quorums of a protocol with flexible quorums, for a topology and a share of reads, and
//! reports how many failures each choice tolerates.
//!
//! See H. Howard, D. Malkhi and A. Spiegelman, *Flexible Paxos: Quorum Intersection Revisited*, OPODIS 2016, for logs,
//! and D. Gifford, *Weighted Voting for Replicated Data*, SOSP 1979, for registers.

mod text;
mod verify;

use std::collections::BTreeMap;

use protocol_core::{Descriptor, LaunchError, Order, Settings, Tunable};
use serde::Serialize;
use thiserror::Error;

pub use text::text;
pub use verify::{MeasuredLatency, verify};

use consensus_bench_run::runner::RunError;

use crate::fitted::quorum_latency::{CommandKind, Pattern, Sites, quantile_of};

/// The user's requirements for the quorums.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Wishes {
    /// The number of replicas.
    pub replicas: usize,
    /// Share of commands that read, from 0 to 1.
    pub read_share: f64,
    /// The number of failed replicas that reads, writes and elections must tolerate.
    pub tolerate: usize,
    /// The leader, if the protocol has one. `None` averages over all replicas.
    pub leader: Option<usize>,
    /// The seed for sampling jitter.
    pub seed: u64,
}

/// An error that prevents a choice of quorums. Its message is one line and gives the remedy.
#[derive(Debug, Error)]
#[allow(missing_docs)]
pub enum QuorumError {
    /// The protocol's quorums cannot be configured.
    #[error("{protocol}: its quorums can't be set; only omnipaxos, abd and dynamo have configurable quorums")]
    Fixed { protocol: String },
    /// No pair of quorums tolerates this many failures.
    #[error("no quorums of {replicas} replicas tolerate {tolerate} failures; the maximum is {most}")]
    TooManyFailures {
        replicas: usize,
        tolerate: usize,
        /// The most failures that any pair tolerates.
        most: usize,
    },
    /// There is no such replica.
    #[error("--leader {leader} of {replicas} replicas: replicas are numbered from 0 to {}", replicas - 1)]
    NoSuchLeader { leader: usize, replicas: usize },
    #[error(
        "--leader {leader}: {protocol} has no leader, every replica coordinates its own clients' requests; leave it out"
    )]
    Leaderless { protocol: String, leader: usize },
    /// The protocol refused its settings, or a simulation failed.
    #[error(transparent)]
    Run(#[from] RunError),
}

impl From<LaunchError> for QuorumError {
    fn from(error: LaunchError) -> Self {
        QuorumError::Run(error.into())
    }
}

/// A summary of latencies, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Latency {
    /// Mean.
    pub mean_ns: f64,
    /// Median.
    pub p50_ns: f64,
    /// 99th percentile.
    pub p99_ns: f64,
}

impl Latency {
    /// Summarises equally likely times. All fields are zero if there are none.
    pub fn of(times: &[f64]) -> Latency {
        let mean_ns = times.iter().sum::<f64>() / times.len().max(1) as f64;
        Latency { mean_ns, p50_ns: quantile_of(times, 0.5), p99_ns: quantile_of(times, 0.99) }
    }
}

/// A pair of quorums with its predicted latency and its fault tolerance.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Choice {
    /// The read quorum, or for a log the election quorum.
    pub read: usize,
    /// The write quorum, or for a log the commit quorum.
    pub write: usize,
    /// The settings that select these quorums.
    pub settings: BTreeMap<String, f64>,
    /// The latency of reads. In a log, reads are ordinary commands.
    pub reads: Latency,
    /// The latency of writes.
    pub writes: Latency,
    /// The mean latency of reads and writes in nanoseconds, weighted by their shares.
    pub mean_ns: f64,
    /// The number of failed replicas that reads tolerate, or for a log that elections tolerate.
    pub reads_survive: usize,
    /// The number of failed replicas that writes tolerate; for a log, under the current leader.
    pub writes_survive: usize,
    /// Whether a read may miss an acknowledged write, because the quorums need not intersect.
    pub may_be_stale: bool,
    /// Whether these are the protocol's defaults.
    pub is_default: bool,
}

/// The latencies with one replica as the leader or coordinator.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct AtReplica {
    /// The replica's index.
    pub replica: usize,
    /// The replica's region.
    pub region: String,
    /// The median latency of reads by a client next to the replica, in nanoseconds.
    pub read_p50_ns: f64,
    /// The median latency of writes by a client next to the replica, in nanoseconds.
    pub write_p50_ns: f64,
}

/// The pairs of quorums, best first. Pairs that allow stale reads come last.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct QuorumRanking {
    /// Whether reads and writes are commands of one log.
    pub is_log: bool,
    /// The pairs.
    pub choices: Vec<Choice>,
    /// The number of pairs that the protocol accepts but that tolerate fewer failures than required.
    pub too_fragile: usize,
}

impl QuorumRanking {
    /// Returns the protocol's default pair, if it tolerates enough failures.
    pub fn default_choice(&self) -> Option<&Choice> {
        self.choices.iter().find(|choice| choice.is_default)
    }
}

/// Ranks all pairs of quorums that a protocol accepts by their mean latency. Ties are broken by the number of failures
/// tolerated.
pub fn rank(
    protocol: &Descriptor,
    base: &Settings,
    sites: &Sites,
    wishes: &Wishes,
) -> Result<QuorumRanking, QuorumError> {
    let n = wishes.replicas;
    if let Some(leader) = wishes.leader.filter(|&leader| leader >= n) {
        return Err(QuorumError::NoSuchLeader { leader, replicas: n });
    }
    let (read, write) = quorum_tunables(protocol)?;
    let is_led = !matches!(Pattern::of(protocol, base, n)?, Some(Pattern::Register { .. }));
    if let (Some(leader), false) = (wishes.leader, is_led) {
        return Err(QuorumError::Leaderless { protocol: protocol.name.into(), leader });
    }
    let usual = quorum_sizes(protocol, base, n)?;
    let mut choices = Vec::new();
    for (r, w) in (1..=n).flat_map(|r| (1..=n).map(move |w| (r, w))) {
        let set = BTreeMap::from([(read.name.to_string(), r as f64), (write.name.to_string(), w as f64)]);
        let values = base.values().clone().into_iter().chain(set.clone()).collect();
        let settings = Settings::checked(values, protocol)?;
        // Skip the pairs that the protocol itself refuses.
        if quorum_sizes(protocol, &settings, n).is_ok_and(|sizes| sizes == (r, w)) {
            let pattern = Pattern::of(protocol, &settings, n)?;
            if let Some(pattern) = pattern {
                choices.push(Choice {
                    is_default: (r, w) == usual,
                    settings: set,
                    ..evaluate_quorums(pattern, r, w, sites, wishes)
                });
            }
        }
    }
    let survives = |choice: &Choice| choice.reads_survive.min(choice.writes_survive);
    let most = choices.iter().map(survives).max().unwrap_or(0);
    let all = choices.len();
    choices.retain(|choice| survives(choice) >= wishes.tolerate);
    if choices.is_empty() {
        return Err(QuorumError::TooManyFailures { replicas: n, tolerate: wishes.tolerate, most });
    }
    // Round to microseconds, because a smaller gain is no reason to tolerate fewer failures.
    let microseconds = |choice: &Choice| (choice.mean_ns / 1e3).round();
    choices.sort_by(|a, b| {
        let stale = a.may_be_stale.cmp(&b.may_be_stale);
        let robust = (survives(b), b.reads_survive + b.writes_survive)
            .cmp(&(survives(a), a.reads_survive + a.writes_survive));
        stale
            .then(microseconds(a).total_cmp(&microseconds(b)))
            .then(robust)
            .then(b.is_default.cmp(&a.is_default))
    });
    let too_fragile = all - choices.len();
    Ok(QuorumRanking { is_log: protocol.order == Order::Total, choices, too_fragile })
}

/// Returns the protocol's tunables for the read and the write quorum.
fn quorum_tunables(protocol: &Descriptor) -> Result<(&'static Tunable, &'static Tunable), QuorumError> {
    let find = |begin: &str| protocol.tunables.iter().find(|tunable| tunable.name.starts_with(begin));
    find("read_quorum")
        .zip(find("write_quorum"))
        .ok_or_else(|| QuorumError::Fixed { protocol: protocol.name.into() })
}

/// Returns the read and write quorums that the protocol reports, or for a log its election and commit quorums.
fn quorum_sizes(
    protocol: &Descriptor,
    settings: &Settings,
    replicas: usize,
) -> Result<(usize, usize), LaunchError> {
    let quorums = (protocol.quorums)(replicas, settings)?;
    let of = |first: &str, second: &str| quorums.get(first).or(quorums.get(second)).copied().unwrap_or(0);
    Ok((of("read", "election"), of("write", "commit")))
}

fn evaluate_quorums(pattern: Pattern, read: usize, write: usize, sites: &Sites, wishes: &Wishes) -> Choice {
    let n = wishes.replicas;
    let at: Vec<usize> = match (pattern, wishes.leader) {
        (Pattern::Leader { .. }, Some(leader)) => vec![leader],
        _ => (0..n).collect(),
    };
    let times = |access| -> Vec<f64> {
        at.iter().flat_map(|&at| pattern.times_ns(access, sites, at, wishes.seed)).collect()
    };
    let reads = Latency::of(&times(CommandKind::Read));
    let writes = Latency::of(&times(CommandKind::Write));
    Choice {
        read,
        write,
        settings: BTreeMap::new(),
        reads,
        writes,
        mean_ns: wishes.read_share * reads.mean_ns + (1.0 - wishes.read_share) * writes.mean_ns,
        reads_survive: n - if reads_need_write_quorum(pattern) { read.max(write) } else { read },
        writes_survive: n - if writes_need_read_quorum(pattern) { read.max(write) } else { write },
        may_be_stale: read + write <= n,
        is_default: false,
    }
}

/// Returns whether a read writes its value back, and so needs a write quorum as well.
fn reads_need_write_quorum(pattern: Pattern) -> bool {
    matches!(pattern, Pattern::Register { read_stores: true, .. })
}

/// Returns whether a write queries the latest value first, and so needs a read quorum as well.
fn writes_need_read_quorum(pattern: Pattern) -> bool {
    matches!(pattern, Pattern::Register { write_queries: true, .. })
}

/// Returns the latencies of a choice at each replica, for a client next to that replica.
pub(crate) fn at_replicas(
    protocol: &Descriptor,
    base: &Settings,
    choice: &Choice,
    sites: &Sites,
    region: impl Fn(usize) -> String,
    seed: u64,
) -> Result<Vec<AtReplica>, QuorumError> {
    let values = base.values().clone().into_iter().chain(choice.settings.clone()).collect();
    let settings = Settings::checked(values, protocol)?;
    let replicas = sites.links.len();
    let beside = vec![std::time::Duration::ZERO; replicas];
    let sites = Sites { client_delays: &beside, ..*sites };
    let Some(pattern) = Pattern::of(protocol, &settings, replicas)? else { return Ok(Vec::new()) };
    let at = |replica: usize| {
        let p50 = |access| quantile_of(&pattern.times_ns(access, &sites, replica, seed), 0.5);
        let read_p50_ns = p50(CommandKind::Read);
        let write_p50_ns = p50(CommandKind::Write);
        AtReplica { replica, region: region(replica), read_p50_ns, write_p50_ns }
    };
    Ok((0..replicas).map(at).collect())
}
