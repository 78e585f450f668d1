//! The example keeps the contract.

include!("../../example.rs");

protocol_conformance::crash_tolerant_log!(PrimaryBackup);
