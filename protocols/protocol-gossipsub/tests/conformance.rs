//! The library keeps the contract.

protocol_conformance::broadcast!(protocol_gossipsub::Gossipsub, arriving: 100 of 100);
