//! Scenarios, results and their files. Nothing here prints or starts a program.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod analysis;
pub mod cycles;
pub mod exact_values;
pub mod files;
pub mod machine;
/// The keys of metrics.
pub mod metric {
    pub use crate::results::declared::{Area, Combination, Form, Kind, Quantity};
    pub use crate::results::exact::{growth_key, part_of};
    pub use crate::results::key::{Key, Part, Variant};
    pub use crate::results::metrics::*;
    pub use crate::results::window::{Formula, Per, TimeBase, Window};
}
pub mod quantity;
pub mod results;
pub mod scenario;
pub mod sharing;
pub mod stored;
pub mod summary;
pub mod task;
pub mod text;
pub mod threshold;
pub mod topology;

pub use consensus_bench_common::{behaviour, escape};
