//! Measures the simulator's events per second, for each protocol that supports virtual time.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use consensus_bench::bench::{BenchArgs, with_criterion};
use consensus_bench_process::exit::{EXIT_OK, final_code};
use criterion::{BenchmarkId, Criterion, Throughput};
use protocol_core::{Command, CommandId, Simulation, SimulationSpec, Time, notices};

const NEVER: Time = Time(u64::MAX);
/// The clients' timeout. Gossip may miss a replica, and the answer would then never come.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);
/// The usual time of a benchmark, and the number of benchmarks between two lines of progress.
const BENCHMARK_S: f64 = 2.5;
const BENCHMARKS_PER_LINE: usize = 8;

/// A closed loop of clients, each with one request in flight.
struct ClosedLoop {
    simulation: Box<dyn Simulation>,
    next_id: u64,
}

impl ClosedLoop {
    fn send(&mut self, at: Time) {
        self.simulation.submit(at, Command::new(CommandId(self.next_id), &[0x5A; 128]), at + CLIENT_TIMEOUT);
        self.next_id += 1;
    }

    /// Runs at least `events` events, and returns the actual number.
    fn run(&mut self, events: u64) -> u64 {
        let start = self.simulation.events();
        while self.simulation.events() - start < events {
            self.simulation.run_until_answer(NEVER);
            for answered in self.simulation.take_answers() {
                self.send(answered.answered);
            }
        }
        self.simulation.events() - start
    }
}

fn main() -> ExitCode {
    with_criterion(time_events);
    final_code(EXIT_OK).into()
}

fn time_events(criterion: &mut Criterion) {
    let suite = consensus_bench_suite::suite();
    let args = BenchArgs::from_env();
    let mut all = Vec::new();
    for (replicas, clients) in [(5, 1), (5, 64), (31, 1), (101, 1)] {
        let parameter = format!("replicas={replicas}/clients={clients}");
        let is_wanted = |name: &str| args.wants(&format!("simulator/{name}/{parameter}"));
        let wanted = suite.all().iter().filter(|protocol| is_wanted(&protocol.name));
        all.extend(wanted.map(|protocol| (protocol, replicas, clients, parameter.clone())));
    }
    let shows_steps = !(args.list || args.test || std::env::args().any(|flag| flag == "--quiet"));
    let count = all.len();
    let started = Instant::now();
    let mut group = criterion.benchmark_group("simulator");
    group.throughput(Throughput::Elements(1));
    for (done, (protocol, replicas, clients, parameter)) in all.into_iter().enumerate() {
        if shows_steps && done % BENCHMARKS_PER_LINE == 0 {
            let each_s = if done == 0 { BENCHMARK_S } else { started.elapsed().as_secs_f64() / done as f64 };
            let left_s = each_s * (count - done) as f64;
            notices::print(format_args!("simulator: step {} of {count}, about {left_s:.0} s left", done + 1));
        }
        let spec = SimulationSpec::uniform(replicas, Duration::from_micros(250), 1);
        // The bench targets `cost` and `wan` already report protocols without virtual time.
        let Ok(simulation) = protocol.protocol.simulate(&spec) else { continue };
        let mut closed = ClosedLoop { simulation, next_id: 0 };
        (0..clients).for_each(|_| closed.send(Time(0)));
        group.bench_function(BenchmarkId::new(&protocol.name, parameter), |bencher| {
            bencher.iter_custom(|events| {
                let started = Instant::now();
                let ran = closed.run(events);
                // A round ends with an answer, which may be a few events later.
                started.elapsed().mul_f64(events as f64 / ran as f64)
            });
        });
    }
    group.finish();
}
