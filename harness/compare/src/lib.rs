//! Compares a base and a head, which may be programs, protocols or stored runs, and decides whether the head passes.
//! `--baseline`, `compare`, the gate and `prove` all call [`stages::compare`].
//!
//! | module | job |
//! |---|---|
//! | [`benchmark`], [`policy`] | what is compared, and what may block |
//! | [`sides`], [`identity`], [`request`] | the two programs, what they start, and what they are asked |
//! | [`counts`], [`instructions`], [`timings`] | the three kinds of evidence, each with its judge |
//! | [`stages`] | the order in which a comparison gathers them |
//! | [`verdict`] | the report, and the one function that decides |
//! | [`view`] | the report for a terminal, a comment, a page, JUnit and JSON |
//! | [`rows`], [`baseline`] | stored rows, and the programs behind them |
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod baseline;
pub mod benchmark;
pub mod committed;
pub mod counts;
pub mod edits;
pub mod findings;
pub mod identity;
pub mod instructions;
pub mod observer;
pub mod pairing;
pub mod policy;
pub mod request;
pub mod rows;
pub mod seeds;
pub mod shift;
pub mod sides;
pub mod stages;
pub mod surveys;
pub mod timings;
pub mod verdict;
pub mod view;
