//! Runs on the machine's own clock.

mod closed;
mod generator;
mod generators;
mod knee;
mod machine_record;
pub(crate) mod phases;
mod stage;
pub(crate) mod sweep;

pub use closed::ClosedStage;
pub use generator::GeneratorPart;
pub use phases::await_first_commit;
pub use stage::{Load, Stage};
