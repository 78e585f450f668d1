//! Runs the conformance checks on the adapter, with MACs and with signed votes.

use protocol_conformance::Checks;
use protocol_pbft::Pbft;

fn main() -> std::process::ExitCode {
    protocol_conformance::run([Checks::of(Pbft::MAC), Checks::of(Pbft::SIGNED)])
}
