//! Measures the simulator's events per second, for each protocol that supports virtual time.

use std::process::ExitCode;
use std::time::Duration;

use consensus_bench::bench::with_criterion;
use consensus_bench::exit::{EXIT_OK, final_code};
use criterion::{BenchmarkId, Criterion, Throughput};
use protocol_core::{Command, CommandId, Simulation, SimulationSpec, Time};

const NEVER: Time = Time(u64::MAX);
/// The clients' timeout. Gossip may miss a replica, and the answer would then never come.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);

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
    let mut group = criterion.benchmark_group("simulator");
    group.throughput(Throughput::Elements(1));
    for (replicas, clients) in [(5, 1), (5, 64), (31, 1), (101, 1)] {
        for protocol in suite.all() {
            let spec = SimulationSpec::uniform(replicas, Duration::from_micros(250), 1);
            // The bench targets `cost` and `wan` already report protocols without virtual time.
            let Ok(simulation) = protocol.protocol.simulate(&spec) else { continue };
            let mut closed = ClosedLoop { simulation, next_id: 0 };
            (0..clients).for_each(|_| closed.send(Time(0)));
            let id = BenchmarkId::new(&protocol.name, format!("replicas={replicas}/clients={clients}"));
            group.bench_function(id, |bencher| {
                bencher.iter_custom(|events| {
                    let started = std::time::Instant::now();
                    let ran = closed.run(events);
                    // A round ends with an answer, which may be a few events later.
                    started.elapsed().mul_f64(events as f64 / ran as f64)
                });
            });
        }
    }
    group.finish();
}
