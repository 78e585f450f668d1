//! The durability of acknowledged writes.

/// Where a command surely is when it is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Worth {
    /// On the disks of a majority: it outlives the loss of power everywhere.
    DisksOfMajority,
    /// In the memory of a majority: it outlives the loss of a node.
    MemoryOfMajority,
    /// On one node, which takes it along when it is lost.
    OneNode,
}

impl Worth {
    /// The most that counts allow: flushes of all nodes per command, one command at a time, and whether a node acknowledges commands
    /// that no other node can have. Only `acknowledgement::observe` shows whether answers wait for the flushes.
    pub fn seen(nodes: usize, flushes_per_command: f64, alone: bool) -> Worth {
        // A follower may flush two commands at once when it is late.
        const NEARLY_ALL: f64 = 0.9;
        let majority = (nodes / 2 + 1) as f64;
        match alone {
            true if nodes > 1 => Worth::OneNode,
            _ if flushes_per_command >= NEARLY_ALL * majority => Worth::DisksOfMajority,
            _ => Worth::MemoryOfMajority,
        }
    }

    /// In words, for tables.
    pub fn name(self) -> &'static str {
        match self {
            Worth::DisksOfMajority => "on the disks of a majority",
            Worth::MemoryOfMajority => "in the memory of a majority",
            Worth::OneNode => "on one node",
        }
    }

    /// What clients are promised, for products that say they have one order of commands; none where the acknowledgement
    /// is worth as much as that of a library.
    pub fn promise(self) -> Option<&'static str> {
        match self {
            Worth::DisksOfMajority => None,
            Worth::MemoryOfMajority => Some("acknowledged commands are in the memory of a majority"),
            Worth::OneNode => Some("acknowledged commands are on one node"),
        }
    }

    /// The same for registers. Who keeps a write on one node can't promise that reads see it once another node leads.
    pub fn promise_of_registers(self) -> Option<&'static str> {
        match self {
            Worth::DisksOfMajority => None,
            Worth::MemoryOfMajority => Some("registers whose latest write is in the memory of a majority"),
            Worth::OneNode => Some("registers whose latest write is on one node"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disks_count_only_where_a_majority_can_have_flushed() {
        assert_eq!(Worth::seen(3, 2.9, false), Worth::DisksOfMajority);
        assert_eq!(Worth::seen(3, 1.0, false), Worth::MemoryOfMajority, "the leader's disk alone");
        assert_eq!(Worth::seen(3, 3.0, true), Worth::OneNode);
        assert_eq!(Worth::seen(1, 1.0, true), Worth::DisksOfMajority);
    }
}
