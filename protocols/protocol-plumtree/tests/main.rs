//! All tests of the adapter, in one executable.

mod conformance;
mod simulation;
