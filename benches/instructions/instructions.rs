//! Counts the instructions of every routine with callgrind: `cargo bench -p consensus-bench-instructions`.
//! `consensus-bench gate` compares the counts, as docs/reference/verdicts.md#counts describes.

#![expect(missing_docs, reason = "gungraun's macros write no documents")]

use std::hint::black_box;

use consensus_bench_callgrind::C_LIBRARY;
use consensus_bench_instructions::Routine;
// The macros refer to the crate by this name.
use iai_callgrind as gungraun;
use iai_callgrind::{Callgrind, LibraryBenchmarkConfig, library_benchmark, library_benchmark_group, main};

fn prepare(name: &str) -> Box<dyn Routine> {
    consensus_bench_instructions::prepare(name).unwrap_or_else(|error| panic!("{error}"))
}

fn check(mut done: Box<dyn Routine>) {
    done.check().unwrap_or_else(|what| panic!("counts are withheld: {what}"));
}

// The benchmarks are named after the rows, with `_` for `-`. Only this function's instructions are counted, not those
// of the setup, the check or the drop.
#[library_benchmark(setup = prepare, teardown = check)]
#[bench::raft_rs("raft-rs")]
#[bench::openraft("openraft")]
#[bench::omnipaxos("omnipaxos")]
#[bench::pbft("pbft")]
#[bench::pbft_signed("pbft-signed")]
#[bench::tendermint_mac("tendermint-mac")]
#[bench::tendermint("tendermint")]
#[bench::plumtree("plumtree")]
#[bench::swim("swim")]
#[bench::abd("abd")]
#[bench::dynamo("dynamo")]
#[bench::record("record")]
#[bench::answer("answer")]
#[bench::schedule("schedule")]
#[bench::encode("encode")]
#[bench::decode("decode")]
#[bench::simulator("simulator")]
fn workload(mut ready: Box<dyn Routine>) -> Box<dyn Routine> {
    black_box(ready.run());
    ready
}

library_benchmark_group!(name = counts, benchmarks = workload);

// Cache simulation takes time, and its results are not stable.
main!(
    config = LibraryBenchmarkConfig::default().env(C_LIBRARY.0, C_LIBRARY.1).tool(Callgrind::with_args(["--cache-sim=no"]));
    library_benchmark_groups = counts
);
