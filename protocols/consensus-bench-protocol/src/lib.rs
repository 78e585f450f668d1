//! The contract between consensus protocols and consensus-bench: everything an adapter author
//! reads, and nothing else.
//!
//! # Three ways in
//!
//! - A library that is a pure state machine becomes a [`Replica`]: time, messages and commands go
//!   in, [`Effects`] come out. [`ReplicaCluster`] then drives it, and owns sockets, logs, clients
//!   and faults.
//! - A library that spawns tasks on tokio becomes a [`Replica`] through the crate `protocol-tokio`.
//! - A library with another runtime, or a live server, implements [`Cluster`] itself, with the
//!   pieces that [`ReplicaCluster`] is made of: [`Network`], [`Wal`], [`SharedClient`],
//!   [`Application`]. In virtual time it implements [`Simulation`], with the pieces of
//!   [`simulation`].
//!
//! In each case a [`Protocol`] describes it, and says how replicas are [made](Protocol::replicas) or the cluster is
//! [launched](Protocol::launch). Replicas may also have a process each: [`ReplicaCluster`] does so by
//! itself, and a [`Cluster`] made of its pieces starts only the replicas for which [`Seat::is_here`] says yes.
//!
//! # What an adapter promises
//!
//! - A command is answered `Ok` only once the protocol calls it committed, and the replica that
//!   answers has applied it.
//! - Every replica [applies](AppliedLog::apply) the same commands in the same [`Slot`]s. Commands
//!   are found again by their [`CommandId`], not by their place in a log: ids survive a change of
//!   leader.
//! - What must survive a crash is a [`Replica::Record`], and messages that promise it go out by
//!   [`Effects::send_after_sync`].
//! - A fault that can't be given is answered *unsupported*.
//!
//! # A complete protocol
//!
//! A primary numbers commands, sends them to its backups, and delivers once all have them. It
//! tolerates no fault, and is all the shorter for it.
//!
//! ```
#![doc = include_str!("../example.rs")]
//!
//! use std::time::Duration;
//!
//! # let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
//! # runtime.block_on(async {
//! // In real time.
//! let cluster = PrimaryBackup.launch(LaunchSpec::in_memory(3)).await?;
//! for id in 0..100 {
//!     submit_and_wait(&*cluster, Command::new(CommandId(id), b"hello")).await.expect("committed");
//! }
//! let log = &cluster.audit()[0].1;
//! assert_eq!((log.delivered(), log.duplicates()), (100, 0));
//! // One Accept and one Accepted per backup and command: 2 (n - 1) messages.
//! assert_eq!(cluster.observe().total().of(MessageKind::Protocol).messages, 400);
//! cluster.stop().await;
//!
//! // In virtual time: a commit takes two delays of 10 ms.
//! let mut simulation = PrimaryBackup.simulate(&SimulationSpec::uniform(3, Duration::from_millis(10), 1))?;
//! simulation.submit(Time(0), Command::new(CommandId(0), b"hello"), Time(1_000_000_000));
//! assert!(simulation.run_until_answer(Time(1_000_000_000)));
//! let answered = simulation.take_answers()[0];
//! assert_eq!((answered.outcome, answered.answered), (Ok(Slot(0)), Time(20_000_000)));
//! # Ok::<(), LaunchError>(()) }).unwrap();
//! ```

/// The source of the complete protocol above, for those who start from it.
pub const EXAMPLE: &str = include_str!("../example.rs");

mod accusations;
mod action;
mod applied;
mod batch;
mod behaviour;
mod byzantine;
mod causes;
mod change;
mod client;
mod client_rule;
mod cluster;
mod command;
mod constraint;
mod counters;
mod descriptor;
mod disk_fault;
mod encoded;
mod held;
mod id_set;
mod ideal;
mod inner_state;
mod launch_error;
mod launch_spec;
mod lock;
mod mempool;
mod network;
mod on_store;
mod operation;
#[doc(hidden)]
pub mod panics;
mod patience;
mod phases;
mod poller;
mod pool;
mod protocol;
mod quorums;
mod registers;
mod replica;
mod replica_cluster;
mod replicas;
mod role;
mod seat;
mod settings;
pub mod simulation;
mod state_data;
mod storage;
mod submit;
mod timers;
mod timing;
mod tunable;
mod wire;

pub use action::{Action, ActionError};
pub use applied::{Application, Applied, AppliedLog, Order};
pub use batch::Batch;
pub use behaviour::Behaviour;
pub use byzantine::{Byzantine, Corruptible};
pub use causes::{Caused, caused, ignore_causes, watch_causes};
pub use change::{ChangeError, Standing};
pub use client::{Offer, SharedClient};
pub use client_rule::{ClientRule, Seal};
pub use cluster::{
    Answers, Cluster, Committed, Fault, FaultError, HostUse, HostsMeasured, Observation, ProcessUse,
    ReplicaStatus, Reply, Request, Span, SubmitError,
};
pub use command::{Command, CommandId, CommandSource};
pub use constraint::{Constraint, Situation};
pub use counters::{CounterCell, Counters, Traffic};
pub use descriptor::{
    Descriptor, Family, FaultModel, Floors, Particulars, SizeRule, check_payload, check_size,
};
pub use disk_fault::{DiskFault, DiskFaultError, DiskSeen};
pub use encoded::{Content, Encoded};
pub use id_set::IdSet;
pub use ideal::IdealKey;
pub use inner_state::InnerState;
pub use launch_error::LaunchError;
pub use launch_spec::LaunchSpec;
pub use lock::locked;
pub use mempool::Mempool;
pub use network::{
    Degradation, FRAME_HEADER_BYTES, Fate, Inbox, LinkSpec, LinkState, Network, NetworkKind, NetworkSpec,
};
pub use on_store::OnStore;
pub use operation::{Mix, Operation};
pub use patience::patient;
pub use phases::{Flush, Milestones, Phases};
pub use poller::Poller;
pub use pool::{Places, Pool};
pub use protocol::Protocol;
pub use quorums::{Quorums, no_quorums};
pub use replica::{
    AfterFailedFlush, Change, Delivery, EffectQueues, Effects, Input, Members, Misbehaviour, Rejection,
    Replica, ReplicaId, Slot, SyncToken, Time, TimerChange, TimerId, View,
};
pub use replica_cluster::{Boot, DriverOptions, ReplicaCluster};
pub use replicas::{ClusterSpec, Replicas};
pub use role::Role;
pub use seat::Seat;
pub use settings::Settings;
pub use simulation::{Answered, Costs, SharedCores, SimulatedCluster, Simulation, SimulationSpec, Spread};
pub use state_data::MOST_STATE_BYTES;
pub use storage::{FaultyDisk, OpenLog, Records, Recovered, StorageSpec, Store, Wal};
pub use submit::{SUBMIT_DEADLINE, submit_and_wait};
pub use timers::Timers;
pub use timing::Timing;
pub use tunable::{LiveError, Scale, Tunable, not_whole};
pub use wire::{Message, MessageKind, Wire, WireError};
