//! The harness from outside: as a library author runs it, and as a program that reads its files sees it.
#![allow(clippy::unwrap_used)]

mod api;
mod blocks;
mod browser;
mod explore;
mod heap;
mod history;
mod parsers;
#[path = "../../../protocols/protocol-conformance/tests/toy/mod.rs"]
mod primary_backup;
mod run;
mod schema;
mod sizes;
mod suite;
mod time_limits;
mod toys;
