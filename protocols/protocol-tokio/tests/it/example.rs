//! Runs the conformance suite on the example.

include!("../../example.rs");

protocol_conformance::crash_tolerant_log!(PrimaryBackup);
