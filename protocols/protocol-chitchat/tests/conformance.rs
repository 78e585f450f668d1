//! Runs the conformance checks on the adapter.

use protocol_chitchat::Chitchat;
use protocol_conformance::Checks;

fn main() -> std::process::ExitCode {
    protocol_conformance::run([Checks::of(Chitchat)])
}
