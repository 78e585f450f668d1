//! Measures the load generator's overhead and punctuality: recording a sample, registering and answering a request, and
//! the pacer's lateness at several rates.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus_bench::bench::{BenchArgs, with_criterion};
use consensus_bench_data::scenario::Arrivals;
use consensus_bench_load::generator::{ArrivalSchedule, Pacer, Recorder, RequestTracker};
use consensus_bench_load::ledger::RequestEnd;
use consensus_bench_process::exit::{EXIT_OK, final_code};
use consensus_bench_process::output::say;
use criterion::Criterion;
use protocol_core::{Answers, Committed, Phases, Slot, notices};

const TIMEOUT: Duration = Duration::from_secs(1);
/// A timeout so long that requests sent at the epoch have not expired when the benchmark ends.
const NO_TIMEOUT: Duration = Duration::from_secs(86_400);
const PACED_RATES: [f64; 3] = [1_000.0, 10_000.0, 100_000.0];

fn main() -> ExitCode {
    let args = BenchArgs::from_env();
    let is_whole = args.filter.is_none() && args.exact.is_none() && !(args.list || args.test || args.profile);
    if is_whole && std::env::args().all(|flag| flag != "--quiet") {
        notices::print(format_args!("generator takes about 10 s"));
    }
    with_criterion(|criterion| {
        record(criterion);
        answer(criterion);
    });
    for rate in PACED_RATES {
        let id = format!("generator/pacer/rate={rate}");
        if args.profile || !args.wants(&id) {
            continue;
        }
        if args.list {
            say!("{id}: benchmark");
        } else {
            pace(&id, rate, if args.test { 0.1 } else { 2.0 });
        }
    }
    final_code(EXIT_OK).into()
}

/// The phase breakdown of every sample.
const PHASES: Phases =
    Phases { submission_ns: 20, replication_ns: 40, quorum_wait_ns: 80, application_ns: 10, fsync_ns: 0 };

/// Measures recording one sample in a recorder's histograms.
fn record(criterion: &mut Criterion) {
    let mut recorder = Recorder::new(TIMEOUT);
    let mut latency = 1u64;
    criterion.bench_function("generator/record", |bencher| {
        bencher.iter(|| {
            // Vary the latency pseudo-randomly, so that no bucket stays in a register.
            latency = latency.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let end = RequestEnd::answered(0, (latency >> 44) + 256);
            recorder.requests.end(&end);
            recorder.record_service(&end, latency & 0xFF, Some(&PHASES));
        });
    });
}

/// Measures registering one request in the `Book` and answering it, as in a real run.
fn answer(criterion: &mut Criterion) {
    let book = RequestTracker::new(Instant::now(), NO_TIMEOUT, 1024);
    book.begin_window(book.new_recorder());
    let committed = Committed { slot: Slot(1), output: 0, phases: Phases::default() };
    criterion.bench_function("generator/send_and_answer", |bencher| {
        bencher.iter(|| {
            if let Some(id) = book.send(0, 0) {
                book.answer(id, Ok(committed));
            }
        });
    });
}

/// Paces requests that are answered immediately, and prints percentiles of the pacer's lateness.
fn pace(id: &str, rate: f64, seconds: f64) {
    let thread = std::thread::spawn(move || {
        let pacer = Pacer::start();
        let book = Arc::new(RequestTracker::new(pacer.epoch(), TIMEOUT, usize::MAX));
        book.begin_window(book.new_recorder());
        let mut lateness = Recorder::new(TIMEOUT).queue_delay;
        for offset in ArrivalSchedule::new(Arrivals::Poisson, rate, seconds, 1) {
            pacer.sleep_until(offset);
            let now = pacer.now_ns();
            lateness.saturating_record(now.saturating_sub(offset));
            if let Some(id) = book.send(offset, now) {
                book.answer(id, Ok(Committed { slot: Slot(1), output: 0, phases: Phases::default() }));
            }
        }
        lateness
    });
    let Ok(lateness) = thread.join() else { return eprintln!("{id}: the pacer panicked") };
    let micros = |quantile| lateness.value_at_quantile(quantile) as f64 / 1e3;
    say!(
        "{id}: send delay p50 {:.0} µs, p99 {:.0} µs, p99.9 {:.0} µs, worst {:.0} µs",
        micros(0.5),
        micros(0.99),
        micros(0.999),
        micros(1.0)
    );
}
