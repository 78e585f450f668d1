//! Measures the cost model: the CPU cost of each protocol's work on this machine, and the delays added by the machine's
//! threads, links and disk. Virtual time reads the model from `baselines/<machine>/costs.json`.
//!
//! The model leaves out:
//!
//! - cold caches after the first round that follows a sleep, page faults and the growth of memory;
//! - the CPU time of the threads for logs and delayed links, and the resolution of tokio's timers;
//! - the longest 2 % of the delays of timers, links and flushes, which other programs cause;
//! - flushes that delay each other more than during the calibration, and the slower flushes of an idle disk.

mod machine_times;
mod own_steps;
mod protocol_costs;

pub use consensus_bench_data::scenario::WorkCosts;
pub use consensus_bench_run::costs::*;
pub use machine_times::measure_machine;
pub(crate) use machine_times::measure_rare_flushes;
pub use protocol_costs::is_not_simulated;
pub(crate) use protocol_costs::slowness;
pub use protocol_costs::{CalibrationDesign, measure_protocol};
