//! Microbenchmarks of signatures and MACs. Virtual time counts them but computes no signatures, so `calibrate` has to
//! time them separately.

use std::hint::black_box;

use consensus_bench::suite::{Microbenchmark, Primitive, Suite, SuiteError};
use protocol_core::ReplicaId;
use protocol_pbft::{KeySource, Keyring, SignatureScheme};

/// The protocols that authenticate their messages. All use Ed25519 signatures and keyed BLAKE3 hashes.
const AUTHENTICATED_PROTOCOLS: [&str; 4] = ["pbft", "pbft-signed", "tendermint-mac", "tendermint"];

const PRIMITIVES: [Microbenchmark; 3] = [
    Microbenchmark { primitive: Primitive::Sign, run: sign },
    Microbenchmark { primitive: Primitive::Verify, run: verify },
    Microbenchmark { primitive: Primitive::Mac, run: compute_macs },
];

/// A statement of the size of a vote, the most frequently authenticated message.
const STATEMENT: [u8; 56] = [0x5A; 56];

/// Adds the microbenchmarks of cryptography to the suite's protocols.
pub(crate) fn with_microbenchmarks(mut suite: Suite) -> Result<Suite, SuiteError> {
    for name in AUTHENTICATED_PROTOCOLS {
        suite.time_primitives(name, &PRIMITIVES)?;
    }
    Ok(suite)
}

fn keys() -> Keyring {
    KeySource::new(SignatureScheme::Ed25519, 1, 2).keyring(ReplicaId(0))
}

fn sign(times: u64) {
    let keys = keys();
    for _ in 0..times {
        black_box(keys.sign(black_box(&STATEMENT)));
    }
}

fn verify(times: u64) {
    let keys = keys();
    let signature = keys.sign(&STATEMENT);
    for _ in 0..times {
        black_box(keys.verify(keys.id(), black_box(&STATEMENT), &signature));
    }
}

fn compute_macs(times: u64) {
    let keys = keys();
    for _ in 0..times {
        black_box(keys.tag(ReplicaId(1), black_box(&STATEMENT)));
    }
}
