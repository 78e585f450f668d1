//! Runs the conformance checks on the example, as a package from `consensus-bench new` does.

include!("../example.rs");

fn main() -> std::process::ExitCode {
    protocol_conformance::run([protocol_conformance::Checks::of(PrimaryBackup)])
}
