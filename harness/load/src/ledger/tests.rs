//! Tests the rules by which requests are counted.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;

const TIMEOUT_NS: u64 = 1_000;

fn ledger() -> Ledger<Tally> {
    Ledger::new(Some(Duration::from_nanos(TIMEOUT_NS)), 0)
}

fn begin(ledger: &mut Ledger<Tally>) -> WindowId {
    ledger.begin_window(Some(Tally::default()))
}

#[test]
fn a_request_counts_where_it_was_due_and_its_answer_where_it_arrived() {
    let mut ledger = ledger();
    let first = begin(&mut ledger);
    let slow = ledger.send(90, 95);
    let second = begin(&mut ledger);
    assert!(ledger.is_open(first));
    ledger.answer(slow, 590, Ok(()));
    let first = ledger.take(first).summary(100);
    assert_eq!((first.success, first.p99_ns, first.rate_per_s), (1.0, 500.0, 0.0));
    let second = ledger.take(second).summary(500);
    assert!(second.success.is_nan() && second.p99_ns.is_nan());
    assert_eq!(second.rate_per_s, 2e6);
}

#[test]
fn no_way_of_failing_is_faster_than_the_time_out() {
    let mut ledger = ledger();
    let window = begin(&mut ledger);
    let [refused, late, silent] = [0; 3].map(|due_ns| ledger.send(due_ns, 0));
    ledger.shed(0, 0);
    ledger.answer(refused, 1, Err(SubmitError::Unavailable));
    ledger.answer(late, TIMEOUT_NS + 1, Ok(()));
    assert_eq!([TIMEOUT_NS, TIMEOUT_NS + 1].map(|now_ns| ledger.overdue(now_ns)), [None, Some(silent)]);
    ledger.answer(silent, TIMEOUT_NS + 1, Err(SubmitError::TimedOut));
    assert!(ledger.answer(silent, TIMEOUT_NS + 2, Ok(())).is_none(), "a request ends once");
    let tally = ledger.take(window);
    assert_eq!(tally.counts, Counts { due: 4, answered: 0, failed: 2, timed_out: 2, arrived: 0 });
    assert_eq!(tally.response.quantile(0.0), TIMEOUT_NS as f64);
}

#[test]
fn open_requests_count_with_their_wait_so_far() {
    let mut ledger = ledger();
    ledger.send(0, 0);
    let window = begin(&mut ledger);
    let [_, fast] = [100, 200].map(|due_ns| ledger.send(due_ns, due_ns));
    ledger.answer(fast, 210, Ok(()));
    let so_far = ledger.so_far(window, 400).unwrap().summary(300);
    assert_eq!((so_far.p50_ns, so_far.p99_ns, ledger.backlog_ns(400)), (10.0, 300.0, 400));
}

#[test]
fn the_windows_add_up_to_all_requests() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let mut ledger = ledger();
    let mut windows = vec![begin(&mut ledger)];
    for now_ns in (0..100_000).step_by(10) {
        match random.random_range(0..100) {
            0 => windows.push(begin(&mut ledger)),
            1..5 => _ = ledger.shed(now_ns, now_ns),
            5..50 => _ = ledger.send(now_ns, now_ns),
            draw => {
                let number = ledger.next_number().saturating_sub(random.random_range(0..40));
                ledger.answer(number, now_ns, if draw < 90 { Ok(()) } else { Err(SubmitError::Lost) });
            }
        }
    }
    while let Some(number) = ledger.oldest_open() {
        ledger.answer(number, u64::MAX, Err(SubmitError::TimedOut));
    }
    let tallies: Vec<Tally> = windows.into_iter().map(|window| ledger.take(window)).collect();
    assert!(tallies.iter().all(|tally| tally.response.count() == tally.counts.due));
    let total: Counts = tallies.iter().map(|tally| tally.counts).sum();
    assert_eq!((total, total.open(), total.arrived), (ledger.total(), 0, total.answered));
    assert!(total.answered > 0 && total.failed > 0 && total.timed_out > 0);
    assert_eq!(ledger.windows.len(), 1, "windows that were taken hold no memory");
}

#[test]
fn percentiles_are_those_of_the_nearest_rank() {
    let mut times = ExactTimes::default();
    assert!(times.quantile(0.5).is_nan());
    [50, 15, 40, 20, 35].into_iter().for_each(|ns| times.add_time(ns));
    // The example of the nearest-rank method: 15, 20, 35, 40, 50.
    for (quantile, expected) in [(0.05, 15.0), (0.3, 20.0), (0.4, 20.0), (0.5, 35.0), (1.0, 50.0)] {
        assert_eq!(times.quantile(quantile), expected, "{quantile}");
    }
}
