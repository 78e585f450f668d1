//! Tests the closed loop against clusters with planted delays, on a paused clock.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use async_trait::async_trait;
use protocol_core::{
    AppliedLog, Committed, Fault, FaultError, Observation, Phases, ReplicaId, Request, Slot, locked,
};

use super::clients::PAUSE_AFTER_FAILURE;
use super::*;
use crate::generator::BlockShape;
use crate::generator::holding::Holding;
use crate::ledger::Times;

const TIMEOUT: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(60);

/// The fate of a request.
enum Planted {
    AnswerAfterMs(u64),
    Refuse,
    /// It keeps the request, and never answers.
    Swallow,
}

/// A function from the number of a request to what happens to it.
type Plant = fn(u64) -> Planted;

/// A cluster that treats the request with each number as `plant` says.
struct PlantedCluster {
    plant: Plant,
    seen: AtomicU64,
    swallowed: Holding,
}

#[async_trait]
impl Cluster for PlantedCluster {
    fn submit(&self, request: Request) {
        match (self.plant)(self.seen.fetch_add(1, Relaxed) + 1) {
            Planted::AnswerAfterMs(ms) => drop(tokio::spawn(async move {
                tokio::time::sleep(Duration::from_millis(ms)).await;
                request.reply.answer(Ok(committed()));
            })),
            Planted::Refuse => request.reply.answer(Err(SubmitError::Unavailable)),
            Planted::Swallow => self.swallowed.submit(request),
        }
    }

    async fn inject(&self, _: Fault) -> Result<(), FaultError> {
        Ok(())
    }

    fn observe(&self) -> Observation {
        Observation::default()
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        Vec::new()
    }

    async fn stop(&self) {}
}

fn committed() -> Committed {
    Committed { slot: Slot(0), output: 0, phases: Phases::default() }
}

fn clients_of(cluster: Arc<dyn Cluster>) -> ClosedLoop {
    ClosedLoop::new(cluster, Handle::current(), CommandMaker::plain(8), TIMEOUT)
}

fn planted(plant: Plant) -> ClosedLoop {
    clients_of(Arc::new(PlantedCluster { plant, seen: AtomicU64::new(0), swallowed: Holding::default() }))
}

fn one_in_100_is_slow(number: u64) -> Planted {
    Planted::AnswerAfterMs(if number.is_multiple_of(100) { 200 } else { 1 })
}

#[track_caller]
fn assert_near(measured: f64, truth: f64, tolerance: f64) {
    assert!((measured / truth - 1.0).abs() <= tolerance, "{measured} instead of {truth}");
}

#[tokio::test(start_paused = true)]
async fn even_delays_need_no_longer_block() {
    let clients = planted(|_| Planted::AnswerAfterMs(5));
    let block = clients.measure(BlockShape { rounds: 3, ..BlockShape::round(64, 128) }).await.unwrap();

    assert_eq!(block.rounds, [Duration::from_millis(10); 3]);
    assert_eq!(block.throughput_per_s(), 12_800.0);
    assert_eq!(block.requests.counts.answered, 3 * 128);
    assert_near(block.requests.response.quantile(0.99), 5e6, 0.001);
    assert_eq!(clients.counts().open(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_tail_gives_the_rate_of_the_mean_delay_however_short_the_block() {
    let one_in_10_is_slow =
        |number: u64| Planted::AnswerAfterMs(if number.is_multiple_of(10) { 200 } else { 1 });
    let cases: [(Plant, usize, f64); 3] =
        [(one_in_100_is_slow, 64, 2.99e6), (one_in_100_is_slow, 4, 2.99e6), (one_in_10_is_slow, 256, 20.9e6)];
    for (plant, count, mean_ns) in cases {
        let block = planted(plant).measure(BlockShape::round(count, 128)).await.unwrap();

        assert_near(block.throughput_per_s(), count as f64 * 1e9 / mean_ns, 0.05);
        assert_near(block.requests.response.mean(), mean_ns, 0.03);
        assert_near(block.requests.response.quantile(0.5), 1e6, 0.001);
        assert_near(block.requests.response.quantile(0.995), 200e6, 0.001);
        assert_eq!(block.implied_per_s, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_block_without_time_for_its_tail_says_so() {
    let shape = BlockShape { patience: Duration::from_millis(100), ..BlockShape::round(64, 640) };
    let block = planted(one_in_100_is_slow).measure(shape).await.unwrap();

    assert!(block.rounds_per_s()[0] > 50_000.0, "{block:?}");
    assert_near(block.implied_per_s.unwrap(), 21_405.0, 0.05);
    assert_near(block.throughput_per_s(), 21_405.0, 0.05);
}

#[tokio::test(start_paused = true)]
async fn a_pause_of_all_clients_does_not_lengthen_a_block() {
    let clients = planted(|number| Planted::AnswerAfterMs(if (81..=96).contains(&number) { 500 } else { 1 }));
    let block = clients.measure(BlockShape::round(16, 160)).await.unwrap();

    assert_eq!(block.commands, 160);
    assert_eq!(block.rounds, [Duration::from_millis(509)]);
}

#[tokio::test(start_paused = true)]
async fn requests_that_the_cluster_swallows_time_out() {
    let clients =
        planted(
            |number| if number.is_multiple_of(50) { Planted::Swallow } else { Planted::AnswerAfterMs(1) },
        );
    let block = clients.measure(BlockShape::round(8, 80)).await.unwrap();

    // Of 50 requests, 49 are answered in 1,049 ms of one client.
    assert_near(block.throughput_per_s(), 8.0 * 49.0 / 1.049, 0.05);
    assert_near(block.requests.counts.success(), 0.98, 0.002);
    assert_eq!(block.requests.counts.failed, 0);
}

#[tokio::test(start_paused = true)]
async fn a_refused_command_is_replaced_and_counts_with_the_time_out() {
    let clients = planted(|number| if number == 1 { Planted::Refuse } else { Planted::AnswerAfterMs(1) });
    let requests = clients.commit_timed(1, LIMIT, clients.empty_tally()).await.unwrap();

    assert_eq!(requests.counts, Counts { due: 2, answered: 1, failed: 1, timed_out: 0, arrived: 1 });
    assert_near(requests.response.quantile(0.99), 1e9, 0.001);
}

#[tokio::test(start_paused = true)]
async fn a_commit_after_the_time_out_counts_as_timed_out_and_still_binds() {
    let clients = planted(|number| Planted::AnswerAfterMs(if number == 1 { 1_100 } else { 200 }));
    clients.commit(1, 1, LIMIT).await.unwrap();

    assert_eq!(clients.counts(), Counts { due: 2, answered: 1, failed: 0, timed_out: 1, arrived: 1 });
    assert_eq!(clients.acknowledged().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn exactly_the_commands_are_committed() {
    let clients = planted(one_in_100_is_slow);
    clients.commit(64, 1_001, LIMIT).await.unwrap();
    assert_eq!(clients.submitted(), 1_001);
}

#[tokio::test(start_paused = true)]
async fn clients_that_ran_into_their_limit_send_nothing_more() {
    let cluster = Arc::new(Holding::default());
    let clients = clients_of(cluster.clone());
    let failed = clients.commit(2, 5, Duration::from_millis(10)).await;
    assert!(
        matches!(failed, Err(ClosedLoopError::TimedOut { acknowledged: 0, wanted: 5, .. })),
        "{failed:?}"
    );

    for outcome in [Err(SubmitError::Unavailable), Ok(committed())] {
        let request = locked(&cluster.0).remove(0);
        request.reply.answer(outcome);
    }
    tokio::time::sleep(5 * PAUSE_AFTER_FAILURE).await;
    assert_eq!(clients.submitted(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_single_client_runs_until_it_has_met_its_slow_answers() {
    let clients = planted(one_in_100_is_slow);
    clients.commit(1, 100, LIMIT).await.unwrap();
    let block = clients.measure(BlockShape::round(1, 3)).await.unwrap();

    assert_near(block.throughput_per_s(), 1e3 / 2.99, 0.15);
}

#[tokio::test(start_paused = true)]
async fn the_implied_rate_has_commits_and_the_pauses_after_failures() {
    let clients =
        planted(|number| if number.is_multiple_of(2) { Planted::AnswerAfterMs(1) } else { Planted::Refuse });
    clients.commit(1, 100, LIMIT).await.unwrap();

    assert_near(clients.waits(1).implied_per_s(1), 500.0, 0.01);
}

#[tokio::test(start_paused = true)]
async fn a_time_out_of_an_hour_is_not_awaited() {
    let plant = |number| if number == 5 { Planted::Swallow } else { Planted::AnswerAfterMs(100) };
    let cluster = Arc::new(PlantedCluster { plant, seen: AtomicU64::new(0), swallowed: Holding::default() });
    let clients =
        ClosedLoop::new(cluster, Handle::current(), CommandMaker::plain(8), Duration::from_secs(3_600));

    let error = clients.measure(BlockShape::round(2, 10)).await.unwrap_err();
    assert!(error.to_string().contains("lower the scenario's `timeout_ms`"), "{error}");
}
