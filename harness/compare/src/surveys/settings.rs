//! Chooses the settings under which a few workloads are counted again. They follow from the tunables that an adapter declares,
//! because a library has code that only some setting reaches.
//!
//! Such a row is counted and not timed. Nobody has tuned its setting for the workload, so if the sides behave
//! differently there, a loss blocks only if the cost doubles.

use crate::counts::side::SURVEY_TIMEOUT;
use crate::request::{ChildRequest, WorkloadsRequest};
use crate::sides::ComparisonError;
use crate::sides::{BASE, HEAD, on_all_cores};
use crate::timings::workloads::Surveyed;
use consensus_bench_process::child::ask;
use consensus_bench_run::workloads::{Costs, OF_SETTINGS, Workload, WorkloadOutcome};
use protocol_core::{LaunchError, Operation, Role, Tunable};

use crate::benchmark::Benchmark;
use crate::pairing::{Host, Pairing};

/// The size of a batch. It is smaller than a burst of requests, and larger than a single one.
const BATCH: f64 = 8.0;
/// The work between two snapshots, of which a workload then has several.
const SNAPSHOT_INTERVAL: f64 = 100.0;
/// The most workloads for each setting, beside those that the head fails.
const MAX_WORKLOADS: usize = 2;
/// The least change of a count by which a setting makes a difference in a workload.
const MIN_EFFECT: f64 = 0.01;

/// A protocol under its other settings.
#[derive(Clone, Default)]
pub(crate) struct Variants {
    /// A pairing for each setting, with the workloads in which that setting matters most.
    pub(crate) pairings: Vec<Pairing>,
    /// A note on each setting that can't be compared.
    pub(crate) notes: Vec<String>,
    /// The settings under which the base's program has ended, although the head's has not.
    pub(crate) failures: Vec<(Pairing, ComparisonError)>,
}

/// Returns the value with which a tunable is tried, if there is one.
fn other_value(tunable: &Tunable, usual: f64) -> Option<f64> {
    let value = match tunable.role {
        // Each mode of reads has its own workload.
        _ if [Operation::LOG_READS.name, Operation::LEASE_READS.name].contains(&tunable.name) => return None,
        _ if tunable.is_flag() => f64::from(usual == 0.0),
        Role::BatchSize | Role::MinimumBatch => BATCH,
        _ if tunable.role == Role::SnapshotInterval || tunable.name == "snapshot_interval_entries" => {
            SNAPSHOT_INTERVAL
        }
        _ => return None,
    };
    Some(value.max(tunable.range.0).min(tunable.range.1)).filter(|value| *value != usual)
}

impl Variants {
    /// Tries each other setting of a pairing that has all workloads. `surveyed` has their counts under the usual settings.
    pub(crate) fn of(pairing: &Pairing, surveyed: &[Surveyed]) -> Variants {
        let has_all = OF_SETTINGS.iter().all(|name| pairing.benchmarks.iter().any(|one| one.name() == *name));
        if !has_all || pairing.host != Host::Library || pairing.head_here.is_some() {
            return Variants::default();
        }
        let usual: Vec<(Workload, &Costs)> =
            (surveyed.iter().filter(|one| OF_SETTINGS.contains(&one.workload.name())))
                .filter_map(|one| Some((one.workload.clone(), one.costs()?[BASE])))
                .collect();
        let workloads: Vec<Workload> = usual.iter().map(|(workload, _)| workload.clone()).collect();
        let with_setting = |tunable: &Tunable| {
            let now = pairing.sides[HEAD].settings.get(tunable.name).copied().unwrap_or(tunable.default);
            Some(pairing.with_setting(tunable.name, other_value(tunable, now)?))
        };
        let all: Vec<(String, Pairing)> =
            pairing.tunables.iter().filter(|_| !workloads.is_empty()).filter_map(with_setting).collect();
        let tried = on_all_cores(2 * all.len(), |index, _| {
            let side = &all[index / 2].1.sides[index % 2];
            let request = ChildRequest::Workloads(Box::new(WorkloadsRequest::new(side, &workloads)));
            let answer = ask::<Vec<WorkloadOutcome>>(&side.program, &request, SURVEY_TIMEOUT);
            answer.map_err(|error| ComparisonError::of_side(index % 2, error))
        });
        let mut variants = Variants::default();
        for ((setting, varied), answers) in all.into_iter().zip(tried.chunks(2)) {
            if let [Err(error), Ok(_)] = answers
                && !error.is_unsupported()
            {
                variants.failures.push((varied, error.clone()));
                continue;
            }
            let failed =
                |error: ComparisonError| vec![WorkloadOutcome::Failed(error.to_string()); workloads.len()];
            let outcomes = [BASE, HEAD].map(|side| answers[side].clone().unwrap_or_else(failed));
            let (chosen, why_not) = choose(&usual, [&outcomes[BASE], &outcomes[HEAD]]);
            variants
                .notes
                .extend(why_not.map(|why| format!("{} is not compared with {setting}{why}", pairing.name)));
            let benchmarks: Vec<_> = chosen.into_iter().map(Benchmark::Workload).collect();
            variants.pairings.extend((!benchmarks.is_empty()).then(|| Pairing { benchmarks, ..varied }));
        }
        variants
    }
}

/// Returns the workloads that are compared under a setting, and the end of a note on those that can't be.
fn choose(
    usual: &[(Workload, &Costs)],
    outcomes: [&[WorkloadOutcome]; 2],
) -> (Vec<Workload>, Option<String>) {
    let refuses = |side: usize| outcomes[side].iter().all(is_refusal);
    match [BASE, HEAD].map(refuses) {
        [true, true] => return (Vec::new(), Some(", which its adapter refuses".into())),
        [true, false] => return (Vec::new(), Some(", which the base refuses".into())),
        [false, true] => return (Vec::new(), Some(", which the head refuses".into())),
        [false, false] => {}
    }
    let mut broken = Vec::new();
    let mut changed = Vec::new();
    let mut why_not = None;
    for ((workload, usual), (base, head)) in usual.iter().zip(outcomes[BASE].iter().zip(outcomes[HEAD])) {
        match (base, head) {
            (WorkloadOutcome::Failed(reason) | WorkloadOutcome::Unsafe(reason), _) => {
                why_not.get_or_insert_with(|| {
                    format!(" in {}, where the base fails: {reason}", workload.name())
                });
            }
            (WorkloadOutcome::Measured(base), WorkloadOutcome::Measured(head)) => {
                changed.push((effect(usual, base).max(effect(base, head)), workload.clone()));
            }
            (WorkloadOutcome::Measured(_), WorkloadOutcome::Failed(_) | WorkloadOutcome::Unsafe(_)) => {
                broken.push(workload.clone());
            }
            (WorkloadOutcome::Unsupported, _) | (_, WorkloadOutcome::Unsupported) => {}
        }
    }
    changed.retain(|(effect, _)| *effect >= MIN_EFFECT);
    changed.sort_by(|a, b| b.0.total_cmp(&a.0));
    broken.extend(changed.into_iter().take(MAX_WORKLOADS).map(|(_, workload)| workload));
    (broken, why_not)
}

/// Returns whether the adapter or its library has refused the setting. Programs report the latter as the text of
/// its error.
fn is_refusal(outcome: &WorkloadOutcome) -> bool {
    match outcome {
        WorkloadOutcome::Failed(reason) => {
            reason.starts_with(&LaunchError::Settings(String::new()).to_string())
        }
        other => *other == WorkloadOutcome::Unsupported,
    }
}

/// Returns the largest relative difference of a count between two runs.
fn effect(one: &Costs, other: &Costs) -> f64 {
    let differences = one.counts.iter().filter_map(|(name, one)| {
        let other = other.counts.get(name)?;
        Some((one - other).abs() / one.max(*other).max(1.0))
    });
    differences.fold(0.0, f64::max)
}

#[cfg(test)]
mod tests {
    use WorkloadOutcome::{Failed, Measured, Unsupported};

    use super::*;

    #[test]
    fn flags_are_flipped_and_batches_are_small() {
        let flag = Tunable::flag("a_flag", true);
        let batch = Tunable::linear("a_commands", (16.0, 99.0), 64.0).role(Role::BatchSize);
        let values = [
            (flag, 1.0),
            (flag, 0.0),
            (batch, 64.0),
            (batch, 16.0),
            (Operation::LEASE_READS, 0.0),
            (Operation::KEYS, 9.0),
        ];
        assert_eq!(
            values.map(|(tunable, usual)| other_value(&tunable, usual)),
            [Some(0.0), Some(1.0), Some(16.0), None, None, None]
        );
    }

    #[test]
    fn a_setting_is_compared_where_it_matters_most_and_where_only_the_head_fails() {
        let costs = |messages: f64| Costs {
            counts: [("total_messages".into(), messages)].into(),
            ..Costs::default()
        };
        let plain = costs(100.0);
        let usual: Vec<_> = Workload::paths().take(6).map(|workload| (workload, &plain)).collect();
        let chosen = |base: &[WorkloadOutcome], head: &[WorkloadOutcome]| {
            let (chosen, why_not) = choose(&usual, [base, head]);
            let place =
                |one: &Workload| usual.iter().position(|(other, _)| other.name() == one.name()).unwrap();
            (chosen.iter().map(place).collect::<Vec<_>>(), why_not.unwrap_or_default())
        };
        let mut base = [100.0, 110.0, 150.0, 120.0, 100.0, 900.0].map(|messages| Measured(costs(messages)));
        base[5] = Failed("it stalls".into());
        let mut head = base.clone();
        head[4] = Failed("it stalls".into());
        assert_eq!(
            chosen(&base, &head),
            (vec![4, 2, 3], " in follower_reads, where the base fails: it stalls".into())
        );
        assert_eq!(chosen(&base[..1], &head[..1]), (Vec::new(), String::new()));
        assert_eq!(chosen(&[Unsupported], &head[..1]), (Vec::new(), ", which the base refuses".into()));
        let refused = Failed(LaunchError::Settings("a quorum is required".into()).to_string());
        assert_eq!(chosen(&base[..1], &[refused]), (Vec::new(), ", which the head refuses".into()));
    }
}
