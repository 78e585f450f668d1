//! Tests that the library conforms to the contract, with MACs and with signatures.

use protocol_tendermint::Tendermint;

protocol_conformance::byzantine_log!(Tendermint::CODES);

mod signatures {
    use super::*;

    protocol_conformance::byzantine_log!(Tendermint::SIGNATURES);
}
