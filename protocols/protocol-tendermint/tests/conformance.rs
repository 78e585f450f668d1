//! Runs the conformance checks on the adapter, with MACs and with signatures.

use protocol_conformance::Checks;
use protocol_tendermint::Tendermint;

fn main() -> std::process::ExitCode {
    protocol_conformance::run([Checks::of(Tendermint::CODES), Checks::of(Tendermint::SIGNATURES)])
}
