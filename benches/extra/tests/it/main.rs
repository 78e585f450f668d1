//! Tests of the extra suite, in one program.
#![allow(clippy::unwrap_used)]

mod program;
mod stores;
