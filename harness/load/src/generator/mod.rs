//! Load generation: the arrival schedule, the thread that sends requests on time, and the `RequestTracker` that tracks them.
//!
//! The open loop is the main mode. Arrivals are scheduled in advance and latency counts from each request's *intended*
//! time, so a stalled system cannot hide the requests that it delayed (coordinated omission). The closed loop, in which
//! a client sends its next request after the previous answer, is for saturation and for Criterion.

mod arrivals;
mod blocks;
mod burn;
mod closed_block;
mod closed_loop;
#[cfg(test)]
mod holding;
mod loop_length;
mod open_loop;
mod outlet;
mod phase_record;
mod share;
mod trace;
mod tracker;

pub use crate::pacer::Pacer;
pub use crate::recorder::{LatencyPart, OutsideStalls, PartTimes, Recorder, SpanTotals, encoded};
pub use arrivals::ArrivalSchedule;
pub use blocks::BlockCounts;
pub use burn::{burn, burn_ns};
pub use closed_block::{BlockShape, ClosedBlock, ROUND_LIMIT};
pub use closed_loop::{ClosedLoop, ClosedLoopError, RunningLoop};
pub use loop_length::LoopLength;
pub use open_loop::{Control, OpenLoop, SlowLimit, Turns, run_phase};
pub use phase_record::{IntervalRecord, PhaseRecord, SentInterval, SentPhase};
pub use share::{GeneratorShare, OtherGenerators, PartOfPhase};
pub use trace::{SentRequest, Trace};
pub use tracker::RequestTracker;
