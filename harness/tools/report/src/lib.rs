//! Reports for people to read: a self-contained HTML page, a summary of the same findings for the terminal, and the
//! data of every chart for other tools.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

pub mod charts;
mod hosts;
pub mod identity;
mod imports;
pub mod material;
pub mod story;

mod advice;
mod answer;
pub mod brief;
mod compared;
pub mod criterion_link;
pub mod data;
mod detail;
mod figures;
mod overview;
pub mod page;
mod profiles;
mod summary;
pub mod terminal;
mod verdict;
mod waits;

/// The file name of the page in a run's folder.
pub const DEFAULT_FILE: &str = "report.html";
/// The file name of a comparison's HTML page. The overview, `compare` and the gate write it to the store's home, and other runs to their folders.
pub const COMPARISON_PAGE: &str = "compared.html";

#[cfg(test)]
pub(crate) mod samples;
#[cfg(test)]
mod tests;
