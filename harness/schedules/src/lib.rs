//! Runs seeded schedules of faults in virtual time, and checks the protocol's guarantees after each. A schedule that violates a
//! guarantee is shrunk, written to a file, and explained. `explore`, the gate and the tests of an adapter all call this engine.
//!
//! The simulator orders timers and other inputs by their exact times, so only tests in real time cover bugs
//! that need a message and a timer in the same round.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`, and tests `protocol_conformance`.

mod case;
mod crash;
mod draw;
mod event;
mod file;
mod gaps;
mod hang;
pub mod history;
mod inner_invariants;
mod invariants;
mod json;
mod memory;
mod operator;
mod outcome;
mod panics;
mod repeat;
mod run;
mod running;
mod schedule;
mod shrink;
mod situation;
pub mod story;
mod strike;
mod sweep;
mod varied;
mod watch;
mod wide;

pub use case::{COMMITTED, Case, EXTENSION, Explained, FINDINGS, schedules_in, write_in_new_folder};
pub use event::ScheduleEvent;
pub use gaps::{not_covered_by_test, out_of_reach};
pub use hang::{Hang, StackOf, with_watchdog};
pub use memory::MEMORY_GROWTH_PREFIX;
pub use outcome::{ExploreError, Outcome, Promise, Violation};
pub use repeat::{NOT_DETERMINISTIC_PREFIX, REPEATED_SCHEDULES, cases_to_repeat};
pub use run::{ScheduleResult, run_schedule};
pub use schedule::{Schedule, ScheduleParameters};
pub use shrink::{are_alike, minimize};
pub use sweep::{FailingSeed, ScheduleSeries, Search, ShrinkLimits, Survey, SweepReport};
pub use watch::MAX_ENTRIES;
