//! The library keeps the contract.

// SWIM has no way to get what was missed.
protocol_conformance::broadcast!(protocol_swim::Swim, arriving: 10 of 30);
