//! What clients ask for. Every load of the harness takes its commands from one `Workload`, on both clocks.
//!
//! A command's id decides whether it reads or writes, which key, and how large it is (see [`Operation`]). Generators,
//! replicas, the clients of servers and the safety check therefore agree on a command without communicating.

use protocol_core::{
    AppliedLog, Command, CommandId, CommandSource, Descriptor, FaultModel, Operation, Settings,
};

use crate::safety::Registers;

/// Every byte of a payload, unless a load has its own.
const FILLER: u8 = 0x5A;

/// The commands of a run: their payloads, and which of them read and write which keys.
#[derive(Clone, Debug)]
pub struct Workload {
    payload: Vec<u8>,
    sizes: Sizes,
    /// The sizes that replicas apply, which differ from those that are sent where the protocol cuts payloads itself.
    applied_sizes: Sizes,
    /// Whether clients may append a proof to their commands.
    may_be_sealed: bool,
    registers: Option<Registers>,
}

/// How much of the largest payload each command has.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Sizes {
    Equal,
    Varied,
}

impl Sizes {
    #[inline]
    pub(crate) fn payload_of(self, id: CommandId, largest: &[u8]) -> &[u8] {
        match self {
            Sizes::Equal => largest,
            Sizes::Varied => Operation::payload_of(id, largest),
        }
    }
}

impl Workload {
    /// The commands that these settings ask of a protocol.
    pub fn of(protocol: &Descriptor, settings: &Settings, payload_bytes: usize) -> Workload {
        // The clients of servers cut payloads by the same rule, also for programs that submit commands themselves.
        let applied_sizes = if settings.get(&Operation::SIZES) != 0.0 { Sizes::Varied } else { Sizes::Equal };
        Workload {
            sizes: if protocol.lists(&Operation::SIZES) { Sizes::Equal } else { applied_sizes },
            applied_sizes,
            may_be_sealed: protocol.fault_model == FaultModel::Byzantine,
            registers: Registers::of(protocol, settings),
            ..Workload::plain(payload_bytes)
        }
    }

    /// Commands of one size, whose answers nobody checks.
    pub fn plain(payload_bytes: usize) -> Workload {
        Workload {
            payload: vec![FILLER; payload_bytes],
            sizes: Sizes::Equal,
            applied_sizes: Sizes::Equal,
            may_be_sealed: false,
            registers: None,
        }
    }

    /// The same commands with another payload.
    pub fn with_payload(self, payload: &[u8]) -> Workload {
        Workload { payload: payload.into(), ..self }
    }

    pub(crate) fn checked_by(self, registers: Option<Registers>) -> Workload {
        Workload { registers, ..self }
    }

    /// The payload of the largest command.
    pub fn payload(&self) -> &[u8] {
        &self.payload
    }

    pub(crate) fn sizes(&self) -> Sizes {
        self.sizes
    }

    /// Empty registers, which check what clients read; none where no command reads.
    pub fn registers(&self) -> Option<Registers> {
        self.registers.clone()
    }

    /// The command with this id, in a buffer of its own.
    pub fn command(&self, id: CommandId) -> Command {
        Command::new(id, self.sizes.payload_of(id, &self.payload))
    }

    /// What a replica did wrong, if the [sample](AppliedLog::sample) of its log is not what the client sent.
    pub fn other_payload(&self, log: &AppliedLog) -> Option<String> {
        let (id, bytes, digest) = log.sample()?;
        let sent = self.applied_sizes.payload_of(id, &self.payload);
        let is_sealed = self.may_be_sealed && bytes > sent.len();
        (!is_sealed && Command::new(id, sent).digest() != digest).then(|| not_sent(id, bytes, sent.len()))
    }

    /// The same of a command that is at hand.
    pub fn other_payload_of(&self, applied: &Command) -> Option<String> {
        let (payload, sent) = (applied.payload(), self.applied_sizes.payload_of(applied.id(), &self.payload));
        let is_sent = payload == sent || self.may_be_sealed && payload.starts_with(sent);
        (!is_sent).then(|| not_sent(applied.id(), payload.len(), sent.len()))
    }

    /// The same command in a shared buffer, for loads that send many.
    #[inline]
    pub fn command_from(&self, source: &mut CommandSource, id: CommandId) -> Command {
        source.command(id, self.sizes.payload_of(id, &self.payload))
    }
}

fn not_sent(CommandId(id): CommandId, bytes: usize, sent_bytes: usize) -> String {
    let how = match bytes == sent_bytes {
        true => format!("its {bytes} bytes have another content"),
        false => format!("{bytes} bytes, where {sent_bytes} were sent"),
    };
    format!("applied command {id} with a payload that its client did not send: {how}")
}

#[cfg(test)]
mod tests {
    use protocol_core::Family;

    use super::*;

    /// How many of 10,000 commands have each size of payload, from 0 to 4 bytes.
    fn sizes(protocol: &Descriptor, flag: f64) -> [u32; 5] {
        let settings = Settings::checked([(Operation::SIZES.name.into(), flag)].into(), protocol).unwrap();
        let (workload, mut source) = (Workload::of(protocol, &settings, 4), CommandSource::default());
        let mut counts = [0; 5];
        for id in (0..10_000).map(CommandId) {
            let command = workload.command(id);
            assert_eq!((command.id(), &command), (id, &workload.command_from(&mut source, id)));
            counts[command.payload().len()] += 1;
        }
        counts
    }

    #[test]
    fn payloads_of_all_sizes_come_alike_and_are_cut_once() {
        let library = Descriptor::new("toy", Family::Raft);
        let varied = sizes(&library, 1.0);
        assert!(varied.iter().all(|count| (1_900..2_100).contains(count)), "{varied:?}");
        assert_eq!(sizes(&library, 0.0), [0, 0, 0, 0, 10_000]);
        let server = Descriptor { tunables: &[Operation::SIZES], ..library };
        assert_eq!(sizes(&server, 1.0), [0, 0, 0, 0, 10_000]);
    }
}
