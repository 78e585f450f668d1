//! The adapter's own tests, in one program.

mod real_time;
mod simulation;
