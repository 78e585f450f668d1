//! Computes how a cluster served the requests that were due during a fault.
//!
//! The availability is the share of them that succeeded, however late. The share that was on time also counts
//! delays. Both change with the fault's length.

use std::ops::Range;

use consensus_bench_data::cycles::CycleValue;
use consensus_bench_data::summary::ON_TIME_DELAY_MS;
use consensus_bench_load::ledger::{RequestEnd, Tally, Times};

use crate::measure::{FaultMarks, before_fault};

/// The shares of the requests that were due during the faults of one cycle.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Served {
    /// The share that was acknowledged within the clients' timeout.
    pub(super) available: CycleValue,
    /// The share that was acknowledged at most [`ON_TIME_DELAY_MS`] later than the median before the fault.
    pub(super) on_time: CycleValue,
}

/// Returns the shares for the periods `during` which an event was in force, or `None` if no request was due in them.
pub(super) fn served(trace: &[RequestEnd], marks: &FaultMarks, during: &[Range<u64>]) -> Option<Served> {
    // Without a request before the fault, the median is NaN, which converts to 0.
    let limit_ns = before_fault(trace, marks).response.quantile(0.5) as u64 + ON_TIME_DELAY_MS * 1_000_000;
    let due = || trace.iter().filter(|one| during.iter().any(|time| time.contains(&one.due_ns)));
    let counts = Some(Tally::of(due()).counts).filter(|counts| counts.due > 0)?;
    let on_time = due().filter(|one| one.is_answered() && one.response_ns <= limit_ns).count();
    Some(Served {
        available: CycleValue::share(counts.answered, counts.due),
        on_time: CycleValue::share(on_time as u64, counts.due),
    })
}

#[cfg(test)]
mod tests {
    use protocol_core::SubmitError;

    use super::*;

    const MS: u64 = 1_000_000;
    const FAULT: Range<u64> = 2_000 * MS..4_000 * MS;

    fn marks() -> FaultMarks {
        FaultMarks {
            replicas: vec![0],
            calm_ns: 1_000 * MS,
            fault_ns: FAULT.start,
            end_ns: FAULT.end,
            ended_ns: FAULT.end,
            watched_ns: 5_000 * MS,
            tolerated: true,
            views: 0,
        }
    }

    /// Returns both shares for a request in every millisecond. `answer` maps its due time to that of its answer.
    fn shares_during(times: &[Range<u64>], answer: impl Fn(u64) -> Option<u64>) -> Option<(f64, f64)> {
        let end = |due_ms| match answer(due_ms) {
            Some(answered_ms) => RequestEnd::answered(due_ms * MS, answered_ms * MS),
            None => {
                RequestEnd::new(due_ms * MS, due_ms * MS, (due_ms + 1) * MS, Err(SubmitError::Lost), None)
            }
        };
        let found = served(&(0..6_000).map(end).collect::<Vec<_>>(), &marks(), times)?;
        Some((found.available.value(), found.on_time.value()))
    }

    fn shares(answer: impl Fn(u64) -> Option<u64>) -> (f64, f64) {
        shares_during(&[FAULT], answer).unwrap()
    }

    #[test]
    fn late_answers_are_available_but_not_on_time() {
        let once = |due| Some(if (2_000..2_500).contains(&due) { 2_500 } else { due });
        assert_eq!(shares(once), (1.0, 0.8));
        let recurring = |due: u64| Some(if due < 2_000 { due } else { (due + 1).next_multiple_of(500) });
        assert_eq!(shares(recurring), (1.0, 0.2));
        let after_the_fault = |due: u64| Some(if due < 2_000 { due } else { due.max(4_500) });
        assert_eq!(shares(after_the_fault), (1.0, 0.0));
    }

    #[test]
    fn short_delays_and_long_but_usual_response_times_are_on_time() {
        let in_bursts = |due: u64| Some(if due < 2_000 { due } else { (due + 1).next_multiple_of(60) });
        assert_eq!(shares(in_bursts), (1.0, 1.0));
        let slower_by = |extra| move |due| Some(due + 140 + if due < 2_000 { 0 } else { extra });
        assert_eq!([0, 100, 101].map(|extra| shares(slower_by(extra)).1), [1.0, 1.0, 0.0]);
    }

    #[test]
    fn failed_requests_are_unavailable_even_if_others_commit() {
        assert_eq!(shares(|due| (due % 4 != 0).then_some(due)), (0.75, 0.75));
        assert_eq!(shares(|due| (due < 2_000).then_some(due)), (0.0, 0.0));
    }

    #[test]
    fn only_requests_that_were_due_during_a_fault_count() {
        assert_eq!(shares(|due| (2_000..4_000).contains(&due).then_some(due)), (1.0, 1.0));
        let two_faults = [2_000 * MS..2_400 * MS, 3_900 * MS..4_000 * MS];
        assert_eq!(shares_during(&two_faults, |due| (due >= 2_800).then_some(due)), Some((0.2, 0.2)));
        assert_eq!(shares_during(&[], Some), None);
    }
}
