//! Runs on the machine's own clock.

mod closed;
mod disks;
mod failover;
mod fault_load;
pub(crate) mod faults;
mod generator;
mod generators;
mod knee;
mod machine_record;
pub(crate) mod phases;
pub(crate) mod procedure;
mod scene;
mod stage;
pub(crate) mod sweep;

pub use closed::ClosedStage;
pub use generator::GeneratorPart;
pub use generators::{generators, use_generators};
pub use phases::await_first_commit;
pub use stage::{Load, Stage};
