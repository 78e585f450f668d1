//! Tables, comparisons, exports, profiles and the history of consensus-bench. Programs use it through `consensus_bench`.

pub mod code_advice;
pub mod compare;
pub mod export;
pub mod history;
pub mod import;
pub mod kept_advice;
pub mod profile;
pub mod table;
