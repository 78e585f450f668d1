//! The messages and log records of [`MiniRaft`](super::MiniRaft). They are encoded as a tag, then little-endian
//! integers, then entries, each with its length.

use bytes::{Buf, BufMut, Bytes};
use protocol_core::{Command, Message, MessageKind, ReplicaId, Wire, WireError};

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The leader's term when it appended the entry.
    pub term: u64,
    /// The client's command, or `None` in a leader's first entry (§8).
    pub command: Option<Command>,
}

/// The RPCs of figure 2, with requests and responses as separate messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RaftMessage {
    /// A candidate asks for a vote.
    RequestVote {
        /// The candidate's term.
        term: u64,
        /// Index of its last entry.
        last_index: u64,
        /// Term of its last entry.
        last_term: u64,
    },
    /// The response to a request for a vote.
    Vote {
        /// The voter's term.
        term: u64,
        /// Whether the candidate has the vote.
        granted: bool,
    },
    /// A leader's entries, or a heartbeat if there are none.
    Append {
        /// The leader's term.
        term: u64,
        /// Index of the entry before these.
        prev_index: u64,
        /// Term of the entry before these.
        prev_term: u64,
        /// The leader's commit index.
        commit: u64,
        /// The entries to append.
        entries: Vec<Entry>,
    },
    /// The follower has stored the entries of an append durably.
    Accepted {
        /// The follower's term.
        term: u64,
        /// Index of the append's last entry.
        matched: u64,
    },
    /// The follower refuses an append, because the preceding entry is missing or has another term, or the leader is
    /// deposed.
    Refused {
        /// The follower's term.
        term: u64,
        /// Index of the entry before those of the append.
        prev_index: u64,
        /// The index that the leader should try next.
        next: u64,
    },
}

impl RaftMessage {
    /// Returns the sender's term at the time of sending.
    pub fn term(&self) -> u64 {
        match *self {
            RaftMessage::RequestVote { term, .. }
            | RaftMessage::Vote { term, .. }
            | RaftMessage::Append { term, .. }
            | RaftMessage::Accepted { term, .. }
            | RaftMessage::Refused { term, .. } => term,
        }
    }
}

impl Message for RaftMessage {
    fn kind(&self) -> MessageKind {
        match self {
            RaftMessage::Append { entries, .. } if entries.is_empty() => MessageKind::Heartbeat,
            _ => MessageKind::Protocol,
        }
    }
}

impl Wire for RaftMessage {
    fn encode(&self, buffer: &mut Vec<u8>) {
        let (tag, words, entries): (u8, &[u64], &[Entry]) = match self {
            RaftMessage::RequestVote { term, last_index, last_term } => {
                (0, &[*term, *last_index, *last_term], &[])
            }
            RaftMessage::Vote { term, granted } => (1, &[*term, u64::from(*granted)], &[]),
            RaftMessage::Append { term, prev_index, prev_term, commit, entries } => {
                (2, &[*term, *prev_index, *prev_term, *commit], entries)
            }
            RaftMessage::Accepted { term, matched } => (3, &[*term, *matched], &[]),
            RaftMessage::Refused { term, prev_index, next } => (4, &[*term, *prev_index, *next], &[]),
        };
        buffer.put_u8(tag);
        words.iter().for_each(|&word| buffer.put_u64_le(word));
        entries.iter().for_each(|entry| entry.encode(buffer));
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        let mut reader = Reader { what: "mini-raft message", bytes };
        Ok(match reader.tag()? {
            0 => {
                let term = reader.word()?;
                let last_index = reader.word()?;
                let last_term = reader.word()?;
                RaftMessage::RequestVote { term, last_index, last_term }
            }
            1 => RaftMessage::Vote { term: reader.word()?, granted: reader.word()? != 0 },
            2 => RaftMessage::Append {
                term: reader.word()?,
                prev_index: reader.word()?,
                prev_term: reader.word()?,
                commit: reader.word()?,
                entries: reader.entries()?,
            },
            3 => RaftMessage::Accepted { term: reader.word()?, matched: reader.word()? },
            4 => {
                let term = reader.word()?;
                let prev_index = reader.word()?;
                let next = reader.word()?;
                RaftMessage::Refused { term, prev_index, next }
            }
            other => return Err(reader.unknown(other)),
        })
    }

    fn encoded_len(&self) -> usize {
        1 + match self {
            RaftMessage::RequestVote { .. } | RaftMessage::Refused { .. } => 24,
            RaftMessage::Vote { .. } | RaftMessage::Accepted { .. } => 16,
            RaftMessage::Append { entries, .. } => 32 + entries.iter().map(Entry::encoded_len).sum::<usize>(),
        }
    }
}

/// Figure 2's persistent state, as a journal of its changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RaftRecord {
    /// The current term, and the replica's vote in that term.
    Ballot {
        /// The term.
        term: u64,
        /// The vote.
        voted_for: Option<ReplicaId>,
    },
    /// Entries that replace the log from an index on.
    Entries {
        /// The index of the first entry.
        first: u64,
        /// The entries.
        entries: Vec<Entry>,
    },
}

impl Wire for RaftRecord {
    fn encode(&self, buffer: &mut Vec<u8>) {
        match self {
            RaftRecord::Ballot { term, voted_for } => {
                buffer.put_u8(0);
                buffer.put_u64_le(*term);
                // Zero encodes the absence of a vote.
                buffer.put_u64_le(voted_for.map_or(0, |replica| u64::from(replica.0) + 1));
            }
            RaftRecord::Entries { first, entries } => {
                buffer.put_u8(1);
                buffer.put_u64_le(*first);
                entries.iter().for_each(|entry| entry.encode(buffer));
            }
        }
    }

    fn decode(bytes: Bytes) -> Result<Self, WireError> {
        let mut reader = Reader { what: "mini-raft record", bytes };
        match reader.tag()? {
            0 => {
                let term = reader.word()?;
                let vote = reader.word()?;
                let voted_for = vote.checked_sub(1).map(|id| ReplicaId(id as u32));
                Ok(RaftRecord::Ballot { term, voted_for })
            }
            1 => Ok(RaftRecord::Entries { first: reader.word()?, entries: reader.entries()? }),
            other => Err(reader.unknown(other)),
        }
    }

    fn encoded_len(&self) -> usize {
        match self {
            RaftRecord::Ballot { .. } => 17,
            RaftRecord::Entries { entries, .. } => 9 + entries.iter().map(Entry::encoded_len).sum::<usize>(),
        }
    }
}

impl Entry {
    const HEADER_BYTES: usize = 12;

    fn encode(&self, buffer: &mut Vec<u8>) {
        let command = self.command.as_ref().map_or(&[][..], |command| command.encoded());
        buffer.put_u64_le(self.term);
        // A command has at least the bytes of its id, so none is empty.
        buffer.put_u32_le(command.len() as u32);
        buffer.put_slice(command);
    }

    fn encoded_len(&self) -> usize {
        Self::HEADER_BYTES + self.command.as_ref().map_or(0, Command::encoded_len)
    }
}

struct Reader {
    what: &'static str,
    bytes: Bytes,
}

impl Reader {
    fn truncated(&self, need: usize) -> WireError {
        WireError::Truncated { what: self.what, need, have: self.bytes.len() }
    }

    fn unknown(&self, tag: u8) -> WireError {
        WireError::Malformed { what: self.what, reason: format!("unknown tag {tag}") }
    }

    fn tag(&mut self) -> Result<u8, WireError> {
        self.bytes.try_get_u8().map_err(|_| self.truncated(1))
    }

    fn word(&mut self) -> Result<u64, WireError> {
        self.bytes.try_get_u64_le().map_err(|_| self.truncated(8))
    }

    fn entries(&mut self) -> Result<Vec<Entry>, WireError> {
        let mut entries = Vec::new();
        while !self.bytes.is_empty() {
            let term = self.word()?;
            let length = self.bytes.try_get_u32_le().map_err(|_| self.truncated(4))? as usize;
            if length > self.bytes.len() {
                return Err(self.truncated(length));
            }
            let command = self.bytes.split_to(length);
            let command = (length > 0).then(|| Command::from_encoded(command)).transpose()?;
            entries.push(Entry { term, command });
        }
        Ok(entries)
    }
}
