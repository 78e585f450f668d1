//! The commands that clients send. Every load takes its commands from a `CommandMaker`, in real and in virtual time.
//!
//! A command's id determines whether it reads or writes, its key and its size (see [`Operation`]). Generators,
//! replicas, the clients of servers and the safety check therefore agree on a command without communicating.

use protocol_core::{
    AppliedLog, Command, CommandId, CommandSource, Descriptor, FaultModel, Operation, Settings,
};

use crate::safety::Registers;

/// The byte that fills a payload, unless a load has its own payload.
const FILLER: u8 = 0x5A;

/// The maker of a run's commands, which knows their payloads, and which of them read and write which keys.
#[derive(Clone, Debug)]
pub struct CommandMaker {
    payload: Vec<u8>,
    sizes: PayloadSizes,
    /// The sizes that replicas apply. They differ from the sent sizes if the protocol truncates payloads itself.
    applied_sizes: PayloadSizes,
    /// Whether clients may append a proof to their commands.
    may_be_sealed: bool,
    registers: Option<Registers>,
    /// Whether reads have no payload, because their value travels with their answer.
    has_empty_reads: bool,
}

/// The rule for payload sizes.
#[derive(Clone, Copy, Debug)]
pub enum PayloadSizes {
    /// Every command has the largest payload.
    Equal,
    /// A command has a part of it that depends on its id.
    Varied,
}

impl PayloadSizes {
    /// Returns a command's part of the largest payload.
    #[inline]
    pub fn payload_of(self, id: CommandId, largest: &[u8]) -> &[u8] {
        match self {
            PayloadSizes::Equal => largest,
            PayloadSizes::Varied => Operation::payload_of(id, largest),
        }
    }
}

impl CommandMaker {
    /// Creates the maker of the commands that `settings` define for a protocol.
    pub fn of(protocol: &Descriptor, settings: &Settings, payload_bytes: usize) -> CommandMaker {
        // The clients of servers truncate payloads by the same rule, even for programs that submit commands themselves.
        let applied_sizes =
            if settings.get(&Operation::SIZES) != 0.0 { PayloadSizes::Varied } else { PayloadSizes::Equal };
        CommandMaker {
            sizes: if protocol.lists(&Operation::SIZES) { PayloadSizes::Equal } else { applied_sizes },
            applied_sizes,
            may_be_sealed: protocol.fault_model == FaultModel::Byzantine,
            registers: Registers::of(protocol, settings),
            ..CommandMaker::plain(payload_bytes)
        }
    }

    /// Creates a maker whose commands have one size and whose answers are not checked.
    pub fn plain(payload_bytes: usize) -> CommandMaker {
        CommandMaker {
            payload: vec![FILLER; payload_bytes],
            sizes: PayloadSizes::Equal,
            applied_sizes: PayloadSizes::Equal,
            may_be_sealed: false,
            registers: None,
            has_empty_reads: false,
        }
    }

    /// Replaces the payload.
    pub fn with_payload(self, payload: &[u8]) -> CommandMaker {
        CommandMaker { payload: payload.into(), ..self }
    }

    /// Removes the payload of reads, for a cluster that sends [their values](Self::value_bytes) with its answers.
    pub fn with_empty_reads(self) -> CommandMaker {
        CommandMaker { has_empty_reads: true, ..self }
    }

    /// Returns the size of the value in the answer to a command, which is 0 unless it is a read. Every key counts as
    /// written, as if the registers had been loaded before the run.
    pub fn value_bytes(&self, id: CommandId) -> usize {
        if self.is_read(id) { self.applied_sizes.payload_of(id, &self.payload).len() } else { 0 }
    }

    fn is_read(&self, id: CommandId) -> bool {
        self.registers.as_ref().is_some_and(|registers| registers.is_read(id))
    }

    /// Returns a command's payload under a rule for sizes.
    #[inline]
    fn payload_of(&self, sizes: PayloadSizes, id: CommandId) -> &[u8] {
        if self.has_empty_reads && self.is_read(id) { &[] } else { sizes.payload_of(id, &self.payload) }
    }

    /// Replaces the registers.
    pub fn with_registers(self, registers: Option<Registers>) -> CommandMaker {
        CommandMaker { registers, ..self }
    }

    /// Returns the payload of the largest command.
    pub fn payload(&self) -> &[u8] {
        &self.payload
    }

    /// Returns the rule for the sizes that are sent.
    pub fn sizes(&self) -> PayloadSizes {
        self.sizes
    }

    /// Returns empty registers for checking the clients' reads, or `None` if no command reads.
    pub fn registers(&self) -> Option<Registers> {
        self.registers.clone()
    }

    /// Returns the command with this id, in its own buffer.
    pub fn command(&self, id: CommandId) -> Command {
        Command::new(id, self.payload_of(self.sizes, id))
    }

    /// Describes the violation if the [sample](AppliedLog::sample) of a replica's log differs from the payload that the
    /// client sent.
    pub fn other_payload(&self, log: &AppliedLog) -> Option<String> {
        let (id, bytes, digest) = log.sample()?;
        let sent = self.payload_of(self.applied_sizes, id);
        let is_sealed = self.may_be_sealed && bytes > sent.len();
        (!is_sealed && Command::new(id, sent).digest() != digest)
            .then(|| describe_payload_mismatch(id, bytes, sent.len()))
    }

    /// Describes the violation if the payload of `applied` differs from the payload that the client sent.
    pub fn payload_mismatch(&self, applied: &Command) -> Option<String> {
        let payload = applied.payload();
        let sent = self.payload_of(self.applied_sizes, applied.id());
        let is_sent = payload == sent || self.may_be_sealed && payload.starts_with(sent);
        (!is_sent).then(|| describe_payload_mismatch(applied.id(), payload.len(), sent.len()))
    }

    /// Returns the command with this id in a shared buffer, for loads that send many commands.
    #[inline]
    pub fn command_from(&self, source: &mut CommandSource, id: CommandId) -> Command {
        source.command(id, self.payload_of(self.sizes, id))
    }
}

fn describe_payload_mismatch(CommandId(id): CommandId, bytes: usize, sent_bytes: usize) -> String {
    let how = match bytes == sent_bytes {
        true => format!("its {bytes} bytes differ from those sent"),
        false => format!("{bytes} bytes, but {sent_bytes} were sent"),
    };
    format!("applied command {id} with a payload that its client did not send: {how}")
}

#[cfg(test)]
mod tests {
    use protocol_core::Family;

    use super::*;

    /// Counts how many of 10,000 commands have each payload size from 0 to 4 bytes.
    fn sizes(protocol: &Descriptor, flag: f64) -> [u32; 5] {
        let settings = Settings::checked([(Operation::SIZES.name.into(), flag)].into(), protocol).unwrap();
        let maker = CommandMaker::of(protocol, &settings, 4);
        let mut source = CommandSource::default();
        let mut counts = [0; 5];
        for id in (0..10_000).map(CommandId) {
            let command = maker.command(id);
            assert_eq!((command.id(), &command), (id, &maker.command_from(&mut source, id)));
            counts[command.payload().len()] += 1;
        }
        counts
    }

    #[test]
    fn payload_sizes_are_uniform_and_truncated_only_once() {
        let library = Descriptor::new("toy", Family::Raft);
        let varied = sizes(&library, 1.0);
        assert!(varied.iter().all(|count| (1_900..2_100).contains(count)), "{varied:?}");
        assert_eq!(sizes(&library, 0.0), [0, 0, 0, 0, 10_000]);
        let server = Descriptor { tunables: &[Operation::SIZES], ..library };
        assert_eq!(sizes(&server, 1.0), [0, 0, 0, 0, 10_000]);
    }
}
