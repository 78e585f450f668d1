//! What replicas are made with.

use malachitebft_core_types::LinearTimeouts;
use protocol_core::{Seal, Settings, Timing, Tunable};

use crate::keys::Authentication;

/// What every replica of a cluster is made with.
#[derive(Clone, Debug)]
pub struct TendermintSetup {
    /// How messages are proven.
    pub authentication: Authentication,
    /// Failure detection.
    pub timing: Timing,
    /// Tunables.
    pub settings: Settings,
    /// Whether records survive a crash.
    pub durable: bool,
    /// All keys come from it.
    pub seed: u64,
}

/// Clients authenticate as replicas do, unless this setting says otherwise.
pub(crate) const fn client_signatures(replicas: Authentication) -> Tunable {
    match replicas {
        Authentication::Codes => Seal::CLIENT_SIGNATURES,
        Authentication::Signatures | Authentication::IdealSignatures => Seal::CLIENTS_SIGN_TOO,
    }
}

impl TendermintSetup {
    /// How clients authenticate their commands.
    pub(crate) fn clients(&self) -> Authentication {
        match (self.settings.get(&client_signatures(self.authentication)) != 0.0, self.authentication) {
            (false, _) => Authentication::Codes,
            (true, Authentication::Codes) => Authentication::Signatures,
            (true, signatures) => signatures,
        }
    }

    /// The library's time-outs. Whoever does not propose in time is suspected as early as a silent leader
    /// is elsewhere.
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
            max_timeout: election_max * 10,
        }
    }
}
