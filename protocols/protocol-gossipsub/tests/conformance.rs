//! Runs the conformance checks on the adapter.

use protocol_conformance::Checks;
use protocol_gossipsub::Gossipsub;

fn main() -> std::process::ExitCode {
    protocol_conformance::run([Checks::of(Gossipsub).arriving(100, 100)])
}
