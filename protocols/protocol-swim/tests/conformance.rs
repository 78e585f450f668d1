//! Runs the conformance suite on the adapter.

// SWIM cannot recover missed updates.
protocol_conformance::broadcast!(protocol_swim::Swim, arriving: 10 of 30);
