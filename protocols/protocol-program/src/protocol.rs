//! The implementation of `Protocol` for replica programs.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use protocol_core::{
    Change, Cluster, ClusterSpec, Command, CommandId, Descriptor, DriverOptions, Family, Fault, Floors,
    LaunchError, LaunchSpec, Operation, Particulars, Protocol, Quorums, Replicas, Settings, SimulationSpec,
    Time, Timing, Tunable, check_size,
};

use crate::child::Invocation;
use crate::cluster::ProgramCluster;
use crate::link::{ChildPool, Link};
use crate::replica::{RemoteReplica, ReplicaSetup};

/// The capabilities and requirements of a program, beyond ordering commands.
#[derive(Clone, Copy, Debug, Default)]
pub struct Abilities {
    /// Whether the program needs links that keep order and lose nothing while they are up.
    pub ordered_links: bool,
    /// Whether the program answers READ without a log entry.
    pub reads: bool,
    /// Whether the program transfers the leadership on TRANSFER.
    pub leader_transfer: bool,
    /// Whether a leader steps down when it cannot reach a majority.
    pub leader_steps_down: bool,
}

/// The description of a program that orders commands. Descriptors live as long as the process, so texts and lists are
/// static.
#[derive(Clone, Debug)]
pub struct Description {
    /// The name in results.
    pub name: &'static str,
    /// The library, with its version.
    pub implementation: &'static str,
    /// The family of its protocol.
    pub family: Family,
    /// Whether a minority of replicas may crash. Otherwise none may.
    pub tolerates_minority: bool,
    /// The smallest and the largest cluster.
    pub cluster_sizes: (usize, usize),
    /// The program's own tunables.
    pub tunables: &'static [Tunable],
    /// The program's optional capabilities.
    pub abilities: Abilities,
    /// The command that starts the program.
    pub invocation: Invocation,
}

/// A protocol whose replicas are in a child process.
pub struct Program {
    description: Description,
    /// The program's own tunables, and those that the harness supplies.
    tunables: &'static [Tunable],
    pool: Arc<ChildPool>,
    compacts_on_request: bool,
}

impl Program {
    /// Creates the protocol without starting a process.
    pub fn new(description: Description) -> Program {
        let mut tunables = description.tunables.to_vec();
        tunables.extend([DriverOptions::LARGEST_PROPOSAL, DriverOptions::LINGER]);
        if description.tolerates_minority {
            tunables.extend([Timing::HEARTBEAT, Timing::ELECTION_MIN]);
        }
        tunables.extend([Operation::READ_PERCENT_OF_LOG, Operation::KEYS]);
        tunables.extend(description.abilities.reads.then_some(Operation::LOG_READS));
        let pool = Arc::new(ChildPool::new(description.name, description.invocation.clone()));
        Program { description, tunables: tunables.leak(), pool, compacts_on_request: false }
    }

    /// Declares that the program also compacts its log when it receives a SNAPSHOT that it did not ask for.
    pub fn compacting_on_request(self) -> Program {
        Program { compacts_on_request: true, ..self }
    }

    /// Downcasts a protocol to a `Program`, or returns `None` if it is not one.
    pub fn behind(protocol: &dyn Protocol) -> Option<&Program> {
        protocol.as_any()?.downcast_ref()
    }

    /// Returns the description from which the program was created.
    pub fn description(&self) -> &Description {
        &self.description
    }

    /// Returns the first failure of any of the program's child processes.
    pub fn failure(&self) -> Option<&str> {
        self.pool.failure.get().map(String::as_str)
    }

    /// Runs a short simulation, and replays it in a second process. This reports most broken programs, and most that are
    /// not deterministic, before anything is measured.
    pub fn try_out(&self) -> Result<(), LaunchError> {
        const COMMANDS: u64 = 20;
        const MAX_EVENTS: u64 = 20_000;
        let second = |count: u64| Time(0) + Duration::from_secs(count);
        let spec = SimulationSpec::uniform(self.descriptor().size_for(3), Duration::from_millis(1), 1);
        let spec = SimulationSpec { durable: true, ..spec };
        let link = Link::open(&self.pool, true)?;
        let run = || {
            let mut simulation = self.replicas_on(link.clone(), ClusterSpec::from(&spec)).simulate(&spec)?;
            simulation.limit_events(MAX_EVENTS);
            for id in 0..COMMANDS {
                let at = second(1) + Duration::from_millis(100 * id);
                simulation.submit(at, Command::new(CommandId(id), b"trial"), second(4));
            }
            simulation.run_until(second(2));
            if let Some(leader) = simulation.observe().leader.filter(|_| self.description.tolerates_minority)
            {
                simulation.inject(Fault::Crash(leader)).ok();
                simulation.run_until(second(3));
                simulation.inject(Fault::Restart(leader)).ok();
            }
            simulation.run_until(second(4));
            Ok(())
        };
        catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
            match panic.downcast::<LaunchError>() {
                Ok(error) => Err(*error),
                Err(panic) => resume_unwind(panic),
            }
        })?;
        link.replay_until(Instant::now());
        link.failure().map_or(Ok(()), |failure| Err(LaunchError::Library(failure.into())))
    }

    fn replicas_on(&self, link: Arc<Link>, spec: ClusterSpec) -> Replicas {
        let Description { tunables, abilities, .. } = self.description;
        let largest_proposal = spec.settings.get(&DriverOptions::LARGEST_PROPOSAL) as usize;
        let options = DriverOptions { largest_proposal, ..DriverOptions::of(&self.descriptor()) };
        let setup = Arc::new(ReplicaSetup { link, spec, tunables, answers_reads: abilities.reads });
        Replicas::new(options, move |boot| Ok(RemoteReplica::new(&setup, boot)))
            .with_fifo_links(abilities.ordered_links)
    }
}

#[async_trait]
impl Protocol for Program {
    // A manifest promises nothing about an empty entry of a new leader.
    fn recovers_when_idle(&self) -> bool {
        false
    }

    fn descriptor(&self) -> Descriptor {
        let Description { name, implementation, family, cluster_sizes, tolerates_minority, .. } =
            self.description;
        let without_faults = Descriptor {
            implementation,
            cluster_sizes,
            commit_means: "on all replicas",
            quorums: |replicas, _| Ok(Quorums::from([("commit", replicas)])),
            floors: match family {
                Family::Raft => {
                    |n| Floors::without_cryptography(2.0 * n.saturating_sub(1) as f64, commit_delays(n))
                }
                // Other families may send to fewer replicas.
                _ => |n| Floors::without_cryptography(0.0, commit_delays(n)),
            },
            tunables: self.tunables,
            // The allocations of this process are those of the frames, not those of the library.
            particulars: Particulars { heap_varies: true, ..Particulars::default() },
            ..Descriptor::new(name, family)
        };
        if !tolerates_minority {
            return without_faults;
        }
        Descriptor {
            tolerates: |replicas, _| replicas.saturating_sub(1) / 2,
            commit_means: "in the log of a majority, durably when the storage is, and applied by the leader",
            quorums: protocol_live::majorities,
            constraints: &[Timing::WHOLE_HEARTBEAT, Timing::ELECTION_AFTER_HEARTBEAT],
            ..without_faults
        }
    }

    /// Returns the timing. Programs draw election timeouts between the minimum and twice the minimum.
    fn timing(&self, scenario: Timing, settings: &Settings) -> Timing {
        let timing = scenario.set_by(settings);
        Timing { election_max: 2 * timing.election_min, ..timing }
    }

    fn supports(&self, change: &Change) -> bool {
        match change {
            Change::Leader(_) => self.description.abilities.leader_transfer,
            Change::Compact { .. } => self.compacts_on_request,
            _ => false,
        }
    }

    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        Ok(self.replicas_on(Link::open(&self.pool, false)?, spec))
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        check_size(&self.descriptor(), spec.replicas)?;
        let link = Link::open(&self.pool, true)?;
        let inner = self.replicas_on(link.clone(), ClusterSpec::from(&spec)).launch(&spec).await?;
        Ok(Arc::new(ProgramCluster { inner, link }))
    }

    fn is_program(&self) -> bool {
        true
    }

    fn as_any(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

/// Returns the number of one-way delays of the fastest commit.
fn commit_delays(replicas: usize) -> f64 {
    if replicas > 1 { 2.0 } else { 0.0 }
}
