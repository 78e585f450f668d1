//! Runs the conformance checks on the adapter.

use protocol_conformance::Checks;
use protocol_plumtree::Plumtree;

fn main() -> std::process::ExitCode {
    protocol_conformance::run([Checks::of(Plumtree)])
}
