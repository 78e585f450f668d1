//! Records the clients' operations cheaply, so that [`Registers`] can check them outside the timed part.

use protocol_core::CommandId;

use super::linearizable::Value;
use super::registers::Registers;

/// The operations that have not been checked yet, in the order of their times.
#[derive(Debug, Default)]
pub struct Journal(Vec<(CommandId, u64, Step)>);

#[derive(Debug)]
enum Step {
    Invoked,
    Answered(Option<Value>),
}

impl Journal {
    /// The number of steps, with 64 MiB in all, at which a journal must be checked even within a timed part.
    const MAX_STEPS: usize = 2 << 20;

    /// Notes that a client has sent a command.
    pub fn invoke(&mut self, id: CommandId, at: u64) {
        self.0.push((id, at, Step::Invoked));
    }

    /// Notes the end of a command, with its output if it succeeded.
    pub fn answer(&mut self, id: CommandId, at: u64, output: Option<Value>) {
        self.0.push((id, at, Step::Answered(output)));
    }

    /// Returns whether the journal should be checked now.
    pub fn is_full(&self) -> bool {
        self.0.len() >= Self::MAX_STEPS
    }

    /// Passes all steps to the checker, and keeps their room.
    pub fn check(&mut self, registers: &mut Registers) {
        for (id, at, step) in self.0.drain(..) {
            match step {
                Step::Invoked => registers.invoke(id, at),
                Step::Answered(output) => registers.answer(id, at, output),
            }
        }
    }

    /// Returns the bytes that the journal holds.
    pub fn heap_bytes(&self) -> usize {
        self.0.capacity() * size_of::<(CommandId, u64, Step)>()
    }
}
