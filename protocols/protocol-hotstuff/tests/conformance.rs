//! Runs the conformance tests on the adapter.

protocol_conformance::byzantine_log!(protocol_hotstuff::HotStuff);
