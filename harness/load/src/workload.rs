//! What clients ask for. Every load of the harness takes its commands from one `Workload`, on both clocks.
//!
//! A command's id decides whether it reads or writes, and which key (see [`protocol_core::Operation`]). Generators,
//! replicas, the clients of servers and the safety check therefore agree on a command without communicating.

use protocol_core::{Command, CommandId, CommandSource, Descriptor, Settings};

use crate::safety::Registers;

/// Every byte of a payload, unless a load has its own.
const FILLER: u8 = 0x5A;

/// The commands of a run: their payloads, and which of them read and write which keys.
#[derive(Clone, Debug)]
pub struct Workload {
    payload: Vec<u8>,
    registers: Option<Registers>,
}

impl Workload {
    /// The commands that these settings ask of a protocol.
    pub fn of(protocol: &Descriptor, settings: &Settings, payload_bytes: usize) -> Workload {
        Workload::plain(payload_bytes).checked_by(Registers::of(protocol, settings))
    }

    /// Commands of one size, whose answers nobody checks.
    pub fn plain(payload_bytes: usize) -> Workload {
        Workload { payload: vec![FILLER; payload_bytes], registers: None }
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

    /// Empty registers, which check what clients read; none where no command reads.
    pub fn registers(&self) -> Option<Registers> {
        self.registers.clone()
    }

    /// The command with this id, in a buffer of its own.
    pub fn command(&self, id: CommandId) -> Command {
        Command::new(id, &self.payload)
    }

    /// The same command in a shared buffer, for loads that send many.
    #[inline]
    pub fn command_from(&self, source: &mut CommandSource, id: CommandId) -> Command {
        source.command(id, &self.payload)
    }
}
