//! The reasons why a comparison has no verdict.

use consensus_bench_process::child::ChildError;
use thiserror::Error;

use super::{BASE, HEAD, SideSetup};

/// The reason why a comparison lacks some or all of its verdicts.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ComparisonError {
    /// The user interrupted the comparison.
    #[error("interrupted")]
    Interrupted,
    /// The program of the base failed, for this reason.
    #[error("the base can't be run: {1}")]
    Base(SideFailure, String),
    /// The program of the head failed, for this reason.
    #[error("the head can't be run: {1}")]
    Head(SideFailure, String),
    /// A program was killed from outside, for which neither side is to blame.
    #[error("a program was killed: {0}")]
    Killed(String),
    /// A long life ended before the cluster had aged, and the change is not the reason.
    #[error("it commits too slowly to finish `long_life` within the time limit")]
    TooSlow,
    /// Pauses that did not recur have used up the time of long lives.
    #[error("pauses of the machine have cut `long_life` short; run the comparison again")]
    Paused,
    /// Requests of this side have timed out, as they do if gossip misses a replica. It is the base, or either of two protocols.
    #[error("under this load {0} leaves requests unanswered")]
    Stalls(String),
    /// The time limit came before the rounds that a verdict needs.
    #[error("the time ran out; raise `minutes` in [budget] of the policy")]
    OutOfTime,
    /// A copy of a program could not be written, for this reason.
    #[error("the programs can't be copied to {0}; make room for 3 GB there")]
    NoRoom(String),
}

/// The way in which the program of a side failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SideFailure {
    /// The program refuses the request, so that row is not judged. A head that refuses what the base's protocol can do has
    /// failed instead.
    Unsupported,
    /// The program or its cluster failed.
    Failed,
    /// The program did not answer within its time limit.
    TimedOut,
    /// The protocol violated a guarantee.
    Unsafe,
}

impl ComparisonError {
    /// Converts the error of a side's process.
    pub fn of_side(side: usize, error: ChildError) -> ComparisonError {
        let (how, reason) = match error {
            ChildError::Interrupted => return ComparisonError::Interrupted,
            ChildError::Killed { reason, .. } => return ComparisonError::Killed(reason),
            ChildError::NotUnderstood { .. } if side != HEAD => (SideFailure::Unsupported, error.reason()),
            ChildError::Unsafe { .. } => (SideFailure::Unsafe, error.reason()),
            ChildError::TimedOut { .. } => (SideFailure::TimedOut, error.reason()),
            ChildError::Failed { .. } | ChildError::NotStarted { .. } | ChildError::NotUnderstood { .. } => {
                (SideFailure::Failed, error.reason())
            }
        };
        if side == HEAD { ComparisonError::Head(how, reason) } else { ComparisonError::Base(how, reason) }
    }

    /// Converts an error like [`of_side`](Self::of_side), except that a head with another protocol may refuse too.
    pub fn between([base, head]: [&SideSetup; 2], side: usize, error: ChildError) -> ComparisonError {
        match error {
            ChildError::NotUnderstood { .. } if side == HEAD && base.protocol != head.protocol => {
                ComparisonError::Head(SideFailure::Unsupported, error.reason())
            }
            error => ComparisonError::of_side(side, error),
        }
    }

    /// Returns the error for a side that leaves requests unanswered, or `None` if that side is a change of the other.
    pub(crate) fn stall_of(sides: [&SideSetup; 2], side: usize) -> Option<ComparisonError> {
        if sides[BASE].protocol != sides[HEAD].protocol {
            return Some(ComparisonError::Stalls(sides[side].protocol.clone()));
        }
        (side == BASE).then(|| ComparisonError::Stalls("the base".into()))
    }

    /// Returns whether a side has refused the request without failing.
    pub fn is_unsupported(&self) -> bool {
        use ComparisonError::{Base, Head};
        matches!(self, Base(SideFailure::Unsupported, _) | Head(SideFailure::Unsupported, _))
    }

    /// Returns whether a side's program hangs.
    pub fn is_timeout(&self) -> bool {
        use ComparisonError::{Base, Head};
        matches!(self, Base(SideFailure::TimedOut, _) | Head(SideFailure::TimedOut, _))
    }

    /// Returns the most important error of a round. A violation of the head comes first, and any other failure counts
    /// against the head only if the base runs.
    pub fn first_of(errors: impl IntoIterator<Item = ComparisonError>) -> Option<ComparisonError> {
        errors.into_iter().min_by_key(|error| match error {
            ComparisonError::Head(SideFailure::Unsafe, _) => 0,
            ComparisonError::Head(..) => 2,
            _ => 1,
        })
    }
}
