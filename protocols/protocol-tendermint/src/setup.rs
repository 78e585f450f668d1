//! The configuration of replicas.

use malachitebft_core_types::LinearTimeouts;
use protocol_core::{Seal, Settings, Timing, Tunable};

use crate::keys::Authentication;

/// The configuration that all replicas of a cluster share.
#[derive(Clone, Debug)]
pub struct TendermintSetup {
    /// The authentication method for messages.
    pub authentication: Authentication,
    /// Failure detection.
    pub timing: Timing,
    /// Tunables.
    pub settings: Settings,
    /// Whether records survive a crash.
    pub durable: bool,
    /// The seed from which all keys are derived.
    pub seed: u64,
}

/// Returns the tunable for client signatures. By default clients authenticate in the same way as replicas.
pub(crate) const fn client_signatures(replicas: Authentication) -> Tunable {
    match replicas {
        Authentication::Codes => Seal::CLIENT_SIGNATURES,
        Authentication::Signatures | Authentication::IdealSignatures => Seal::CLIENTS_SIGN_TOO,
    }
}

impl TendermintSetup {
    /// Returns the authentication method for client commands.
    pub(crate) fn clients(&self) -> Authentication {
        match (self.settings.get(&client_signatures(self.authentication)) != 0.0, self.authentication) {
            (false, _) => Authentication::Codes,
            (true, Authentication::Codes) => Authentication::Signatures,
            (true, signatures) => signatures,
        }
    }

    /// Returns the library's timeouts. A proposer has as much time as a silent leader has in the other protocols.
    pub fn timeouts(&self) -> LinearTimeouts {
        let Timing { heartbeat, election_min, election_max } = self.timing;
        LinearTimeouts {
            propose: election_min,
            propose_delta: election_min / 2,
            prevote: heartbeat * 2,
            prevote_delta: heartbeat,
            precommit: heartbeat * 2,
            precommit_delta: heartbeat,
            rebroadcast: election_min,
            max_timeout: election_max.max(election_min) * 10,
        }
    }
}
