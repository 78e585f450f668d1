//! Rules for a simulated machine whose network card, core or disk is full. They read the row itself, because the facts do
//! not include deployments.

use crate::bottlenecks::facts::Facts;
use crate::bottlenecks::finding::{Finding, best_case_effect};
use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{
    Cell, Change, Confidence, ExactCell, FULL_SHARE, RateLimit, Resource, ScenarioResult, Severity,
};

/// The names of the rules for a full network card, core and disk.
pub const DEPLOYMENT_RULES: [&str; 3] = [CARD_BOUND, CORE_BOUND, DISK_BOUND];
const CARD_BOUND: &str = "card-bound";
const CORE_BOUND: &str = "core-bound";
const DISK_BOUND: &str = "disk-bound";
/// The expected effect is that of a resource that is this many times as fast.
const SPEED_UP: f64 = 2.0;
/// Fewer replicas are recommended only above this size, which is the smallest that tolerates a Byzantine replica.
const SMALL_CLUSTER: usize = 4;
/// Fewer replicas are recommended only if messages to peers take at least this share of the card's bytes.
const MIN_PEER_SHARE: f64 = 0.5;

/// Finds the full card, core or disk that limits the rate of the cell which `facts` describe.
pub(crate) fn full_machine(facts: &Facts, row: &ScenarioResult) -> Option<Finding> {
    row.scenario.deployment.as_ref()?;
    let cell = row.exact.as_ref()?.cells.iter().find(|cell| facts.cell == Some(Cell::of(cell)))?;
    let limit = RateLimit::of_cell(cell)?;
    let (key, direction) = match limit {
        RateLimit::CardIn => (metric::BUSIEST_CARD_IN_SHARE, Some("incoming")),
        RateLimit::CardOut => (metric::BUSIEST_CARD_OUT_SHARE, Some("outgoing")),
        RateLimit::Core => (metric::BUSIEST_CORE_SHARE, None),
        RateLimit::Disk => (metric::BUSIEST_DISK_SHARE, None),
        RateLimit::Clients | RateLimit::OfferedRate => return None,
    };
    let share = value(cell, key)?;
    let rate = facts.commits_per_s.filter(|&rate| rate > 0.0)?;
    let (found, action, condition) = match direction {
        Some(direction) => {
            let reason = format!(
                "the busiest network card used {:.0} % of its {direction} bandwidth at {rate:.0} commits/s",
                share * 100.0
            );
            let fewer = if direction == "outgoing" && sends_mostly_to_peers(cell) {
                " or fewer replicas"
            } else {
                ""
            };
            (
                Finding::new(CARD_BOUND, Resource::Network, Severity::High, reason),
                format!("give the replicas more {direction} bandwidth, or use smaller payloads{fewer}"),
                "the cards are twice as fast and nothing else becomes full",
            )
        }
        None if limit == RateLimit::Disk => {
            let reason = format!(
                "the busiest replica's disk was flushing for {:.0} % of the time at {rate:.0} commits/s",
                share * 100.0
            );
            (
                Finding::new(DISK_BOUND, Resource::Fsync, Severity::High, reason),
                "use disks with a faster fsync, or let more commands share each fsync".into(),
                "an fsync takes half as long and nothing else becomes full",
            )
        }
        None => {
            let reason = format!(
                "the busiest replica's core was busy for {:.0} % of the time at {rate:.0} commits/s",
                share * 100.0
            );
            (
                Finding::new(CORE_BOUND, Resource::Cpu, Severity::High, reason),
                "use faster cores, or reduce the replica's CPU time per commit; more cores divide only the costs \
                 of bytes and cryptography"
                    .into(),
                "all work takes half as long and nothing else becomes full",
            )
        }
    };
    // Without any queue, an open loop reaches its offered rate, and a closed loop the rate that the links' delays allow.
    let headroom = match cell.offered_per_s {
        Some(offered) => offered / rate,
        None => {
            facts.response_floor_ns().map_or(f64::INFINITY, |floor| cell.clients as f64 * 1e9 / floor / rate)
        }
    };
    let expected = best_case_effect(metric::THROUGHPUT_PER_S, headroom.min(SPEED_UP), condition);
    (headroom > 1.0)
        .then(|| {
            found
                .impact(1.0 - 1.0 / headroom)
                .confidence(Confidence::High)
                .seen(facts, key.name(), share, Some(FULL_SHARE), "1")
                .change(Change::Surroundings { action })
                .expected(expected)
        })
        .map(|found| Finding { cell: facts.cell.clone(), ..found })
}

fn value(cell: &ExactCell, key: &Key) -> Option<f64> {
    cell.metric(key).map(|metric| metric.value)
}

/// Returns whether a smaller cluster would relieve the busiest card. It would not if the card mostly carries answers.
fn sends_mostly_to_peers(cell: &ExactCell) -> bool {
    let replicas = cell.conduct.iter().flat_map(|conduct| &conduct.replicas);
    let to_peers = replicas.map(|replica| replica.bytes).max().unwrap_or(0) as f64 / cell.commits as f64;
    let all = value(cell, metric::BUSIEST_CARD_OUT_BYTES_PER_COMMIT);
    cell.replicas > SMALL_CLUSTER && all.is_some_and(|all| to_peers >= MIN_PEER_SHARE * all)
}
