//! All tests of the adapter, in one program.

mod conformance;
mod simulation;
mod storage;
