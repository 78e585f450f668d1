//! Drives any [`Replica`](crate::Replica) in virtual time. A single event loop uses integer nanoseconds, seeded
//! randomness and a fixed order, so the same seed gives identical results on any machine.
//!
//! The [`SimulationSpec`] replaces the real machine: its links determine the delays, and its [`Costs`] the processing
//! times. A replica is modelled as a server with a queue. It is woken when an input reaches its inbox, handles all
//! queued inputs in one round as the real driver does, and is then busy for the cost of that round. Replicas may share
//! cores, like the tasks of one runtime. With all costs at zero, the results depend only on the protocol.
//!
//! The loop is in this crate, beside its real-time counterpart [`ReplicaCluster`](crate::ReplicaCluster), because types
//! are erased once per run and never per message. Its caller sees a [`dyn Simulation`](Simulation).
//!
//! The adapter of a library with its own runtime implements [`Simulation`] itself, using the parts of
//! [`SimulatedCluster`]: [`Events`], [`Links`], [`Clients`], [`Cards`] and [`Disk`]. It reports its steps to the
//! [`Witness`], if there is one.

mod asking;
mod client;
mod cluster;
mod disk;
mod events;
mod faults;
mod fresh_thread;
mod links;
mod machines;
mod node;
mod retries;
mod round;
mod sent;
mod stopwatch;
mod witness;

use std::time::Duration;

pub use client::{Clients, Pending, Route};
pub use cluster::SimulatedCluster;
pub use cluster::cores::{SharedCores, USUAL_SLEEP_NS, waking_ns};
pub use cluster::trace::Trace;
pub(crate) use disk::Crash;
pub use disk::{Disk, Flushed, Flushes};
pub use events::Events;
pub use fresh_thread::{is_on_fresh_thread, mark_thread_as_fresh, on_fresh_thread};
pub use links::Links;
pub use machines::{Card, CardBytes, CardEvent, Cards, Machines, Packet};
pub use node::skewed;
pub use sent::Sent;
pub use stopwatch::TimedStep;
pub use witness::{Passed, Seen, Step, Witness};

use crate::action::{Action, ActionError};
use crate::applied::AppliedLog;
use crate::change::{ChangeError, Standing};
use crate::cluster::{Fault, FaultError, Observation};
use crate::command::{Command, CommandId};
use crate::disk_fault::{DiskFault, DiskFaultError, DiskSeen};
use crate::network::LinkSpec;
use crate::replica::{Change, ReplicaId, Slot, Time};
use crate::request::SubmitError;
use crate::settings::Settings;
use crate::timing::Timing;
use crate::tunable::LiveError;

/// The processing times of a replica, in nanoseconds. By default all are zero.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Costs {
    /// The cost of each wake-up.
    pub wake_up_ns: f64,
    /// The cost of each message sent or received.
    pub message_ns: f64,
    /// The cost of each byte of those messages.
    pub byte_ns: f64,
    /// The cost of accepting a client's command.
    pub request_ns: f64,
    /// The cost of applying a command.
    pub delivery_ns: f64,
    /// The cost of creating a signature.
    pub sign_ns: f64,
    /// The cost of verifying a signature.
    pub verify_ns: f64,
    /// The cost of creating or verifying a message authentication code.
    pub mac_ns: f64,
    /// The duration of a flush of the log. It occupies the disk rather than the replica, and appends that arrive
    /// meanwhile share the next flush.
    pub fsync_ns: f64,
}

/// The configuration of a cluster in virtual time.
#[derive(Clone, Debug)]
pub struct SimulationSpec {
    /// The number of replicas.
    pub replicas: usize,
    /// The failure-detection times, with the settings already applied by [`Timing::set_by`].
    pub timing: Timing,
    /// The values of the tunables.
    pub settings: Settings,
    /// The seed of all randomness.
    pub seed: u64,
    /// The links, indexed by sender and then by receiver.
    pub links: Vec<Vec<LinkSpec>>,
    /// The one-way delay between the clients and each replica.
    pub client_delays: Vec<Duration>,
    /// The processing times.
    pub costs: Costs,
    /// The cores that all replicas share, or `None` to give each replica its own. Replicas get a core in the order in
    /// which they were woken.
    pub cores: Option<SharedCores>,
    /// Flush durations in nanoseconds, from which each flush draws uniformly. If the list is empty, [`Costs::fsync_ns`]
    /// is used.
    pub flushes_ns: Vec<u64>,
    /// Whether replicas keep logs, and so can restart after a crash. A crash loses unflushed records.
    pub durable: bool,
    /// The amount by which each replica's clock runs fast, in parts per million. Replicas without an entry have an
    /// exact clock.
    pub clock_skew_ppm: Vec<i64>,
}

impl SimulationSpec {
    /// Returns a spec with the same delay between any two replicas, no client delays, no costs and no logs.
    pub fn uniform(replicas: usize, one_way: Duration, seed: u64) -> Self {
        let link = LinkSpec { delay: one_way, fifo: true, ..LinkSpec::default() };
        SimulationSpec {
            replicas,
            timing: Timing::for_delay(one_way),
            settings: Settings::default(),
            seed,
            links: vec![vec![link; replicas]; replicas],
            client_delays: vec![Duration::ZERO; replicas],
            costs: Costs::default(),
            cores: None,
            flushes_ns: Vec::new(),
            durable: false,
            clock_skew_ppm: Vec::new(),
        }
    }

    /// Asserts that there is a link for each pair of replicas, and a client delay for each replica.
    ///
    /// # Panics
    ///
    /// Panics if an entry is missing or there are too many.
    pub fn assert_tables(&self) {
        let square = self.links.len() == self.replicas
            && self.links.iter().all(|row| row.len() == self.replicas)
            && self.client_delays.len() == self.replicas;
        assert!(square, "links and client delays are required for each of {} replicas", self.replicas);
    }

    /// Returns the amount by which the clock of replica `index` runs fast, in parts per million.
    pub fn skew_ppm(&self, index: usize) -> i64 {
        self.clock_skew_ppm.get(index).copied().unwrap_or(0)
    }
}

/// The outcome and the timestamps of one command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answered {
    /// The id of the command.
    pub id: CommandId,
    /// The time at which the client first sent the command.
    pub submitted: Time,
    /// The time at which the answering replica accepted the command.
    pub taken_up: Time,
    /// The time at which that replica applied the command, or rejected it for the last time.
    pub decided: Time,
    /// The time at which the client received the answer.
    pub answered: Time,
    /// The command's position in the agreed order, or the reason why it failed.
    pub outcome: Result<Slot, SubmitError>,
    /// The command's output, as in [`Committed::output`](crate::Committed::output).
    pub output: u64,
    /// The dissemination times of a command that every replica had to deliver
    /// ([`ClientRule::Broadcast`](crate::ClientRule::Broadcast)).
    pub spread: Option<Spread>,
}

/// The times by which given fractions of all replicas had delivered a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Spread {
    /// The time for 50 % of the replicas.
    pub half: Time,
    /// The time for 90 % of the replicas.
    pub most: Time,
    /// The time for 99 % of the replicas.
    pub nearly_all: Time,
}

/// A cluster in virtual time.
pub trait Simulation: Send {
    /// Returns the current virtual time.
    fn now(&self) -> Time;

    /// Schedules a client to send a command at `at`, which must not be in the past. The client retries until it is
    /// answered or the deadline has passed.
    fn submit(&mut self, at: Time, command: Command, deadline: Time);

    /// Schedules a command that goes to the given replica first, as from a client that has not learned of a new leader.
    /// Returns `false` and sends nothing if clients do not follow a leader, or the simulation does not model them.
    fn submit_to(&mut self, _to: ReplicaId, _at: Time, _command: Command, _deadline: Time) -> bool {
        false
    }

    /// Places the replicas on these machines, whose clients replace those of the [`SimulationSpec`]. It must be called
    /// before any other method. Returns `false` if the simulation does not model machines.
    fn deploy(&mut self, _machines: Machines) -> bool {
        false
    }

    /// Returns the bytes that each replica's network card has carried so far. The result is empty unless the replicas
    /// are [deployed](Simulation::deploy).
    fn card_bytes(&self) -> Vec<CardBytes> {
        Vec::new()
    }

    /// Returns the virtual nanoseconds for which each replica's core has been busy so far. The result is empty if the
    /// simulation does not count them.
    #[doc(hidden)]
    fn core_busy_ns(&self) -> Vec<u64> {
        Vec::new()
    }

    /// Returns the virtual nanoseconds for which each replica's disk has been flushing so far. The result is empty if
    /// the simulation does not count them.
    #[doc(hidden)]
    fn disk_busy_ns(&self) -> Vec<u64> {
        Vec::new()
    }

    /// Starts timing the replicas' steps on `clock`, which returns real nanoseconds. From then on, every message is
    /// also encoded and decoded. Returns `false` if the simulation cannot do this.
    #[doc(hidden)]
    fn time_steps(&mut self, _clock: fn() -> u64) -> bool {
        false
    }

    /// Returns the steps that were timed since the last call, in order.
    #[doc(hidden)]
    fn take_timed_steps(&mut self) -> Vec<TimedStep> {
        Vec::new()
    }

    /// Makes every later message pass through its codec, and encodes every record that is written to a log. Returns
    /// `false` if the simulation cannot do this.
    #[doc(hidden)]
    fn encode_all(&mut self) -> bool {
        false
    }

    /// Returns the number of records that were written to logs since [`encode_all`](Simulation::encode_all).
    #[doc(hidden)]
    fn encoded_records(&self) -> u64 {
        0
    }

    /// Injects a fault at the current time.
    fn inject(&mut self, fault: Fault) -> Result<(), FaultError>;

    /// Injects a fault into a replica's disk at the current time, like
    /// [`Cluster::break_disk`](crate::Cluster::break_disk).
    fn break_disk(&mut self, id: ReplicaId, fault: DiskFault) -> Result<(), DiskFaultError> {
        Err(DiskFaultError::new(fault, id, "its simulation does not support disk faults"))
    }

    /// Performs an action at the current time. The default supports only faults of replicas, links and disks.
    fn act(&mut self, action: Action) -> Result<(), ActionError> {
        action.as_fault_of(self)
    }

    /// Returns the number of operations that the latest fault of a replica's disk has affected.
    fn disk_seen(&self, _id: ReplicaId) -> DiskSeen {
        DiskSeen::default()
    }

    /// Returns whether the latest records that a replica has flushed contain these bytes, or `None` if the simulation
    /// cannot tell.
    fn has_flushed(&self, _id: ReplicaId, _bytes: &[u8]) -> Option<bool> {
        None
    }

    /// Returns the number of messages of each variant that all replicas have sent so far.
    fn sent(&self) -> Sent {
        Sent::default()
    }

    /// Asks a replica for a change that the protocol [supports](crate::Protocol::supports), without waiting for it.
    fn change(&mut self, _at: ReplicaId, _change: Change) -> Result<(), ChangeError> {
        Err(ChangeError::Unsupported)
    }

    /// Returns a replica's membership and compaction state, which shows whether a change has completed.
    fn standing(&self, _id: ReplicaId) -> Standing {
        Standing::default()
    }

    /// Changes a tunable now, as [`Cluster::set_live`](crate::Cluster::set_live) does.
    fn set_live(&mut self, name: &str, _value: f64) -> Result<(), LiveError> {
        Err(LiveError::Unsupported { name: name.into(), live: "nothing".into() })
    }

    /// Runs until the given time, even if commands are answered before it.
    fn run_until(&mut self, until: Time);

    /// Runs until an answer is available, and returns `false` if the time `until` comes first.
    /// [`take_answers`](Simulation::take_answers) returns the answers.
    fn run_until_answer(&mut self, until: Time) -> bool;

    /// Stops the simulation, including its clock, after `most` events in total. Otherwise a protocol whose messages
    /// multiply would never finish.
    fn limit_events(&mut self, most: u64);

    /// Returns the outcomes of the commands that have finished since the last call, in order of time.
    fn take_answers(&mut self) -> Vec<Answered>;

    /// Starts recording the [`Route`] of every command.
    #[doc(hidden)]
    fn record_routes(&mut self) {}

    /// Removes and returns the route of an answered command. It is empty unless routes are recorded.
    #[doc(hidden)]
    fn take_route(&mut self, _id: CommandId) -> Route {
        Route::default()
    }

    /// Returns the number of events handled so far.
    fn events(&self) -> u64;

    /// Returns the current leader, and each replica's progress and counters.
    fn observe(&self) -> Observation;

    /// Returns the applied log of each live replica.
    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)>;

    /// Records all inputs and effects of the replicas in a trace. It must be called before any other method. Returns
    /// `false` if the simulation cannot do this; the caller then records periodic [observations](Trace::look) instead.
    fn trace(&mut self, _trace: &Trace) -> bool {
        false
    }
}

impl Action {
    /// Injects the action into a simulation if it is a fault, and returns an error otherwise.
    fn as_fault_of(self, simulation: &mut (impl Simulation + ?Sized)) -> Result<(), ActionError> {
        if let Action::Fault(fault) = self {
            return Ok(simulation.inject(fault)?);
        }
        if let Action::Disk(id, fault) = self {
            return Ok(simulation.break_disk(id, fault)?);
        }
        Err(ActionError::Unsupported)
    }
}
