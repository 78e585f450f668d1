//! The machines of a simulated cluster, and the locations of its clients.

use protocol_core::simulation::Card;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::event::SourceLine;

/// `[scenario.deployment]`: a machine for each replica.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Deployment {
    /// The cores of each machine.
    #[serde(default = "one")]
    pub cores: usize,
    /// The bandwidth of each machine's network card; unlimited if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub card_bytes_per_s: Option<CardRate>,
    /// The regions that send equal shares of the requests. If the list is empty, the topology places the clients.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub client_regions: Vec<String>,
    /// The line of `client_regions` in the scenario file.
    #[serde(skip)]
    pub line: SourceLine,
}

/// The bandwidth of a network card in bytes per second.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, deny_unknown_fields, expecting = "expected a number, or `{ in = NUMBER, out = NUMBER }`")]
pub enum CardRate {
    /// The same rate in each direction.
    Both(f64),
    /// A separate rate for each direction.
    Each {
        /// The rate at which the replica receives.
        #[serde(default = "unlimited")]
        r#in: f64,
        /// The rate at which the replica sends.
        #[serde(default = "unlimited")]
        out: f64,
    },
}

impl CardRate {
    /// The highest rate, which limits nothing. A direction that is left out has it.
    pub const UNLIMITED: f64 = 1e15;
}

fn unlimited() -> f64 {
    CardRate::UNLIMITED
}

fn one() -> usize {
    1
}

impl Deployment {
    /// Returns the network card of each machine, or `None` if its rate is unlimited.
    pub fn card(&self) -> Option<Card> {
        self.card_bytes_per_s.map(|rate| match rate {
            CardRate::Both(rate) => Card { incoming: rate, outgoing: rate },
            CardRate::Each { r#in, out } => Card { incoming: r#in, outgoing: out },
        })
    }
}
