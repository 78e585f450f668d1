//! Tests a recommendation, by running the current and the recommended settings side by side.

use std::collections::BTreeMap;

use crate::measured::enter_trial;
use consensus_bench_compare::shift::MIN_PAIRS;
use consensus_bench_data::results::{Cell, Change, Recommendation, ScenarioResult, Status};
use consensus_bench_data::scenario::{ExactPlan, Work};
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_run::job::Job;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::Suite;

use super::side_by_side::side_by_side;
use super::{Goal, SettingValues, SideBySide, Trial, TrialError, TrialLength, TrialVerdict};

/// Returns the goal that shows the effect of a rule's change under the given load. Returns `None` if no trial of a load
/// can show it, as with a change to the behaviour after a crash.
pub(crate) fn goal_of(rule: &str, cell: Option<&Cell>) -> Option<Goal> {
    match rule {
        // An open loop's throughput is fixed by its rate, so the gain shows in its latency.
        "batch-too-small" | "group-commit-off" | "election-too-twitchy"
            if cell.is_some_and(Cell::is_open_loop) =>
        {
            Some(Goal::MinP99)
        }
        "batch-too-small" | "group-commit-off" | "election-too-twitchy" => Some(Goal::MaxThroughput),
        "linger-too-long" | "window-too-small" | "far-from-default" => Some(Goal::MinP99),
        "unbatched-commands" | "heartbeat-storm" | "message-amplification" | "snapshot-storm" => {
            Some(Goal::MinCost)
        }
        _ => None,
    }
}

/// Tests a recommendation on the job that was measured, and returns its new status. Returns `None` if it cannot be
/// tested: it is not a setting, no trial metric would show its effect, or the scenario does not allow trials.
pub fn verify(
    recommendation: &Recommendation,
    job: Job,
    length: &TrialLength,
) -> Result<Option<Status>, TrialError> {
    let mut tried = recommendation.clone();
    Ok(try_out(&mut tried, job, length)?.then_some(tried.status))
}

/// Tests a recommendation like [`verify`], but records the status and the price in it, and returns whether it could be
/// tested.
pub fn try_out(
    recommendation: &mut Recommendation,
    job: Job,
    length: &TrialLength,
) -> Result<bool, TrialError> {
    let (Change::Setting { name, to, .. }, Some(goal)) =
        (&recommendation.change, goal_of(&recommendation.rule, recommendation.cell.as_ref()))
    else {
        return Ok(false);
    };
    let mut changed: SettingValues = recommendation.with.clone();
    changed.insert(name.clone(), *to);
    match side_by_side(&Trial::of(job, goal), &SettingValues::new(), &changed, length) {
        Ok(found) => record_outcome(recommendation, &found),
        Err(TrialError::Unsuitable(_)) => return Ok(false),
        Err(error) => return Err(error),
    }
    Ok(true)
}

fn record_outcome(recommendation: &mut Recommendation, found: &SideBySide) {
    let status = trial_status(found);
    let shifts = match &status {
        Status::Verified { effect, .. } => {
            found.shift(&effect.metric).into_iter().chain(found.price()).collect()
        }
        _ => Vec::new(),
    };
    enter_trial(recommendation, status, &shifts, found.disturbed_blocks());
}

fn trial_status(found: &SideBySide) -> Status {
    let is_disturbed = found.disturbed_blocks() > 0;
    let disturbed = if is_disturbed { found.disturbed.clone() } else { BTreeMap::new() };
    match (found.verdict.clone(), found.effect.clone()) {
        (TrialVerdict::Refused { reason }, _) => Status::Refused { reason },
        (TrialVerdict::Better, Some(effect)) => Status::Verified { effect, disturbed },
        (TrialVerdict::Better, None) => Status::Rescued { rounds: found.rounds, disturbed },
        (TrialVerdict::Worse, Some(effect)) => Status::Refuted { effect, disturbed },
        (TrialVerdict::Undecided, Some(effect)) => Status::Inconclusive { effect, disturbed },
        // A busy machine is no evidence against a setting.
        (_, None) if is_disturbed => Status::Untested,
        (_, None) if found.rounds < MIN_PAIRS => {
            Status::Refused { reason: format!("{} rounds are too few for an interval", found.rounds) }
        }
        (_, None) => Status::Refused {
            reason: format!("too few of its {} rounds measured both settings", found.rounds),
        },
    }
}

/// Returns the job that a row was measured with, or `None` if the suite has no such protocol. Its scenario is reduced to the
/// combination in `cell`, because a trial of another one would not test the advice.
pub fn job_of_row(row: &ScenarioResult, cell: Option<&Cell>, suite: &Suite, limits: Limits) -> Option<Job> {
    let mut scenario = row.scenario.clone();
    if let (Work::Exact(exact), Some(cell)) = (&mut scenario.work, cell) {
        restrict_to_cell(exact, cell);
    }
    Some(Job { settings: row.settings.clone(), ..job_of(suite.get(&row.protocol).ok()?, &scenario, limits) })
}

/// Reduces a plan to one combination.
fn restrict_to_cell(plan: &mut ExactPlan, cell: &Cell) {
    plan.topologies = vec![cell.topology.clone()];
    plan.replicas = vec![cell.replicas];
    match cell.load.into() {
        LoadKind::Closed { clients } => (plan.clients, plan.rates_per_s) = (vec![clients], Vec::new()),
        LoadKind::Open { rate_per_s } => plan.rates_per_s = vec![rate_per_s],
    }
}

#[cfg(test)]
mod tests {
    use crate::measured::{describe_trade_off, is_measured};
    use consensus_bench_data::results::{CellLoad, Confidence, Severity};
    use protocol_core::Order;

    use super::*;
    use crate::trial::blocks::Blocks;
    use crate::trial::blocks::tests::{judge, linger_blocks, with_failing_base};
    use crate::trial::tests::{open_loop_scenario, trial};

    fn untested() -> Recommendation {
        Recommendation {
            rule: "unbatched-commands".into(),
            protocol: "described".into(),
            scenario: "s".into(),
            cell: None,
            severity: Severity::Low,
            impact: 0.5,
            change: Change::Setting { name: "speed_commands".into(), from: 3.0, to: 4.0 },
            with: BTreeMap::new(),
            reason: String::new(),
            evidence: Vec::new(),
            expected: None,
            confidence: Confidence::Medium,
            status: Status::Untested,
        }
    }

    fn tested_with(blocks: Blocks) -> Recommendation {
        let mut one = untested();
        record_outcome(&mut one, &judge(&blocks));
        one
    }

    #[test]
    fn a_verified_setting_has_its_gain_and_its_price() {
        let one = tested_with(linger_blocks(6, 4));
        assert!(is_measured(&one), "{one:?}");
        assert_eq!(describe_trade_off(&one).unwrap(), "a trade-off: CPU time -25 %, p50 20.0 µs → 550 µs");
        let mut backwards = linger_blocks(6, 0);
        backwards.rounds.iter_mut().for_each(|round| round.reverse());
        assert!(matches!(tested_with(backwards).status, Status::Refuted { .. }));
        assert!(matches!(
            tested_with(with_failing_base(linger_blocks(6, 0))).status,
            Status::Rescued { rounds: 6, .. }
        ));
    }

    #[test]
    fn disturbed_blocks_neither_verify_nor_reject() {
        let one = tested_with(linger_blocks(0, 10));
        let Status::Inconclusive { disturbed, .. } = &one.status else { panic!("{one:?}") };
        assert_eq!((disturbed.values().sum::<usize>(), is_measured(&one)), (10, false));
        for (blocks, count) in [(linger_blocks(0, 3), 3.0), (with_failing_base(linger_blocks(0, 6)), 6.0)] {
            let one = tested_with(blocks);
            assert_eq!((one.status, one.evidence[0].value), (Status::Untested, count));
        }
    }

    #[test]
    fn a_setting_is_refused_if_its_protocol_cannot_be_launched() {
        let one = untested();
        let job = trial(Order::Total, open_loop_scenario(), Goal::MinCost).job;
        assert!(matches!(verify(&one, job, &TrialLength::default()), Ok(Some(Status::Refused { .. }))));
    }

    #[test]
    fn trial_is_reduced_to_the_advised_combination() {
        let whole = ExactPlan {
            topologies: vec!["lan".into(), "planet13".into()],
            replicas: vec![5, 13],
            clients: vec![1, 64],
            rates_per_s: vec![100.0, 200.0],
            ..ExactPlan::default()
        };
        let one = |load| {
            let cell = Cell { topology: "planet13".into(), replicas: 13, load };
            let mut scenario = whole.clone();
            restrict_to_cell(&mut scenario, &cell);
            assert_eq!((scenario.topologies, scenario.replicas), (vec!["planet13".to_string()], vec![13]));
            (scenario.clients, scenario.rates_per_s, goal_of("group-commit-off", Some(&cell)))
        };
        assert_eq!(one(CellLoad::Clients(1)), (vec![1], vec![], Some(Goal::MaxThroughput)));
        assert_eq!(one(CellLoad::RatePerS(200.0)), (vec![1, 64], vec![200.0], Some(Goal::MinP99)));
        assert_eq!(goal_of("group-commit-off", None), Some(Goal::MaxThroughput));
    }
}
