//! Integration tests of the harness, from the viewpoint of a library author and of programs that read its files.
#![allow(clippy::unwrap_used)]

mod blocks;
mod browser;
mod defaults;
mod explore;
mod heap;
mod history;
mod large_files;
mod parsers;
#[path = "../../../protocols/protocol-conformance/tests/toy/mod.rs"]
mod primary_backup;
mod run;
mod schedules;
mod schema;
mod sizes;
mod suite;
mod time_limits;
mod toys;
