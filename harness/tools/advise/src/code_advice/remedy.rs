//! The remedies for a costly line. Each needs evidence of its mechanism, beyond the kind of work: time in the allocator
//! does not show that a block could be reused, and time in a hash function not that a value is hashed twice.

use consensus_bench_profile::{FunctionWork, LineCost};

/// The share of a line's time that the work which a remedy saves must have.
const MIN_SAVED_SHARE: f64 = 0.5;
/// The share of a line's blocks that must be temporary. Blocks are matched by their size, so a few are mistaken.
const MIN_TEMPORARY_SHARE: f64 = 0.6;
/// The share of a line's blocks that must be outgrown. A collection's last block never is.
const MIN_OUTGROWN_SHARE: f64 = 0.4;

/// A change that saves the work which a line was seen to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Remedy {
    /// The line copies a value that owns memory on the heap.
    AvoidCopy,
    /// The line's collections outgrow their blocks at once. A log that doubles now and then does not.
    Reserve,
    /// The line's blocks are freed at once.
    AvoidTemporary,
}

impl Remedy {
    /// Returns the remedy for which a line's costs are evidence, if there is one.
    pub(super) fn of(line: &LineCost) -> Option<Remedy> {
        use FunctionWork::{Allocation, Copies, Growth};
        if line.copies_to_heap && is_mostly(line, &[Copies]) {
            return Some(Remedy::AvoidCopy);
        }
        if line.allocations <= 0.0 || !is_mostly(line, &[Allocation, Growth]) {
            return None;
        }
        if line.outgrown >= MIN_OUTGROWN_SHARE * line.allocations {
            Some(Remedy::Reserve)
        } else if line.temporary >= MIN_TEMPORARY_SHARE * line.allocations {
            Some(Remedy::AvoidTemporary)
        } else {
            None
        }
    }

    /// Returns what to do.
    pub(super) fn action(self) -> &'static str {
        match self {
            Remedy::AvoidCopy => "borrow, move or share the value instead of copying it",
            Remedy::Reserve => "reserve the collection's size at once",
            Remedy::AvoidTemporary => "do without the temporary allocation, or reuse it",
        }
    }

    /// Returns what was seen, as a sentence without its full stop.
    pub(super) fn mechanism(self) -> &'static str {
        match self {
            Remedy::AvoidCopy => "The copy allocates",
            Remedy::Reserve => "The collection outgrows its new blocks at once",
            Remedy::AvoidTemporary => "The library frees these blocks at once",
        }
    }
}

/// Returns whether these kinds of work have most of a line's time. Freeing is left out, because it follows from them.
fn is_mostly(line: &LineCost, kinds: &[FunctionWork]) -> bool {
    let saved: u64 = kinds.iter().filter_map(|kind| line.work.get(kind)).sum();
    let freeing = line.work.get(&FunctionWork::Freeing).copied().unwrap_or(0);
    saved > 0 && saved as f64 >= MIN_SAVED_SHARE * (line.samples() - freeing) as f64
}
