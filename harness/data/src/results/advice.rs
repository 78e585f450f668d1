//! Advice as plain data: the recommended changes, their reasons, their expected effects, and the results of trials.

use std::collections::BTreeMap;
use std::fmt::{Display, Formatter};

use consensus_bench_load::load_kind::LoadKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Bottleneck, ExactCell, ProtocolWaits, Severity};
use crate::escape::printable;

/// Advice on the results of a run, the most promising first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Advice {
    /// For each protocol that is above its floor in virtual time, the waits of a typical request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits: Vec<ProtocolWaits>,
    /// The recommended changes, ranked; empty if no change is worthwhile.
    pub recommendations: Vec<Recommendation>,
    /// Observed bottlenecks for which no fix is known, in the order of the results.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub symptoms: Vec<Symptom>,
    /// The results that get no advice, with the reason: a disturbed run, an unsafe run, or an overloaded generator.
    pub withheld: Vec<Withheld>,
}

/// One change that should help.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Recommendation {
    /// The rule that made the recommendation, such as `batch-too-small`. Each rule has a page that explains it.
    pub rule: String,
    /// Protocol.
    pub protocol: String,
    /// Scenario.
    pub scenario: String,
    /// The scenario's combination that the recommendation applies to; none if the scenario has no combinations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cell: Option<Cell>,
    /// The severity of the problem.
    pub severity: Severity,
    /// The share (0 to 1) of the throughput, response time or cost that the problem accounts for. A fix can gain at
    /// most this much.
    pub impact: f64,
    /// The recommended change.
    pub change: Change,
    /// Other settings that must change at the same time, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub with: BTreeMap<String, f64>,
    /// The reason for the change, in one sentence.
    pub reason: String,
    /// The numbers that support the reason.
    pub evidence: Vec<Evidence>,
    /// The expected effect; none if there is no prediction.
    pub expected: Option<Effect>,
    /// The rule's confidence in the cause.
    pub confidence: Confidence,
    /// The result of testing the change.
    pub status: Status,
}

/// One combination of topology, cluster size and load in a virtual-time scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Cell {
    /// The topology, which places replicas and clients.
    pub topology: String,
    /// The number of replicas.
    pub replicas: usize,
    /// The load.
    pub load: CellLoad,
}

/// The load of a combination.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CellLoad {
    /// A closed loop with this many clients, each with one request in flight.
    Clients(usize),
    /// An open loop with this many requests per second.
    RatePerS(f64),
}

impl From<CellLoad> for LoadKind {
    fn from(load: CellLoad) -> Self {
        match load {
            CellLoad::Clients(clients) => LoadKind::Closed { clients },
            CellLoad::RatePerS(rate_per_s) => LoadKind::Open { rate_per_s },
        }
    }
}

/// A recommended change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Change {
    /// A new value for a tunable.
    Setting {
        /// The tunable's name, which ends in its unit.
        name: String,
        /// The current value.
        from: f64,
        /// Value to try.
        to: f64,
    },
    /// A change to the code, for a problem that no setting fixes.
    Code {
        /// The crate, function or kind of work to change.
        place: String,
        /// The action to take; empty if the evidence shows the cost but no remedy.
        action: String,
    },
    /// A change to the machine, the network or the load, rather than to the protocol.
    Surroundings {
        /// The action to take.
        action: String,
    },
}

/// A number that supports a recommendation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Evidence {
    /// The measured quantity, given as a metric's name if it has one.
    pub what: String,
    /// Value.
    pub value: f64,
    /// The threshold for the value; none if the value only provides context.
    pub threshold: Option<f64>,
    /// The unit of the value and the threshold.
    pub unit: String,
    /// The source of the value: a metric of a phase, a profile or a tunable.
    pub source: String,
}

/// The effect of a change on a metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Effect {
    /// Metric.
    pub metric: String,
    /// The value after the change divided by the value before it: 1.2 means 20 % more.
    pub ratio: f64,
    /// The lower end of the ratio's 95 % interval; equal to the ratio if a calculation gives a single number.
    pub lower: f64,
    /// Upper end.
    pub upper: f64,
    /// The basis of the estimate: a model, or paired runs and their number.
    pub basis: String,
}

/// A rule's confidence in the cause that it reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Confidence {
    /// Several causes would give the same numbers.
    Low,
    /// The cause is likely.
    Medium,
    /// The numbers show the cause itself. Other causes may add to it.
    High,
}

/// The result of testing a recommendation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "status", rename_all = "snake_case")]
pub enum Status {
    /// The change was not tested, or its trial ended without a result.
    Untested,
    /// The change was tested side by side with the current settings, and was better in undisturbed blocks.
    Verified {
        /// The measured effect.
        effect: Effect,
        /// The number of disturbed blocks in the trial, by cause.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        disturbed: BTreeMap<String, usize>,
    },
    /// The change was tested and was not better.
    Refuted {
        /// The measured effect.
        effect: Effect,
        /// The number of disturbed blocks in the trial, by cause.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        disturbed: BTreeMap<String, usize>,
    },
    /// The change was tested, but the interval includes a ratio of 1, or too few blocks were undisturbed.
    Inconclusive {
        /// The measured effect.
        effect: Effect,
        /// The number of disturbed blocks in the trial, by cause.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        disturbed: BTreeMap<String, usize>,
    },
    /// The cluster served requests with the change and none without it, so there is no ratio.
    Rescued {
        /// The number of rounds. With the change, the cluster served requests in all of them.
        rounds: usize,
        /// The number of disturbed blocks in the trial, by cause.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        disturbed: BTreeMap<String, usize>,
    },
    /// The change violates the guarantee, does not run, or can't be measured.
    Refused {
        /// The reason for the refusal.
        reason: String,
    },
}

/// An observed bottleneck for which no rule has a fix.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Symptom {
    /// Protocol.
    pub protocol: String,
    /// Scenario.
    pub scenario: String,
    /// The bottleneck.
    pub bottleneck: Bottleneck,
}

/// A result that gets no advice.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Withheld {
    /// Protocol.
    pub protocol: String,
    /// Scenario.
    pub scenario: String,
    /// The reason why advice is withheld.
    pub reason: String,
}

impl Status {
    /// Returns the number of disturbed blocks in the trial for each cause, or `None` if no trial reached a verdict.
    pub fn disturbed(&self) -> Option<&BTreeMap<String, usize>> {
        match self {
            Status::Verified { disturbed, .. }
            | Status::Refuted { disturbed, .. }
            | Status::Inconclusive { disturbed, .. }
            | Status::Rescued { disturbed, .. } => Some(disturbed),
            Status::Untested | Status::Refused { .. } => None,
        }
    }
}

impl Cell {
    /// Returns the topology, size and load of a measured cell.
    pub fn of(cell: &ExactCell) -> Cell {
        let load = cell.offered_per_s.map_or(CellLoad::Clients(cell.clients), CellLoad::RatePerS);
        Cell { topology: cell.topology.clone(), replicas: cell.replicas, load }
    }

    /// Returns whether requests are sent on schedule, regardless of responses.
    pub fn is_open_loop(&self) -> bool {
        matches!(self.load, CellLoad::RatePerS(_))
    }
}

impl Display for Cell {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}, {} replicas, ", printable(&self.topology), self.replicas)?;
        match self.load {
            CellLoad::Clients(clients) => write!(f, "{clients} clients"),
            CellLoad::RatePerS(rate) => write!(f, "{rate:.0} requests/s"),
        }
    }
}
