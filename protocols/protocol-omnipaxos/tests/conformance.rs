//! Runs the conformance checks on the adapter.

use protocol_conformance::Checks;
use protocol_omnipaxos::Omnipaxos;

fn main() -> std::process::ExitCode {
    // Syncs queue up only under a longer load than the suite's. `benches/tests/it/trial.rs` has such a load.
    protocol_conformance::run([Checks::of(Omnipaxos)
        .leader_steps_down()
        .quiet_settings(&["group_commit_flag"])])
}
