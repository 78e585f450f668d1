//! The event queue. Events are ordered by time, and then by the order in which they were scheduled.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

/// A queue of events. The heap holds only indices, because events are several times larger, and moving them within the
/// heap would cost more than the lookup.
#[derive(Debug)]
pub struct Events<E> {
    order: EventOrder,
    places: Vec<Option<E>>,
}

/// The times and indices of the events. It has no type parameter, so it is compiled once rather than with every
/// adapter.
#[derive(Debug, Default)]
struct EventOrder {
    heap: BinaryHeap<Reverse<Entry>>,
    /// The events for the time of the latest one that was taken. They need no sorting.
    immediate: VecDeque<Entry>,
    now: u64,
    vacant: Vec<u32>,
    sequence: u64,
}

/// An event's time, its sequence number and its index, from the highest bits down, so that one comparison orders two events.
type Entry = u128;
const INDEX_BITS: u32 = 27;

fn time_of(entry: Entry) -> u64 {
    (entry >> 64) as u64
}

impl EventOrder {
    /// Returns the index for a new event: a vacant index if there is one, or else the next unused index.
    fn push(&mut self, at: u64) -> usize {
        let place = self.vacant.pop().unwrap_or((self.heap.len() + self.immediate.len()) as u32);
        assert!(
            place >> INDEX_BITS == 0 && self.sequence >> (64 - INDEX_BITS) == 0,
            "a simulation has too many events"
        );
        let entry = Entry::from(at) << 64 | Entry::from(self.sequence << INDEX_BITS | u64::from(place));
        if at == self.now {
            self.immediate.push_back(entry);
        } else {
            self.heap.push(Reverse(entry));
        }
        self.sequence += 1;
        place as usize
    }

    #[inline]
    fn next(&self) -> Option<Entry> {
        match (self.immediate.front(), self.heap.peek()) {
            (Some(&immediate), Some(&Reverse(sorted))) => Some(immediate.min(sorted)),
            (immediate, sorted) => immediate.copied().or(sorted.map(|entry| entry.0)),
        }
    }

    fn pop(&mut self) -> Option<(u64, usize)> {
        let entry = self.next()?;
        if self.immediate.front() == Some(&entry) {
            self.immediate.pop_front();
        } else {
            self.heap.pop();
            self.now = self.now.max(time_of(entry));
        }
        let place = entry as u32 & ((1 << INDEX_BITS) - 1);
        self.vacant.push(place);
        Some((time_of(entry), place as usize))
    }
}

impl<E> Default for Events<E> {
    fn default() -> Self {
        Events { order: EventOrder::default(), places: Vec::new() }
    }
}

impl<E> Events<E> {
    /// Schedules an event for `at` nanoseconds.
    #[inline]
    pub fn push(&mut self, at: u64, event: E) {
        match self.places.get_mut(self.order.push(at)) {
            Some(place) => *place = Some(event),
            None => self.places.push(Some(event)),
        }
    }

    /// Returns the time of the next event, if there is one.
    pub fn next_at(&self) -> Option<u64> {
        self.order.next().map(time_of)
    }

    /// Removes and returns the next event with its time.
    #[inline]
    pub fn pop(&mut self) -> Option<(u64, E)> {
        let (at, place) = self.order.pop()?;
        self.places[place].take().map(|event| (at, event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time_then_by_insertion() {
        let mut events = Events::default();
        for (at, name) in [(20, "c"), (10, "a"), (20, "d"), (10, "b")] {
            events.push(at, name);
        }
        assert_eq!(events.next_at(), Some(10));
        assert_eq!([events.pop(), events.pop()], [Some((10, "a")), Some((10, "b"))]);
        for (at, name) in [(20, "e"), (10, "now"), (5, "past")] {
            events.push(at, name);
        }
        let rest: Vec<_> = std::iter::from_fn(|| events.pop()).collect();
        assert_eq!(rest, [(5, "past"), (10, "now"), (20, "c"), (20, "d"), (20, "e")]);
        assert!(events.places.len() <= 5, "places are used again");
    }
}
