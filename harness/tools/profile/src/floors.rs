//! Compares a protocol's messages and flushes with their theoretical minimum.

use std::collections::BTreeMap;

use protocol_core::{Counters, Descriptor, FaultModel, MessageKind, Order};

use super::CountedEvent;

/// Returns the messages and flushes per proposal as multiples of their floors, for those that have a floor. A
/// crash-tolerant replica flushes each proposal once. Byzantine protocols have no floor for flushes, because they
/// persist more, by amounts that differ.
pub(crate) fn over_floor(
    descriptor: &Descriptor,
    replicas: usize,
    counted: &Counters,
) -> BTreeMap<CountedEvent, f64> {
    let proposals = counted.proposals as f64;
    let messages = counted.of(MessageKind::Protocol).messages as f64;
    let is_crash_log = descriptor.order == Order::Total && descriptor.fault_model == FaultModel::Crash;
    let of = [
        (CountedEvent::Messages, messages, (descriptor.floors)(replicas).messages_per_batch),
        (CountedEvent::Flushes, counted.syncs as f64, if is_crash_log { replicas as f64 } else { 0.0 }),
    ];
    of.into_iter()
        .filter(|(_, _, floor)| *floor > 0.0 && proposals > 0.0)
        .map(|(what, count, floor)| (what, count / proposals / floor))
        .collect()
}
