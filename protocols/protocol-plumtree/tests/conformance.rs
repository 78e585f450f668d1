//! Runs the conformance suite on the adapter.

protocol_conformance::broadcast!(protocol_plumtree::Plumtree);
