//! All tests of the adapter, in one executable.

mod conformance;
mod rare_settings;
mod simulation;
