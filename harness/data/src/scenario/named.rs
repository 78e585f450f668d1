//! References to specific replicas and links in the faults of a timeline.

use std::fmt;

use protocol_core::ReplicaId;
use schemars::JsonSchema;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::escape::escape_value;

/// A reference to one replica. Roles are resolved when the timeline begins, so a role means the same replica throughout
/// a cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, JsonSchema)]
#[schemars(with = "Written")]
pub enum Named {
    /// A replica's index among the initial members, counted from 0.
    Number(u32),
    /// The leader.
    Leader,
    /// One of the other members, counted from 1.
    Follower(u32),
}

/// A replica's number, `leader`, or `follower_1`, `follower_2` and so on.
#[derive(Deserialize, JsonSchema)]
#[serde(untagged)]
enum Written {
    Number(u32),
    Role(String),
}

impl Named {
    /// Returns whether this replica exists in a cluster that starts with `members` members.
    pub(crate) fn is_among(self, members: usize) -> bool {
        match self {
            Named::Number(number) | Named::Follower(number) => (number as usize) < members,
            Named::Leader => true,
        }
    }

    /// Resolves this reference to a replica id. `members` is in ascending order, and `roles` lists the leader first and
    /// then its followers.
    pub fn among(self, members: &[ReplicaId], roles: &[ReplicaId]) -> Option<ReplicaId> {
        match self {
            Named::Number(number) => members.get(number as usize).copied(),
            Named::Leader => roles.first().copied(),
            Named::Follower(number) => roles.get(number as usize).copied(),
        }
    }
}

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Named::Number(number) => write!(f, "{number}"),
            Named::Leader => f.write_str("leader"),
            Named::Follower(number) => write!(f, "follower_{number}"),
        }
    }
}

impl Serialize for Named {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Named::Number(number) => serializer.serialize_u32(*number),
            role => serializer.collect_str(role),
        }
    }
}

impl<'de> Deserialize<'de> for Named {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        const EXPECTED: &str = "a replica's number from 0, `leader`, or `follower_1`, `follower_2` and so on";
        let role = match Written::deserialize(deserializer) {
            Ok(Written::Number(number)) => return Ok(Named::Number(number)),
            Ok(Written::Role(role)) => role,
            Err(_) => return Err(D::Error::custom(format!("expected {EXPECTED}"))),
        };
        let follower = role.strip_prefix("follower_").and_then(|number| number.parse().ok());
        match (role.parse(), follower) {
            _ if role == "leader" => Ok(Named::Leader),
            (Ok(number), _) => Ok(Named::Number(number)),
            (_, Some(number @ 1..)) => Ok(Named::Follower(number)),
            _ => Err(D::Error::custom(format!("no replica `{}`; expected {EXPECTED}", escape_value(&role)))),
        }
    }
}

/// Deserializes the two ends of a link. A fixed-size array would silently drop extra entries.
pub(super) fn two_ends<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<[Named; 2]>, D::Error> {
    let refused = |reason: String| D::Error::custom(format!("link: {reason}"));
    let ends = Vec::<Named>::deserialize(deserializer).map_err(|error| refused(error.to_string()))?;
    let count = ends.len();
    ends.try_into()
        .map(Some)
        .map_err(|_| refused(format!("a link has 2 ends, not {count}; write one event for each link")))
}
