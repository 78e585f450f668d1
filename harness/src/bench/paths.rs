//! The workloads as Criterion's benchmarks, named `workload/protocol`.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::{Duration, SystemTime};

use consensus_bench_load::quantity::{NOTHING, in_unit};
use consensus_bench_process::exit::{EXIT_UNSAFE, print_violations};
use consensus_bench_process::output::{note, say, write_stderr};
use consensus_bench_run::resources::keep_free_pages;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::workloads::{Workload, WorkloadOutcome};
use criterion::measurement::WallTime;
use criterion::{BenchmarkFilter, BenchmarkGroup, SamplingMode};

use super::aside::OutputCapture;
use super::closed::{ClosedLoops, begin_step, criterion, is_measuring, run_captured};
use super::target_scenario::TargetScenario;
use super::times::{PathTiming, paths_table};
use crate::session::Session;

impl ClosedLoops<'_> {
    /// Times the scenario's path, if it is one, for the protocols that match the filter. The time is the cluster's CPU
    /// time.
    pub(super) fn run_path(&mut self, session: &mut Session, scenario: &TargetScenario) {
        let Some(path) = scenario.timed_path() else { return };
        let workload = Workload::Path(path);
        let shows_output = self.path_times.is_none();
        keep_free_pages();
        // Criterion's filter does not know the name that stands for all paths.
        let mut criterion =
            self.samples.configure(criterion()).with_benchmark_filter(BenchmarkFilter::AcceptAll);
        let mut group = criterion.benchmark_group(workload.name());
        group.sampling_mode(SamplingMode::Flat);
        for protocol in scenario.suite.all() {
            let Some(row) = scenario.timed_ids(protocol, self.args).pop().filter(|_| !session.is_over())
            else {
                continue;
            };
            if self.args.wants_growth() {
                session.want_growth(path, protocol);
            }
            let _line = begin_step(session.steps(), &row, shows_output);
            let started = SystemTime::now();
            // Criterion has no way for a benchmark to fail, so a first run decides whether there is one.
            match workload.measure(protocol) {
                WorkloadOutcome::Unsupported if self.args.list => {}
                WorkloadOutcome::Unsupported => note!("{row}: the protocol has no such path"),
                WorkloadOutcome::Measured(_) if time(&mut group, &workload, protocol, shows_output) => {}
                WorkloadOutcome::Measured(_) => {
                    session.failed(&row, "Criterion could not time it; the reason is above")
                }
                WorkloadOutcome::Failed(reason) => session.failed(&row, &reason),
                WorkloadOutcome::Unsafe(violations) => {
                    print_violations(&row, &[violations]);
                    session.set_exit_code(EXIT_UNSAFE);
                }
            }
            let id = [workload.name(), &protocol.name, ""];
            if let Some(time) = self.samples.measured_time(id, started).filter(|_| is_measuring(self.args)) {
                self.measured.push(id.map(String::from));
                if let Some(times) = &mut self.path_times {
                    times.push(PathTiming { workload: path.name, protocol: protocol.name.clone(), time });
                }
                for name in self.samples.shown_baseline.iter().filter(|_| !self.args.has_format) {
                    let stored = self.samples.stored_time(id, name).map(|time| in_unit(time.ns, "ns"));
                    stored
                        .iter()
                        .for_each(|time| say!("{row}: `{name}` stored {time}, which gets no verdict"));
                }
            }
        }
        run_captured(shows_output, || group.finish());
    }

    /// Prints the times of the workloads that Criterion has not printed, and passes them on to the run's page.
    pub(super) fn show_paths(&self, session: &mut Session) {
        let Some(times) = self.path_times.as_ref().filter(|times| !times.is_empty()) else { return };
        let table = paths_table(times);
        say!("\npaths: CPU time of all replicas for one run of each workload, in simulated time");
        say!("{}", table.clone().compact().terminal());
        say!("Protocols do different work here, and {NOTHING} marks a workload that one lacks.");
        say!("`--verbose` prints Criterion's intervals.");
        session.workload_times = Some(table);
    }
}

/// Lets Criterion time a workload. Returns `false` if Criterion or the workload panicked.
fn time(
    group: &mut BenchmarkGroup<'_, WallTime>,
    workload: &Workload,
    protocol: &Registration,
    shows_output: bool,
) -> bool {
    let cpu_ns = || match workload.measure(protocol) {
        WorkloadOutcome::Measured(costs) => costs.cpu_ns,
        other => {
            note!(
                "{}: it is not deterministic, because a later run gave {other:?}",
                workload.row(&protocol.name)
            );
            resume_unwind(Box::new(()))
        }
    };
    let capture = OutputCapture::begin(shows_output).ok();
    let time_of = |runs: u64| {
        let work = || Duration::from_nanos((0..runs).map(|_| cpu_ns()).sum());
        capture.as_ref().map_or_else(work, |capture| capture.suspend(work))
    };
    let timed = catch_unwind(AssertUnwindSafe(|| {
        group.bench_function(&protocol.name, |bencher| {
            bencher.iter_custom(time_of);
        });
    }));
    let captured = capture.map(OutputCapture::end).unwrap_or_default();
    if timed.is_err() {
        write_stderr(&captured);
    }
    timed.is_ok()
}
