//! The library keeps the contract.

protocol_conformance::byzantine_log!(protocol_hotstuff::HotStuff);
