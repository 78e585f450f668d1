//! The list of benchmarks. Each has a scenario of its name, so every command that takes a scenario takes it.
//!
//! To add a benchmark to all comparisons, add a line to [`LOOPS`], or a script to [`PATHS`].

pub mod blocks;

use std::path::PathBuf;

use crate::sides::HEAD;
use crate::timings::{BLOCK_SCENARIO, BlockQuantity};
use consensus_bench_data::results::ScenarioResult;
use consensus_bench_data::scenario::{Lifespan, Scenario, StorageConfig, TransportKind, Work};
use consensus_bench_run::workloads::{CodePath, PATHS, Workload};

pub use crate::verdict::{split_row, without_read_mode};

/// The name of the closed loop in memory, which every kind of protocol has.
pub const COMMIT: &str = BLOCK_SCENARIO;
/// The name of the closed loop with sockets.
pub(crate) const OVER_TCP: &str = "over_tcp";
/// The name of the closed loop with a log.
pub(crate) const WITH_LOG: &str = "with_log";
/// The name of the long life.
pub const LONG_LIFE: &str = "long_life";
/// The name that stands for all paths.
pub const PATHS_NAME: &str = "paths";
/// Clients of the closed loop.
pub const CLIENTS: usize = 64;
/// The number of clients that keep a cluster as busy as its highest rate does.
pub(crate) const SATURATING_CLIENTS: usize = 256;

/// The work of a closed loop that runs alone, as under `run`.
const LOOP_WORK: Lifespan = Lifespan { commands: Some(50_000), limit_s: 5.0 };
const LOOP_TIMEOUT_MS: f64 = 10_000.0;

/// A closed loop on a young cluster.
pub struct ClosedLoop {
    /// The name of the benchmark.
    pub name: &'static str,
    about: &'static str,
    network: TransportKind,
    pub(crate) storage: StorageConfig,
    clients: usize,
    pub(crate) quantities: &'static [BlockQuantity],
}

/// The closed loops. Sockets and the log are measured apart, because each cost would mask changes of the other.
pub static LOOPS: [ClosedLoop; 3] = [
    ClosedLoop {
        name: COMMIT,
        about: "a closed loop in memory",
        network: TransportKind::Channel,
        storage: StorageConfig::Memory,
        clients: CLIENTS,
        quantities: &BlockQuantity::LOAD_QUANTITIES,
    },
    ClosedLoop {
        name: OVER_TCP,
        about: "a closed loop with sockets, and no log",
        network: TransportKind::Tcp,
        storage: StorageConfig::Memory,
        clients: SATURATING_CLIENTS,
        quantities: &[BlockQuantity::CPU],
    },
    ClosedLoop {
        name: WITH_LOG,
        about: "a closed loop with a log, and no sockets",
        network: TransportKind::Channel,
        storage: StorageConfig::Wal,
        clients: SATURATING_CLIENTS,
        quantities: &[BlockQuantity::CPU],
    },
];

impl ClosedLoop {
    /// Returns the name of the loop's CPU time in a scenario that has both sockets and a log.
    pub fn metric_in_durable_work(&self) -> String {
        format!("{}_{}", BlockQuantity::CPU.metric, self.name)
    }

    /// Returns the loop that a scenario runs, if any.
    pub fn of(scenario: &Scenario) -> Option<&'static ClosedLoop> {
        LOOPS.iter().find(|one| one.name == scenario.name && scenario.work == Work::FixedWork(LOOP_WORK))
    }

    /// Returns the loop as a scenario.
    pub fn scenario(&self) -> Scenario {
        let mut cluster =
            Scenario { clients: self.clients, storage: self.storage, ..Scenario::named(self.name) };
        cluster.network.kind = self.network;
        self.scenario_on(&cluster)
    }

    fn scenario_on(&self, scenario: &Scenario) -> Scenario {
        Scenario {
            about: self.about.into(),
            clients: scenario.clients.max(1),
            timeout_ms: LOOP_TIMEOUT_MS,
            work: Work::FixedWork(LOOP_WORK),
            ..scenario.cluster(self.name)
        }
    }
}

/// Returns the scenario `commit`.
pub fn commit() -> Scenario {
    LOOPS[0].scenario()
}

/// Returns the scenario `commit` with the cluster and the clients of another scenario.
pub fn commit_on(scenario: &Scenario) -> Scenario {
    LOOPS[0].scenario_on(scenario)
}

/// Returns the scenarios of the closed loops and the paths, which no preset has.
pub fn standard_scenarios() -> impl Iterator<Item = Scenario> {
    LOOPS.iter().map(ClosedLoop::scenario).chain(PATHS.iter().map(CodePath::scenario))
}

/// Returns whether a scenario is one of [`standard_scenarios`]. Every program can run those, whatever it has measured before.
pub fn is_standard(scenario: &Scenario) -> bool {
    scenario.work == Work::Path || ClosedLoop::of(scenario).is_some()
}

/// Work whose costs a comparison judges.
#[derive(Clone, Debug)]
pub enum Benchmark {
    /// A scenario in real time, which short blocks represent.
    Timed {
        /// The scenario.
        scenario: Box<Scenario>,
        /// The base's row of it, which shows what load the cluster sustains and how long its outage is.
        stored: Option<Box<ScenarioResult>>,
    },
    /// A workload, with its counts and its CPU time.
    Workload(Workload),
    /// A scenario in virtual time, with the counts of its row.
    Counted(Box<Scenario>),
    /// A scenario in virtual time that both sides have run already.
    Rows(Box<CountedRows>),
}

/// The rows of a scenario in virtual time. Stored results have such rows, and so has the gate, because the programs of earlier
/// releases can only run a whole scenario.
#[derive(Clone, Debug)]
pub struct CountedRows {
    /// The rows of base and head.
    pub rows: [ScenarioResult; 2],
    /// The programs that confirm a difference under fresh seeds, as far as they are at hand.
    pub programs: [Option<PathBuf>; 2],
    /// Whether different harnesses have counted the rows.
    pub has_other_harness: bool,
}

impl Benchmark {
    /// Returns the benchmark of a scenario.
    pub fn of(scenario: Scenario) -> Benchmark {
        match CodePath::named(&scenario.name).filter(|_| scenario.work == Work::Path) {
            Some(path) => Benchmark::Workload(Workload::Path(path)),
            None if scenario.work.is_virtual() => Benchmark::Counted(scenario.into()),
            None => Benchmark::Timed { scenario: scenario.into(), stored: None },
        }
    }

    /// Returns the name, which is the first part of the benchmark's rows.
    pub fn name(&self) -> &str {
        match self {
            Benchmark::Timed { scenario, .. } | Benchmark::Counted(scenario) => &scenario.name,
            Benchmark::Workload(workload) => workload.name(),
            Benchmark::Rows(counted) => &counted.rows[HEAD].scenario.name,
        }
    }

    /// Returns the workload, if the benchmark is one.
    pub(crate) fn workload(&self) -> Option<&Workload> {
        if let Benchmark::Workload(workload) = self { Some(workload) } else { None }
    }
}
