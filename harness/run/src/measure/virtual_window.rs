//! The record of a window of the ledger in virtual time.

use consensus_bench_load::ledger::{ExactTimes, RequestEnd, Tally, Times, Window};
use protocol_core::{Answered, Spread, Time};

/// The times of the requests that were due in a window. In each of them, a request without an answer counts with its
/// response time, which is the time-out.
#[derive(Clone, Debug, Default)]
pub struct Latencies {
    /// The counts, and the response times at the clients.
    pub requests: Tally,
    /// The times at the replica that accepted the commands.
    pub(super) at_leader: ExactTimes,
    /// The subset of `at_leader` for commands that write a register.
    pub(super) of_writes: ExactTimes,
    /// The times until an update had reached 50, 90, 99 and 100 % of the replicas.
    pub(super) spread: [ExactTimes; 4],
}

impl Window for Latencies {
    type Times = ExactTimes;

    fn tally(&mut self) -> &mut Tally {
        &mut self.requests
    }
}

impl Latencies {
    /// Records the times of a request that the ledger does not keep itself.
    pub(crate) fn record(&mut self, end: &RequestEnd, answered: Option<&Answered>, is_write: bool) {
        let in_time = answered.filter(|_| end.is_answered());
        let at_leader_ns =
            in_time.map_or(end.response_ns, |answered| answered.decided.0 - answered.taken_up.0);
        self.at_leader.add_time(at_leader_ns);
        if is_write {
            self.of_writes.add_time(at_leader_ns);
        }
        let Some(&Answered { spread: Some(Spread { half, most, nearly_all }), submitted, decided, .. }) =
            answered
        else {
            return;
        };
        for (times, reached) in self.spread.iter_mut().zip([half, most, nearly_all, decided]) {
            // The time of a share that a late update has not reached is 0.
            let was_reached = end.is_answered() || reached != Time(0);
            times.add_time(if was_reached { reached.0.saturating_sub(submitted.0) } else { end.response_ns });
        }
    }

    /// Returns the window of these answers.
    #[cfg(test)]
    pub(super) fn of_answers(answers: impl IntoIterator<Item = Answered>) -> Latencies {
        let mut ledger = consensus_bench_load::ledger::Ledger::new(None, 0);
        let window = ledger.begin_window(Some(Latencies::default()));
        for answered in answers {
            let number = ledger.send(answered.submitted.0, answered.submitted.0);
            let ended = ledger.answer(number, answered.answered.0, answered.outcome.map(drop)).unwrap();
            ended.window.unwrap().record(&ended.end, Some(&answered), false);
        }
        ledger.take(window)
    }
}
