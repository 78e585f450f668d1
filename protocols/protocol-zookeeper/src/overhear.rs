//! Parses the requests of ZooKeeper clients, which are length-prefixed records.

use protocol_live::{Heard, Listener, Unknown};

/// The maximum size of a record. ZooKeeper's own default limit is one mebibyte.
const LONGEST: usize = 64 << 20;
const READS: [i32; 6] = [3, 4, 6, 8, 12, 104];
/// The operations whose path is followed by data.
const WITH_DATA: [i32; 5] = [1, 5, 15, 19, 21];
const DELETES: [i32; 2] = [2, 20];
/// The requests that contain several operations, each with its own header.
const SEVERAL: [i32; 2] = [14, 22];
const HEAD_OF_ONE: usize = 9;
/// The condition within such a request, which consists of a path and a version.
const CHECK: i32 = 13;
const VERSION: usize = 4;
/// The operations that concern a client, its session or its watches, and are ignored.
const ASIDE: [i32; 12] = [-11, 9, 11, 17, 18, 100, 101, 102, 103, 105, 106, 107];

/// The parser for one connection.
#[derive(Default)]
pub(crate) struct Records {
    waiting: Vec<u8>,
    /// Whether the first record, which opens the session, has been seen.
    has_session: bool,
    unknown: Unknown,
}

impl Listener for Records {
    fn hear(&mut self, bytes: &[u8], heard: &mut dyn FnMut(Heard)) {
        self.waiting.extend_from_slice(bytes);
        let mut from = 0;
        while let Some((record, rest)) = text(&self.waiting[from..]) {
            if std::mem::replace(&mut self.has_session, true) {
                match request(record) {
                    Ok(request) => heard(request),
                    Err(kind) if ASIDE.contains(&kind) => {}
                    Err(kind) => self.unknown.note(&format!("operations of type {kind}")),
                }
            }
            from = self.waiting.len() - rest.len();
        }
        self.waiting.drain(..from);
        if self.waiting.len() > LONGEST {
            self.waiting.clear();
        }
    }

    fn take_unknown(&mut self) -> Unknown {
        std::mem::take(&mut self.unknown)
    }
}

/// Parses the request that follows a record's id and type. Returns the type as the error if it is not understood.
fn request(record: &[u8]) -> Result<Heard, i32> {
    let Some((kind, rest)) = number(record).and_then(|(_, rest)| number(rest)) else { return Err(0) };
    let found = if SEVERAL.contains(&kind) { first_of(rest) } else { operation(kind, rest) };
    found.ok_or(kind)
}

/// Parses a request with several operations. It counts as its first operation that is not a condition.
fn first_of(mut rest: &[u8]) -> Option<Heard> {
    loop {
        let (kind, _) = number(rest)?;
        let one = rest.get(HEAD_OF_ONE..)?;
        if kind != CHECK {
            return operation(kind, one);
        }
        rest = text(one)?.1.get(VERSION..)?;
    }
}

fn operation(kind: i32, record: &[u8]) -> Option<Heard> {
    let reads = READS.contains(&kind);
    if !reads && !WITH_DATA.contains(&kind) && !DELETES.contains(&kind) {
        return None;
    }
    let (path, rest) = text(record)?;
    let bytes = if WITH_DATA.contains(&kind) { text(rest).map_or(0, |(data, _)| data.len()) } else { 0 };
    Some(Heard { reads, key: path.to_vec(), bytes })
}

fn number(bytes: &[u8]) -> Option<(i32, &[u8])> {
    let (number, rest) = bytes.split_first_chunk()?;
    Some((i32::from_be_bytes(*number), rest))
}

/// Splits a length-prefixed byte string from the bytes that follow it.
fn text(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = number(bytes)?;
    rest.split_at_checked(usize::try_from(length).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framed(bytes: &[u8]) -> Vec<u8> {
        [&(bytes.len() as i32).to_be_bytes(), bytes].concat()
    }

    fn asks(kind: i32, path: &str, data: &[u8]) -> Vec<u8> {
        framed(&[&7_i32.to_be_bytes()[..], &kind.to_be_bytes(), &framed(path.as_bytes()), data].concat())
    }

    #[test]
    fn reads_and_writes_are_recorded_but_pings_are_not() {
        let said = [
            framed(&[0; 45]),
            asks(1, "/a", &framed(b"value")),
            framed(&[(-2_i32).to_be_bytes(), 11_i32.to_be_bytes()].concat()),
            asks(4, "/a", &[0]),
            asks(2, "/b", &[0, 0, 0, 1]),
        ]
        .concat();
        for piece in [1, 10, said.len()] {
            let (mut records, mut all) = (Records::default(), Vec::new());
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
            asks(7, "/a", &[]),
            asks(9, "/a", &[]),
        ]
        .concat();
        let (mut records, mut all) = (Records::default(), Vec::new());
        records.hear(&said, &mut |heard| all.push(heard));
        assert_eq!(all, [Heard { reads: false, key: b"/a".to_vec(), bytes: 5 }]);
        assert_eq!(records.take_unknown().count(), 2);
    }
}
