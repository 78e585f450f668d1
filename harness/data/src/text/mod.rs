//! Reads the text files that users write, and points to their mistakes.

use std::time::Duration;

mod lines;
mod nearest;
mod rewritten;
mod toml_file;
mod typed;

pub(crate) use consensus_bench_common::text::to_utf_8;
pub use consensus_bench_common::text::{as_saved, decode, read};
pub use lines::Lines;
pub use nearest::{did_you_mean, offer};
pub(crate) use toml_file::explain_error;
pub use toml_file::{at_key, parse, parse_over};
pub use typed::typed_number;

/// Parses an age such as `7d`. A bare `m` is rejected, because a user who meant months would lose everything older than
/// that many minutes.
pub fn parse_age(text: &str) -> Option<Duration> {
    let has_bare_m = text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "m");
    humantime::parse_duration(text).ok().filter(|_| !has_bare_m)
}
