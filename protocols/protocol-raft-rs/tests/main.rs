//! All tests of the adapter, in one program.

mod conformance;
mod rare_settings;
mod simulation;
