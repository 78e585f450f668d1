//! The replica that drivers see: `step` collects inputs, and `flush` exchanges them for effects.

use std::fmt::Write;
use std::panic::resume_unwind;
use std::sync::Arc;

use protocol_core::simulation::Witness;
use protocol_core::{
    Application, Boot, Change, ClusterSpec, Command, Effects, Input, LaunchError, Operation, Replica, Time,
    Tunable,
};

use crate::answer::AnswerReader;
use crate::frame::{input, put};
use crate::link::Link;
use crate::message::{LogRecord, Packet};

/// Seeds are below 2^53, so that a program can read every setting as a floating-point number.
const SEED_BITS: u32 = 53;

/// The state that the replicas of a cluster share.
pub(crate) struct ReplicaSetup {
    pub(crate) link: Arc<Link>,
    pub(crate) spec: ClusterSpec,
    /// The program's own tunables.
    pub(crate) tunables: &'static [Tunable],
    pub(crate) answers_reads: bool,
}

/// A replica in the child process.
pub(crate) struct RemoteReplica {
    setup: Arc<ReplicaSetup>,
    handle: usize,
    has_started: bool,
    /// Whether the operator has asked for a compaction since the last round.
    must_compact: bool,
    /// The inputs since the last round.
    items: Vec<u8>,
    reader: AnswerReader,
    application: Application,
}

impl RemoteReplica {
    pub(crate) fn new(setup: &Arc<ReplicaSetup>, boot: Boot<LogRecord>) -> Self {
        let ClusterSpec { timing, settings, durable, seed, .. } = &setup.spec;
        // Each start of each replica gets its own seed.
        let life = [*seed, boot.id.0.into(), boot.now().0].map(u64::to_le_bytes);
        let seed = xxhash_rust::xxh3::xxh3_64(life.as_flattened()) >> (u64::BITS - SEED_BITS);
        let [heartbeat, election] =
            [timing.heartbeat, timing.election_min].map(|time| time.as_nanos() as f64 / 1e6);
        let durable = u8::from(*durable);
        let mut text =
            format!("seed={seed}\ndurable={durable}\nheartbeat_ms={heartbeat}\nelection_min_ms={election}\n");
        for tunable in setup.tunables {
            writeln!(text, "{}={}", tunable.name, settings.get(tunable)).ok();
        }
        if Witness::is_tracing() {
            text.push_str("traced=1\n");
        }
        let mut items = Vec::new();
        put(&mut items, input::BOOT, boot.id.0.into(), boot.replicas as u64, text.as_bytes());
        boot.records.iter().for_each(|record| put(&mut items, input::RECORD, 0, 0, &record.0));
        RemoteReplica {
            setup: setup.clone(),
            handle: setup.link.take_handle(),
            has_started: false,
            must_compact: false,
            items,
            reader: AnswerReader::new(boot.id, boot.replicas, setup.link.types),
            application: boot.application,
        }
    }

    fn put_batch(&mut self, tag: u8, commands: &[Command]) {
        for (index, command) in commands.iter().enumerate() {
            let is_last = index + 1 == commands.len();
            put(&mut self.items, tag, command.id().0, is_last.into(), command.encoded());
        }
    }
}

impl Replica for RemoteReplica {
    type Message = Packet;
    type Record = LogRecord;

    fn step(&mut self, _: Time, what: Input<Packet>, _: &mut Effects<Self>) {
        let items = &mut self.items;
        match what {
            Input::Start => put(items, input::START, 0, 0, &[]),
            Input::Message { from, message } => {
                put(items, input::MESSAGE, from.0.into(), message.number.into(), &message.data);
            }
            Input::Timer(timer) => put(items, input::TIMER, timer.0.into(), 0, &[]),
            Input::Requests(commands) => self.put_batch(input::REQUEST, &commands),
            Input::Link { peer, up } => put(items, input::LINK, peer.0.into(), up.into(), &[]),
            Input::Synced(token) if self.setup.spec.durable => put(items, input::SYNCED, token.0, 0, &[]),
            // Without a disk the program completes its own syncs, which saves an exchange.
            Input::Synced(_) => {}
            // The descriptor declares no Byzantine behaviours, and only the driver's tunables can change during a run.
            Input::Tune { .. } | Input::Corrupt(_) => {}
        }
    }

    fn read(&mut self, _: Time, reads: Vec<Command>, _: &mut Effects<Self>) -> Vec<Command> {
        if !self.setup.answers_reads || self.setup.spec.settings.get(&Operation::LOG_READS) != 0.0 {
            return reads;
        }
        self.put_batch(input::READ, &reads);
        Vec::new()
    }

    fn change(&mut self, _: Time, change: Change, _: &mut Effects<Self>) {
        match change {
            Change::Leader(to) => put(&mut self.items, input::TRANSFER, to.0.into(), 0, &[]),
            Change::Compact { .. } => self.must_compact = true,
            _ => {}
        }
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        if self.items.is_empty() && !self.must_compact {
            return;
        }
        self.has_started = true;
        let must_compact = std::mem::take(&mut self.must_compact);
        let is_due = std::mem::take(&mut self.reader.wants_snapshot) || must_compact;
        let snapshot = is_due.then(|| self.application.snapshot().1);
        let fill = |items: &mut Vec<u8>| {
            snapshot
                .iter()
                .for_each(|snapshot| put(items, input::SNAPSHOT, must_compact.into(), 0, snapshot));
            items.extend_from_slice(&self.items);
        };
        let failure =
            self.setup.link.round(self.handle, now, fill, |answer| self.reader.read(answer, effects));
        self.items.clear();
        if must_compact {
            self.application.note_compaction();
        }
        // In real time the cluster reports the failure.
        if let Some(failure) = failure.filter(|_| self.setup.spec.virtual_time) {
            resume_unwind(Box::new(LaunchError::Library(failure.into())));
        }
    }
}

impl Drop for RemoteReplica {
    fn drop(&mut self) {
        self.setup.link.release(self.handle, self.has_started);
    }
}
