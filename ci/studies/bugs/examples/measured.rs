//! The program that `ci/study precision` builds once for each change.

use std::process::ExitCode;

use consensus_bench::resources::CountingAllocator;
use consensus_bench::suite::{Suite, SuiteError};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

fn main() -> Result<ExitCode, SuiteError> {
    Ok(consensus_bench::cli::main(&Suite::of(consensus_bench_protocols::all())?))
}
