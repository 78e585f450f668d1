//! This crate has no code. Its manifest enables the features that other libraries usually need in the dependencies that
//! they share with the harness. Adding a library to a suite therefore neither rebuilds the harness nor changes the
//! measured runtime.
