//! The factory for sans-IO replicas, which an adapter defines once for both real and virtual time.

use std::sync::Arc;

use async_trait::async_trait;

use crate::bare_loop::{self, Wave};
use crate::cluster::Cluster;
use crate::command::CommandId;
use crate::launch_error::LaunchError;
use crate::launch_spec::LaunchSpec;
use crate::replica::Replica;
use crate::replica_cluster::{Boot, DriverOptions, ReplicaCluster};
use crate::settings::Settings;
use crate::simulation::{Crash, SimulatedCluster, Simulation, SimulationSpec};
use crate::storage::{StorageSpec, Store};
use crate::timing::Timing;

/// The configuration from which replicas are created, in real or virtual time.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClusterSpec {
    /// The number of replicas.
    pub replicas: usize,
    /// The failure-detection times, with the settings applied.
    pub timing: Timing,
    /// The values of the tunables.
    pub settings: Settings,
    /// Whether records survive a crash.
    pub durable: bool,
    /// The seed of all randomness.
    pub seed: u64,
    /// Whether the cluster runs in virtual time, where the same seed must produce the same run.
    pub virtual_time: bool,
}

impl From<&LaunchSpec> for ClusterSpec {
    fn from(spec: &LaunchSpec) -> Self {
        let LaunchSpec { replicas, timing, ref settings, seed, .. } = *spec;
        let durable = spec.storage != StorageSpec::Memory;
        ClusterSpec { replicas, timing, settings: settings.clone(), durable, seed, virtual_time: false }
    }
}

impl From<&SimulationSpec> for ClusterSpec {
    fn from(spec: &SimulationSpec) -> Self {
        let SimulationSpec { replicas, timing, ref settings, durable, seed, .. } = *spec;
        ClusterSpec { replicas, timing, settings: settings.clone(), durable, seed, virtual_time: true }
    }
}

type Factory<R> = dyn Fn(Boot<<R as Replica>::Record>) -> Result<R, LaunchError> + Send + Sync;

/// A factory for the replicas of a cluster, with the options for their driver.
pub struct Replicas(Box<dyn ErasedFactory>);

impl Replicas {
    /// Creates the factory. `make` is called to create a replica at its first start and again after each crash.
    pub fn new<R: Replica>(
        options: DriverOptions,
        make: impl Fn(Boot<R::Record>) -> Result<R, LaunchError> + Send + Sync + 'static,
    ) -> Self {
        Replicas(Box::new(TypedFactory::<R> {
            options,
            make: Box::new(make),
            is_fifo: R::FIFO,
            crash: Crash::LosesUnflushed,
            store: None,
        }))
    }

    /// Disables the checksums of simulated logs. A record torn by a power failure is then recovered as if it were
    /// whole, which tests whether the damage is detected.
    pub fn with_unchecked_logs(mut self) -> Self {
        self.0.set_crash(Crash::TearsRecord);
        self
    }

    /// Makes simulated crashes keep the writes that were not flushed, as the operating system does.
    pub(crate) fn with_lasting_writes(mut self) -> Self {
        self.0.set_crash(Crash::KeepsWrites);
        self
    }

    /// Overrides [`Replica::FIFO`], for replicas that know only at run time which links they need.
    #[doc(hidden)]
    pub fn with_fifo_links(mut self, is_fifo: bool) -> Self {
        self.0.set_fifo(is_fifo);
        self
    }

    /// Keeps the logs on disk in this store. Simulated logs are not affected.
    pub fn on_store(mut self, store: Arc<dyn Store>) -> Self {
        self.0.keep_logs_in(store);
        self
    }

    /// Makes clients send an invalid seal with each command for which `forged` returns `true`, to test whether replicas
    /// verify seals. Returns `None` if clients do not seal commands.
    pub fn with_forged_commands(mut self, forged: fn(CommandId) -> bool) -> Option<Self> {
        self.0.forge_seals(forged).then_some(self)
    }

    /// Starts the replicas as a [`ReplicaCluster`].
    pub async fn launch(self, spec: &LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        self.0.launch(spec).await
    }

    /// Starts the replicas as a [`SimulatedCluster`].
    pub fn simulate(self, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        self.0.simulate(spec)
    }

    /// Starts so many replicas in a bare loop. The result commits a wave of commands with a payload, and returns whether
    /// that succeeded.
    #[doc(hidden)]
    pub fn in_bare_loop(self, replicas: usize) -> Result<Wave, LaunchError> {
        self.0.in_bare_loop(replicas)
    }
}

/// Hides the type of the replicas, so that [`Protocol`](crate::Protocol) stays object safe.
#[async_trait]
trait ErasedFactory: Send {
    fn set_fifo(&mut self, is_fifo: bool);
    fn set_crash(&mut self, crash: Crash);
    fn keep_logs_in(&mut self, store: Arc<dyn Store>);
    /// Makes the seals of the chosen commands invalid, and returns whether clients use a seal.
    fn forge_seals(&mut self, forged: fn(CommandId) -> bool) -> bool;
    async fn launch(self: Box<Self>, spec: &LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError>;
    fn simulate(self: Box<Self>, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError>;
    fn in_bare_loop(self: Box<Self>, replicas: usize) -> Result<Wave, LaunchError>;
}

struct TypedFactory<R: Replica> {
    options: DriverOptions,
    make: Box<Factory<R>>,
    is_fifo: bool,
    crash: Crash,
    store: Option<Arc<dyn Store>>,
}

#[async_trait]
impl<R: Replica> ErasedFactory for TypedFactory<R> {
    fn set_fifo(&mut self, is_fifo: bool) {
        self.is_fifo = is_fifo;
    }

    fn set_crash(&mut self, crash: Crash) {
        self.crash = crash;
    }

    fn keep_logs_in(&mut self, store: Arc<dyn Store>) {
        self.store = Some(store);
    }

    fn forge_seals(&mut self, forged: fn(CommandId) -> bool) -> bool {
        self.options.seal = self.options.seal.take().map(|seal| seal.with_forgeries(forged));
        self.options.seal.is_some()
    }

    async fn launch(self: Box<Self>, spec: &LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        ReplicaCluster::launch_in(spec, self.options, self.make, self.is_fifo, self.store).await
    }

    fn simulate(self: Box<Self>, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        SimulatedCluster::launch_on(spec, self.options, self.make, self.is_fifo, self.crash)
    }

    fn in_bare_loop(self: Box<Self>, replicas: usize) -> Result<Wave, LaunchError> {
        bare_loop::launch(replicas, self.options, self.make)
    }
}
