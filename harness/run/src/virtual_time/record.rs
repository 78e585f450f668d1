//! The measurements of a simulated load, and the entry of its answers in the ledger.

use consensus_bench_load::ledger::{Counts, Ledger, RequestEnd, Summary};
use protocol_core::{Answered, CommandId, SubmitError, Time};

use super::clients::VirtualClients;
use crate::measure::{LagSums, Latencies};

/// The number of observations of the cluster during a load.
pub(super) const OBSERVATIONS: u64 = 32;

/// The measurements of a simulated load.
#[derive(Clone, Debug, Default)]
pub struct VirtualRecord {
    /// The requests that were due in the measured window.
    pub latencies: Latencies,
    /// The window's length in virtual nanoseconds.
    pub duration_ns: u64,
    /// The observations of the cluster during the window.
    pub looks: LagSums,
}

impl VirtualRecord {
    /// Returns the counts of the requests.
    pub fn counts(&self) -> Counts {
        self.latencies.requests.counts
    }

    /// Returns the success, the rate and the response times.
    pub fn summary(&self) -> Summary {
        self.latencies.requests.summary(self.duration_ns)
    }
}

/// Ends a request by its answer. Returns `None` if it has ended before.
pub(super) fn enter_answer(
    ledger: &mut Ledger<Latencies>,
    clients: &VirtualClients,
    answered: &Answered,
) -> Option<RequestEnd> {
    let ended = ledger.answer(answered.id.0, answered.answered.0, answered.outcome.map(drop))?;
    if let Some(window) = ended.window {
        window.record(&ended.end, Some(answered), clients.is_write(answered.id));
    }
    Some(ended.end)
}

/// Ends a request that has had no answer in time. Returns `None` if it has ended before.
pub(super) fn enter_time_out(
    ledger: &mut Ledger<Latencies>,
    clients: &VirtualClients,
    number: u64,
    now: Time,
) -> Option<RequestEnd> {
    let ended = ledger.answer(number, now.0, Err(SubmitError::TimedOut))?;
    if let Some(window) = ended.window {
        window.record(&ended.end, None, clients.is_write(CommandId(number)));
    }
    Some(ended.end)
}
