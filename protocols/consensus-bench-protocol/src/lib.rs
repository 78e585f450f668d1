//! The contract between consensus protocols and consensus-bench. This crate contains everything that the author of an
//! adapter needs.
//!
//! # Three ways to write an adapter
//!
//! - If the library is a pure state machine, implement [`Replica`]. A replica takes the time, messages and commands as
//!   inputs, and returns [`Effects`]. [`ReplicaCluster`] drives the replicas, and handles sockets, logs, clients and
//!   faults.
//! - If the library spawns tasks on tokio, use the crate `protocol-tokio`, which turns it into a [`Replica`].
//! - For a library with another runtime, or for a live server, implement [`Cluster`]. You can reuse the parts of
//!   [`ReplicaCluster`]: [`Network`], [`Wal`], [`SharedClient`] and [`Application`]. For virtual time, implement
//!   [`Simulation`] with the parts in [`simulation`].
//!
//! In each case, also implement [`Protocol`], which describes the protocol and either [creates the
//! replicas](Protocol::replicas) or [launches the cluster](Protocol::launch).
//!
//! Each replica may also run in its own process. [`ReplicaCluster`] supports this already. A [`Cluster`] that is built
//! from its parts must start only the replicas for which [`Seat::is_here`] returns `true`.
//!
//! # Requirements for an adapter
//!
//! - A command is answered with `Ok` only after the protocol has committed it and the answering replica has applied it.
//! - Every replica [applies](AppliedLog::apply) the same commands in the same [`Slot`]s. Commands are identified by
//!   their [`CommandId`] rather than by their position in a log, because ids survive a change of leader.
//! - State that must survive a crash is stored as a [`Replica::Record`]. Messages that rely on that state being durable
//!   are sent with [`Effects::send_after_sync`], or through [`Syncs`].
//! - A fault that the adapter cannot inject is reported as *unsupported*.
//!
//! # The smallest protocol
//!
//! A primary numbers the commands, and delivers each once all backups have it. This tolerates no faults.
//!
//! ```
#![doc = include_str!("../example.rs")]
//! # assert!(PrimaryBackup.simulate(&SimulationSpec::uniform(3, std::time::Duration::from_millis(1), 1)).is_ok());
//! ```
//!
//! # A complete protocol
//!
//! In this example, an elected primary copies its log to its backups, and delivers what a majority has saved. The module
//! `library` stands in for your library, and the rest is its adapter.
//!
//! ```
#![doc = include_str!("../template.rs")]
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
//! assert!(cluster.audit().iter().any(|(_, log)| log.delivered() == 100));
//! cluster.stop().await;
//!
//! // In virtual time: once a primary is elected, a commit takes two delays of 10 ms.
//! let mut simulation = PrimaryBackup.simulate(&SimulationSpec::uniform(3, Duration::from_millis(10), 1))?;
//! let sent = Time(0) + Duration::from_secs(10);
//! simulation.run_until(sent);
//! simulation.submit(sent, Command::new(CommandId(0), b"hello"), Time(u64::MAX));
//! assert!(simulation.run_until_answer(Time(u64::MAX)));
//! assert_eq!(simulation.take_answers()[0].answered, sent + Duration::from_millis(20));
//! # Ok::<(), LaunchError>(()) }).unwrap();
//! ```

/// The source code of the complete protocol in the crate's documentation, as a starting point for a new adapter.
pub const EXAMPLE: &str = include_str!("../template.rs");

mod accusations;
mod action;
mod applied;
mod backlog;
mod bare_loop;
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
#[doc(hidden)]
pub mod notices;
mod on_store;
#[doc(hidden)]
pub mod open_files;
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
mod request;
mod role;
mod seat;
mod settings;
pub mod simulation;
mod state_data;
mod storage;
mod submit;
mod syncs;
mod timers;
mod timing;
mod tunable;
mod wire;

pub use action::{Action, ActionError};
pub use applied::{Application, Applied, AppliedLog, Order};
#[doc(hidden)]
pub use backlog::Backlog;
pub use batch::Batch;
pub use behaviour::Behaviour;
pub use byzantine::{Byzantine, Corruptible};
pub use causes::{Caused, caused, ignore_causes, watch_causes};
pub use change::{ChangeError, Standing};
pub use client::{Offer, SharedClient};
pub use client_rule::{ClientRule, Seal};
pub use cluster::{
    Cluster, Fault, FaultError, HostUse, HostsMeasured, Observation, ProcessUse, ReplicaStatus, Span,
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
pub use request::{Answers, Committed, Reply, Request, SubmitError};
pub use role::Role;
pub use seat::Seat;
pub use settings::Settings;
pub use simulation::{Answered, Costs, SharedCores, SimulatedCluster, Simulation, SimulationSpec, Spread};
pub use state_data::MOST_STATE_BYTES;
pub use storage::{FaultyDisk, OpenLog, Records, Recovered, StorageSpec, Store, Wal};
pub use submit::{SUBMIT_DEADLINE, submit_and_wait};
pub use syncs::Syncs;
pub use timers::Timers;
pub use timing::Timing;
pub use tunable::{LiveError, Scale, Tunable, not_whole};
pub use wire::{Message, MessageKind, Wire, WireError};
