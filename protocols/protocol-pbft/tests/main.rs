//! All tests of the adapter, in one program.

mod byzantine;
mod conformance;
mod planted;
mod simulation;
