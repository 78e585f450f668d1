//! The trait through which the benchmark launches a protocol.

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

/// A protocol that can be benchmarked.
///
/// An implementation provides a descriptor, and either [`replicas`](Protocol::replicas), which works in both real and
/// virtual time, or [`launch`](Protocol::launch).
#[async_trait]
pub trait Protocol: Send + Sync {
    /// Returns the description of the protocol.
    fn descriptor(&self) -> Descriptor;

    /// Returns the guarantee that clients get. The default is the descriptor's guarantee; override it if an
    /// acknowledgement guarantees less.
    fn promise(&self) -> &'static str {
        let descriptor = self.descriptor();
        if self.survives_power_failure() {
            descriptor.promise()
        } else {
            descriptor.promise_without_power_failures()
        }
    }

    /// Returns whether the guarantee holds when a replica's machine crashes, and not only its process. Return `false` for
    /// a library that writes its log but does not wait for the disk. That is the default for one that never restarts.
    ///
    /// A simulated crash then keeps all that was written, scenarios inject no faults of disks, and the protocol is ranked
    /// only with others of its kind.
    fn survives_power_failure(&self) -> bool {
        !self.descriptor().particulars.never_restarts
    }

    /// Returns whether replicas finish their work and catch up after faults without a new command. Return `false` for a
    /// library whose new leader appends no empty entry. Schedules then send commands before they check the recovery.
    fn recovers_when_idle(&self) -> bool {
        true
    }

    /// Returns the failure-detection times that apply, given the scenario's times and these settings. A system that has
    /// its own times ignores the scenario's.
    fn timing(&self, scenario: Timing, settings: &Settings) -> Timing {
        scenario.set_by(settings)
    }

    /// Returns the minimum and maximum time for which a leader is silent before other replicas start to replace it.
    ///
    /// These are the election timeouts, unless the library has its own rules. The result is accurate to within one tick
    /// of the library and one heartbeat interval.
    fn election_window(&self, timing: Timing, _settings: &Settings) -> (Duration, Duration) {
        (timing.election_min, timing.election_max)
    }

    /// Returns whether the replicas support this kind of change. A scenario that needs another kind is reported as
    /// *unsupported*, and fault schedules leave such changes out.
    fn supports(&self, _change: &Change) -> bool {
        false
    }

    /// Returns the tunables that enable library features which are off by default, such as permanent learners, each
    /// with values to choose from. `explore --wide` and the gate choose these values at random, so no value may weaken
    /// the protocol's guarantee.
    fn rare_settings(&self) -> &'static [(Tunable, &'static [f64])] {
        &[]
    }

    /// Returns the longest time that a cluster may take to start, or a replica to restart, on a busy machine.
    fn slowest_start(&self) -> Duration {
        Duration::from_secs(10)
    }

    /// Returns the path of the implementing type, which the gate uses to find the adapter's package.
    #[doc(hidden)]
    fn adapter_type(&self) -> &'static str {
        std::any::type_name::<Self>()
    }

    /// Returns the factory and the driver options for the protocol's sans-IO replicas. The cluster has a size that the
    /// descriptor allows.
    ///
    /// Only the default implementations of [`launch`](Protocol::launch) and [`simulate`](Protocol::simulate) call this
    /// method.
    fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
        let protocol = self.descriptor().name;
        let why = "its adapter does not implement this";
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

    /// Connects as a client to a cluster that another process launched, using that cluster's
    /// [invitation](Cluster::invitation). Stopping the returned cluster does not stop the replicas.
    async fn join(&self, _invitation: &str) -> Result<Arc<dyn Cluster>, LaunchError> {
        Err(LaunchError::Library("only the process that launched this cluster can send it commands".into()))
    }

    /// Returns whether the replicas are another program, which this process drives through pipes.
    #[doc(hidden)]
    fn is_program(&self) -> bool {
        false
    }

    /// Returns `self` as `Any`, for crates that need to downcast to a particular kind of protocol. The default is
    /// `None`.
    fn as_any(&self) -> Option<&dyn Any> {
        None
    }

    /// Starts a cluster in virtual time.
    fn simulate(&self, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        check_size(&self.descriptor(), spec.replicas)?;
        let replicas = self.replicas(ClusterSpec::from(spec))?;
        if self.survives_power_failure() { replicas } else { replicas.with_lasting_writes() }.simulate(spec)
    }
}

/// Implements the methods of [`Protocol`] that only describe a protocol, by calling those of a wrapper's field. A wrapper
/// that forwarded them by hand would miss each new one.
#[doc(hidden)]
#[macro_export]
macro_rules! forward_description {
    ($field:tt) => {
        fn descriptor(&self) -> $crate::Descriptor {
            self.$field.descriptor()
        }

        fn promise(&self) -> &'static str {
            self.$field.promise()
        }

        fn survives_power_failure(&self) -> bool {
            self.$field.survives_power_failure()
        }

        fn recovers_when_idle(&self) -> bool {
            self.$field.recovers_when_idle()
        }

        fn timing(&self, scenario: $crate::Timing, settings: &$crate::Settings) -> $crate::Timing {
            self.$field.timing(scenario, settings)
        }

        fn election_window(
            &self,
            timing: $crate::Timing,
            settings: &$crate::Settings,
        ) -> (std::time::Duration, std::time::Duration) {
            self.$field.election_window(timing, settings)
        }

        fn supports(&self, change: &$crate::Change) -> bool {
            self.$field.supports(change)
        }

        fn rare_settings(&self) -> &'static [($crate::Tunable, &'static [f64])] {
            self.$field.rare_settings()
        }

        fn slowest_start(&self) -> std::time::Duration {
            self.$field.slowest_start()
        }
    };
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
    async fn default_adapter_fails_to_launch_and_to_simulate() {
        let launched = Silent.launch(LaunchSpec::in_memory(3)).await.err().unwrap();
        assert_eq!(launched.to_string(), "silent can't be launched: its adapter does not implement this");
        let simulated = Silent.simulate(&SimulationSpec::uniform(3, Duration::ZERO, 1)).err().unwrap();
        assert!(matches!(simulated, LaunchError::NotSimulated { protocol: "silent", .. }), "{simulated}");
    }
}
