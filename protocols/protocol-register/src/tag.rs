//! Tags order the writes of a register.

/// The timestamp that orders writes: a counter, and the writer as a tie-breaker (Lynch and Shvartsman 1997).
///
/// The writer is one incarnation of a replica. A coordinator that crashed cannot know which tags it had issued. Asking
/// a quorum does not help, because a write may have reached only one replica outside that quorum. Each incarnation
/// therefore has its own number, which is durable before its first message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tag {
    /// A counter higher than any that the writer had seen.
    pub counter: u64,
    /// The replica that wrote.
    pub writer: u32,
    /// The writer's incarnation, starting at 1.
    pub incarnation: u32,
}

impl Tag {
    /// The tag of a register that was never written.
    pub const NONE: Tag = Tag { counter: 0, writer: 0, incarnation: 0 };
}
