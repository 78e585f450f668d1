//! Runs workloads in the programs of both sides. A survey gives the counts of each, and shows how to time it.

use std::path::Path;
use std::time::Duration;

use consensus_bench_data::plan::Plan;
use consensus_bench_data::stored::StoredWork;
use consensus_bench_process::child::{ChildError, ask};
use consensus_bench_run::resources::keep_free_pages;
use consensus_bench_run::suite::{Registration, Suite, SuiteError};
use consensus_bench_run::workloads::{CodePath, Costs, WORKLOADS_VERSION, Workload, WorkloadOutcome};
use thiserror::Error;

use crate::comparison::{BASE, ComparisonLoad, HEAD, PairedComparison, SideSetup};
use crate::duet::run_concurrently;
use crate::error::{ComparisonError, SideFailure};
use crate::quantity::BlockQuantity;
use crate::request::{ChildRequest, SentWorkload, WorkloadsRequest};
use crate::row_block::Readings;

/// The name of the function that a program calls after each workload, for tools that need it.
pub const END_OF_WORKLOAD: &str = "end_of_a_workload";
/// The timeout of a program that runs all workloads of a protocol.
pub const SURVEY_TIMEOUT: Duration = Duration::from_secs(3_600);
/// A block repeats its workload for about this long, and at most `MAX_RUNS` times.
const BLOCK_TIME: Duration = Duration::from_millis(50);
const MAX_RUNS: u64 = 8;
/// A head whose survey took this many times the CPU time of the base is a suspect.
const SUSPECT_FACTOR: u64 = 3;
/// A cluster that does less, as some do when idle, has no time worth a verdict.
const SHORTEST_TIMED: Duration = Duration::from_millis(1);
/// A workload that takes longer is only counted, because a verdict on its time needs dozens of runs.
const LONGEST_TIMED: Duration = Duration::from_secs(3);

/// The reason why a program cannot run the requested workloads.
#[derive(Debug, Error)]
pub enum WorkloadsError {
    /// The program has no such protocol.
    #[error(transparent)]
    Suite(#[from] SuiteError),
    /// The program's workloads do other work than the parent's.
    #[error("it has version {WORKLOADS_VERSION} of the workloads, and not version {0}")]
    Version(u32),
}

impl WorkloadsRequest {
    /// Creates a request to run each workload once.
    pub fn new(side: &SideSetup, workloads: &[Workload]) -> WorkloadsRequest {
        let sent = |workload: &Workload| match workload {
            Workload::Path(path) => SentWorkload::Path(path.name.into()),
            Workload::Scenario(plan) => SentWorkload::Scenario {
                scenario: plan.clone(),
                work: StoredWork::from(&**plan),
                read_percent: plan.read_percent,
            },
        };
        let SideSetup { protocol, settings, .. } = side.clone();
        WorkloadsRequest {
            version: WORKLOADS_VERSION,
            protocol,
            settings,
            workloads: workloads.iter().map(sent).collect(),
            timed_runs: 0,
        }
    }

    /// Returns the protocol with its settings, and the workloads.
    pub fn resolve(&self, suite: &Suite) -> Result<(Registration, Vec<Workload>), WorkloadsError> {
        let workload = |sent: &SentWorkload| match sent.clone() {
            SentWorkload::Path(name) => CodePath::named(&name).map(Workload::Path),
            SentWorkload::Scenario { mut scenario, work, read_percent } => {
                scenario.read_percent = read_percent;
                work.restore(&mut scenario).then_some(Workload::Scenario(scenario))
            }
        };
        let workloads = self.workloads.iter().map(workload).collect::<Option<Vec<_>>>();
        let workloads = workloads
            .filter(|_| self.version == WORKLOADS_VERSION)
            .ok_or(WorkloadsError::Version(self.version))?;
        Ok((
            Registration { settings: self.settings.clone(), ..suite.get(&self.protocol)?.clone() },
            workloads,
        ))
    }

    /// Runs the workloads in this process.
    pub fn answer(&self, suite: &Suite) -> Result<Vec<WorkloadOutcome>, WorkloadsError> {
        let (protocol, workloads) = self.resolve(suite)?;
        keep_free_pages();
        Ok(workloads.iter().map(|one| end_of_a_workload(timed(one, &protocol, self.timed_runs))).collect())
    }
}

/// Runs a workload once. With `runs`, that run is the warm-up, and the CPU time is the mean of so many further runs.
fn timed(workload: &Workload, protocol: &Registration, runs: u64) -> WorkloadOutcome {
    let (mut outcome, mut cpu_ns) = (workload.measure(protocol), 0);
    for _ in 0..runs {
        if outcome.costs().is_some() {
            outcome = workload.measure(protocol);
            cpu_ns += outcome.costs().map_or(0, |costs| costs.cpu_ns);
        }
    }
    if let (WorkloadOutcome::Measured(costs), Some(mean)) = (&mut outcome, cpu_ns.checked_div(runs)) {
        costs.cpu_ns = mean;
    }
    outcome
}

/// Returns its argument. The function is never inlined, so that tools can find it by name.
#[inline(never)]
fn end_of_a_workload(outcome: WorkloadOutcome) -> WorkloadOutcome {
    std::hint::black_box(outcome)
}

/// Runs each workload in a side's program, after a warm-up.
pub fn outcomes_of(side: &SideSetup, workloads: &[Workload]) -> Result<Vec<WorkloadOutcome>, ChildError> {
    let asked = WorkloadsRequest { timed_runs: 1, ..WorkloadsRequest::new(side, workloads) };
    ask(&side.program, &ChildRequest::Workloads(Box::new(asked)), SURVEY_TIMEOUT)
}

/// A workload that ran once on both sides.
#[derive(Clone, Debug)]
pub struct Surveyed {
    /// The workload.
    pub workload: Workload,
    /// The outcomes of base and head.
    pub outcomes: [WorkloadOutcome; 2],
}

/// Runs each workload on both sides.
pub fn survey(sides: [&SideSetup; 2], workloads: &[Workload]) -> Result<Vec<Surveyed>, ComparisonError> {
    let of_side =
        |side| outcomes_of(sides[side], workloads).map_err(|error| ComparisonError::of_side(side, error));
    let answers = run_concurrently(None, &[BASE, HEAD], of_side);
    if let Some(error) = ComparisonError::first_of(answers.iter().filter_map(|one| one.clone().err())) {
        return Err(error);
    }
    let answers = Vec::from_iter(answers.into_iter().flatten());
    let both = workloads.iter().zip(&answers[BASE]).zip(&answers[HEAD]);
    Ok(both
        .map(|((one, base), head)| Surveyed { workload: one.clone(), outcomes: [base.clone(), head.clone()] })
        .collect())
}

impl Surveyed {
    /// Returns the costs of base and head, if both have them.
    pub fn costs(&self) -> Option<[&Costs; 2]> {
        Some([self.outcomes[BASE].costs()?, self.outcomes[HEAD].costs()?])
    }

    /// Returns what the change has broken: a violation of the head, or a workload that only the base completes.
    pub fn failure(&self) -> Option<ComparisonError> {
        let (how, reason) = match &self.outcomes {
            [_, WorkloadOutcome::Unsafe(violation)] => {
                (SideFailure::Unsafe, format!("SAFETY VIOLATION: {violation}"))
            }
            [WorkloadOutcome::Measured(_), WorkloadOutcome::Failed(reason)] => {
                (SideFailure::Failed, reason.clone())
            }
            _ => return None,
        };
        Some(ComparisonError::Head(how, reason))
    }

    /// Returns why the workload is not timed although the head supports it and has broken nothing.
    pub fn reason_not_timed(&self) -> Option<String> {
        match &self.outcomes {
            [WorkloadOutcome::Unsupported, WorkloadOutcome::Unsupported] => None,
            _ if self.failure().is_some() => None,
            [WorkloadOutcome::Measured(base), WorkloadOutcome::Measured(_)] => (u128::from(base.whole_ns)
                > LONGEST_TIMED.as_nanos())
            .then(|| format!("one run takes more than {LONGEST_TIMED:?}")),
            [WorkloadOutcome::Failed(reason) | WorkloadOutcome::Unsafe(reason), _] => {
                Some(format!("it fails in the base: {reason}"))
            }
            _ => Some("only one side can run it".into()),
        }
    }

    /// Returns the comparison of the workload's CPU time, or `None` if it is not timed. `copy` is a byte-identical copy
    /// of the base's program.
    pub fn comparison(
        &self,
        sides: [&SideSetup; 2],
        copy: &Path,
        quantity: BlockQuantity,
    ) -> Option<PairedComparison> {
        let [base, head] = self.costs().filter(|_| self.reason_not_timed().is_none())?;
        if Duration::from_nanos(base.cpu_ns.max(head.cpu_ns)) < SHORTEST_TIMED {
            return None;
        }
        let whole_ns = base.whole_ns.midpoint(head.whole_ns).max(1);
        // So large a change needs neither screening nor a warm-up, which would take long with the slower side.
        let is_suspect = head.cpu_ns > SUSPECT_FACTOR * base.cpu_ns;
        let runs =
            if is_suspect { 0 } else { (BLOCK_TIME.as_nanos() as u64).div_ceil(whole_ns).min(MAX_RUNS) };
        let (path, cluster) = match &self.workload {
            Workload::Path(path) => (Some(path.name), Plan::named(path.name)),
            Workload::Scenario(plan) => (None, (**plan).clone()),
        };
        Some(PairedComparison {
            name: self.workload.row(&sides[HEAD].protocol),
            cluster,
            load: ComparisonLoad::Workload {
                path,
                runs,
                is_suspect,
                seconds: ((1 + runs) * whole_ns) as f64 / 1e9,
            },
            quantities: vec![quantity],
            base: sides[BASE].clone(),
            copy: copy.into(),
            head: sides[HEAD].clone(),
        })
    }
}

impl PairedComparison {
    /// Returns the workload that is compared, or `None` for a load in real time.
    pub fn workload(&self) -> Option<Workload> {
        match self.load {
            ComparisonLoad::Workload { path: Some(name), .. } => CodePath::named(name).map(Workload::Path),
            ComparisonLoad::Workload { path: None, .. } => {
                Some(Workload::Scenario(Box::new(self.cluster.clone())))
            }
            _ => None,
        }
    }
}

/// Measures one block of a workload in `program`.
pub(super) fn request_block(
    program: &Path,
    side: &SideSetup,
    workload: Workload,
    timed_runs: u64,
) -> Result<Readings, ChildError> {
    let asked = WorkloadsRequest { timed_runs, ..WorkloadsRequest::new(side, &[workload]) };
    let outcomes: Vec<WorkloadOutcome> =
        ask(program, &ChildRequest::Workloads(Box::new(asked)), SURVEY_TIMEOUT)?;
    let failed = |reason: String| ChildError::Failed { program: program.into(), reason };
    match outcomes.into_iter().next().unwrap_or(WorkloadOutcome::Unsupported) {
        WorkloadOutcome::Measured(costs) => {
            Ok(Readings::of([(BlockQuantity::WORKLOAD_CPU.metric, costs.cpu_ns as f64)]))
        }
        WorkloadOutcome::Unsafe(reason) => Err(ChildError::Unsafe { reason }),
        WorkloadOutcome::Failed(reason) => Err(failed(reason)),
        WorkloadOutcome::Unsupported => Err(failed("it has no such workload".into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_head_has_broken_is_a_failure() {
        use WorkloadOutcome::{Failed, Measured, Unsafe, Unsupported};
        let taking = |seconds: u64| {
            Measured(Costs {
                cpu_ns: seconds * 1_000_000,
                whole_ns: seconds * 1_000_000_000,
                ..Costs::default()
            })
        };
        let side = SideSetup { program: "p".into(), protocol: "a".into(), settings: [].into() };
        let judged = |outcomes| {
            let one = Surveyed { workload: Workload::paths().next().unwrap(), outcomes };
            let is_timed = one.comparison([&side; 2], "c".as_ref(), BlockQuantity::WORKLOAD_CPU).is_some();
            (one.failure().map(|failure| failure.exit_code()), one.reason_not_timed().is_some(), is_timed)
        };
        assert_eq!(judged([taking(1), taking(60)]), (None, false, true));
        assert_eq!(judged([taking(0), taking(0)]), (None, false, false));
        assert_eq!(judged([taking(4), taking(4)]), (None, true, false));
        assert_eq!(judged([taking(1), Failed("stalls".into())]), (Some(1), false, false));
        assert_eq!(judged([Unsupported, Unsafe("lost".into())]), (Some(6), false, false));
        assert_eq!(judged([Failed("stalls".into()), Failed("stalls".into())]), (None, true, false));
        assert_eq!(judged([taking(1), Unsupported]), (None, true, false));
        assert_eq!(judged([Unsupported, Unsupported]), (None, false, false));
    }
}
