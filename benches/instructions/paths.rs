//! Counts the instructions of every path with callgrind: `cargo bench -p consensus-bench-instructions --bench paths`.
//! An argument or `CONSENSUS_BENCH_PROTOCOLS` names the protocols. docs/reference/workloads.md describes the paths.

#![expect(missing_docs, reason = "gungraun's macros write no documentation")]

use std::os::unix::process::CommandExt;
use std::path::Path;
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
const RESTARTED: &str = "CONSENSUS_BENCH_RESTARTED";

fn select(names: &str) -> Result<Suite, SuiteError> {
    let names: Vec<_> = names.split(',').filter(|name| *name != "all").map(String::from).collect();
    let suite = Suite::of(consensus_bench_protocols::all())?;
    suite.select(&families::expand(&suite, &names))
}

fn names_in_variable() -> String {
    std::env::var(PROTOCOLS_VARIABLE).unwrap_or_else(|_| USUAL_PROTOCOL.into())
}

/// Starts this program again, because gungraun knows the benchmarks only by their numbers. It would take a protocol for a
/// pattern, hide the names that the benchmarks print, and compare one protocol's counts with those of another.
fn restart_for_gungraun() {
    if std::env::var_os(RESTARTED).is_some() {
        return;
    }
    let mut arguments = std::env::args().skip(1).peekable();
    let is_name = |first: &String| !first.starts_with('-') && !first.contains(['*', '?', ':']);
    let names = arguments.next_if(is_name).unwrap_or_else(names_in_variable);
    if let Err(error) = select(&names) {
        eprintln!("error: {error}");
        std::process::exit(2);
    }
    let mut again = Command::new(std::env::current_exe().unwrap_or_else(|error| panic!("{error}")));
    let home = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("gungraun").join(&names);
    let home = (names != USUAL_PROTOCOL).then(|| ("GUNGRAUN_HOME", home.into_os_string()));
    let defaults = home.into_iter().chain([("GUNGRAUN_NOCAPTURE", "true".into())]);
    again.envs(defaults.filter(|(name, _)| std::env::var_os(name).is_none()));
    panic!("{}", again.args(arguments).env(PROTOCOLS_VARIABLE, names).env(RESTARTED, "1").exec());
}

fn config() -> LibraryBenchmarkConfig {
    restart_for_gungraun();
    let metered = EntryPoint::Custom(format!("*{METERED_FUNCTION}*"));
    LibraryBenchmarkConfig::default()
        .env(C_LIBRARY.0, C_LIBRARY.1)
        .pass_through_env(PROTOCOLS_VARIABLE)
        .tool(Callgrind::with_args(["--cache-sim=no"]).entry_point(metered))
        .clone()
}

/// Returns each path of each chosen protocol, as far as the protocol has it.
fn rows() -> Vec<(Workload, Registration)> {
    let suite = select(&names_in_variable()).unwrap_or_else(|error| panic!("{error}"));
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
