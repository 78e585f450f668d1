//! Safety sweeps: many seeded schedules of faults in virtual time, each followed by a check of what
//! clients were promised. A schedule that breaks a promise is made smaller until a person can read it.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod command;
mod draw;
mod event;
mod legacy;
mod operator;
mod outcome;
mod panics;
mod repeat;
mod run;
mod shrink;
mod strike;
mod sweep;
mod timeline;
mod varied;

pub use legacy::{Action, Schedule, Shrunk, Step, differs_again, run, shrink};
pub use outcome::{ExploreError, Outcome, Promise, Violation};
pub use repeat::{not_deterministic, varied_differs_again};
pub use sweep::{Finding, Survey, Sweep, SweepReport, survey, survey_varied, sweep};
pub use timeline::{Conditions, Plan};
