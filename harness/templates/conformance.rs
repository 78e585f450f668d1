//! The checks that every adapter must pass. Those that do not apply to a protocol are reported as ignored.
//! `.schedules(100)` runs 100 seeds of each series of faults, and the files in `ci/schedules`.
//! If a leader steps down when it hears no majority, add `.leader_steps_down()` to its checks.

use protocol_conformance::Checks;

fn main() -> std::process::ExitCode {
    protocol_conformance::run([
        Checks::of(CRATE::primary_backup::PrimaryBackup).schedules(100),
        // `consensus-bench new --protocol NAME` adds protocols above this line.
    ])
}
