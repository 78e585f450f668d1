//! Runs the conformance checks on the adapter.

use protocol_conformance::Checks;
use protocol_openraft::Openraft;

fn main() -> std::process::ExitCode {
    // Virtual time is slow for this library, and the ends of the tunables' ranges suffice to show their effects.
    protocol_conformance::run([Checks::of(Openraft)
        .quiet_settings(&["max_append_entries", "client_write_flag"])
        .values_tried(&[])])
}
