//! The requests for child processes that measure a part of a run. Parent and child share these types.
//!
//! The child may be the program of a baseline or of another commit, so these requests and their answers are a stored
//! format: they gain optional fields and new requests, and never change. A request is sent once, in one form.
//!
//! `benches/tests/it/requests.jsonl` holds those of the oldest base that must keep working. The output of
//! `list` and `run` with `--format json` is such a format too, because the gate reads it from its base. A row
//! that the base refuses is excused, and one that only the head refuses has failed. A base that refuses the
//! benchmark `commit` is unusable.

use std::collections::BTreeMap;
use std::ops::Range;

use consensus_bench_data::scenario::{Lifespan, Scenario};
use consensus_bench_data::stored::StoredWork;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_run::GeneratorPart;
use consensus_bench_run::MemoryPart;
use consensus_bench_run::job_process::JobPart;
use consensus_bench_run::serve::{HostPart, ReplicaPart};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

/// A request for a child process.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "part", rename_all = "snake_case")]
pub enum ChildRequest {
    /// Lists the names of the program's protocols.
    Protocols,
    /// Returns the program's [`HARNESS_VERSION`].
    Harness,
    /// Returns the library or the server that a protocol runs, with its version.
    #[allow(missing_docs)]
    Implementation { protocol: String },
    /// Measures one block of a row, and returns a [`Block`](crate::timings::Block).
    Block(Box<RowBlock>),
    /// Profiles the CPU time of a block by function.
    #[allow(missing_docs)]
    Profile { block: Box<RowBlock>, seconds: f64 },
    /// Runs one long life in virtual time, and returns [`LifeResponse`](crate::timings::fresh_life::LifeResponse).
    Life(Box<LifeRequest>),
    /// Counts a protocol's sequential flushes, and returns an optional number.
    #[allow(missing_docs)]
    Flushes { protocol: String, settings: Option<BTreeMap<String, f64>> },
    /// Runs commits in virtual time under a counting tool, and returns
    /// [`CountedCommits`](consensus_bench_run::CountedCommits).
    Count(CountRequest),
    /// Runs workloads, and returns a [`WorkloadOutcome`](consensus_bench_run::workloads::WorkloadOutcome) for each.
    Workloads(Box<WorkloadsRequest>),
    /// Runs workloads under several seeds, and returns an outcome for each run.
    Seeds(Box<SeedsRequest>),
    /// Runs each workload with its own settings and seed in a copy of the process, for callgrind, and returns the ids of
    /// the copies.
    #[allow(missing_docs)]
    Warmed { runs: Vec<(WorkloadsRequest, u64)> },
    /// Profiles a metric of a workload by function.
    #[allow(missing_docs)]
    WorkloadProfile { asked: Box<WorkloadsRequest>, metric: String, cpu_s: Option<f64> },
    /// Divides the CPU time of workloads among its owners.
    Owners(Box<WorkloadsRequest>),
    /// Runs plain fault schedules, and returns their findings.
    Schedules(Schedules),
    /// Runs varied schedules.
    VariedSchedules(Schedules),
    /// Runs wide schedules.
    WideSchedules(Schedules),
    /// Runs one schedule, and writes its trace to a file. A program sends this only to itself, and the tool
    /// `explore` defines its content.
    Trace(Value),
    /// Runs a job, and returns [`JobResponse`](consensus_bench_run::job_process::JobResponse).
    Job(Box<JobPart>),
    /// Measures the memory of a job's replicas, and returns an optional
    /// [`OwnMemory`](consensus_bench_run::OwnMemory).
    Memory(Box<MemoryPart>),
    /// Serves one replica until the parent exits.
    Replica(Box<ReplicaPart>),
    /// Serves the replicas of one host until the parent exits.
    Host(HostPart),
    /// Serves one of several load generators until the parent exits.
    Generator(Box<GeneratorPart>),
}

/// A request for a row's block.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RowBlock {
    /// The protocol, by its name in the suite.
    pub protocol: String,
    /// The values of tunables, which replace those of the protocol's registration.
    pub settings: BTreeMap<String, f64>,
    /// The cluster. Only values that differ from the defaults are sent, because a stored program refuses
    /// a key that scenarios have gained since.
    #[serde(serialize_with = "without_defaults")]
    pub cluster: Scenario,
    /// The load.
    pub load: BlockLoad,
    /// The iterations of an empty loop that are added to every commit, to inject a slow-down.
    #[serde(default)]
    pub burn: u64,
}

/// The load of a block and its length, as sent to programs.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs)]
pub enum BlockLoad {
    /// This many clients, each with one request in flight, until this many commands are committed.
    Closed { clients: usize, commits: u64 },
    /// A closed loop that shares its core with other processes. Waits for the core do not count. Logs are kept in
    /// memory if possible, so that only their CPU time is measured.
    Saturated { clients: usize, commits: u64 },
    /// An open loop at this rate for this duration.
    Open { rate_per_s: f64, seconds: f64 },
    /// This many commits, after which the heap is read.
    Heap { commits: u64 },
    /// The load and the one fault that the cluster's scenario states.
    Fault,
}

impl BlockLoad {
    /// Creates a closed loop that ends after `commits`, or an open loop that ends after `seconds`.
    pub fn new(load: LoadKind, commits: u64, seconds: f64) -> BlockLoad {
        match load {
            LoadKind::Closed { clients } => BlockLoad::Closed { clients, commits },
            LoadKind::Open { rate_per_s } => BlockLoad::Open { rate_per_s, seconds },
        }
    }
}

/// A request to run a long life.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LifeRequest {
    /// The protocol, by its name in the suite.
    pub protocol: String,
    /// The values of tunables.
    pub settings: BTreeMap<String, f64>,
    /// The cluster.
    #[serde(serialize_with = "without_defaults")]
    pub cluster: Scenario,
    /// The length of the life.
    pub span: Lifespan,
    /// The slices in which stacks are sampled.
    pub profiled: Option<Range<usize>>,
}

/// The version of the harness's own costs. It must rise with every change that makes the driver, the clients or the simulator
/// noticeably cheaper or dearer, or that counts other requests, so that comparisons do not take that for a change of the library.
pub const HARNESS_VERSION: u32 = 4;

/// A request to run workloads.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WorkloadsRequest {
    /// The version of the parent's list. A program with another list refuses the request.
    pub(crate) version: u32,
    pub(crate) protocol: String,
    pub(crate) settings: BTreeMap<String, f64>,
    pub(crate) workloads: Vec<SentWorkload>,
    /// The number of timed runs that follow each workload's first.
    pub(crate) timed_runs: u64,
    /// Whether a survey has checked the safety of these runs.
    #[serde(default)]
    pub(crate) is_surveyed: bool,
}

/// A request to run workloads under several seeds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SeedsRequest {
    pub(crate) asked: WorkloadsRequest,
    pub(crate) seeds: Vec<u64>,
    /// Whether a scenario gives the exact metrics of its row instead of a workload's costs.
    pub(crate) of_rows: bool,
}

/// A workload as it is sent to programs.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SentWorkload {
    Path(String),
    Scenario { scenario: Box<Scenario>, work: StoredWork, read_percent: Option<f64> },
}

/// A request to run commits under a counting tool.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CountRequest {
    /// The protocol, by its name in the suite.
    pub protocol: String,
    /// The number of commits.
    pub commits: u64,
}

/// A request to run seeded fault schedules.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Schedules {
    /// The protocol, by its name in the suite.
    pub protocol: String,
    /// The number of Byzantine replicas.
    #[serde(rename = "liars")]
    pub byzantine: usize,
    /// The seed of the first schedule. Later schedules count up from it.
    pub first_seed: u64,
    /// The number of schedules.
    pub count: u64,
}

fn without_defaults<S: Serializer>(scenario: &Scenario, serializer: S) -> Result<S::Ok, S::Error> {
    let to_value = |scenario: &Scenario| serde_json::to_value(scenario).map_err(serde::ser::Error::custom);
    let usual = Scenario::named(&scenario.name);
    let mut value = to_value(scenario)?;
    remove_equal_entries(&mut value, &to_value(&usual)?);
    value["name"] = scenario.name.clone().into();
    value.serialize(serializer)
}

/// Removes the entries of `value` that equal those of `usual`, recursively.
fn remove_equal_entries(value: &mut Value, usual: &Value) {
    if let (Value::Object(value), Value::Object(usual)) = (value, usual) {
        value.retain(|key, value| usual.get(key) != Some(value));
        for (key, value) in value {
            remove_equal_entries(value, usual.get(key).unwrap_or(&Value::Null));
        }
    }
}
