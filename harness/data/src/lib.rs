//! Plans, results and their files. Nothing here prints or starts a program.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod analysis;
pub mod behaviour;
mod borrowed;
pub mod escape;
pub mod exact_values;
pub mod files;
pub mod inner;
pub mod machine;
/// The keys of metrics. They are internal to the harness and not exported to programs.
pub mod metric {
    pub use crate::results::declared::{Form, Kind, Quantity};
    pub use crate::results::exact::{growth_key, part_of};
    pub use crate::results::key::{Key, Part, Variant};
    pub use crate::results::metrics::*;
}
/// Plans, which describe a run as files and flags specify it. They are internal to the harness and not exported to
/// programs.
pub mod plan {
    pub use crate::released::{generators, placement_of, use_generators, use_hosts};
    pub use crate::results::topic::{Topic, groups_in};
    pub use crate::scenario::file::Plans;
    pub use crate::scenario::plan::*;
}
pub mod quantity;
mod released;
pub mod results;
/// Rows and runs. They are internal to the harness and not exported to programs.
pub mod row {
    pub use crate::results::row::*;
}
pub mod scenario;
pub mod sharing;
pub mod stored;
pub mod summary;
pub mod task;
pub mod text;
pub mod threshold;
pub mod topology;
