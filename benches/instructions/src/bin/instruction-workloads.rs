//! Runs every routine once without valgrind, checks it, and prints its number of operations and its heap allocations
//! as JSON. Instruction counts cover a whole run, and are divided by this number of operations.

use std::collections::BTreeMap;
use std::process::ExitCode;

use consensus_bench::resources::CountingAllocator;
use consensus_bench_gate::instructions::{Per, WorkloadCounts};
use consensus_bench_instructions::{names, prepare};
use consensus_bench_process::exit::{EXIT_TOOL, EXIT_UNSAFE};
use consensus_bench_run::resources::ThreadHeapCounts;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

fn main() -> ExitCode {
    let mut rows = BTreeMap::new();
    for (name, per) in names() {
        match run(name, per) {
            Ok(row) => rows.insert(name, row),
            Err(what) => {
                eprintln!("{name}: {what}: its counts are withheld");
                return EXIT_UNSAFE.into();
            }
        };
    }
    match serde_json::to_string_pretty(&rows) {
        Ok(text) => {
            println!("{text}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("the counts can't be written: {error}");
            EXIT_TOOL.into()
        }
    }
}

fn run(name: &'static str, per: Per) -> Result<WorkloadCounts, String> {
    let mut routine = prepare(name)?;
    let before = ThreadHeapCounts::now().ok_or("heap allocations are not being counted")?;
    let operations = routine.run();
    let after = ThreadHeapCounts::now().ok_or("heap allocations are not being counted")?;
    routine.check()?;
    let ThreadHeapCounts { allocations, allocated_bytes } = after - before;
    Ok(WorkloadCounts { per, operations, allocations, allocated_bytes })
}
