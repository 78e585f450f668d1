//! The workloads as Criterion's benchmarks, named `workload/protocol`.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use consensus_bench_command::store;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK, EXIT_TOOL, EXIT_UNSAFE, print_violations};
use consensus_bench_process::output::note;
use consensus_bench_process::printed;
use consensus_bench_run::resources::keep_free_pages;
use consensus_bench_run::suite::{Registration, Suite};
use consensus_bench_run::workloads::{PATHS, Workload, WorkloadOutcome};
use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, SamplingMode};

use super::args::BenchArgs;
use super::aside::OutputCapture;
use super::closed::{criterion, run_captured};
use super::matching::required_filter;
use super::target::report_error;

/// Times the workloads that match the filter, and returns the exit code. The time is the cluster's CPU time.
pub(super) fn run(suite: &Suite) -> u8 {
    let (args, mut code, mut has_matched) = (BenchArgs::from_env(), EXIT_OK, false);
    keep_free_pages();
    let mut criterion = criterion();
    printed::divert(|| store().home);
    for workload in Workload::paths() {
        let mut group = criterion.benchmark_group(workload.name());
        group.sampling_mode(SamplingMode::Flat);
        for protocol in suite.all().iter().filter(|one| args.wants(&workload.row(&one.name))) {
            let row = workload.row(&protocol.name);
            // Criterion has no way for a benchmark to fail, so a first run decides whether there is one.
            match workload.measure(protocol) {
                WorkloadOutcome::Unsupported if args.list => continue,
                WorkloadOutcome::Unsupported => {
                    note!("{row}: the protocol has no such path");
                    continue;
                }
                WorkloadOutcome::Measured(_) if time(&mut group, &workload, protocol) => {}
                WorkloadOutcome::Measured(_) => code = code.max(EXIT_BASELINE),
                WorkloadOutcome::Failed(reason) => {
                    code = code.max(report_error(&format!("{row}: {reason}"), EXIT_TOOL))
                }
                WorkloadOutcome::Unsafe(violations) => {
                    print_violations(&row, &[violations]);
                    code = EXIT_UNSAFE;
                }
            }
            has_matched = true;
        }
        run_captured(true, || group.finish());
    }
    run_captured(true, || criterion.final_summary());
    match required_filter(&args).filter(|_| !has_matched) {
        Some(pattern) => {
            let names = Vec::from_iter(PATHS.iter().map(|path| path.name)).join(", ");
            let why = format!(
                "nothing ran for `{pattern}`; names have the form WORKLOAD/PROTOCOL, with the workloads {names}"
            );
            report_error(&why, EXIT_BASELINE)
        }
        None => code,
    }
}

/// Lets Criterion time a workload. Returns `false` if Criterion panicked, as it does for a missing baseline.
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
