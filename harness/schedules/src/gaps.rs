//! Lists the cases that passing schedules did not cover.

use std::time::Duration;

use consensus_bench_common::control::bears_faults;
use consensus_bench_common::stoppable::simulate;
use protocol_core::simulation::{Step, Witness};
use protocol_core::{Family, Operation, Order, Protocol, Settings, SimulationSpec, Time};

use super::memory;
use super::operator::OperatorTask;
use super::panics;
use super::schedule::ScheduleParameters;
use super::sweep::{ScheduleSeries, Search};
use super::wide::{FIRST_LONG_RUN, is_long_run};

/// The time after which a new cluster has a leader, and therefore an inner state to show.
const FIRST_ELECTION_TIME: Duration = Duration::from_secs(1);

/// Returns the features that no series of schedules can test with this adapter.
pub fn out_of_reach(protocol: &dyn Protocol) -> Vec<String> {
    let descriptor = protocol.descriptor();
    let lacking = [
        (OperatorTask::Remove.is_supported(protocol), "changes of members"),
        (OperatorTask::MoveLeader.is_supported(protocol), "transfers of the leadership"),
        (OperatorTask::Compact.is_supported(protocol), "compaction on request"),
        (descriptor.lists(&Operation::READ_PERCENT_OF_LOG), "reads"),
        (protocol.recovers_when_idle(), "recovery without new commands, which the adapter does not promise"),
        (shows_state(protocol), "inner invariants, because the adapter exposes no inner state"),
        (descriptor.family != Family::Paxos, "two leaders in one term, which only the Raft family forbids"),
    ];
    let lacking = lacking.into_iter().filter(|(has, _)| descriptor.order == Order::Total && !has);
    let memory = memory::skip_reason(protocol).map(|why| format!("growth of memory, because {why}"));
    let has_faults = bears_faults(
        &descriptor,
        descriptor.size_for(ScheduleParameters::default().replicas),
        &Settings::default(),
    );
    let faults =
        (!has_faults).then(|| "crashes, power failures and cut links, because it tolerates no fault".into());
    let power = (has_faults && !protocol.survives_power_failure())
        .then(|| "power failures, because it guarantees nothing about them".into());
    let restarts =
        descriptor.particulars.never_restarts.then(|| "restarts, which the adapter rules out".into());
    faults
        .into_iter()
        .chain(power)
        .chain(restarts)
        .chain(lacking.map(|(_, what)| what.into()))
        .chain(memory)
        .collect()
}

/// Returns whether the replicas show their inner state, or are of a family that has no inner invariants.
fn shows_state(protocol: &dyn Protocol) -> bool {
    let descriptor = protocol.descriptor();
    let shows = || {
        let witness = Witness::of_decisions();
        let replicas = descriptor.size_for(ScheduleParameters::default().replicas);
        let spec = SimulationSpec::uniform(replicas, Duration::from_millis(1), 0);
        let run =
            || simulate(protocol, &spec).map(|mut cluster| cluster.run_until(Time(0) + FIRST_ELECTION_TIME));
        panics::catch(|| witness.during(run)).ok();
        witness.take().iter().any(|seen| matches!(seen.step, Step::Shows(_)))
    };
    !matches!(descriptor.family, Family::Raft | Family::Paxos) || !protocol.is_program() && shows()
}

/// Returns the cases that an adapter's test does not cover with the first `seeds` seeds of each series.
pub fn not_covered_by_test(protocol: &dyn Protocol, seeds: u64) -> Vec<String> {
    let mut all = out_of_reach(protocol);
    if memory::skip_reason(protocol).is_none() && seeds <= FIRST_LONG_RUN {
        all.push(format!("growth of memory, which needs `schedules({})`", FIRST_LONG_RUN + 1));
    }
    all
}

impl Search<'_> {
    /// Returns the cases that `seeds` seeds do not cover, each with the option that would cover it, if any.
    pub fn not_covered(&self, seeds: u64) -> Vec<String> {
        let is_plain = self.series == ScheduleSeries::Plain;
        let is_wide = matches!(self.series, ScheduleSeries::Wide(_));
        let has_byzantine_behaviours = !self.plan.behaviours.is_empty();
        let can_run_long = memory::skip_reason(self.protocol).is_none();
        let ran_long = is_wide && (0..seeds).any(|index| is_long_run(self.plan.seed.wrapping_add(index)));
        let long_run = format!("growth of memory (--wide, seed {FIRST_LONG_RUN})");
        let by_options = [
            (
                is_plain && has_byzantine_behaviours && self.plan.liars == 0,
                "Byzantine replicas (--byzantine)",
            ),
            (is_plain, "other sizes and settings, and faults at decisive moments (--varied)"),
            (!is_wide, "rare settings and a bare majority (--wide)"),
            (can_run_long && !ran_long, &long_run),
        ];
        let by_options = by_options.into_iter().filter(|(is_open, _)| *is_open).map(|(_, what)| what.into());
        by_options.chain(out_of_reach(self.protocol)).collect()
    }
}
