//! The durability of acknowledged writes.

/// The durability of an acknowledged command: the place where it is certain to be stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Worth {
    /// The command is on the disks of a majority, so it survives a power failure of all nodes.
    DisksOfMajority,
    /// The command is in the memory of a majority, so it survives the loss of a node.
    MemoryOfMajority,
    /// The command is on one node, so it is lost if that node is lost.
    OneNode,
}

impl Worth {
    /// Returns the highest durability that is consistent with the observed counts.
    ///
    /// `flushes_per_command` is the sum over all nodes, with one command in flight at a time. `alone` says whether a
    /// node acknowledges commands that no other node can have received. Only `acknowledgement::observe` shows whether
    /// responses wait for the flushes.
    pub fn seen(nodes: usize, flushes_per_command: f64, alone: bool) -> Worth {
        // A lagging follower may flush two commands at once.
        const NEARLY_ALL: f64 = 0.9;
        let majority = (nodes / 2 + 1) as f64;
        match alone {
            true if nodes > 1 => Worth::OneNode,
            _ if flushes_per_command >= NEARLY_ALL * majority => Worth::DisksOfMajority,
            _ => Worth::MemoryOfMajority,
        }
    }

    /// Returns a description for use in tables.
    pub fn name(self) -> &'static str {
        match self {
            Worth::DisksOfMajority => "on the disks of a majority",
            Worth::MemoryOfMajority => "in the memory of a majority",
            Worth::OneNode => "on one node",
        }
    }

    /// Returns the guarantee of a product that claims a total order of commands, or `None` if its acknowledgements are
    /// as durable as those of a library.
    pub fn promise(self) -> Option<&'static str> {
        match self {
            Worth::DisksOfMajority => None,
            Worth::MemoryOfMajority => Some("acknowledged commands are in the memory of a majority"),
            Worth::OneNode => Some("acknowledged commands are on one node"),
        }
    }

    /// Returns the guarantee of a product used as registers, or `None` if writes are on the disks of a majority. A
    /// product that keeps a write on one node cannot guarantee that reads see the write after a leader change.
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
    fn disk_durability_requires_flushes_on_a_majority() {
        assert_eq!(Worth::seen(3, 2.9, false), Worth::DisksOfMajority);
        assert_eq!(Worth::seen(3, 1.0, false), Worth::MemoryOfMajority, "the leader's disk alone");
        assert_eq!(Worth::seen(3, 3.0, true), Worth::OneNode);
        assert_eq!(Worth::seen(1, 1.0, true), Worth::DisksOfMajority);
    }
}
