//! What a process is asked that measures a part of something, as plain data: both sides of a question read it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use consensus_bench_data::plan::Lifespan;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_explore::TraceRequest;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_run::run::GeneratorPart;
use consensus_bench_run::serve::{HostPart, ReplicaPart};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

/// What a child is asked.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "part", rename_all = "snake_case")]
pub(crate) enum Part {
    /// The names of its protocols, as a list.
    Protocols,
    /// One block of a row, as a [`Block`](crate::pair::Block).
    Block(Box<RowBlock>),
    /// Where the CPU time of a block goes, by function. Earlier versions refuse it.
    Profile { block: Box<RowBlock>, seconds: f64 },
    /// One long life in virtual time, as [`Lived`](crate::life::Lived). Earlier versions refuse it.
    Life(Box<AskedLife>),
    /// The flushes in sequence of a protocol, as a number or none. Earlier versions refuse it.
    Flushes { protocol: String },
    /// Commits in virtual time for a tool that counts what they take, as [`CountedCommits`](consensus_bench_run::run::CountedCommits).
    Count(CountedWork),
    /// Schedules of faults, and what they found.
    Schedules(Schedules),
    /// The same of varied schedules, which earlier versions refuse.
    VariedSchedules(Schedules),
    /// The same of wide schedules, likewise.
    WideSchedules(Schedules),
    /// One schedule, whose trace is written to a file. Only a program asks this of itself.
    Trace(TraceRequest),
    /// A whole run in blocks that wait for their turn, as [`Ended`](crate::turns::Ended).
    Turns(Box<InTurns>),
    /// One replica, which is served until the parent is gone.
    Replica(Box<ReplicaPart>),
    /// The replicas of a host, likewise.
    Host(HostPart),
    /// One generator of several of a load, likewise.
    Generator(Box<GeneratorPart>),
}

/// A block of a row, for a process that may be of an earlier version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RowBlock {
    /// The protocol, by its name in the suite.
    pub(crate) protocol: String,
    /// Values for its tunables, instead of those that it is registered with.
    pub(crate) settings: BTreeMap<String, f64>,
    /// The cluster. Only what is not the default is sent, so that a new key of scenarios does not end the use of
    /// programs that don't know it.
    #[serde(serialize_with = "without_defaults")]
    pub(crate) cluster: Scenario,
    /// How it is loaded.
    pub(crate) load: BlockLoad,
    /// Iterations of an empty loop that every commit costs more: a slow-down on purpose.
    #[serde(default)]
    pub(crate) burn: u64,
}

/// The load of a block with its length, as programs read it. Earlier versions know only the two loops.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BlockLoad {
    /// This many clients, each with one request in flight, until this many commands are committed.
    Closed { clients: usize, commits: u64 },
    /// The same while other processes share the core. Waits for the core do not count, and logs are kept in memory where that is
    /// possible, so that only their CPU time shows.
    Saturated { clients: usize, commits: u64 },
    /// So many requests a second for so long.
    Open { rate_per_s: f64, seconds: f64 },
    /// This many commits, after which the heap is read.
    Heap { commits: u64 },
    /// The load and the one fault that the cluster's scenario states.
    Fault,
}

impl BlockLoad {
    /// A closed loop ends after these commits, and an open one after these seconds.
    pub(crate) fn of(load: LoadKind, commits: u64, seconds: f64) -> BlockLoad {
        match load {
            LoadKind::Closed { clients } => BlockLoad::Closed { clients, commits },
            LoadKind::Open { rate_per_s } => BlockLoad::Open { rate_per_s, seconds },
        }
    }
}

/// A long life that a program is to run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AskedLife {
    /// The protocol, by its name in the suite.
    pub(crate) protocol: String,
    pub(crate) settings: BTreeMap<String, f64>,
    #[serde(serialize_with = "without_defaults")]
    pub(crate) cluster: Scenario,
    pub(crate) span: Lifespan,
    /// The slices in which stacks are sampled.
    pub(crate) profiled: Option<Range<usize>>,
}

/// What a program is asked to commit while something counts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CountedWork {
    /// The protocol, by its name in the suite.
    pub(crate) protocol: String,
    pub(crate) commits: u64,
}

/// Seeded schedules of faults that a program is to run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Schedules {
    /// The protocol, by its name in the suite.
    pub(crate) protocol: String,
    /// Byzantine replicas. Older programs know only the key `liars`.
    #[serde(rename = "liars")]
    pub(crate) byzantine: usize,
    /// Seed of the first one; the others follow.
    pub(crate) first_seed: u64,
    pub(crate) count: u64,
}

/// What a child is to run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct InTurns {
    pub(crate) protocol: String,
    pub(crate) settings: BTreeMap<String, f64>,
    pub(crate) scenario: Scenario,
    /// Where histograms and logs go.
    pub(crate) folder: PathBuf,
}

fn without_defaults<S: Serializer>(scenario: &Scenario, serializer: S) -> Result<S::Ok, S::Error> {
    let to_value = |scenario: &Scenario| serde_json::to_value(scenario).map_err(serde::ser::Error::custom);
    let usual = Scenario::named(&scenario.name);
    let mut value = to_value(scenario)?;
    drop_equal(&mut value, &to_value(&usual)?);
    value["name"] = scenario.name.clone().into();
    value.serialize(serializer)
}

/// Drops what both have, at every depth.
fn drop_equal(value: &mut Value, usual: &Value) {
    if let (Value::Object(value), Value::Object(usual)) = (value, usual) {
        value.retain(|key, value| usual.get(key) != Some(value));
        for (key, value) in value {
            drop_equal(value, usual.get(key).unwrap_or(&Value::Null));
        }
    }
}
