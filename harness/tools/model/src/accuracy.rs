//! The matrix of planted answers, which checks the benchmark itself.
//!
//! ```text
//! planted property × kind of system × runner × clock ──► an experiment ──► every metric beside its planted value
//! ```
//!
//! One set of parameters drives a library, a replica program and a server. A true value follows from the
//! parameters and the load by arithmetic, and never from another measurement.
//!
//! A cell is a metric with a column at a site. It has a planted answer, or a reason why it has none.

mod answer;
mod check;
mod experiment;
mod matrix;
mod parameters;
mod plans;
mod property;
mod site;
mod systems;
mod text;

pub(crate) use check::{Finding, Report};
pub(crate) use matrix::Matrix;
pub(crate) use parameters::Parameters;
pub(crate) use systems::Systems;
pub(crate) use text::format_reports;

#[cfg(test)]
mod tests;
