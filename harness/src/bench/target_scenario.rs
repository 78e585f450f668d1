//! The scenarios of a bench target, each with its protocols.

use consensus_bench_compare::benchmark::{PATHS_NAME, commit};
use consensus_bench_data::scenario::{Scenario, ScenarioError, Work};
use consensus_bench_profile::is_simulated;
use consensus_bench_run::admission::suite_for;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::{Registration, Suite, SuiteError};
use consensus_bench_run::workloads::CodePath;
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

/// The benchmarks that Criterion times.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClosedLoopMode {
    /// No closed loop.
    Off,
    /// One closed loop with the scenario's clients if it is a load scenario, or the scenario itself if it is a path.
    Scenario,
    /// The closed loops of `commit`, with these client counts.
    Commit(&'static [usize]),
}

/// A scenario of a target, with its protocols.
pub(super) struct TargetScenario {
    pub(super) scenario: Scenario,
    pub(super) suite: Suite,
    pub(super) closed: ClosedLoopMode,
}

impl TargetScenario {
    pub(super) fn new(
        scenario: Scenario,
        suite: &Suite,
        closed: ClosedLoopMode,
    ) -> Result<TargetScenario, SetupError> {
        Ok(TargetScenario { suite: suite_for(suite, &scenario)?, scenario, closed })
    }

    pub(super) fn from_scenarios(
        scenarios: Vec<Scenario>,
        suite: &Suite,
        closed: ClosedLoopMode,
    ) -> Result<Vec<TargetScenario>, SetupError> {
        scenarios.into_iter().map(|scenario| TargetScenario::new(scenario, suite, closed)).collect()
    }

    pub(super) fn commit(suite: &Suite) -> Result<TargetScenario, SetupError> {
        TargetScenario::new(commit(), suite, ClosedLoopMode::Commit(&COMMIT_CLIENTS))
    }

    /// Returns the client count of each closed loop.
    pub(super) fn clients(&self) -> Vec<usize> {
        match self.closed {
            ClosedLoopMode::Commit(clients) => clients.into(),
            ClosedLoopMode::Scenario if self.scenario.work == Work::Load => vec![self.scenario.clients],
            ClosedLoopMode::Scenario | ClosedLoopMode::Off => Vec::new(),
        }
    }

    /// Returns the path that Criterion times, if any.
    pub(super) fn timed_path(&self) -> Option<&'static CodePath> {
        CodePath::named(&self.scenario.name)
            .filter(|_| self.scenario.work == Work::Path && self.closed != ClosedLoopMode::Off)
    }

    /// Returns whether Criterion's times are the result, so that only a baseline needs the scenario's rows.
    pub(super) fn is_for_criterion(&self) -> bool {
        matches!(self.closed, ClosedLoopMode::Commit(_)) || self.timed_path().is_some()
    }

    /// Returns whether `--profile-time` runs the scenario for a protocol without Criterion's closed loops.
    pub(super) fn is_profiled_by_harness(&self, protocol: &Registration) -> bool {
        let has_loops = !self.clients().is_empty() && protocol.protocol.descriptor().order != Order::Set;
        !has_loops
            && (matches!(self.scenario.work, Work::FixedWork(_))
                || is_simulated(&job_of(protocol, &self.scenario, Limits::default())))
    }

    fn row_name(&self, protocol: &Registration) -> String {
        format!("{}/{}", self.scenario.name, protocol.name)
    }

    /// Returns the id of a protocol's row.
    pub(super) fn row_id(&self, protocol: &Registration) -> String {
        format!("{}/{}", self.row_name(protocol), self.scenario.work.id())
    }

    /// Returns the ids that are timed or profiled for a protocol, as far as they match the filter.
    pub(super) fn timed_ids(&self, protocol: &Registration, args: &BenchArgs) -> Vec<String> {
        let name = self.row_name(protocol);
        if let Some(path) = self.timed_path() {
            let is_wanted = args.wants(&name) || args.wants(&format!("{PATHS_NAME}/{}", protocol.name));
            return (is_wanted && path.is_taken_by(protocol)).then_some(name).into_iter().collect();
        }
        if args.profile && self.is_profiled_by_harness(protocol) {
            // A filter of whole protocols selects only what Criterion times.
            let is_named =
                (args.wants(&name) || args.wants(&self.row_id(protocol))) && !selects_whole(protocol, args);
            return is_named.then_some(name).into_iter().collect();
        }
        let has_loops = protocol.protocol.descriptor().order != Order::Set;
        let ids = self.clients().into_iter().map(|clients| format!("{name}/{}", clients_parameter(clients)));
        ids.filter(|id| has_loops && args.wants(id)).collect()
    }

    /// Returns whether the harness measures a protocol's row. The filter may match its id, or its name in reports.
    pub(super) fn wants_row(&self, protocol: &Registration, args: &BenchArgs) -> bool {
        let is_named = args.wants(&self.row_name(protocol));
        let uses_baseline = args.baseline.is_some() || args.save_baseline.is_some();
        match self.is_for_criterion() {
            _ if args.profile => false,
            false => is_named || args.wants(&self.row_id(protocol)),
            true if args.list || args.test => false,
            true if !self.timed_ids(protocol, args).is_empty() => uses_baseline,
            true => {
                is_named && self.timed_path().is_none() && (uses_baseline || !selects_whole(protocol, args))
            }
        }
    }

    /// Returns whether the harness measures any row of this scenario.
    pub(super) fn has_rows(&self, args: &BenchArgs) -> bool {
        self.suite.all().iter().any(|protocol| self.wants_row(protocol, args))
    }

    /// Returns the ids of this scenario's benchmarks that match the filter.
    pub(super) fn matching_ids(&self, args: &BenchArgs) -> Vec<String> {
        let of_protocol = |protocol| {
            let row = self.wants_row(protocol, args).then(|| self.row_id(protocol));
            self.timed_ids(protocol, args).into_iter().chain(row)
        };
        self.suite.all().iter().flat_map(of_protocol).collect()
    }
}

/// Returns whether the filter selects a protocol as a whole, whatever the benchmark is.
pub(super) fn selects_whole(protocol: &Registration, args: &BenchArgs) -> bool {
    args.wants(&format!("_/{}/_", protocol.name))
}
