//! Runs the conformance checks on the adapter.

use protocol_conformance::Checks;
use protocol_raft_rs::RaftRs;

fn main() -> std::process::ExitCode {
    protocol_conformance::run([Checks::of(RaftRs).leader_steps_down()])
}
