//! Advice as plain data: the recommended changes, their reasons, their expected effects, and the results of trials.

use std::collections::BTreeMap;
use std::fmt::{Display, Formatter};

use consensus_bench_load::load_kind::LoadKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Bottleneck, ExactCell, Severity};
use crate::output::printable;

/// Advice on the results of a run, the most promising first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Advice {
    /// What to change, ranked; empty when nothing is worth it.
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
    /// Rule that found it, which has a page of explanation: `batch-too-small`.
    pub rule: String,
    /// Protocol.
    pub protocol: String,
    /// Scenario.
    pub scenario: String,
    /// Which combination of the scenario's plan it is about; none of a scenario without a plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cell: Option<Cell>,
    /// How much it matters.
    pub severity: Severity,
    /// The share (0 to 1) of the throughput, response time or cost that the problem accounts for. A fix can gain at
    /// most this much.
    pub impact: f64,
    /// What to do.
    pub change: Change,
    /// Other settings that have to change with it, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub with: BTreeMap<String, f64>,
    /// Why, in a sentence.
    pub reason: String,
    /// Numbers that the reason rests on.
    pub evidence: Vec<Evidence>,
    /// What it should bring; none where nothing predicts it.
    pub expected: Option<Effect>,
    /// How sure the rule is of the cause.
    pub confidence: Confidence,
    /// Whether it was tried.
    pub status: Status,
}

/// One combination of a plan of virtual time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Cell {
    /// Where replicas and clients are.
    pub topology: String,
    /// Replicas.
    pub replicas: usize,
    /// How it is loaded.
    pub load: CellLoad,
}

/// How a combination is loaded.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CellLoad {
    /// This many clients, each with one request in flight.
    Clients(usize),
    /// So many requests per second, whatever is answered.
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

/// What to do.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Change {
    /// Another value of a tunable.
    Setting {
        /// Tunable, its unit at the end of the name.
        name: String,
        /// Value now.
        from: f64,
        /// Value to try.
        to: f64,
    },
    /// Something in code, which no setting changes.
    Code {
        /// Where: a crate, a function, a kind of work.
        place: String,
        /// What to do there.
        action: String,
    },
    /// Something about the machine, the network or the load, and not the protocol.
    Surroundings {
        /// What to do.
        action: String,
    },
}

/// A number that advice rests on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Evidence {
    /// What was measured, by its metric's name where it has one.
    pub what: String,
    /// Value.
    pub value: f64,
    /// Its threshold; none for a number that only explains.
    pub threshold: Option<f64>,
    /// Unit of both.
    pub unit: String,
    /// Where it is from: a metric of a phase, a profile, a tunable.
    pub source: String,
}

/// What a change does to a metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Effect {
    /// Metric.
    pub metric: String,
    /// After over before: 1.2 is a fifth more.
    pub ratio: f64,
    /// Lower end of its 95 % interval; equal to the ratio where arithmetic gives a single number.
    pub lower: f64,
    /// Upper end.
    pub upper: f64,
    /// What it was taken from: a model, or pairs of runs and how many.
    pub basis: String,
}

/// How sure a rule is of the cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Confidence {
    /// One of several causes that would look the same.
    Low,
    /// The likely cause.
    Medium,
    /// Nothing else explains the numbers.
    High,
}

/// Whether a recommendation was tried.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "status", rename_all = "snake_case")]
pub enum Status {
    /// Not tried, or its trial ended without a result.
    Untested,
    /// Tried side by side with the current settings, and better in undisturbed blocks.
    Verified {
        /// What was measured.
        effect: Effect,
        /// How many of the blocks that it rests on were disturbed, by why.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        disturbed: BTreeMap<String, usize>,
    },
    /// Tried, and not better.
    Refuted {
        /// What was measured.
        effect: Effect,
        /// How many of the blocks that it rests on were disturbed, by why.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        disturbed: BTreeMap<String, usize>,
    },
    /// Tested, and the interval includes no change, or too few blocks were undisturbed.
    Inconclusive {
        /// What was measured.
        effect: Effect,
        /// How many of the blocks that it rests on were disturbed, by why.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        disturbed: BTreeMap<String, usize>,
    },
    /// Tried, and the cluster serves requests where it served none before, so there is no ratio.
    Rescued {
        /// Rounds that were served with it, all of them.
        rounds: usize,
        /// How many of the blocks that it rests on were disturbed, by why.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        disturbed: BTreeMap<String, usize>,
    },
    /// Tried, and it violates the guarantee, does not run, or can't be measured.
    Refused {
        /// Why.
        reason: String,
    },
}

/// Something that was observed in a result, for which no rule has a fix.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Symptom {
    /// Protocol.
    pub protocol: String,
    /// Scenario.
    pub scenario: String,
    /// What it ran up against.
    pub bottleneck: Bottleneck,
}

/// A result that no advice is given on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Withheld {
    /// Protocol.
    pub protocol: String,
    /// Scenario.
    pub scenario: String,
    /// Why.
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
