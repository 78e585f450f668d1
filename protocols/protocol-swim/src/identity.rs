//! The identity of a member: a replica and its incarnation.

use foca::Identity;
use serde::{Deserialize, Serialize};

/// One incarnation of a replica. The library does not readmit a member that it considers down, but it treats a later
/// incarnation as a new member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The replica's id.
    pub replica: u32,
    /// The incarnation number, which is higher for later incarnations.
    pub life: u32,
}

impl Identity for Member {
    type Addr = u32;

    fn renew(&self) -> Option<Self> {
        Some(Member { life: self.life.wrapping_add(1), ..*self })
    }

    fn addr(&self) -> u32 {
        self.replica
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.life > adversary.life
    }
}
