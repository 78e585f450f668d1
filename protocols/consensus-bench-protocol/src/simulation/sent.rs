//! Counts of a simulated cluster's messages by variant, and of its traffic to replicas that were down.

use crate::counters::Traffic;
use crate::wire::{Message, MessageKind};

/// The number of variants for which space is preallocated. A later allocation would show in the heap counts.
const PREALLOCATED_VARIANTS: usize = 32;

/// The counts of protocol messages, by [variant](Message::variant).
#[derive(Clone, Debug)]
pub struct Sent {
    variants: Vec<(&'static str, Traffic)>,
    to_down: Traffic,
}

impl Default for Sent {
    fn default() -> Self {
        Sent { variants: Vec::with_capacity(PREALLOCATED_VARIANTS), to_down: Traffic::default() }
    }
}

impl Sent {
    /// Counts a message that leaves a replica.
    pub fn count(&mut self, message: &impl Message) {
        self.count_with_bytes(message, 0);
    }

    pub(super) fn count_with_bytes(&mut self, message: &impl Message, bytes: usize) {
        if let Some(variant) = message.variant().filter(|_| message.kind() == MessageKind::Protocol) {
            self.count_variant(variant, bytes as u64);
        }
    }

    /// Counts a message of any kind whose receiver is down, with its bytes on the wire.
    #[cold]
    pub fn count_to_down(&mut self, bytes: usize) {
        self.to_down.messages += 1;
        self.to_down.bytes += bytes as u64;
    }

    /// Returns everything that was sent to replicas while they were down.
    pub fn to_down(&self) -> Traffic {
        self.to_down
    }

    fn count_variant(&mut self, variant: &'static str, bytes: u64) {
        match self.variants.iter_mut().find(|(known, _)| *known == variant) {
            Some((_, sent)) => *sent = Traffic { messages: sent.messages + 1, bytes: sent.bytes + bytes },
            None => self.variants.push((variant, Traffic { messages: 1, bytes })),
        }
    }

    /// Returns the traffic of each variant so far.
    #[doc(hidden)]
    pub fn by_variant(&self) -> &[(&'static str, Traffic)] {
        &self.variants
    }

    /// Returns the variants that were sent since `earlier`, each with its count.
    pub fn since(&self, earlier: &Sent) -> Vec<(&'static str, u64)> {
        // Variants are only ever appended.
        let before = earlier.variants.iter().map(|(_, sent)| sent.messages).chain(std::iter::repeat(0));
        let new = self
            .variants
            .iter()
            .zip(before)
            .map(|(&(variant, sent), before)| (variant, sent.messages - before));
        new.filter(|(_, count)| *count > 0).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_counts_only_later_messages() {
        let mut sent = Sent::default();
        ["Vote", "Append"].into_iter().for_each(|variant| sent.count_variant(variant, 10));
        let earlier = sent.clone();
        ["Append", "Reply", "Append"].into_iter().for_each(|variant| sent.count_variant(variant, 10));
        assert_eq!(sent.since(&earlier), [("Append", 2), ("Reply", 1)]);
        assert_eq!(sent.by_variant()[1], ("Append", Traffic { messages: 3, bytes: 30 }));
    }
}
