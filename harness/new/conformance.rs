//! The tests that every adapter must pass. Checks that a protocol's descriptor rules out are skipped.
//! If a leader steps down when it hears no majority, add `leader_steps_down` behind the protocol.

mod primary_backup {
    protocol_conformance::crash_tolerant_log!(CRATE::primary_backup::PrimaryBackup);
}
