//! Parses the requests of NATS clients: lines, of which those that publish are followed by a payload.

use protocol_live::{Heard, Listener, Unknown};

/// The maximum size of a message. Longer messages are not NATS traffic.
const MAX_PARSED_BYTES: usize = 64 << 20;
/// The prefixes of subjects that carry no data and are ignored.
const IGNORED_SUBJECTS: [&str; 2] = ["$JS.", "_INBOX."];

/// The prefixes of the subjects at which consumers fetch messages.
const FETCH_SUBJECTS: [&str; 3] =
    ["$JS.API.CONSUMER.MSG.NEXT", "$JS.API.STREAM.MSG.GET", "$JS.API.DIRECT.GET"];

/// The parser for one connection.
#[derive(Default)]
pub(crate) struct RequestParser {
    buffer: Vec<u8>,
    unknown: Unknown,
}

impl Listener for RequestParser {
    fn hear(&mut self, bytes: &[u8], heard: &mut dyn FnMut(Heard)) {
        self.buffer.extend_from_slice(bytes);
        let mut from = 0;
        while let Some(end) = self.buffer[from..].windows(2).position(|pair| pair == b"\r\n") {
            let line = String::from_utf8_lossy(&self.buffer[from..from + end]).into_owned();
            let mut words = line.split_ascii_whitespace();
            let publishes = words
                .next()
                .is_some_and(|word| ["PUB", "HPUB"].iter().any(|one| word.eq_ignore_ascii_case(one)));
            let subject = words.next();
            let size = words.next_back().and_then(|size| size.parse::<usize>().ok());
            let next = match (publishes, size) {
                (true, Some(size)) => from + end + 2 + size.min(MAX_PARSED_BYTES) + 2,
                _ => from + end + 2,
            };
            if next > self.buffer.len() {
                break;
            }
            from = next;
            let (true, Some(subject), Some(bytes)) = (publishes, subject, size) else { continue };
            if let Some(fetches) = FETCH_SUBJECTS.iter().find(|one| subject.starts_with(**one)) {
                self.unknown.note(fetches);
            } else if !IGNORED_SUBJECTS.iter().any(|one| subject.starts_with(one)) {
                heard(Heard { reads: false, key: subject.into(), bytes });
            }
        }
        self.buffer.drain(..from);
        if self.buffer.len() > 2 * MAX_PARSED_BYTES {
            self.buffer.clear();
        }
    }

    fn take_unknown(&mut self) -> Unknown {
        std::mem::take(&mut self.unknown)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publishes_are_recorded_and_payloads_are_skipped() {
        let said = b"CONNECT {}\r\nSUB _INBOX.1 1\r\nPUB orders _INBOX.1 7\r\nPUB a 1\r\nPUB $JS.API.INFO 0\r\n\r\nPUB $JS.API.CONSUMER.MSG.NEXT.s.c _INBOX.2 1\r\n1\r\nHPUB logs 12 14\r\nNATS/1.0\r\n\r\nhi\r\n";
        for piece in [1, 9, said.len()] {
            let mut lines = RequestParser::default();
            let mut all = Vec::new();
            said.chunks(piece).for_each(|piece| lines.hear(piece, &mut |heard| all.push(heard)));
            let heard = |key: &str, bytes| Heard { reads: false, key: key.into(), bytes };
            assert_eq!(all, [heard("orders", 7), heard("logs", 14)], "in pieces of {piece}");
            assert_eq!(lines.take_unknown().in_words(), "1 $JS.API.CONSUMER.MSG.NEXT");
        }
    }
}
