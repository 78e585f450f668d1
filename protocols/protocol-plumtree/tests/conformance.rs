//! The library keeps the contract.

protocol_conformance::broadcast!(protocol_plumtree::Plumtree);
