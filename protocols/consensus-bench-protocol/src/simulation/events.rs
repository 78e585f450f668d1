//! The event queue. Events are ordered by time, and then by the order in which they were scheduled.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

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
    heap: BinaryHeap<Reverse<(u64, u64, u32)>>,
    vacant: Vec<u32>,
    sequence: u64,
}

impl EventOrder {
    /// Returns the index for a new event: a vacant index if there is one, or else the next unused index.
    fn push(&mut self, at: u64) -> usize {
        let place = self.vacant.pop().unwrap_or(self.heap.len() as u32);
        self.heap.push(Reverse((at, self.sequence, place)));
        self.sequence += 1;
        place as usize
    }

    fn pop(&mut self) -> Option<(u64, usize)> {
        let Reverse((at, _, place)) = self.heap.pop()?;
        self.vacant.push(place);
        Some((at, place as usize))
    }
}

impl<E> Default for Events<E> {
    fn default() -> Self {
        Events { order: EventOrder::default(), places: Vec::new() }
    }
}

impl<E> Events<E> {
    /// Schedules an event for `at` nanoseconds.
    pub fn push(&mut self, at: u64, event: E) {
        match self.places.get_mut(self.order.push(at)) {
            Some(place) => *place = Some(event),
            None => self.places.push(Some(event)),
        }
    }

    /// Returns the time of the next event, if there is one.
    pub fn next_at(&self) -> Option<u64> {
        self.order.heap.peek().map(|Reverse((at, ..))| *at)
    }

    /// Removes and returns the next event with its time.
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
        events.push(20, "e");
        let rest: Vec<_> = std::iter::from_fn(|| events.pop()).collect();
        assert_eq!(rest, [(20, "c"), (20, "d"), (20, "e")]);
        assert!(events.places.len() <= 4, "places are used again");
    }
}
