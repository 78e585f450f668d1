//! Parses the requests of ZooKeeper clients, which are length-prefixed records.

use protocol_live::{Heard, Listener, Unknown};

/// The maximum size of a record. ZooKeeper's own default limit is one mebibyte.
const MAX_RECORD_BYTES: usize = 64 << 20;
const READ_OPCODES: [i32; 6] = [3, 4, 6, 8, 12, 104];
/// The operations whose path is followed by data.
const DATA_OPCODES: [i32; 5] = [1, 5, 15, 19, 21];
const DELETE_OPCODES: [i32; 2] = [2, 20];
/// The requests that contain several operations, each with its own header.
const MULTI_OPCODES: [i32; 2] = [14, 22];
const MULTI_HEADER_BYTES: usize = 9;
/// The condition within such a request, which consists of a path and a version.
const CHECK_OPCODE: i32 = 13;
const VERSION_BYTES: usize = 4;
/// The operations that concern a client, its session or its watches, and are ignored.
const IGNORED_OPCODES: [i32; 12] = [-11, 9, 11, 17, 18, 100, 101, 102, 103, 105, 106, 107];

/// The parser for one connection.
#[derive(Default)]
pub(crate) struct RequestParser {
    buffer: Vec<u8>,
    /// Whether the first record, which opens the session, has been seen.
    has_session: bool,
    unknown: Unknown,
}

impl Listener for RequestParser {
    fn hear(&mut self, bytes: &[u8], heard: &mut dyn FnMut(Heard)) {
        self.buffer.extend_from_slice(bytes);
        let mut from = 0;
        while let Some((record, rest)) = split_bytes(&self.buffer[from..]) {
            if std::mem::replace(&mut self.has_session, true) {
                match parse_request(record) {
                    Ok(request) => heard(request),
                    Err(kind) if IGNORED_OPCODES.contains(&kind) => {}
                    Err(kind) => self.unknown.note(&format!("operations of type {kind}")),
                }
            }
            from = self.buffer.len() - rest.len();
        }
        self.buffer.drain(..from);
        if self.buffer.len() > MAX_RECORD_BYTES {
            self.buffer.clear();
        }
    }

    fn take_unknown(&mut self) -> Unknown {
        std::mem::take(&mut self.unknown)
    }
}

/// Parses the request that follows a record's id and type. Returns the type as the error if it is not understood.
fn parse_request(record: &[u8]) -> Result<Heard, i32> {
    let Some((kind, rest)) = split_i32(record).and_then(|(_, rest)| split_i32(rest)) else { return Err(0) };
    let found = if MULTI_OPCODES.contains(&kind) { parse_multi(rest) } else { parse_operation(kind, rest) };
    found.ok_or(kind)
}

/// Parses a request with several operations. It counts as its first operation that is not a condition.
fn parse_multi(mut rest: &[u8]) -> Option<Heard> {
    loop {
        let (kind, _) = split_i32(rest)?;
        let one = rest.get(MULTI_HEADER_BYTES..)?;
        if kind != CHECK_OPCODE {
            return parse_operation(kind, one);
        }
        rest = split_bytes(one)?.1.get(VERSION_BYTES..)?;
    }
}

fn parse_operation(kind: i32, record: &[u8]) -> Option<Heard> {
    let reads = READ_OPCODES.contains(&kind);
    if !reads && !DATA_OPCODES.contains(&kind) && !DELETE_OPCODES.contains(&kind) {
        return None;
    }
    let (path, rest) = split_bytes(record)?;
    let bytes =
        if DATA_OPCODES.contains(&kind) { split_bytes(rest).map_or(0, |(data, _)| data.len()) } else { 0 };
    Some(Heard { reads, key: path.to_vec(), bytes })
}

fn split_i32(bytes: &[u8]) -> Option<(i32, &[u8])> {
    let (number, rest) = bytes.split_first_chunk()?;
    Some((i32::from_be_bytes(*number), rest))
}

/// Splits a length-prefixed byte string from the bytes that follow it.
fn split_bytes(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = split_i32(bytes)?;
    rest.split_at_checked(usize::try_from(length).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framed(bytes: &[u8]) -> Vec<u8> {
        [&(bytes.len() as i32).to_be_bytes(), bytes].concat()
    }

    fn encode_request(kind: i32, path: &str, data: &[u8]) -> Vec<u8> {
        framed(&[&7_i32.to_be_bytes()[..], &kind.to_be_bytes(), &framed(path.as_bytes()), data].concat())
    }

    #[test]
    fn reads_and_writes_are_recorded_but_pings_are_not() {
        let said = [
            framed(&[0; 45]),
            encode_request(1, "/a", &framed(b"value")),
            framed(&[(-2_i32).to_be_bytes(), 11_i32.to_be_bytes()].concat()),
            encode_request(4, "/a", &[0]),
            encode_request(2, "/b", &[0, 0, 0, 1]),
        ]
        .concat();
        for piece in [1, 10, said.len()] {
            let mut records = RequestParser::default();
            let mut all = Vec::new();
            said.chunks(piece).for_each(|piece| records.hear(piece, &mut |heard| all.push(heard)));
            let heard = |key: &str, reads, bytes| Heard { reads, key: key.into(), bytes };
            assert_eq!(
                all,
                [heard("/a", false, 5), heard("/a", true, 0), heard("/b", false, 0)],
                "in pieces of {piece}"
            );
        }
    }
    #[test]
    fn several_operations_are_one_request_and_unknown_ones_are_counted() {
        let one = |kind: i32, path: &str, rest: &[u8]| {
            [&kind.to_be_bytes()[..], &[0; 5], &framed(path.as_bytes()), rest].concat()
        };
        let several = |operations: &[Vec<u8>]| {
            framed(&[&7_i32.to_be_bytes()[..], &14_i32.to_be_bytes(), &operations.concat()].concat())
        };
        let said = [
            framed(&[0; 45]),
            several(&[one(13, "/lock", &[0; 4]), one(5, "/a", &framed(b"value")), one(2, "/b", &[0; 4])]),
            several(&[one(13, "/lock", &[0; 4])]),
            encode_request(7, "/a", &[]),
            encode_request(9, "/a", &[]),
        ]
        .concat();
        let mut records = RequestParser::default();
        let mut all = Vec::new();
        records.hear(&said, &mut |heard| all.push(heard));
        assert_eq!(all, [Heard { reads: false, key: b"/a".to_vec(), bytes: 5 }]);
        assert_eq!(records.take_unknown().count(), 2);
    }
}
