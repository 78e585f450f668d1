//! The workloads as Criterion's benchmarks, named `workload/protocol`.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::{Duration, SystemTime};

use consensus_bench_load::quantity::in_unit;
use consensus_bench_process::exit::{EXIT_UNSAFE, print_violations};
use consensus_bench_process::output::{note, say};
use consensus_bench_run::resources::keep_free_pages;
use consensus_bench_run::suite::Registration;
use consensus_bench_run::workloads::{Workload, WorkloadOutcome};
use criterion::measurement::WallTime;
use criterion::{BenchmarkFilter, BenchmarkGroup, SamplingMode};

use super::aside::OutputCapture;
use super::closed::{ClosedLoops, criterion, is_measuring, run_captured};
use super::target_scenario::TargetScenario;
use crate::session::Session;

impl ClosedLoops<'_> {
    /// Times the scenario's path, if it is one, for the protocols that match the filter. The time is the cluster's CPU
    /// time.
    pub(super) fn run_path(&mut self, session: &mut Session, scenario: &TargetScenario) {
        let Some(path) = scenario.timed_path() else { return };
        let workload = Workload::Path(path);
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
            if self.criterion_flags.wants_growth(self.args) {
                session.want_growth(path, protocol);
            }
            let _line = session.steps().begin_plainly(&row);
            let started = SystemTime::now();
            // Criterion has no way for a benchmark to fail, so a first run decides whether there is one.
            match workload.measure(protocol) {
                WorkloadOutcome::Unsupported if self.args.list => {}
                WorkloadOutcome::Unsupported => note!("{row}: the protocol has no such path"),
                WorkloadOutcome::Measured(_) if time(&mut group, &workload, protocol) => {}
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
            if is_measuring(self.args) && self.samples.measured_time(id, started).is_some() {
                self.measured.push(id.map(String::from));
                for name in self.samples.shown_baseline.iter().filter(|_| !self.criterion_flags.has_format) {
                    let stored = self.samples.stored_time(id, name).map(|time| in_unit(time.ns, "ns"));
                    stored
                        .iter()
                        .for_each(|time| say!("{row}: `{name}` stored {time}, which gets no verdict"));
                }
            }
        }
        run_captured(true, || group.finish());
    }
}

/// Lets Criterion time a workload. Returns `false` if Criterion or the workload panicked.
fn time(group: &mut BenchmarkGroup<'_, WallTime>, workload: &Workload, protocol: &Registration) -> bool {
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
    let capture = OutputCapture::begin(true).ok();
    let time_of = |runs: u64| {
        let work = || Duration::from_nanos((0..runs).map(|_| cpu_ns()).sum());
        capture.as_ref().map_or_else(work, |capture| capture.suspend(work))
    };
    catch_unwind(AssertUnwindSafe(|| {
        group.bench_function(&protocol.name, |bencher| {
            bencher.iter_custom(time_of);
        });
    }))
    .is_ok()
}
