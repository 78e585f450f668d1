//! Systems whose response times, failures, capacity, pauses, costs and outages are planted, that is, fixed by their
//! settings. They run through the same drivers, load and statistics as any other, so the harness can be checked against
//! known answers.
//!
//! The same node runs as the library `reference`, as a replica program and as a server. The last two are this
//! executable in another [role](play_role), which a [manifest](program_manifest) starts.
//!
//! It is not a consensus protocol: its replicas share their log and their view, in memory or in a file. The only faults
//! that it is made for are crashes and errors of the disk.

mod file_log;
mod manifest;
mod node;
mod planted;
mod program;
mod replica;
mod server;
mod settings;
mod shared_log;

use std::io;
use std::sync::{Arc, LazyLock};

use protocol_core::{
    Boot, ClusterSpec, Command, Descriptor, DriverOptions, Family, LaunchError, Operation, Protocol,
    Replicas, Tunable,
};

pub use manifest::{PROGRAM, SERVER, program_manifest, server_manifest};
pub use settings::*;

use manifest::{PROGRAM_ROLE, SERVER_ROLE};
use node::Node;
use planted::Planted;
use replica::ReferenceReplica;
use shared_log::MemoryLog;

/// The name of the protocol with planted properties.
pub const REFERENCE: &str = "reference";

/// The protocol with planted properties.
pub struct Reference;

impl Protocol for Reference {
    fn descriptor(&self) -> Descriptor {
        static WITH_READS: LazyLock<Vec<Tunable>> =
            LazyLock::new(|| [&TUNABLES[..], &[Operation::READ_PERCENT_OF_LOG, Operation::KEYS]].concat());

        Descriptor {
            implementation: "planted properties",
            commit_means: "applied by the leader after the planted work and delay",
            tolerates: |replicas, _| (replicas - 1) / 2,
            tunables: &WITH_READS,
            ..Descriptor::new(REFERENCE, Family::Quorum)
        }
    }

    fn promise(&self) -> &'static str {
        "nothing: this row has known answers"
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let mut planted = Planted::new(|tunable| spec.settings.get(tunable));
        if spec.virtual_time {
            planted = planted.in_virtual_time();
        }

        let shared = Arc::default();
        let make = move |boot: Boot<Command>| {
            let log = MemoryLog::new(Arc::clone(&shared), boot.replicas);
            Ok(ReferenceReplica::new(Node::new(boot.id, boot.replicas, planted, log)))
        };
        Ok(Replicas::new(DriverOptions::of(&self.descriptor()), make))
    }
}

/// Runs this process as the planted replica program or server if its manifest has started it, and returns how that
/// ended. Returns `None` in any other process.
pub fn play_role() -> Option<io::Result<()>> {
    let mut arguments = std::env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned());
    match arguments.next()?.as_str() {
        PROGRAM_ROLE => Some(program::run()),
        SERVER_ROLE => Some(server::run(&arguments.collect::<Vec<_>>())),
        _ => None,
    }
}
