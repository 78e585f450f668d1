//! Tests that PBFT conforms to the contract, with MACs and with signed votes.

use protocol_pbft::Pbft;

protocol_conformance::byzantine_log!(Pbft::MAC);

mod signed {
    use super::*;

    protocol_conformance::byzantine_log!(Pbft::SIGNED);
}
