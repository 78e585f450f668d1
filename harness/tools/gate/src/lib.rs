//! The gate decides whether a change may be merged. It judges each metric with a test that suits its class, in tiers
//! from safety violations down to warnings. The crate `compare` has the policy that says which findings block, the
//! report, and its views.
//!
//! | tier | module | judges |
//! |---|---|---|
//! | 0 safety | `safety` | seeded schedules of faults |
//! | 1 exact | `exact` | counts of virtual time against the base's and the committed ones |
//! | 1 instructions | `instructions` | instructions and allocations under callgrind |
//! | 2 paired | `paired` | CPU and wall-clock time of base and head, interleaved |
//! | 3 targets | `targets` | thresholds of real runs |
//!
//! [`prove`](prove()) uses some of these tiers to check that a change is faster and keeps its guarantees.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

mod accepted;
mod against_base;
mod base_schedules;
mod batch;
pub mod command;
mod commits;
mod counting;
mod coverage;
mod declared;
mod edits;
mod error;
mod exact;
mod hand_over;
pub mod instructions;
mod instructions_error;
mod known;
mod known_change;
mod listings;
mod manifests;
mod named;
pub mod noise;
mod options;
pub(crate) mod paired;
mod panic_places;
mod program_counts;
mod prove;
mod python_library;
mod reach;
mod record;
mod run;
mod safety;
mod schedule_files;
mod sides;
pub mod source;
mod targets;
mod tiers;
mod time;
mod workloads;

pub use batch::{BatchResult, run_schedules};
pub use counting::{Counts, count_rows, counted_scenarios, reason_not_countable};
pub(crate) use coverage::{CoverageError, measure_coverage};
pub use error::GateError;
pub use known_change::change_between;
pub(crate) use named::false_verdicts;
pub(crate) use named::{Choice, compare_programs, compare_protocols};
pub use options::{GateOptions, head_target};
pub(crate) use prove::PROOF_STEPS;
pub(crate) use prove::SCHEDULES;
pub use prove::{
    Conformance, FailedTest, Library, Patch, PatchError, Proof, ProveError, ProveOptions, prove,
};
pub(crate) use run::{Ended, error_report, hang_report, run_gate_as_head};
pub use run::{Programs, judge_built};
pub use workloads::{CountedWorkload, count_named};
