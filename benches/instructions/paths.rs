//! Counts the instructions of every path with callgrind: `cargo bench -p consensus-bench-instructions --bench paths`.
//! An argument or `CONSENSUS_BENCH_PROTOCOLS` names the protocols. docs/reference/workloads.md describes the paths.

#![expect(missing_docs, reason = "gungraun's macros write no documentation")]

use std::os::unix::process::CommandExt;
use std::process::Command;

use consensus_bench::bench::PROTOCOLS_VARIABLE;
use consensus_bench_callgrind::C_LIBRARY;
use consensus_bench_run::families;
use consensus_bench_run::suite::{Registration, Suite, SuiteError};
use consensus_bench_run::workloads::{METERED_FUNCTION, PATHS, Workload, WorkloadOutcome};
// The macros refer to the crate by this name.
use iai_callgrind as gungraun;
use iai_callgrind::{
    Callgrind, EntryPoint, LibraryBenchmarkConfig, library_benchmark, library_benchmark_group, main,
};

const USUAL_PROTOCOL: &str = "raft-rs";

fn select(names: &str) -> Result<Suite, SuiteError> {
    let names: Vec<_> = names.split(',').filter(|name| *name != "all").map(String::from).collect();
    let suite = Suite::of(consensus_bench_protocols::all())?;
    suite.select(&families::expand(&suite, &names))
}

/// Starts this program again with the protocols of its first argument in the variable. gungraun would take them for a
/// pattern of its numbered benchmarks, and run none.
fn move_protocols_to_variable() {
    let mut arguments = std::env::args().skip(1);
    let is_name = |first: &String| !first.starts_with('-') && !first.contains(['*', '?', ':']);
    let Some(names) = arguments.next().filter(is_name) else { return };
    if let Err(error) = select(&names) {
        eprintln!("error: {error}");
        std::process::exit(2);
    }
    let program = std::env::current_exe().unwrap_or_else(|error| panic!("{error}"));
    panic!("{}", Command::new(program).args(arguments).env(PROTOCOLS_VARIABLE, names).exec());
}

fn config() -> LibraryBenchmarkConfig {
    move_protocols_to_variable();
    let metered = EntryPoint::Custom(format!("*{METERED_FUNCTION}*"));
    LibraryBenchmarkConfig::default()
        .env(C_LIBRARY.0, C_LIBRARY.1)
        .pass_through_env(PROTOCOLS_VARIABLE)
        .tool(Callgrind::with_args(["--cache-sim=no"]).entry_point(metered))
        .clone()
}

/// Returns each path of each chosen protocol, as far as the protocol has it.
fn rows() -> Vec<(Workload, Registration)> {
    let names = std::env::var(PROTOCOLS_VARIABLE).unwrap_or_else(|_| USUAL_PROTOCOL.into());
    let suite = select(&names).unwrap_or_else(|error| panic!("{error}"));
    let all = suite.all().iter().flat_map(|protocol| PATHS.iter().map(move |path| (path, protocol)));
    all.filter(|(path, protocol)| path.is_taken_by(protocol))
        .map(|(path, protocol)| (Workload::Path(path), protocol.clone()))
        .collect()
}

// gungraun numbers the elements of an iterator, so each benchmark prints its name.
#[library_benchmark]
#[benches::path(iter = rows())]
fn workload((workload, protocol): (Workload, Registration)) {
    println!("{}", workload.row(&protocol.name));
    let outcome = workload.measure(&protocol);
    assert!(
        matches!(outcome, WorkloadOutcome::Measured(_) | WorkloadOutcome::Unsupported),
        "counts are withheld: {outcome:?}"
    );
}

library_benchmark_group!(name = paths, benchmarks = workload);

main!(config = config(); library_benchmark_groups = paths);
