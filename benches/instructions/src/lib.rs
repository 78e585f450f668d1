//! The routines whose instructions are counted: the commits of every protocol in virtual time, on one thread with
//! fixed seeds, and the harness's own hot paths. They are deterministic, so a count reveals changes that are too small
//! for a timer.
//!
//! The bench target counts instructions under callgrind. The binary `instruction-workloads` runs the same routines
//! without valgrind, and reports their numbers of operations and their heap allocations.

mod closed_loop;
mod paths;
mod relay;

use consensus_bench_gate::instructions::Per;

pub use closed_loop::ClosedLoop;
pub use relay::{Relay, RelayMessage};

/// A prepared routine, of which one run is counted.
pub trait Routine {
    /// Runs the routine, and returns the number of operations.
    fn run(&mut self) -> u64;

    /// Checks the run. If the check fails, the run's counts are not reported.
    fn check(&mut self) -> Result<(), String>;
}

/// Returns the name and unit of every routine, in the order of the tables.
pub fn names() -> Vec<(&'static str, Per)> {
    let protocols = consensus_bench_protocols::all();
    let protocols = protocols.iter().map(|protocol| (protocol.descriptor().name, Per::Commit));
    protocols.chain(paths::ALL.iter().map(|(name, _)| (*name, Per::Operation))).collect()
}

/// Prepares the routine with this name. Fails if it is unknown or cannot start.
///
/// From then on the tokio host, which openraft brings into this program, seeds the thread's random numbers. The hash
/// tables of some libraries draw their keys from them, and different keys cause different work.
pub fn prepare(name: &str) -> Result<Box<dyn Routine>, String> {
    protocol_core::simulation::mark_thread_as_fresh();
    if let Some((_, make)) = paths::ALL.iter().find(|(path, _)| *path == name) {
        return make().map_err(|error| format!("{name}: {error}"));
    }
    let mut protocols = consensus_bench_protocols::all().into_iter();
    let protocol = protocols
        .find(|protocol| protocol.descriptor().name == name)
        .ok_or_else(|| format!("no workload is called {name}: see benches/protocols and src/paths.rs"))?;
    match ClosedLoop::start(&*protocol) {
        Ok(clients) => Ok(Box::new(clients)),
        Err(error) => Err(format!("{name}: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_routine_is_repeatable_and_passes_its_check() {
        for (name, _) in names() {
            let run = || {
                let mut routine = prepare(name).unwrap();
                let operations = routine.run();
                routine.check().unwrap_or_else(|what| panic!("{name}: {what}"));
                operations
            };
            let operations = run();
            assert!(operations > 0, "{name} did nothing");
            assert_eq!(run(), operations, "{name}");
        }
    }

    #[test]
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    fn hash_tables_have_the_same_keys_in_every_thread() {
        use std::hash::{BuildHasher, RandomState};
        let hash = || prepare("record").map(|_| RandomState::new().hash_one(1)).unwrap();
        assert_eq!(std::thread::spawn(hash).join().unwrap(), std::thread::spawn(hash).join().unwrap());
    }

    #[test]
    fn names_are_unique_and_unknown_names_are_refused() {
        let mut all: Vec<&str> = names().into_iter().map(|(name, _)| name).collect();
        let count = all.len();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), count);
        assert!(prepare("nothing").is_err_and(|error| error.starts_with("no workload is called nothing")));
    }
}
