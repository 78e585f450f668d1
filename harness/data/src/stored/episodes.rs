//! Reconstructs the work of a result that has no plan. A scenario can't represent every event or number of groups, but
//! the result names those that ran.

use std::collections::BTreeMap;

use crate::metric;
use crate::results::ScenarioResult;
use crate::results::groups_in;
use crate::scenario::{Event, EventKind, FaultTarget, Lifespan, Work};

const TARGETS: [FaultTarget; 4] =
    [FaultTarget::Leader, FaultTarget::Follower, FaultTarget::Minority, FaultTarget::Majority];

/// Returns the scenario's work, unless the result shows that something else ran. The events of a timeline can't be
/// recovered.
pub(super) fn reconstruct_work(row: &ScenarioResult) -> Work {
    match row.scenario.work.clone() {
        Work::Resources if row.metric(metric::LIFE_COMMANDS).is_some() => Work::LongLife(Default::default()),
        Work::Resources if row.metric(metric::FIXED_COMMANDS).is_some() => {
            let commands = row.metric(metric::FIXED_COMMANDS).map(|done| done.value as u64);
            Work::FixedWork(Lifespan { commands, ..Lifespan::default() })
        }
        Work::Resources if row.metric(metric::TOTAL_MESSAGES).is_some() => Work::Path,
        Work::Resources if row.scenario.phases.is_empty() => Work::Groups { counts: groups_in(row) },
        Work::Events { load, faults: listed, .. } => {
            // Among events with the same name, the first one is kept.
            let by_name: BTreeMap<_, _> = listed.iter().rev().map(|event| (event.name(), *event)).collect();
            let find = |name: &str| by_name.get(name).copied();
            if row.faults.iter().all(|fault| find(&fault.fault).is_some()) {
                return Work::apart(load, listed);
            }
            let ran = row
                .faults
                .iter()
                .filter_map(|fault| find(&fault.fault).or_else(|| event_from_name(&fault.fault)));
            Work::apart(load, ran)
        }
        work => work,
    }
}

/// Returns the event with this name, with default values.
fn event_from_name(name: &str) -> Option<Event> {
    let state_mb = name.strip_suffix("mb").and_then(|rest| rest.rsplit_once('_')?.1.parse().ok());
    let targets = || [None].into_iter().chain(TARGETS.map(Some));
    let events = EventKind::all().flat_map(|kind| targets().map(move |target| Event::new(kind, target)));
    events.map(|event| Event { state_mb, ..event }).find(|event| event.name() == name)
}

#[cfg(test)]
mod tests {
    use crate::results::Topic;
    use crate::results::{FaultResult, ScenarioResult};
    use crate::scenario::TIMELINE;
    use crate::task::tests::{CRASH, row};

    fn without_plan(keys: &str) -> (ScenarioResult, ScenarioResult) {
        let mut planned = row(keys);
        planned.faults =
            planned.scenario.episodes().into_iter().map(|one| FaultResult::empty(one.name, true)).collect();
        (crate::task::tests::without_plan(&planned), planned)
    }

    #[test]
    fn work_is_reconstructed_from_the_fault_names_of_a_result() {
        for (faults, topic) in [
            ("{ kind = 'add_member' }, { kind = 'move_leader' }", Topic::Members),
            ("{ kind = 'join', state_mb = 3 }", Topic::Joining),
            ("{ kind = 'flush_error_once', target = 'minority' }", Topic::Disks),
            (
                "{ kind = 'cut', target = 'minority', for_s = 2 }, { kind = 'disk_full', target = 'leader' }",
                Topic::Events,
            ),
        ] {
            let (bare, planned) = without_plan(&format!("fault = [{faults}]"));
            assert_eq!((&bare.scenario.work, bare.topic()), (&planned.scenario.work, topic));
        }
        let (bare, _) = without_plan(&format!("event = [{CRASH}]"));
        assert_eq!((bare.faults[0].fault.as_str(), bare.topic()), (TIMELINE, Topic::Events));
    }
}
