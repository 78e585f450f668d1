//! How many messages of each variant a simulated cluster sent.

use crate::wire::{Message, MessageKind};

/// Variants that are counted without another allocation, which would show in the counts of the heap.
const USUAL_VARIANTS: usize = 32;

/// Counts of the messages that agree on commands, by their [variant](Message::variant).
#[derive(Clone, Debug)]
pub struct Sent(Vec<(&'static str, u64)>);

impl Default for Sent {
    fn default() -> Self {
        Sent(Vec::with_capacity(USUAL_VARIANTS))
    }
}

impl Sent {
    /// Counts a message that leaves a replica.
    pub fn count(&mut self, message: &impl Message) {
        if let Some(variant) = message.variant().filter(|_| message.kind() == MessageKind::Protocol) {
            self.count_variant(variant);
        }
    }

    fn count_variant(&mut self, variant: &'static str) {
        match self.0.iter_mut().find(|(known, _)| *known == variant) {
            Some((_, count)) => *count += 1,
            None => self.0.push((variant, 1)),
        }
    }

    /// The variants that were sent since `earlier`, each with its count.
    pub fn since(&self, earlier: &Sent) -> Vec<(&'static str, u64)> {
        // Variants are only ever appended.
        let before = earlier.0.iter().map(|(_, count)| *count).chain(std::iter::repeat(0));
        let new = self.0.iter().zip(before).map(|(&(variant, count), before)| (variant, count - before));
        new.filter(|(_, count)| *count > 0).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_sent_in_between_is_counted() {
        let mut sent = Sent::default();
        ["Vote", "Append"].into_iter().for_each(|variant| sent.count_variant(variant));
        let earlier = sent.clone();
        ["Append", "Reply", "Append"].into_iter().for_each(|variant| sent.count_variant(variant));
        assert_eq!(sent.since(&earlier), [("Append", 2), ("Reply", 1)]);
    }
}
