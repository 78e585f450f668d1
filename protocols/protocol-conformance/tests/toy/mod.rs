//! A first-time author's adapter of a protocol that tolerates no fault, with optional mistakes.

#![allow(
    dead_code,
    clippy::disallowed_types,
    reason = "each test plants its own slip, and a random order is one"
)]

use std::collections::HashSet;
use std::sync::Arc;

use async_trait::async_trait;

include!("../../../consensus-bench-protocol/example.rs");

/// A mistake in the adapter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slip {
    None,
    /// The backups are kept in a hash set, whose order differs between runs.
    RandomOrder,
    /// The backups are kept in a hash set, and the primary panics the tenth time that their order is unsorted.
    DiesInSomeOrders,
    /// The descriptor claims that one replica may crash.
    PromisesTooMuch,
    /// The descriptor claims that a replica may crash in clusters of five or more.
    BearsFaultsFrom5,
    /// Clusters of this size fail to launch, although the descriptor allows them.
    NoClusterOf(usize),
}

/// The example protocol with a mistake.
pub struct WithSlip(pub Slip);

/// A replica of the example whose primary goes through its backups in the order of a hash set.
struct Unordered {
    backup: Backup,
    /// The number of unsorted orders left until the replica panics, or `None` if it never does.
    lives: Option<usize>,
}

impl Replica for Unordered {
    type Message = Packet;
    type Record = Command;
    const FIFO: bool = true;

    fn step(&mut self, now: Time, input: Input<Packet>, effects: &mut Effects<Self>) {
        match input {
            Input::Requests(commands) if self.backup.id == PRIMARY => {
                for command in commands {
                    let backups: HashSet<_> = ReplicaId::all(self.backup.replicas).skip(1).collect();
                    if let Some(lives) = self.lives.as_mut().filter(|_| !backups.iter().is_sorted()) {
                        *lives -= 1;
                        assert!(*lives > 0, "ten times another order");
                    }
                    effects.proposed();
                    for to in backups {
                        effects.send(to, Packet::Accept(self.backup.open.len() as u64, command.clone()));
                    }
                    self.backup.open.push((command, 1));
                }
            }
            other => self.backup.step(now, other, effects),
        }
    }
}

/// The example protocol without virtual time, like most adapters whose library has its own threads.
pub struct InRealTimeOnly(pub WithSlip);

#[async_trait]
impl Protocol for InRealTimeOnly {
    fn descriptor(&self) -> Descriptor {
        self.0.descriptor()
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        self.0.launch(spec).await
    }
}

impl Protocol for WithSlip {
    fn descriptor(&self) -> Descriptor {
        Descriptor {
            tolerates: match self.0 {
                Slip::PromisesTooMuch => |_, _| 1,
                Slip::BearsFaultsFrom5 => |replicas, _| replicas / 5,
                _ => |_, _| 0,
            },
            ..PrimaryBackup.descriptor()
        }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let lives = match self.0 {
            Slip::NoClusterOf(size) if size == spec.replicas => {
                return Err(LaunchError::Library(format!("no quorum of {size} replicas")));
            }
            Slip::RandomOrder => None,
            Slip::DiesInSomeOrders => Some(10),
            _ => return PrimaryBackup.replicas(spec),
        };
        let options = DriverOptions::of(&self.descriptor());
        Ok(Replicas::new(options, move |Boot { id, replicas, .. }: Boot<Command>| {
            Ok(Unordered { backup: Backup { id, replicas, open: Vec::new(), delivered: 0 }, lives })
        }))
    }
}
