//! The behaviours of Byzantine replicas.

use serde::{Deserialize, Serialize};

/// The way in which a replica violates its protocol, if at all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Behaviour {
    /// The replica follows the protocol.
    #[default]
    Honest,
    /// The replica sends nothing to peers or clients.
    Silent,
    /// The replica delays every message by slightly less than the time after which its peers would suspect it.
    Slow,
    /// The replica sends conflicting messages to the two halves of the cluster, and wrong answers to clients.
    Equivocate,
    /// The replica sends invalid signatures and authentication codes.
    CorruptSignatures,
    /// The replica hides or invents earlier events during view changes.
    LyingViewChange,
    /// The replica resends old messages.
    Replay,
    /// The replica sends to only some peers, just enough to keep following the protocol itself.
    SelectiveSending,
    /// The replica changes fields of its messages, and sends both versions to each peer. Only wide schedules draw this.
    Forge,
}

impl Behaviour {
    /// The behaviours of scenarios and of plain schedules.
    pub const LIES: [Behaviour; 7] = [
        Behaviour::Silent,
        Behaviour::Slow,
        Behaviour::Equivocate,
        Behaviour::CorruptSignatures,
        Behaviour::LyingViewChange,
        Behaviour::Replay,
        Behaviour::SelectiveSending,
    ];

    /// All behaviours except the honest one.
    pub const ALL_LIES: [Behaviour; 8] = {
        let [a, b, c, d, e, f, g] = Behaviour::LIES;
        [a, b, c, d, e, f, g, Behaviour::Forge]
    };

    /// Returns the name used in files and tables.
    pub fn name(self) -> &'static str {
        match self {
            Behaviour::Honest => "honest",
            Behaviour::Silent => "silent",
            Behaviour::Slow => "slow",
            Behaviour::Equivocate => "equivocate",
            Behaviour::CorruptSignatures => "corrupt_signatures",
            Behaviour::LyingViewChange => "lying_view_change",
            Behaviour::Replay => "replay",
            Behaviour::SelectiveSending => "selective_sending",
            Behaviour::Forge => "forge",
        }
    }
}
