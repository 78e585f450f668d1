//! Runs the conformance checks on the adapter.

use protocol_conformance::Checks;
use protocol_swim::Swim;

fn main() -> std::process::ExitCode {
    // SWIM cannot recover missed updates.
    protocol_conformance::run([Checks::of(Swim).arriving(10, 30)])
}
