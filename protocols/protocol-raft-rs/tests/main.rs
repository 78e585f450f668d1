//! The adapter's own tests, in one program.

mod rare_settings;
mod real_time;
mod simulation;
