//! Runs in real time.

pub(crate) mod after_exit;
pub mod block;
pub(crate) mod capacity;
mod closed;
mod first_commit;
pub(crate) mod fixed_work;
mod generator;
mod generators;
mod harness_cost;
pub(crate) mod ladder;
mod machine_record;
pub(crate) mod open;
pub(crate) mod own_memory;
mod phase_report;
pub(crate) mod phases;
mod probes;
mod rung;
mod stage;
pub(crate) mod sweep;

pub use closed::{ClosedStage, RunningClients};
pub use generator::GeneratorPart;
pub use stage::{RunningLoad, Stage};
