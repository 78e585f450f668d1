//! Load generation: the arrival schedule, the thread that sends requests on time, and the `RequestTracker` that tracks them.
//!
//! The open loop is the main mode. Arrivals are scheduled in advance and latency counts from each request's *intended*
//! time, so a stalled system cannot hide the requests that it delayed (coordinated omission). The closed loop, in which
//! a client sends its next request after the previous answer, is for saturation and for Criterion.

mod arrivals;
mod blocks;
mod closed_loop;
#[cfg(test)]
mod holding;
mod open_loop;
mod outlet;
mod outside_stalls;
mod share;
mod trace;
mod tracker;

pub use crate::pacer::Pacer;
pub use crate::recorder::{LatencyPart, PartTimes, Recorder, SpanTotals, encoded};
pub use arrivals::ArrivalSchedule;
pub use blocks::BlockCounts;
pub use closed_loop::{ClosedLoop, ClosedLoopError, burn, burn_ns};
pub use open_loop::{IntervalRecord, OpenLoop, PhaseRecord, run_phase};
pub use open_loop::{SlowLimit, Turns, drain, run_phase_in_turns, run_phase_with_others, run_phase_within};
pub use outside_stalls::OutsideStalls;
pub use share::{GeneratorShare, OtherGenerators, PartOfPhase};
pub use trace::{RequestEnd, SentRequest, Trace};
pub use tracker::{RequestTracker, Window};
