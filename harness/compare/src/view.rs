//! The content of every view of a [report](crate::verdict::Report): the decision, then each cause once, and then
//! the next step. The terminal's view is here too.

mod causes;
mod decision;
mod details;
pub mod format;
mod grid;
pub mod json;
mod json_text;
mod junit;
pub mod markdown;
mod next_step;
#[cfg(test)]
mod samples;
mod terminal;
mod value;
pub mod words;

#[cfg(test)]
mod tests;

pub use causes::{Cause, causes};
pub use decision::{Decision, decision};
pub use details::{Listing, listings};
pub use grid::{grid, legend};
pub use next_step::{Paste, Step, next_steps};
pub use terminal::{full_text, screen};
pub use value::{Value, values, verdict_of};
