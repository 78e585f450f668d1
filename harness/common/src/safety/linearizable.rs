//! Checks whether the operations on one register are linearizable (Herlihy and Wing, 1990).
//!
//! No two writes of a run write the same value, so every read identifies the write that it saw, which makes the problem
//! tractable (Gibbons and Korach, "Testing Shared Memories", 1997, with a read-mapping). In any valid order, a value's
//! write and its reads are adjacent. The register must therefore hold the value from the first response to the last
//! invocation among these operations. This span is the value's *zone*. A history is linearizable if no read precedes
//! its write, and no two values must each come before the other.
//!
//! A value is forgotten once another value has replaced it and no open read can return it, because any later read of it
//! is a violation. Memory use therefore depends on the number of concurrent operations, not on the length of the run.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

/// A register's value, where 0 means that nothing was written. All writes write different values.
pub type Value = u64;

/// A register is checked again when it holds twice as many values as the last check kept, and at least this many.
const MIN_CHECK_THRESHOLD: usize = 64;
const NEVER: u64 = u64::MAX;

/// The reason why a history is not linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotLinearizable {
    /// A read returned a value that was not yet written, or that was overwritten before the read began.
    NoSuchValue {
        /// The value that the read returned.
        value: Value,
    },
    /// Two values must each come before the other: each has an operation that ended before an operation of the other
    /// began.
    BothBeforeEachOther {
        /// The two values.
        values: [Value; 2],
    },
}

/// The time span of one value's operations. Times are doubled nanoseconds; see [`response_stamp`] and [`invocation_stamp`].
#[derive(Clone, Copy, Debug)]
struct Zone {
    /// The invocation of the value's write.
    wrote_from: u64,
    /// The response to the value's write, or `NEVER` if there was none.
    wrote_until: u64,
    /// The first response to any of the value's operations.
    first_response: u64,
    /// The last invocation among the value's write and its answered reads.
    last_invocation: u64,
}

/// The checker's state for one register.
#[derive(Clone, Debug)]
pub struct Register {
    zones: BTreeMap<Value, Zone>,
    check_threshold: usize,
    violation: Option<NotLinearizable>,
    /// The invocation and the response of the most recently answered write.
    newest_write: Option<(u64, u64)>,
    stale_reads: u64,
}

impl Default for Register {
    /// Creates an unwritten register, modelled as a write of 0 before all other operations.
    fn default() -> Self {
        let nothing = Zone { wrote_from: 0, wrote_until: 0, first_response: 0, last_invocation: 0 };
        Register {
            zones: [(0, nothing)].into(),
            check_threshold: MIN_CHECK_THRESHOLD,
            violation: None,
            newest_write: None,
            stale_reads: 0,
        }
    }
}

/// Returns the doubled time of a response. It precedes invocations in the same nanosecond, which the response may have
/// caused, but never precedes its own invocation.
fn response_stamp(invoked_ns: u64, answered_ns: u64) -> u64 {
    (2 * answered_ns).max(2 * invoked_ns + 2)
}

fn invocation_stamp(at_ns: u64) -> u64 {
    2 * at_ns + 1
}

impl Register {
    /// Records the invocation of a write. The write may take effect from now on, even if it is never answered.
    pub fn write_invoked(&mut self, value: Value, at_ns: u64) {
        let from = invocation_stamp(at_ns);
        let zone =
            Zone { wrote_from: from, wrote_until: NEVER, first_response: NEVER, last_invocation: from };
        self.zones.insert(value, zone);
    }

    /// Records the response to a write.
    pub fn write_answered(&mut self, value: Value, invoked_ns: u64, answered_ns: u64) {
        let until = response_stamp(invoked_ns, answered_ns);
        self.newest_write = Some((invocation_stamp(invoked_ns), until));
        if let Some(zone) = self.zones.get_mut(&value) {
            zone.wrote_until = until;
            zone.first_response = zone.first_response.min(until);
        }
    }

    /// Records a completed read.
    pub fn read_answered(&mut self, value: Value, invoked_ns: u64, answered_ns: u64) {
        let from = invocation_stamp(invoked_ns);
        let until = response_stamp(invoked_ns, answered_ns);
        let zone = self.zones.get_mut(&value).filter(|zone| zone.wrote_from < until);
        let Some(zone) = zone else {
            self.stale_reads += 1;
            self.violation.get_or_insert(NotLinearizable::NoSuchValue { value });
            return;
        };
        zone.first_response = zone.first_response.min(until);
        zone.last_invocation = zone.last_invocation.max(from);
        let wrote_until = zone.wrote_until;
        if self
            .newest_write
            .is_some_and(|(newer_from, newer_until)| wrote_until < newer_from && newer_until < from)
        {
            self.stale_reads += 1;
        }
    }

    /// Returns whether enough values have accumulated to call [`look`](Register::look).
    pub(crate) fn is_large(&self) -> bool {
        self.zones.len() >= self.check_threshold
    }

    /// Checks the values and forgets those that can no longer be read. No open operation may have begun before
    /// `oldest_open_ns`.
    pub(crate) fn look(&mut self, oldest_open_ns: u64) {
        self.check();
        self.forget(invocation_stamp(oldest_open_ns));
        self.check_threshold = MIN_CHECK_THRESHOLD.max(2 * self.zones.len());
    }

    /// Checks the values, and returns the violation if the history is not linearizable.
    pub fn check(&mut self) -> Option<NotLinearizable> {
        if self.violation.is_none() {
            self.violation = find_conflict(&self.zones);
        }
        self.violation
    }

    /// Returns a lower bound on the stale reads, which returned a value although a later write had been answered before
    /// they began.
    pub fn stale_reads(&self) -> u64 {
        self.stale_reads
    }

    #[cfg(test)]
    fn value_count(&self) -> usize {
        self.zones.len()
    }

    /// Forgets the values that can no longer be read.
    ///
    /// A value A can be forgotten if all operations of a value B ended before `open`, and one of them began after an
    /// operation of A ended. A read of A from `open` on would put each value before the other. The values that are kept
    /// took effect no earlier than the forgotten values, so future operations cannot conflict with a forgotten value.
    fn forget(&mut self, open: u64) {
        let ended = |zone: &&Zone| zone.first_response.max(zone.last_invocation) < open;
        let mut latest: Vec<u64> =
            self.zones.values().filter(ended).map(|zone| zone.last_invocation).collect();
        latest.sort_unstable();
        let mut latest = latest.into_iter().rev();
        let (Some(first), Some(second)) = (latest.next(), latest.next()) else { return };
        self.zones.retain(|_, zone| {
            let own = zone.last_invocation == first && ended(&&*zone);
            let others = if own { second } else { first };
            zone.first_response >= others
        });
    }
}

/// Finds two values that must each come before the other. A zone is *forward* if its first response precedes its last
/// invocation, and *backward* otherwise. Forward zones must not overlap, and a backward zone must not lie within a
/// forward zone.
fn find_conflict(zones: &BTreeMap<Value, Zone>) -> Option<NotLinearizable> {
    // An unanswered write whose value was never read may not have happened.
    let effective = zones.iter().filter(|(_, zone)| zone.first_response != NEVER);
    let zones = effective.map(|(&value, zone)| (zone.first_response, zone.last_invocation, value));
    let (mut forward, backward): (Vec<_>, Vec<_>) = zones.partition(|&(first, last, _)| first < last);
    forward.sort_unstable();
    for pair in forward.windows(2) {
        if pair[1].0 < pair[0].1 {
            return Some(NotLinearizable::BothBeforeEachOther { values: [pair[0].2, pair[1].2] });
        }
    }
    backward.into_iter().find_map(|(first, last, value)| {
        let before = forward.partition_point(|&(begins, ..)| begins < last);
        let &(_, ends, other) = forward.get(before.checked_sub(1)?)?;
        (first < ends).then_some(NotLinearizable::BothBeforeEachOther { values: [other, value] })
    })
}
