//! A protocol as the benchmark launches it.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use crate::cluster::Cluster;
use crate::descriptor::{Descriptor, check_size};
use crate::launch_error::LaunchError;
use crate::launch_spec::LaunchSpec;
use crate::replica::Change;
use crate::replicas::{ClusterSpec, Replicas};
use crate::settings::Settings;
use crate::simulation::{Simulation, SimulationSpec};
use crate::timing::Timing;
use crate::tunable::Tunable;

/// A protocol that can be benchmarked: a descriptor with [`replicas`](Protocol::replicas), which run in both clocks, or
/// with [`launch`](Protocol::launch).
#[async_trait]
pub trait Protocol: Send + Sync {
    /// What it is.
    fn descriptor(&self) -> Descriptor;

    /// What clients are promised; that of its descriptor unless an acknowledgement is worth less.
    fn promise(&self) -> &'static str {
        self.descriptor().promise()
    }

    /// Failure detection in force, under a scenario's times and these settings. Systems with times of their own take
    /// nothing from the scenario.
    fn timing(&self, scenario: Timing, settings: &Settings) -> Timing {
        scenario.set_by(settings)
    }

    /// For how long a leader is silent, at least and at most, before others go about replacing it, under these times
    /// and settings. They are the election time-outs unless the library has rules of its own. To within a tick of
    /// the library, and an interval of heartbeats.
    fn election_window(&self, timing: Timing, _settings: &Settings) -> (Duration, Duration) {
        (timing.election_min, timing.election_max)
    }

    /// Whether its replicas make changes of this kind. Scenarios with others say *unsupported*, and schedules have none.
    fn supports(&self, _change: &Change) -> bool {
        false
    }

    /// Tunables that turn on parts of the library which its defaults leave out, such as lasting learners, each with values to
    /// draw from. `explore --wide` and the gate draw them, so no value may weaken what the protocol promises.
    fn rare_settings(&self) -> &'static [(Tunable, &'static [f64])] {
        &[]
    }

    /// How long a cluster may take to start, or a replica to come back, on a busy machine.
    fn slowest_start(&self) -> Duration {
        Duration::from_secs(10)
    }

    /// Returns the path of the implementing type, by which the gate finds the adapter's package.
    #[doc(hidden)]
    fn adapter_type(&self) -> &'static str {
        std::any::type_name::<Self>()
    }

    /// How its sans-IO replicas are made and driven, in a cluster of a size that the descriptor allows. Only
    /// [`launch`](Protocol::launch) and [`simulate`](Protocol::simulate) ask, and only where they are not written out.
    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let (protocol, why) = (self.descriptor().name, "its adapter does not implement this");
        Err(match spec.virtual_time {
            true => LaunchError::NotSimulated { protocol, why },
            false => LaunchError::Library(format!("{protocol} can't be launched: {why}")),
        })
    }

    /// Starts a cluster on the current tokio runtime. It need not have a leader yet: the first
    /// commands wait for one.
    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        check_size(&self.descriptor(), spec.replicas)?;
        self.replicas(ClusterSpec::from(&spec))?.launch(&spec).await
    }

    /// Sends commands to a cluster that another process launched and [invited](Cluster::invitation) to. Stopping it
    /// leaves the replicas alone.
    async fn join(&self, _invitation: &str) -> Result<Arc<dyn Cluster>, LaunchError> {
        Err(LaunchError::Library("its clients are all in the process that launched it".into()))
    }

    /// The type behind it, for crates that know more about one kind of protocols.
    fn as_any(&self) -> Option<&dyn Any> {
        None
    }

    /// Starts a cluster in virtual time.
    fn simulate(&self, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        check_size(&self.descriptor(), spec.replicas)?;
        self.replicas(ClusterSpec::from(spec))?.simulate(spec)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::descriptor::Family;

    struct Silent;

    impl Protocol for Silent {
        fn descriptor(&self) -> Descriptor {
            Descriptor::new("silent", Family::Raft)
        }
    }

    #[tokio::test]
    async fn an_adapter_that_says_nothing_is_refused_in_either_clock() {
        let launched = Silent.launch(LaunchSpec::in_memory(3)).await.err().unwrap();
        assert_eq!(launched.to_string(), "silent can't be launched: its adapter does not implement this");
        let simulated = Silent.simulate(&SimulationSpec::uniform(3, Duration::ZERO, 1)).err().unwrap();
        assert!(matches!(simulated, LaunchError::NotSimulated { protocol: "silent", .. }), "{simulated}");
    }
}
