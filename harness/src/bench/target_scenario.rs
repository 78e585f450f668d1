//! The scenarios of a bench target, each with its protocols.

use consensus_bench_data::plan::{Plan, Plans, Work};
use consensus_bench_data::scenario::ScenarioError;
use consensus_bench_run::admission::suite_for;
use consensus_bench_run::suite::{Registration, Suite, SuiteError};
use protocol_core::Order;
use thiserror::Error;

use super::args::BenchArgs;
use super::closed::clients_parameter;

/// The client counts of the `commit` target.
const COMMIT_CLIENTS: [usize; 3] = [1, 64, 256];

/// The reason why a target has no scenarios.
#[derive(Debug, Error)]
pub(super) enum SetupError {
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    #[error(transparent)]
    Suite(#[from] SuiteError),
}

/// The closed loops that Criterion times.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClosedLoopMode {
    /// No closed loop.
    Off,
    /// One closed loop with the scenario's clients, if it is a load scenario.
    Scenario,
    /// The closed loops of `commit`, with these client counts. The harness measures no rows.
    CommitOnly(&'static [usize]),
}

/// A scenario of a target, with its protocols.
pub(super) struct TargetScenario {
    pub(super) plan: Plan,
    pub(super) suite: Suite,
    pub(super) closed: ClosedLoopMode,
}

impl TargetScenario {
    pub(super) fn new(
        plan: Plan,
        suite: &Suite,
        closed: ClosedLoopMode,
    ) -> Result<TargetScenario, SetupError> {
        Ok(TargetScenario { suite: suite_for(suite, &plan)?, plan, closed })
    }

    pub(super) fn from_plans(
        plans: Vec<Plan>,
        suite: &Suite,
        closed: ClosedLoopMode,
    ) -> Result<Vec<TargetScenario>, SetupError> {
        plans.into_iter().map(|plan| TargetScenario::new(plan, suite, closed)).collect()
    }

    pub(super) fn commit(suite: &Suite) -> Result<TargetScenario, SetupError> {
        TargetScenario::new(commit_scenario()?, suite, ClosedLoopMode::CommitOnly(&COMMIT_CLIENTS))
    }

    /// Returns the client count of each closed loop.
    pub(super) fn clients(&self) -> Vec<usize> {
        match self.closed {
            ClosedLoopMode::CommitOnly(clients) => clients.into(),
            ClosedLoopMode::Scenario if self.plan.work == Work::Load => vec![self.plan.clients],
            ClosedLoopMode::Scenario | ClosedLoopMode::Off => Vec::new(),
        }
    }

    /// Returns whether the harness measures rows for this scenario.
    pub(super) fn has_rows(&self) -> bool {
        !matches!(self.closed, ClosedLoopMode::CommitOnly(_))
    }

    /// Returns the ids of this scenario's benchmarks for one protocol.
    pub(super) fn benchmark_ids(&self, protocol: &Registration, args: &BenchArgs) -> Vec<String> {
        let has_loops = protocol.protocol.descriptor().order != Order::Set;
        let loops = self.clients().into_iter().filter(|_| has_loops).map(clients_parameter);
        let row = (self.has_rows() && !args.profile).then(|| self.plan.work.id().to_string());
        loops.chain(row).map(|last| format!("{}/{}/{last}", self.plan.name, protocol.name)).collect()
    }

    /// Returns the ids of this scenario's benchmarks that match the filter.
    pub(super) fn matching_ids(&self, args: &BenchArgs) -> Vec<String> {
        let ids = self.suite.all().iter().flat_map(|protocol| self.benchmark_ids(protocol, args));
        ids.filter(|id| args.wants(id)).collect()
    }
}

pub(super) fn commit_scenario() -> Result<Plan, ScenarioError> {
    Plans::parse("commit.toml", include_str!("commit.toml"))?.take("commit")
}
