//! The adapter's own tests, in one program.

mod byzantine;
mod simulation;
