//! Benchmarks for distributed consensus protocols. This crate provides load, clocks, measurements, statistics,
//! baselines and reports for protocols that implement the traits of [`protocol_core`].
//!
//! A library author implements [`protocol_core::Protocol`], and writes a bench target that consists of one call:
//!
//! ```no_run
//! # fn suite() -> consensus_bench::suite::Suite { Default::default() }
//! fn main() -> std::process::ExitCode {
//!     consensus_bench::bench::scenarios(&["high_load"], &suite())
//! }
//! ```
//!
//! A [`suite`] lists the protocols. [`bench`](mod@bench) turns a suite into bench targets, and [`cli`] turns it into a
//! command line. A [`scenario`] defines a benchmark, and [`results`] hold its measurements. With the allocator in
//! [`resources`], the results include heap usage.

pub mod bench;
mod call;
mod child_requests;
pub mod cli;
mod named_scenarios;
pub mod results;
pub mod scenario;
mod session;

/// The allocator that counts heap allocations per commit. A program that installs it gets the heap in its results.
///
/// ```
/// #[global_allocator]
/// static ALLOCATOR: consensus_bench::resources::CountingAllocator = consensus_bench::resources::CountingAllocator;
/// # fn main() {}
/// ```
///
/// [`Counting`](resources::Counting) wraps another allocator instead of the system's.
pub mod resources {
    pub use consensus_bench_run::resources::{Counting, CountingAllocator};
}

/// The protocols of a program by name, each with its settings.
///
/// ```
/// use std::sync::Arc;
///
/// use consensus_bench::suite::Suite;
/// # struct MyRaft;
/// # impl protocol_core::Protocol for MyRaft {
/// #     fn descriptor(&self) -> protocol_core::Descriptor {
/// #         protocol_core::Descriptor::new("my-raft", protocol_core::Family::Raft)
/// #     }
/// # }
///
/// let suite = Suite::of([Arc::new(MyRaft) as _])?;
/// assert_eq!(suite.get("my-raft@processes")?.protocol.descriptor().name, "my-raft");
/// # Ok::<(), consensus_bench::suite::SuiteError>(())
/// ```
pub mod suite {
    pub use consensus_bench_run::suite::{Microbenchmark, Primitive, Registration, Suite, SuiteError};
}
