//! Converts the program's answer to a round into effects. All validation happens here, so that no driver sees an
//! invalid effect.

use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use protocol_core::simulation::Witness;
use protocol_core::{
    Command, CommandId, EffectQueues, MessageKind, Rejection, ReplicaId, Slot, SyncToken, TimerId, View,
};

use crate::frame::{self, Item, NoFrame, output};
use crate::message::{LogRecord, MessageType, Packet};

/// The parser for the answers of one replica, with the state needed to validate them.
pub(crate) struct AnswerReader {
    id: ReplicaId,
    replicas: usize,
    types: &'static [MessageType],
    /// The token of the latest SYNC.
    token: u64,
    /// Whether the next round begins with a snapshot of the application.
    pub(crate) wants_snapshot: bool,
}

impl AnswerReader {
    pub(crate) fn new(id: ReplicaId, replicas: usize, types: &'static [MessageType]) -> AnswerReader {
        AnswerReader { id, replicas, types, token: 0, wants_snapshot: false }
    }

    /// Parses an answer into `effects`. An error continues a sentence that begins with "the program".
    pub(crate) fn read(
        &mut self,
        mut answer: Bytes,
        effects: &mut EffectQueues<Packet, LogRecord>,
    ) -> Result<(), String> {
        let mut records = Vec::new();
        let mut replaces_log = false;
        let mut awaited = 0;
        let mut description = None;
        while !answer.is_empty() {
            let Item { tag, a, b, data } = Item::take(&mut answer)?;
            match tag {
                output::SEND => {
                    let (to, mut packet) = self.decode_send(a, data)?;
                    packet.description = description.take();
                    awaited = awaited.max(b);
                    match b {
                        0 => effects.send(to, packet),
                        token => effects.send_after_sync(SyncToken(token), to, packet),
                    }
                }
                output::PERSIST => records.push(LogRecord(data)),
                output::CHECKPOINT => (records, replaces_log) = (Vec::new(), true),
                output::SYNC if a <= self.token => {
                    return Err(format!(
                        "sent SYNC with token {a} after {}: tokens must increase",
                        self.token
                    ));
                }
                output::SYNC => {
                    self.token = a;
                    effects.sync(SyncToken(a));
                }
                output::SET_TIMER => effects.set_timer(decode_timer(a)?, Duration::from_nanos(b)),
                output::CANCEL_TIMER => effects.cancel_timer(decode_timer(a)?),
                output::DELIVER => {
                    let short = |_| {
                        "delivered fewer than 8 bytes: deliver a command exactly as received in \
                     REQUEST, and skip empty entries"
                    };
                    effects.deliver(Slot(a), Command::from_encoded(data).map_err(short)?);
                }
                output::REJECT => {
                    effects.reject(Rejection { command: CommandId(a), leader: self.decode_leader(b)? })
                }
                output::VIEW => effects.new_view(View(a), self.decode_leader(b)?),
                output::PROPOSED => match u32::try_from(a) {
                    Ok(commands) => effects.proposed_batch(commands.into()),
                    Err(_) => return Err(format!("reported a proposal of {a} commands")),
                },
                output::WANT_SNAPSHOT => self.wants_snapshot = true,
                output::RESTORE => effects.restore(data),
                output::ANSWER_READ => effects.answer_read(CommandId(a)),
                output::DESCRIBE => description = Some(String::from_utf8_lossy(&data).into()),
                output::LOG => Witness::log(&String::from_utf8_lossy(&data).trim_end()),
                _ => return Err(format!("sent an item with tag {tag}, which is not an effect")),
            }
        }
        if awaited > self.token {
            return Err(format!(
                "held a message for token {awaited}, but its latest SYNC has token {}",
                self.token
            ));
        }
        match replaces_log {
            true => effects.checkpoint(records),
            false => records.into_iter().for_each(|record| effects.persist(record)),
        }
        Ok(())
    }

    fn decode_send(&self, receiver_and_type: u64, data: Bytes) -> Result<(ReplicaId, Packet), String> {
        let to = ReplicaId(receiver_and_type as u32);
        let number = (receiver_and_type >> 32) as usize;
        if to.index() >= self.replicas || to == self.id {
            let id = self.id;
            let last = self.replicas - 1;
            return Err(format!(
                "sent a message from replica {id} to replica {to}: the receiver must be another one of 0 to {last}"
            ));
        }
        match self.types.get(number) {
            None => Err(format!("sent a message of type {number}, but declared {} types", self.types.len())),
            declared => Ok((to, Packet { number: number as u8, declared, data, description: None })),
        }
    }

    /// Decodes a leader. In frames, 0 means no leader and n + 1 means replica n.
    fn decode_leader(&self, number: u64) -> Result<Option<ReplicaId>, String> {
        match number.checked_sub(1) {
            Some(id) if id >= self.replicas as u64 => {
                Err(format!("named replica {id} as the leader of {} replicas", self.replicas))
            }
            id => Ok(id.map(|id| ReplicaId(id as u32))),
        }
    }
}

fn decode_timer(number: u64) -> Result<TimerId, String> {
    u32::try_from(number)
        .map(TimerId)
        .map_err(|_| format!("named timer {number}; timer ids must be below 2^32"))
}

/// Parses a program's output as the answer to HELLO and as the answer to a round of three replicas. For fuzzers.
#[doc(hidden)]
pub fn check_answer(mut output: &[u8]) -> Result<(), NoFrame> {
    static TYPES: LazyLock<[MessageType; 1]> =
        LazyLock::new(|| [MessageType { name: "Append".into(), kind: MessageKind::Protocol }]);
    let answer = frame::read(&mut output)?;
    let hello = MessageType::parse_all(answer.clone()).map(drop);
    let round = AnswerReader::new(ReplicaId(0), 3, &*TYPES).read(answer, &mut EffectQueues::default());
    hello.or(round).map_err(NoFrame::Invalid)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Tag, a, b and data.
    type Written<'a> = (u8, u64, u64, &'a [u8]);

    fn frame_of(items: &[Written]) -> Vec<u8> {
        let mut bytes = Vec::new();
        frame::build(&mut bytes, |all| {
            items.iter().for_each(|&(tag, a, b, data)| frame::put(all, tag, a, b, data))
        })
        .unwrap();
        bytes
    }

    #[test]
    fn invalid_effects_are_reported() {
        let cases: [(Written, &str); 10] = [
            ((output::SEND, 3, 0, b""), "to replica 3"),
            ((output::SEND, 0, 0, b""), "from replica 0 to replica 0"),
            ((output::SEND, 1 | 1 << 32, 0, b""), "of type 1"),
            ((output::SEND, 1, 2, b""), "for token 2"),
            ((output::SYNC, 0, 0, b""), "tokens must increase"),
            ((output::DELIVER, 1, 0, b"short"), "fewer than 8 bytes"),
            ((output::VIEW, 1, 4, b""), "replica 3 as the leader"),
            ((output::SET_TIMER, 1 << 32, 0, b""), "named timer"),
            ((output::PROPOSED, u64::MAX, 0, b""), "a proposal of"),
            ((0, 0, 0, b""), "tag 0"),
        ];
        for (item, expected) in cases {
            let found = check_answer(&frame_of(&[item]));
            assert!(matches!(&found, Err(NoFrame::Invalid(why)) if why.contains(expected)), "{found:?}");
        }
        assert_eq!(check_answer(&frame_of(&[(output::SEND, 2, 1, b"x"), (output::SYNC, 1, 0, b"")])), Ok(()));
    }

    proptest! {
        #[test]
        fn corrupted_answers_parse_or_give_a_one_line_error(
            items in vec((63..79_u8, prop_oneof![0..4_u64, any::<u64>()], 0..4_u64, vec(any::<u8>(), 0..12)), 0..6),
            damage in vec(any::<(prop::sample::Index, u8)>(), 0..3),
        ) {
            let mut bytes = frame_of(&items.iter().map(|(tag, a, b, data)| (*tag, *a, *b, &data[..])).collect::<Vec<_>>());
            for (place, byte) in damage {
                *place.get_mut(&mut bytes) = byte;
            }
            if let Err(NoFrame::Invalid(why)) = check_answer(&bytes) {
                prop_assert!(!why.chars().any(char::is_control), "{:?}", why);
            }
        }
    }
}
