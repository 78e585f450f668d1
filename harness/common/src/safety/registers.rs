//! Checks a run's operations on registers against the protocol's guarantee.
//!
//! The check uses the clients' observations, because a register guarantees nothing about the state of its replicas. It
//! covers every operation on every key.

use std::collections::BTreeMap;

use protocol_core::{CommandId, Descriptor, Operation, Order, Settings};

use super::check::{RegisterCheck, Safety};
use super::linearizable::{NotLinearizable, Register, Value};

/// The maximum number of violated keys that are listed individually.
const MAX_LISTED_KEYS: usize = 5;

/// The linearizability checker for all registers of a run.
#[derive(Clone, Debug)]
pub struct Registers {
    operation: fn(CommandId, &Settings) -> Operation,
    settings: Settings,
    /// Whether the protocol guarantees that reads are not stale.
    linearizable: bool,
    /// The operations in flight, with their invocation times.
    open: BTreeMap<CommandId, u64>,
    registers: BTreeMap<u64, Register>,
    operations: u64,
}

impl Registers {
    /// Creates the checker for a protocol, or returns `None` if its commands are not reads and writes.
    pub fn of(protocol: &Descriptor, settings: &Settings) -> Option<Registers> {
        let beside_log =
            protocol.order == Order::Total && settings.get(&Operation::READ_PERCENT_OF_LOG) > 0.0;
        let by_reads = beside_log || !protocol.order.shows_in_logs();
        by_reads.then(|| Registers {
            operation: if beside_log { Operation::in_log } else { protocol.operation },
            settings: settings.clone(),
            linearizable: protocol.order != Order::Eventual,
            open: BTreeMap::new(),
            registers: BTreeMap::new(),
            operations: 0,
        })
    }

    /// Returns whether a command is a read.
    pub fn is_read(&self, id: CommandId) -> bool {
        matches!((self.operation)(id, &self.settings), Operation::Read { .. })
    }

    /// Records that a client sent a command. All times are nanoseconds on the same clock.
    pub fn invoke(&mut self, id: CommandId, at_ns: u64) {
        self.open.insert(id, at_ns);
        if let Operation::Write { key } = (self.operation)(id, &self.settings) {
            self.registers.entry(key).or_default().write_invoked(written_value(id), at_ns);
        }
    }

    /// Records a client's answer with the value read. `output` is `None` if the client gave up: such a write may still
    /// take effect, and a later answer to it is ignored.
    pub fn answer(&mut self, id: CommandId, at_ns: u64, output: Option<Value>) {
        let Some(invoked_ns) = self.open.remove(&id) else { return };
        let Some(output) = output else { return };
        self.operations += 1;
        let key = match (self.operation)(id, &self.settings) {
            Operation::Append => return,
            Operation::Read { key } => {
                self.registers.entry(key).or_default().read_answered(output, invoked_ns, at_ns);
                key
            }
            Operation::Write { key } => {
                self.registers.entry(key).or_default().write_answered(written_value(id), invoked_ns, at_ns);
                key
            }
        };
        if let Some(register) = self.registers.get_mut(&key).filter(|register| register.is_large()) {
            // Ids increase with time, so the first open operation is the oldest.
            register.look(self.open.values().next().copied().unwrap_or(at_ns));
        }
    }

    /// Returns a description of the violation for each register that is not linearizable.
    pub fn broken(&mut self) -> Vec<String> {
        let broken = self.registers.iter_mut().filter_map(|(key, register)| {
            let reason = match register.check()? {
                NotLinearizable::NoSuchValue { value } => format!(
                    "a read returned {}, which was overwritten before the read began, or not yet written",
                    describe_value(value)
                ),
                NotLinearizable::BothBeforeEachOther { values: [one, other] } => {
                    format!("{} and {} each replaced the other", describe_value(one), describe_value(other))
                }
            };
            Some(format!("key {key} is not linearizable: {reason}"))
        });
        broken.collect()
    }

    /// Adds the result to `safety`. A non-linearizable register is a violation only if the protocol guarantees
    /// linearizability.
    pub fn judge(mut self, safety: &mut Safety) {
        let broken = self.broken();
        safety.registers = Some(RegisterCheck {
            linearizable: self.linearizable,
            operations: self.operations,
            keys: self.registers.len() as u64,
            violated_keys: broken.len() as u64,
            stale_reads: self.registers.values().map(Register::stale_reads).sum(),
        });
        if self.linearizable {
            let more = broken.len().saturating_sub(MAX_LISTED_KEYS);
            safety.violations.extend(broken.into_iter().take(MAX_LISTED_KEYS));
            if more > 0 {
                safety.violations.push(format!("{more} more keys are not linearizable"));
            }
        }
    }
}

/// Returns the value that a write writes: its id plus 1, because 0 means unwritten.
fn written_value(id: CommandId) -> Value {
    id.0 + 1
}

fn describe_value(value: Value) -> String {
    match value.checked_sub(1) {
        None => "nothing written".into(),
        Some(id) => format!("the value of command {id}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol_core::Family;

    /// Returns a checker in which even commands write the only key and odd commands read it.
    fn registers(order: Order) -> Option<Registers> {
        let protocol = Descriptor {
            order,
            operation: |id, _| match id.0 % 2 {
                0 => Operation::Write { key: 7 },
                _ => Operation::Read { key: 7 },
            },
            ..Descriptor::new("toy", Family::Quorum)
        };
        Registers::of(&protocol, &Settings::default())
    }

    /// Runs three sequential operations with the given outputs, then a read of the first write's value, and returns the
    /// result of the check.
    fn verdict(order: Order, outputs: [Option<Value>; 3]) -> Safety {
        let mut registers = registers(order).unwrap();
        for (id, output) in (0..).zip(outputs) {
            registers.invoke(CommandId(id), id * 10);
            registers.answer(CommandId(id), id * 10 + 5, output);
        }
        registers.invoke(CommandId(3), 100);
        registers.answer(CommandId(3), 110, Some(1));
        let mut safety = Safety::default();
        registers.judge(&mut safety);
        safety
    }

    #[test]
    fn stale_read_is_a_violation_only_if_linearizability_is_guaranteed() {
        let stale = [Some(0), Some(1), Some(0)];
        let safety = verdict(Order::Reads, stale);
        assert_eq!(safety.violations.len(), 1);
        assert!(safety.violations[0].contains("key 7 is not linearizable: the value of command 0 and"));
        let safety = verdict(Order::Eventual, stale);
        assert_eq!(safety.violations, [""; 0]);
        let expected =
            RegisterCheck { linearizable: false, operations: 4, keys: 1, violated_keys: 1, stale_reads: 1 };
        assert_eq!(safety.registers, Some(expected));
        assert!(registers(Order::Total).is_none());
    }

    #[test]
    fn unanswered_write_may_or_may_not_take_effect() {
        assert_eq!(verdict(Order::Reads, [Some(0), Some(1), None]).violations, [""; 0]);
        assert_eq!(verdict(Order::Reads, [None, Some(0), None]).violations, [""; 0]);
        assert_eq!(verdict(Order::Reads, [None, Some(5), None]).violations.len(), 1, "no one wrote that");
    }
}
