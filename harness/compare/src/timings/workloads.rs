//! Runs workloads in the programs of both sides. A survey gives the counts of each, and shows how to time it.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use consensus_bench_data::scenario::Scenario;
use consensus_bench_process::child::{ChildError, ask};
use consensus_bench_run::workloads::{CodePath, Costs, PLAIN_SEED, Workload, WorkloadOutcome};

use super::plan::{ComparisonLoad, PairedComparison, Start};
use super::quantity::BlockQuantity;
use super::row_block::Readings;
pub use crate::counts::side::SURVEY_TIMEOUT;
use crate::counts::side::{Counted, CountedSide, timed_block};
use crate::sides::on_all_cores;
use crate::sides::{BASE, HEAD, SideSetup};
use crate::sides::{ComparisonError, SideFailure};

/// The seeds of a survey. A workload whose counts are equal under both has not changed.
pub const SURVEY_SEEDS: [u64; 2] = [PLAIN_SEED, 1];
/// A block repeats its workload for about this long, and at most `MAX_RUNS` times.
const BLOCK_TIME: Duration = Duration::from_millis(50);
const MAX_RUNS: u64 = 8;
/// A head whose survey took this many times the CPU time of the base is a suspect.
const SUSPECT_FACTOR: u64 = 3;
/// A cluster that does less, as some do when idle, has no time worth a verdict.
const SHORTEST_TIMED: Duration = Duration::from_millis(1);
/// A workload that takes longer is only counted, because a verdict on its time needs dozens of runs.
const LONGEST_TIMED: Duration = Duration::from_secs(3);

/// A workload that ran on both sides.
#[derive(Clone, Debug)]
pub struct Surveyed {
    /// The workload.
    pub workload: Workload,
    /// The outcomes of base and head under the plain seed.
    pub outcomes: [WorkloadOutcome; 2],
    /// Their outcomes under a second seed.
    pub reseeded: [WorkloadOutcome; 2],
    /// The error of a base that refuses the workload. Its outcomes are then `Unsupported`.
    pub refusal: Option<ComparisonError>,
}

/// Runs each workload on both sides. It is an error if the base refuses all of them. A program that gives no answer ends
/// the survey.
pub fn survey(sides: [CountedSide<'_>; 2], workloads: &[Workload]) -> Result<Vec<Surveyed>, ComparisonError> {
    let first_failed = AtomicUsize::new(usize::MAX);
    let answers = on_all_cores(2 * workloads.len(), |index, _| {
        let side = index % 2;
        let place = index / 2;
        // The other side still runs the failed workload, because that shows whose failure it is.
        if place > first_failed.load(Relaxed) {
            return None;
        }
        let counted = Counted::Workload(&workloads[place]);
        let answer = sides[side].count(counted, &SURVEY_SEEDS);
        let answer = answer.map_err(|error| ComparisonError::of_side(side, error));
        if answer.as_ref().is_err_and(|error| !error.is_unsupported()) {
            first_failed.fetch_min(place, Relaxed);
        }
        Some(answer)
    });
    let knows_any = answers.chunks(2).any(|both| matches!(both[BASE], Some(Ok(_))));
    let errors = answers.iter().flatten().filter_map(|answer| answer.as_ref().err());
    let errors = errors.filter(|error| !(knows_any && error.is_unsupported())).cloned();
    if let Some(error) = ComparisonError::first_of(errors) {
        return Err(error);
    }
    let surveyed = workloads.iter().zip(answers.chunks(2)).filter_map(|(workload, both)| {
        let [Some(base), Some(head)] = both else { return None };
        let under = |seed: usize| {
            [base, head]
                .map(|side| side.as_ref().map_or(WorkloadOutcome::Unsupported, |all| all[seed].clone()))
        };
        let refusal = base.as_ref().err().cloned();
        Some(Surveyed { workload: workload.clone(), outcomes: under(0), reseeded: under(1), refusal })
    });
    Ok(surveyed.collect())
}

impl Surveyed {
    /// Returns whether the head has all counts of the base. It may have more.
    pub fn is_equal(&self) -> bool {
        self.holds_under_each_seed(|base, head| {
            base.counts.iter().all(|(name, count)| head.counts.get(name) == Some(count))
        })
    }

    /// Returns whether both sides have the same history, so that one seed gives them the same work.
    pub fn behaves_alike(&self) -> bool {
        self.holds_under_each_seed(Costs::has_behaviour_of)
    }

    /// Returns a count of base and head under the plain seed, which is the one that is profiled. Returns `None` unless
    /// that seed shows about the confirmed growth.
    pub fn values_that_show(&self, metric: &str, growth: f64) -> Option<[f64; 2]> {
        let [base, head] = self.costs()?.map(|costs| costs.counts.get(metric).copied());
        (0.25..=1.5).contains(&((head? - base?) / growth)).then_some([base?, head?])
    }

    fn holds_under_each_seed(&self, holds: impl Fn(&Costs, &Costs) -> bool) -> bool {
        [&self.outcomes, &self.reseeded]
            .into_iter()
            .all(|[base, head]| base.costs().zip(head.costs()).is_some_and(|(base, head)| holds(base, head)))
    }

    /// Returns the costs of base and head, if both have them.
    pub fn costs(&self) -> Option<[&Costs; 2]> {
        Some([self.outcomes[BASE].costs()?, self.outcomes[HEAD].costs()?])
    }

    /// Returns what the change has broken: a violation of the head, or a failure that the base has not shown.
    pub fn failure(&self) -> Option<ComparisonError> {
        let (how, reason) = match &self.outcomes {
            [_, WorkloadOutcome::Unsafe(violation)] => {
                (SideFailure::Unsafe, format!("SAFETY VIOLATION: {violation}"))
            }
            [
                WorkloadOutcome::Measured(_) | WorkloadOutcome::Unsupported,
                WorkloadOutcome::Failed(reason),
            ] => (SideFailure::Failed, reason.clone()),
            _ => return None,
        };
        Some(ComparisonError::Head(how, reason))
    }

    /// Returns why a workload that both sides have completed is only counted.
    pub fn reason_not_timed(&self) -> Option<String> {
        let [base, _] = self.costs()?;
        (u128::from(base.whole_ns) > LONGEST_TIMED.as_nanos())
            .then(|| format!("one run takes more than {LONGEST_TIMED:?}"))
    }

    /// Returns the comparison of the workload's CPU time, or `None` if it is too long or too short for one.
    pub fn comparison(
        &self,
        sides: [&SideSetup; 2],
        quantity: BlockQuantity,
        has_same_instructions: bool,
    ) -> Option<PairedComparison> {
        let [base, head] = self.costs().filter(|_| self.reason_not_timed().is_none())?;
        if Duration::from_nanos(base.cpu_ns.max(head.cpu_ns)) < SHORTEST_TIMED {
            return None;
        }
        let whole_ns = base.whole_ns.midpoint(head.whole_ns).max(1);
        // So large a change needs no screening.
        let start = match has_same_instructions && self.behaves_alike() {
            _ if head.cpu_ns > SUSPECT_FACTOR * base.cpu_ns => Start::Suspect,
            true => Start::Brief,
            false => Start::Screening,
        };
        let runs = (BLOCK_TIME.as_nanos() as u64).div_ceil(whole_ns).min(MAX_RUNS);
        let (path, cluster) = match &self.workload {
            Workload::Path(path) => (Some(path.name), Scenario::named(path.name)),
            Workload::Scenario(scenario) => (None, (**scenario).clone()),
        };
        Some(PairedComparison {
            whole_s: None,
            name: self.workload.row(&sides[HEAD].protocol),
            cluster,
            load: ComparisonLoad::Workload {
                path,
                runs,
                start,
                is_reseeded: !self.behaves_alike(),
                seconds: ((1 + runs) * whole_ns) as f64 / 1e9,
            },
            quantities: vec![quantity],
            base: sides[BASE].clone(),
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
pub(crate) fn request_block(
    program: &Path,
    side: &SideSetup,
    workload: &Workload,
    timed_runs: u64,
    seed: u64,
) -> Result<Readings, ChildError> {
    let outcomes: Vec<WorkloadOutcome> =
        ask(program, &timed_block(side, workload, seed, timed_runs), SURVEY_TIMEOUT)?;
    let with_seed = |reason: String| format!("under seed {seed}: {reason}");
    let failed = |reason: String| ChildError::Failed { program: program.into(), reason: with_seed(reason) };
    match outcomes.into_iter().next().unwrap_or(WorkloadOutcome::Unsupported) {
        WorkloadOutcome::Measured(costs) => {
            Ok(Readings::of([(BlockQuantity::WORKLOAD_CPU.metric, costs.cpu_ns as f64)]))
        }
        WorkloadOutcome::Unsafe(reason) => Err(ChildError::Unsafe { reason: with_seed(reason) }),
        WorkloadOutcome::Failed(reason) => Err(failed(reason)),
        WorkloadOutcome::Unsupported => Err(failed("it has no such workload".into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn surveyed(outcomes: [WorkloadOutcome; 2]) -> Surveyed {
        Surveyed {
            workload: Workload::paths().next().unwrap(),
            reseeded: outcomes.clone(),
            outcomes,
            refusal: None,
        }
    }

    #[test]
    fn sides_that_behave_differently_are_timed_under_many_seeds() {
        let side = SideSetup { program: "p".into(), protocol: "a".into(), settings: [].into() };
        let is_reseeded = |metric: &str| {
            let outcomes = [1.0, 2.0].map(|value| {
                let counts = [(metric.to_string(), value)].into();
                WorkloadOutcome::Measured(Costs {
                    cpu_ns: 5_000_000,
                    whole_ns: 5_000_000,
                    counts,
                    ..Costs::default()
                })
            });
            let one = surveyed(outcomes);
            let load = one.comparison([&side; 2], BlockQuantity::WORKLOAD_CPU, true)?.load;
            Some(matches!(load, ComparisonLoad::Workload { is_reseeded: true, .. }))
        };
        assert_eq!(["total_messages", "total_allocations"].map(is_reseeded), [Some(true), Some(false)]);
    }

    #[test]
    fn a_suspect_is_timed_after_a_warm_up_like_any_other_workload() {
        let side = SideSetup { program: "p".into(), protocol: "a".into(), settings: [].into() };
        let outcomes = [2_000_000, 9_000_000].map(|cpu_ns| {
            WorkloadOutcome::Measured(Costs { cpu_ns, whole_ns: 10_000_000, ..Costs::default() })
        });
        let one = surveyed(outcomes);
        let load = one.comparison([&side; 2], BlockQuantity::WORKLOAD_CPU, true).unwrap().load;
        assert!(matches!(load, ComparisonLoad::Workload { start: Start::Suspect, runs: 5, .. }), "{load:?}");
    }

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
            let one = surveyed(outcomes);
            let is_timed = one.comparison([&side; 2], BlockQuantity::WORKLOAD_CPU, true).is_some();
            (
                one.failure().map(|failure| matches!(failure, ComparisonError::Head(SideFailure::Unsafe, _))),
                one.reason_not_timed().is_some(),
                is_timed,
            )
        };
        assert_eq!(judged([taking(1), taking(60)]), (None, false, true));
        assert_eq!(judged([taking(0), taking(0)]), (None, false, false));
        assert_eq!(judged([taking(4), taking(4)]), (None, true, false));
        assert_eq!(judged([taking(1), Failed("stalls".into())]), (Some(false), false, false));
        assert_eq!(judged([Unsupported, Unsafe("lost".into())]), (Some(true), false, false));
        assert_eq!(judged([Failed("stalls".into()), Failed("stalls".into())]), (None, false, false));
        assert_eq!(judged([Unsupported, Failed("stalls".into())]), (Some(false), false, false));
        assert_eq!(judged([taking(1), Unsupported]), (None, false, false));
        assert_eq!(judged([Unsupported, Unsupported]), (None, false, false));
    }
}
