//! The cost model, measured: what work costs each protocol on this machine, and what its threads, links
//! and disk add. Virtual time takes it from `baselines/<machine>/costs.json`.

mod machine_times;
mod protocol_costs;

pub use consensus_bench_data::scenario::WorkCosts;
pub use consensus_bench_run::costs::*;
pub use machine_times::{measure_flushes, measure_machine, measure_rare_flushes};
pub use protocol_costs::is_not_simulated;
pub use protocol_costs::{Design, measure_primitive, measure_protocol, slowness};
