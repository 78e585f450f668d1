//! The pieces of a bench target. A piece is a scenario with its protocols.

use consensus_bench_data::plan::{Plan, Work};
use consensus_bench_data::scenario::{self, Scenario, ScenarioError};
use consensus_bench_run::job::suite_for;
use consensus_bench_run::suite::{Registration, Suite, SuiteError};
use protocol_core::Order;
use thiserror::Error;

use super::args::BenchArgs;
use super::closed::parameter;

/// The client counts of the `commit` target.
const COMMIT_CLIENTS: [usize; 3] = [1, 64, 256];

/// The reason why a target has no pieces.
#[derive(Debug, Error)]
pub(super) enum Unusable {
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    #[error(transparent)]
    Suite(#[from] SuiteError),
}

/// The closed loops that Criterion times.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Closed {
    /// No closed loop.
    Nothing,
    /// One closed loop with the scenario's clients, if it is a load scenario.
    Scenario,
    /// The closed loops of `commit`. The harness measures no rows.
    Only,
}

/// A scenario of a target, with its protocols.
pub(super) struct Piece {
    pub(super) plan: Plan,
    pub(super) suite: Suite,
    pub(super) closed: Closed,
}

impl Piece {
    pub(super) fn of(plan: Plan, suite: &Suite, closed: Closed) -> Result<Piece, Unusable> {
        Ok(Piece { suite: suite_for(suite, &plan)?, plan, closed })
    }

    pub(super) fn all(plans: Vec<Plan>, suite: &Suite, closed: Closed) -> Result<Vec<Piece>, Unusable> {
        plans.into_iter().map(|plan| Piece::of(plan, suite, closed)).collect()
    }

    pub(super) fn commit(suite: &Suite) -> Result<Piece, Unusable> {
        Piece::of(commit_scenario()?.into(), suite, Closed::Only)
    }

    /// Returns the client count of each closed loop.
    pub(super) fn clients(&self) -> Vec<usize> {
        match self.closed {
            Closed::Only => COMMIT_CLIENTS.into(),
            Closed::Scenario if self.plan.work == Work::Load => vec![self.plan.scenario.clients],
            Closed::Scenario | Closed::Nothing => Vec::new(),
        }
    }

    /// Returns whether the harness measures rows for this piece.
    pub(super) fn has_rows(&self) -> bool {
        self.closed != Closed::Only
    }

    /// Returns the ids of this piece's benchmarks for one protocol.
    pub(super) fn ids_of(&self, protocol: &Registration, args: &BenchArgs) -> Vec<String> {
        let has_loops = protocol.protocol.descriptor().order != Order::Set;
        let loops = self.clients().into_iter().filter(|_| has_loops).map(parameter);
        let row = (self.has_rows() && !args.profile).then(|| self.plan.work.id().to_string());
        loops.chain(row).map(|last| format!("{}/{}/{last}", self.plan.scenario.name, protocol.name)).collect()
    }

    /// Returns the ids of this piece's benchmarks that match the filter.
    pub(super) fn wanted(&self, args: &BenchArgs) -> Vec<String> {
        let ids = self.suite.all().iter().flat_map(|protocol| self.ids_of(protocol, args));
        ids.filter(|id| args.wants(id)).collect()
    }
}

pub(super) fn commit_scenario() -> Result<Scenario, ScenarioError> {
    let scenarios = scenario::parse("commit.toml", include_str!("commit.toml"))?;
    scenario::find(&scenarios, "commit").cloned()
}
