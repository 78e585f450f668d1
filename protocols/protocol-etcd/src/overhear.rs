//! Parses the requests of etcd clients: gRPC calls, each on its own HTTP/2 stream.

use std::collections::BTreeMap;

use loona_hpack::Decoder;
use prost::Message;
use protocol_live::{Heard, Listener, Unknown};

use super::messages::{DeleteRequest, PutRequest, RangeRequest, TransactionRequest};

/// The HTTP/2 connection preface, which every client sends first.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The maximum size of a frame. Longer frames are not etcd traffic.
const MAX_FRAME_BYTES: usize = 64 << 20;
/// The size of a frame header: length, type, flags and stream.
const FRAME_HEADER_BYTES: usize = 9;
/// The size of a gRPC message header: compression flag and length.
const MESSAGE_HEADER_BYTES: usize = 5;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const CONTINUATION: u8 = 9;
const END_OF_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const WITH_PRIORITY: u8 = 0x20;

/// The parser for one connection.
pub(crate) struct RequestParser {
    buffer: Vec<u8>,
    has_preface: bool,
    headers: Vec<u8>,
    decoder: Decoder<'static>,
    /// The calls whose message is still incomplete, by stream.
    open: BTreeMap<u32, (Call, Vec<u8>)>,
    unknown: Unknown,
}

/// The services whose calls access no data and are ignored.
const IGNORED_SERVICES: [&str; 4] =
    ["/etcdserverpb.Auth/", "/etcdserverpb.Cluster/", "/etcdserverpb.Maintenance/", "/grpc.health"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Call {
    Range,
    Put,
    Delete,
    Transaction,
}

impl Default for RequestParser {
    fn default() -> Self {
        RequestParser {
            buffer: Vec::new(),
            has_preface: false,
            headers: Vec::new(),
            decoder: Decoder::new(),
            open: BTreeMap::new(),
            unknown: Unknown::default(),
        }
    }
}

impl Listener for RequestParser {
    fn hear(&mut self, bytes: &[u8], heard: &mut dyn FnMut(Heard)) {
        self.buffer.extend_from_slice(bytes);
        if !self.has_preface {
            if self.buffer.len() < PREFACE.len() {
                return;
            }
            self.has_preface = true;
            self.buffer.drain(..PREFACE.len());
        }
        let buffer = std::mem::take(&mut self.buffer);
        let mut rest = &buffer[..];
        while let Some((head, behind)) = rest.split_first_chunk::<FRAME_HEADER_BYTES>() {
            let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
            let Some((content, behind)) = behind.split_at_checked(length) else { break };
            let stream = u32::from_be_bytes([head[5] & 0x7F, head[6], head[7], head[8]]);
            self.handle_frame(FrameHeader { kind: head[3], flags: head[4], stream }, content, heard);
            rest = behind;
        }
        self.buffer = if rest.len() > MAX_FRAME_BYTES { Vec::new() } else { rest.to_vec() };
    }

    fn take_unknown(&mut self) -> Unknown {
        std::mem::take(&mut self.unknown)
    }
}

/// The header of an HTTP/2 frame, without its length.
struct FrameHeader {
    /// The type of the frame, such as `HEADERS`.
    kind: u8,
    /// The flags, whose meaning depends on the type.
    flags: u8,
    /// The stream that the frame belongs to.
    stream: u32,
}

impl RequestParser {
    fn handle_frame(&mut self, header: FrameHeader, content: &[u8], heard: &mut dyn FnMut(Heard)) {
        let FrameHeader { kind, flags, stream } = header;
        match kind {
            HEADERS | CONTINUATION => {
                let content = if kind == HEADERS { strip_padding(flags, content) } else { content };
                let skipped = if kind == HEADERS && flags & WITH_PRIORITY != 0 { 5 } else { 0 };
                self.headers.extend(content.get(skipped..).unwrap_or_default());
                if flags & END_OF_HEADERS != 0 {
                    let headers = self.decoder.decode(&std::mem::take(&mut self.headers)).unwrap_or_default();
                    let path = headers.iter().find(|(name, _)| name == b":path");
                    let Some((_, path)) = path else { return };
                    let path = String::from_utf8_lossy(path);
                    if let Some(call) = call_for_path(&path) {
                        self.open.insert(stream, (call, Vec::new()));
                    } else if !IGNORED_SERVICES.iter().any(|one| path.starts_with(one)) {
                        self.unknown.note(path.rsplit('/').next().unwrap_or_default());
                    }
                }
            }
            DATA => {
                let Some((call, message)) = self.open.get_mut(&stream) else { return };
                message.extend(strip_padding(flags, content));
                if let Some((head, message)) = message.split_first_chunk::<MESSAGE_HEADER_BYTES>() {
                    let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]) as usize;
                    if let Some(message) = message.get(..length) {
                        parse_request(*call, message).map(heard);
                        self.open.remove(&stream);
                    }
                }
            }
            RESET => drop(self.open.remove(&stream)),
            _ => {}
        }
    }
}

fn strip_padding(flags: u8, content: &[u8]) -> &[u8] {
    match content.split_first() {
        Some((&padding, rest)) if flags & PADDED != 0 => {
            &rest[..rest.len().saturating_sub(usize::from(padding))]
        }
        _ => content,
    }
}

fn call_for_path(path: &str) -> Option<Call> {
    match path {
        "/etcdserverpb.KV/Range" => Some(Call::Range),
        "/etcdserverpb.KV/Put" => Some(Call::Put),
        "/etcdserverpb.KV/DeleteRange" => Some(Call::Delete),
        "/etcdserverpb.KV/Txn" => Some(Call::Transaction),
        _ => None,
    }
}

fn parse_request(call: Call, message: &[u8]) -> Option<Heard> {
    let reads = |range: RangeRequest| Heard { reads: true, key: range.key.into(), bytes: 0 };
    let puts = |put: PutRequest| Heard { reads: false, key: put.key.into(), bytes: put.value.len() };
    let deletes = |delete: DeleteRequest| Heard { reads: false, key: delete.key.into(), bytes: 0 };
    match call {
        Call::Range => RangeRequest::decode(message).ok().map(reads),
        Call::Put => PutRequest::decode(message).ok().map(puts),
        Call::Delete => DeleteRequest::decode(message).ok().map(deletes),
        Call::Transaction => {
            // A transaction counts as one request: its first write, or else its first read.
            let steps = TransactionRequest::decode(message).ok()?.success;
            let writes = steps
                .iter()
                .find_map(|step| step.put.clone().map(puts).or_else(|| step.delete.clone().map(deletes)));
            writes.or_else(|| steps.into_iter().find_map(|step| step.range).map(reads))
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use loona_hpack::Encoder;

    use super::super::messages::TransactionStep;
    use super::*;

    fn frame(kind: u8, flags: u8, stream: u32, content: &[u8]) -> Vec<u8> {
        let length = (content.len() as u32).to_be_bytes();
        [&length[1..], &[kind, flags], &stream.to_be_bytes(), content].concat()
    }

    fn calls(encoder: &mut Encoder<'_>, stream: u32, path: &str, message: &impl Message) -> Vec<u8> {
        let path = (&b":path"[..], path.as_bytes());
        let headers = encoder.encode([(&b":method"[..], &b"POST"[..]), path]);
        let (first, second) = headers.split_at(headers.len() / 2);
        let message = message.encode_to_vec();
        let message = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
        let padded = [&[3][..], &message, &[0; 3]].concat();
        [
            frame(HEADERS, WITH_PRIORITY, stream, &[&[0; 5], first].concat()),
            frame(CONTINUATION, END_OF_HEADERS, stream, second),
            frame(DATA, PADDED, stream, &padded),
        ]
        .concat()
    }

    #[test]
    fn calls_are_parsed_across_chunk_boundaries() {
        let mut encoder = Encoder::new();
        let put = PutRequest { key: Bytes::from("a"), value: Bytes::from("value"), lease: 0 };
        let range = RangeRequest { key: Bytes::from("b"), ..RangeRequest::default() };
        let step = TransactionStep { put: Some(put.clone()), ..TransactionStep::default() };
        let said = [
            PREFACE.to_vec(),
            frame(4, 0, 0, &[0; 6]),
            calls(&mut encoder, 1, "/etcdserverpb.KV/Put", &put),
            calls(&mut encoder, 3, "/etcdserverpb.Lease/LeaseGrant", &put),
            calls(&mut encoder, 5, "/etcdserverpb.KV/Range", &range),
            calls(&mut encoder, 7, "/etcdserverpb.KV/Txn", &TransactionRequest { success: vec![step] }),
        ]
        .concat();
        for piece in [1, 11, said.len()] {
            let mut listener = RequestParser::default();
            let mut all = Vec::new();
            said.chunks(piece).for_each(|piece| listener.hear(piece, &mut |heard| all.push(heard)));
            let heard = |key: &str, reads, bytes| Heard { reads, key: key.into(), bytes };
            assert_eq!(
                all,
                [heard("a", false, 5), heard("b", true, 0), heard("a", false, 5)],
                "in pieces of {piece}"
            );
            assert!(listener.open.is_empty());
            assert_eq!(listener.take_unknown().in_words(), "1 LeaseGrant");
        }
    }
}
