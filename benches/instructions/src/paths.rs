//! The harness's own hot paths: the code between a protocol and its numbers.

use std::time::{Duration, Instant};

use consensus_bench_data::scenario::Arrivals;
use consensus_bench_load::generator::{ArrivalSchedule, Recorder, RequestTracker};
use consensus_bench_load::ledger::RequestEnd;
use protocol_core::{
    Answers, Command, CommandId, Committed, LaunchError, Phases, Simulation, SimulationSpec, Slot, Time, Wire,
};
use protocol_raft_rs::RaftMessage;
use raft::eraftpb::{Entry, Message, MessageType};

use crate::{Relay, Routine};

const CALLS: u64 = 10_000;
const CLIENTS: usize = 64;
const TIMEOUT: Duration = Duration::from_secs(1);
/// The phase breakdown of every sample.
const PHASES: Phases =
    Phases { submission_ns: 20, replication_ns: 40, quorum_wait_ns: 80, application_ns: 10, fsync_ns: 0 };
/// A timeout that never expires. The `Book` uses the real clock, and counting may take long.
const NO_TIMEOUT: Duration = Duration::from_secs(86_400);
const NEVER: Time = Time(u64::MAX);

/// The constructor of a routine.
type Constructor = fn() -> Result<Box<dyn Routine>, LaunchError>;

/// All hot paths, in the order of the tables.
pub const ALL: [(&str, Constructor); 6] = [
    ("record", || Ok(Box::new(RecordSamples { recorder: Recorder::new(TIMEOUT) }))),
    ("answer", || Ok(Box::new(AnswerRequests::start()))),
    ("schedule", || Ok(Box::new(DrawArrivals { due: poisson_schedule(), last: 0 }))),
    ("encode", || Ok(Box::new(Encode { message: append_message(), buffer: Vec::with_capacity(64 << 10) }))),
    ("decode", || Ok(Box::new(Decode { encoded: encoded(&append_message()), same: true }))),
    ("simulator", || Ok(Box::new(SimulatorEvents::start()?))),
];

/// The routine that records samples in a recorder's histograms.
struct RecordSamples {
    recorder: Recorder,
}

impl Routine for RecordSamples {
    fn run(&mut self) -> u64 {
        let mut latency = 1u64;
        for _ in 0..CALLS {
            // Vary the latency pseudo-randomly, as in the bench target `generator`.
            latency = latency.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let end = RequestEnd::answered(0, (latency >> 44) + 256);
            self.recorder.requests.end(&end);
            self.recorder.record_service(&end, latency & 0xFF, Some(&PHASES));
        }
        CALLS
    }

    fn check(&mut self) -> Result<(), String> {
        expect_count(self.recorder.requests.response.len(), CALLS, "samples")
    }
}

/// The routine that registers requests in the `Book` and answers them at once. The `Book` reads the real clock.
struct AnswerRequests {
    book: RequestTracker,
}

impl AnswerRequests {
    fn start() -> Self {
        let book = RequestTracker::new(Instant::now(), NO_TIMEOUT, CLIENTS);
        book.begin_window(book.new_recorder());
        AnswerRequests { book }
    }
}

impl Routine for AnswerRequests {
    fn run(&mut self) -> u64 {
        let committed = Committed { slot: Slot(1), output: 0, phases: Phases::default() };
        for _ in 0..CALLS {
            if let Some(id) = self.book.send(0, 0) {
                self.book.answer(id, Ok(committed));
            }
        }
        CALLS
    }

    fn check(&mut self) -> Result<(), String> {
        expect_count(self.book.acknowledged().len(), CALLS, "answers")
    }
}

/// Returns a schedule of about [`CALLS`] requests within one second.
fn poisson_schedule() -> ArrivalSchedule {
    ArrivalSchedule::new(Arrivals::Poisson, CALLS as f64, 1.0, 1)
}

/// The routine that draws the arrival times of a Poisson process.
struct DrawArrivals {
    due: ArrivalSchedule,
    last: u64,
}

impl Routine for DrawArrivals {
    fn run(&mut self) -> u64 {
        let mut count = 0;
        for due in &mut self.due {
            self.last = due;
            count += 1;
        }
        count
    }

    fn check(&mut self) -> Result<(), String> {
        let end_ns = 1_000_000_000;
        if (1..end_ns).contains(&self.last) {
            return Ok(());
        }
        Err(format!("the last request is due at {} ns, not within {end_ns} ns", self.last))
    }
}

/// The routine that encodes a leader's message with entries.
struct Encode {
    message: RaftMessage,
    buffer: Vec<u8>,
}

impl Routine for Encode {
    fn run(&mut self) -> u64 {
        for _ in 0..CALLS {
            self.buffer.clear();
            self.message.encode(&mut self.buffer);
        }
        CALLS
    }

    fn check(&mut self) -> Result<(), String> {
        expect_count(self.buffer.len() as u64, self.message.encoded_len() as u64, "bytes")
    }
}

/// The routine that decodes a leader's message with entries.
struct Decode {
    encoded: bytes::Bytes,
    same: bool,
}

impl Routine for Decode {
    fn run(&mut self) -> u64 {
        for _ in 0..CALLS {
            let decoded = RaftMessage::decode(self.encoded.clone());
            self.same &= decoded.is_ok_and(|message| message.0.entries.len() == ENTRIES);
        }
        CALLS
    }

    fn check(&mut self) -> Result<(), String> {
        if self.same { Ok(()) } else { Err("a message was not read back as it was written".into()) }
    }
}

const ENTRIES: usize = 16;

/// Returns a leader's message with [`ENTRIES`] commands of 128 bytes.
fn append_message() -> RaftMessage {
    let mut message = Message::default();
    message.set_msg_type(MessageType::MsgAppend);
    message.to = 2;
    message.from = 1;
    message.term = 3;
    message.index = 1_000;
    for index in 0..ENTRIES as u64 {
        let mut entry = Entry { term: 3, index: 1_001 + index, ..Entry::default() };
        entry.data = Command::new(CommandId(index), &[0x5A; 128]).into_encoded();
        message.entries.push(entry);
    }
    RaftMessage(message)
}

fn encoded(message: &RaftMessage) -> bytes::Bytes {
    let mut buffer = Vec::new();
    message.encode(&mut buffer);
    buffer.into()
}

/// The routine that runs simulator events for a protocol that does almost nothing.
struct SimulatorEvents {
    simulation: Box<dyn Simulation>,
    next_id: u64,
}

impl SimulatorEvents {
    fn start() -> Result<SimulatorEvents, LaunchError> {
        let spec = SimulationSpec::uniform(3, Duration::from_micros(250), 1);
        let mut events = SimulatorEvents { simulation: Relay::simulate(&spec)?, next_id: 0 };
        (0..CLIENTS).for_each(|_| events.send(Time(0)));
        events.run_events(CALLS);
        Ok(events)
    }

    fn send(&mut self, at: Time) {
        self.simulation.submit(at, Command::new(CommandId(self.next_id), &[0x5A; 128]), NEVER);
        self.next_id += 1;
    }

    fn run_events(&mut self, count: u64) -> u64 {
        let before = self.simulation.events();
        while self.simulation.events() - before < count && self.simulation.run_until_answer(NEVER) {
            for answered in self.simulation.take_answers() {
                self.send(answered.answered);
            }
        }
        self.simulation.events() - before
    }
}

impl Routine for SimulatorEvents {
    fn run(&mut self) -> u64 {
        self.run_events(CALLS)
    }

    fn check(&mut self) -> Result<(), String> {
        self.simulation.run_until(self.simulation.now() + Duration::from_secs(1));
        let observed = self.simulation.observe();
        let delivered = observed.replicas.iter().map(|replica| replica.delivered);
        match delivered.min() {
            Some(least) => expect_count(least, self.next_id, "commands on the slowest replica"),
            None => Err("there are no replicas".into()),
        }
    }
}

fn expect_count(found: u64, expected: u64, what: &str) -> Result<(), String> {
    if found == expected { Ok(()) } else { Err(format!("{found} {what} instead of {expected}")) }
}
