//! The adapter's own tests, in one program.

mod simulation;
