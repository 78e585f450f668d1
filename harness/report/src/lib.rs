//! What is written beside the results of a run: report pages, files for other tools, and advice. Programs use it through
//! `consensus_bench`.

pub mod report;
