//! Every view of a [report](crate::verdict::Report): the headline, then each cause once, and then the next step. The terminal,
//! the comment, JUnit and JSON are here, and the page takes its content from here.

mod causes;
mod details;
mod grid;
mod headline;
pub mod json;
mod json_text;
mod junit;
mod markdown;
mod next_step;
mod rivals;
#[cfg(test)]
mod samples;
mod terminal;
#[cfg(test)]
mod tests;
mod value;
pub mod words;

pub use causes::{Cause, causes};
pub use details::{Listing, listings};
pub use grid::{grid, legend};
pub use headline::{Headline, headline};
pub use json_text::{ReportError, json_text};
pub use junit::junit;
pub use markdown::markdown;
pub use next_step::{Paste, Step, next_steps};
pub use terminal::{full_text, screen};
pub use value::{Value, values, verdict_of};
