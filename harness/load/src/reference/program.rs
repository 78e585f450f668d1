//! The planted node as a replica program. Like a user's program, it follows `docs/reference/frames.md`, and shares no
//! code with the other end of the pipe.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex};

use bytes::{Buf, BufMut, Bytes};
use protocol_core::{Command, CommandId, ReplicaId, Slot};

use super::node::{Host, Node, Timer};
use super::planted::Planted;
use super::shared_log::{LogContent, MemoryLog};

const MAGIC: &[u8; 4] = b"CBF1";
const PIPE_BYTES: usize = 1 << 16;

// The tags of inputs.
const HELLO: u8 = 1;
const DROP: u8 = 2;
const ROUND: u8 = 3;
const BOOT: u8 = 4;
const START: u8 = 6;
const TIMER: u8 = 8;
const REQUEST: u8 = 9;
const LINK: u8 = 11;
const SYNCED: u8 = 12;

// The tags of effects.
const MESSAGE_TYPE: u8 = 64;
const SEND: u8 = 65;
const PERSIST: u8 = 66;
const SYNC: u8 = 68;
const SET_TIMER: u8 = 69;
const DELIVER: u8 = 71;
const REJECT: u8 = 72;
const VIEW: u8 = 73;
const PROPOSED: u8 = 74;

// The types of messages. Each number is also that of its kind.
const COPY: u64 = 0;
const HEARTBEAT: u64 = 1;

/// Answers frames until the standard input closes.
pub(super) fn run() -> io::Result<()> {
    let mut input = BufReader::with_capacity(PIPE_BYTES, io::stdin().lock());
    // `Stdout` would flush at every byte that looks like the end of a line.
    let mut output =
        BufWriter::with_capacity(PIPE_BYTES, File::from(io::stdout().as_fd().try_clone_to_owned()?));
    let mut program = Program::default();

    while !input.fill_buf()?.is_empty() {
        let mut header = [0; 8];
        input.read_exact(&mut header)?;
        let mut items = vec![0; (&header[MAGIC.len()..]).get_u32_le() as usize];
        input.read_exact(&mut items)?;

        let answer = program.answer(items.into())?;
        output.write_all(MAGIC)?;
        output.write_all(&(answer.len() as u32).to_le_bytes())?;
        output.write_all(&answer)?;

        // In a replay, further frames are already waiting.
        if input.buffer().is_empty() {
            output.flush()?;
        }
    }
    Ok(())
}

/// The replicas of the cluster that the process serves.
#[derive(Default)]
struct Program {
    replicas: BTreeMap<u64, Replica>,
    log: Arc<Mutex<LogContent>>,
    /// The time of the latest round.
    now_ns: u64,
}

struct Replica {
    node: Node<MemoryLog>,
    /// Whether the harness completes syncs. Otherwise the program does.
    is_durable: bool,
}

impl Program {
    fn answer(&mut self, mut items: Bytes) -> io::Result<Vec<u8>> {
        let mut answer = Answer::default();
        let mut handle = None;
        let mut batch = Vec::new();

        while !items.is_empty() {
            let Item { tag, a, b, data } = Item::take(&mut items)?;
            let node =
                handle.and_then(|handle| self.replicas.get_mut(&handle)).map(|replica| &mut replica.node);
            match (tag, node) {
                (HELLO, _) => {
                    answer.put(MESSAGE_TYPE, COPY, 0, b"Copy");
                    answer.put(MESSAGE_TYPE, HEARTBEAT, 0, b"Heartbeat");
                }
                (DROP, _) => _ = self.replicas.remove(&a),
                (ROUND, _) => {
                    handle = Some(a);
                    self.begin_round(b);
                }
                (BOOT, _) => {
                    let replica = self.boot(ReplicaId(a as u32), b as usize, &String::from_utf8_lossy(&data));
                    self.replicas.extend(handle.map(|handle| (handle, replica)));
                }
                (START, Some(node)) => node.start(self.now_ns, &mut answer),
                (TIMER, Some(node)) => {
                    if let Some(timer) = Timer::from_number(a) {
                        node.on_timer(self.now_ns, timer, &mut answer);
                    }
                }
                (REQUEST, Some(node)) => {
                    batch.push(Command::from_encoded(data).map_err(io::Error::other)?);
                    if b == 1 {
                        node.on_requests(self.now_ns, std::mem::take(&mut batch), &mut answer);
                    }
                }
                (LINK, Some(node)) => node.on_link(self.now_ns, ReplicaId(a as u32), b == 1, &mut answer),
                (SYNCED, Some(node)) => node.on_synced(a),
                _ => {}
            }
        }

        if let Some(Replica { node, is_durable }) = handle.and_then(|handle| self.replicas.get_mut(&handle)) {
            node.flush(self.now_ns, &mut answer);
            while !*is_durable && let Some(token) = answer.sync.take() {
                node.on_synced(token);
                node.flush(self.now_ns, &mut answer);
            }
        }
        Ok(answer.items)
    }

    fn begin_round(&mut self, now_ns: u64) {
        // A process serves one simulation after another, and the time of each begins again.
        if self.replicas.is_empty() && now_ns < self.now_ns {
            self.log = Arc::default();
        }
        self.now_ns = now_ns;
    }

    fn boot(&self, id: ReplicaId, replicas: usize, settings: &str) -> Replica {
        let settings: Vec<&str> = settings.lines().collect();
        let log = MemoryLog::new(Arc::clone(&self.log), replicas);
        Replica {
            node: Node::new(id, replicas, Planted::parse(&settings), log),
            is_durable: settings.contains(&"durable=1"),
        }
    }
}

/// An input. Its tag defines what the other fields mean.
struct Item {
    tag: u8,
    a: u64,
    b: u64,
    data: Bytes,
}

impl Item {
    fn take(items: &mut Bytes) -> io::Result<Item> {
        let tag = items.try_get_u8()?;
        let a = items.try_get_u64_le()?;
        let b = items.try_get_u64_le()?;
        let size = items.try_get_u32_le()? as usize;
        if size > items.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(Item { tag, a, b, data: items.split_to(size) })
    }
}

/// The effects of one round.
#[derive(Default)]
struct Answer {
    items: Vec<u8>,
    /// The token of the round's latest sync.
    sync: Option<u64>,
}

impl Answer {
    fn put(&mut self, tag: u8, a: u64, b: u64, data: &[u8]) {
        self.items.put_u8(tag);
        self.items.put_u64_le(a);
        self.items.put_u64_le(b);
        self.items.put_u32_le(data.len() as u32);
        self.items.put_slice(data);
    }
}

impl Host for Answer {
    fn enter_view(&mut self, view: u64, leader: ReplicaId) {
        self.put(VIEW, view, u64::from(leader.0) + 1, &[]);
    }

    // Frames have no item for signatures.
    fn propose(&mut self, commands: u64, _signatures: u64) {
        self.put(PROPOSED, commands, 0, &[]);
    }

    fn deliver(&mut self, slot: Slot, command: Command) {
        self.put(DELIVER, slot.0, 0, command.encoded());
    }

    // A program can answer a write only by delivering it.
    fn acknowledge(&mut self, slot: Slot, command: Command) {
        self.deliver(slot, command);
    }

    fn reject(&mut self, command: CommandId, leader: Option<ReplicaId>) {
        self.put(REJECT, command.0, leader.map_or(0, |leader| u64::from(leader.0) + 1), &[]);
    }

    fn send(&mut self, to: ReplicaId, command: Option<&Command>) {
        let to = u64::from(to.0);
        match command {
            Some(command) => self.put(SEND, to + (COPY << 32), 0, command.encoded()),
            None => self.put(SEND, to + (HEARTBEAT << 32), 0, &[]),
        }
    }

    fn sync(&mut self, token: u64, command: &Command) {
        self.put(PERSIST, 0, 0, command.encoded());
        self.put(SYNC, token, 0, &[]);
        self.sync = Some(token);
    }

    fn set_timer(&mut self, timer: Timer, after_ns: u64) {
        self.put(SET_TIMER, timer as u64, after_ns, &[]);
    }
}
