//! Safety sweeps: runs many seeded fault schedules in virtual time, and checks the protocol's guarantees after each. A
//! schedule that violates a guarantee is shrunk, written to a file, and explained.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

mod case;
pub mod command;
mod draw;
mod event;
mod file;
mod fresh_processes;
mod gaps;
mod hang;
mod history;
mod inner_invariants;
mod invariants;
mod json;
mod memory;
mod operator;
mod outcome;
mod page;
mod panics;
mod repeat;
mod run;
mod running;
mod schedule;
mod shrink;
mod situation;
mod story;
mod strike;
mod sweep;
mod varied;
mod watch;
mod wide;

pub use case::{Case, EXTENSION, Explained, ExplanationFiles, FINDINGS};
pub use event::ScheduleEvent;
pub use fresh_processes::{TraceRequest, check_determinism_of};
pub use gaps::out_of_reach;
pub use hang::{Hang, StackOf, with_watchdog};
pub use outcome::{ExploreError, Outcome, Promise, Violation};
pub use page::render_finding_page;
pub use run::{ScheduleResult, run_schedule};
pub use schedule::{Schedule, ScheduleParameters};
pub use shrink::{are_alike, minimize};
pub use sweep::{FailingSeed, ScheduleSeries, Search, ShrinkLimits, Survey, SweepReport};
