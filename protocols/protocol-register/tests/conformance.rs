//! Runs the conformance checks on both registers.

use protocol_conformance::Checks;
use protocol_register::{Abd, Dynamo};

fn main() -> std::process::ExitCode {
    protocol_conformance::run([Checks::of(Abd), Checks::of(Dynamo)])
}
