//! The end of one request, and the one rule that gives its outcome and its response time.

use protocol_core::SubmitError;

/// The way in which a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestOutcome {
    /// It was acknowledged within the time-out.
    Answered,
    /// It was refused or lost, or not sent because too many were in flight.
    Failed,
    /// It had no answer within the time-out.
    TimedOut,
}

impl RequestOutcome {
    pub(crate) fn of_error(error: SubmitError) -> RequestOutcome {
        if error == SubmitError::TimedOut { RequestOutcome::TimedOut } else { RequestOutcome::Failed }
    }
}

/// A request that has ended. Times are in nanoseconds on the clock of its load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestEnd {
    /// The time at which the request was due.
    pub due_ns: u64,
    /// The time at which the client knew the outcome.
    pub ended_ns: u64,
    /// The time from due to answered. A request without an answer counts with the time-out, so that failing
    /// can't improve a percentile.
    pub response_ns: u64,
    /// The outcome.
    pub outcome: RequestOutcome,
}

impl RequestEnd {
    /// Judges the answer to a request. The time-out counts from sending, and `None` stands for clients without one.
    #[inline]
    pub fn new(
        due_ns: u64,
        sent_ns: u64,
        ended_ns: u64,
        answer: Result<(), SubmitError>,
        timeout_ns: Option<u64>,
    ) -> RequestEnd {
        let deadline_ns = timeout_ns.map(|timeout_ns| sent_ns.saturating_add(timeout_ns));
        let outcome = match answer {
            Ok(()) if deadline_ns.is_none_or(|deadline_ns| ended_ns <= deadline_ns) => {
                RequestOutcome::Answered
            }
            Ok(()) => RequestOutcome::TimedOut,
            Err(error) => RequestOutcome::of_error(error),
        };
        let counted_until_ns = match outcome {
            RequestOutcome::Answered => ended_ns,
            _ => deadline_ns.unwrap_or(ended_ns),
        };
        RequestEnd { due_ns, ended_ns, response_ns: counted_until_ns.saturating_sub(due_ns), outcome }
    }

    /// Creates a request that was sent on time and answered in time.
    pub fn answered(due_ns: u64, ended_ns: u64) -> RequestEnd {
        RequestEnd::new(due_ns, due_ns, ended_ns, Ok(()), None)
    }

    /// Returns whether the request was acknowledged within the time-out.
    #[inline]
    pub fn is_answered(&self) -> bool {
        self.outcome == RequestOutcome::Answered
    }
}
