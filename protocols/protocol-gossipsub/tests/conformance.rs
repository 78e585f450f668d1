//! Runs the conformance tests on the adapter.

protocol_conformance::broadcast!(protocol_gossipsub::Gossipsub, arriving: 100 of 100);
