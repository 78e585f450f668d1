//! What schedules that passed did not cover.

use protocol_core::{Family, Operation, Order, Protocol};

use super::memory;
use super::operator::Task;
use super::sweep::{Search, Series};
use super::wide::{FIRST_LONG_RUN, is_long_run};

/// What no series of schedules can try with this adapter.
pub fn out_of_reach(protocol: &dyn Protocol) -> Vec<String> {
    let descriptor = protocol.descriptor();
    let lacking = [
        (Task::Remove.is_supported(protocol), "changes of members"),
        (Task::MoveLeader.is_supported(protocol), "transfers of the leadership"),
        (Task::Compact.is_supported(protocol), "compaction on request"),
        (descriptor.lists(&Operation::READ_PERCENT_OF_LOG), "reads"),
        (descriptor.family != Family::Paxos, "two leaders in one term, which only the family Raft forbids"),
    ];
    let lacking = lacking.into_iter().filter(|(has, _)| descriptor.order == Order::Total && !has);
    let memory = memory::why_unchecked(protocol).map(|why| format!("growth of memory, because {why}"));
    lacking.map(|(_, what)| what.into()).chain(memory).collect()
}

impl Search<'_> {
    /// What so many of its seeds leave out, each with the option that covers it if one does.
    pub(super) fn not_covered(&self, seeds: u64) -> Vec<String> {
        let (is_plain, is_wide) = (self.series == Series::Plain, matches!(self.series, Series::Wide(_)));
        let has_byzantine_behaviours = !self.plan.behaviours.is_empty();
        let can_run_long = memory::why_unchecked(self.protocol).is_none();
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
