//! Runs the conformance checks on the contract's template, and on a toy with and without virtual time.

mod example {
    include!("../../consensus-bench-protocol/template.rs");

    /// The example, under a name that tells its checks from the toy's.
    pub struct Example;

    impl Protocol for Example {
        fn descriptor(&self) -> Descriptor {
            Descriptor { name: "example", ..PrimaryBackup.descriptor() }
        }

        fn replicas(&self, spec: ClusterSpec) -> Result<Replicas, LaunchError> {
            PrimaryBackup.replicas(spec)
        }
    }
}
mod toy;

use std::sync::Arc;

use async_trait::async_trait;
use protocol_conformance::Checks;
use protocol_core::{Cluster, Descriptor, LaunchError, LaunchSpec, Protocol};
use toy::{InRealTimeOnly, Slip, WithSlip};

/// The toy without virtual time, under a name that tells its checks from the others.
struct Renamed(InRealTimeOnly);

#[async_trait]
impl Protocol for Renamed {
    fn descriptor(&self) -> Descriptor {
        Descriptor { name: "in-real-time-only", ..self.0.descriptor() }
    }

    async fn launch(&self, spec: LaunchSpec) -> Result<Arc<dyn Cluster>, LaunchError> {
        self.0.launch(spec).await
    }
}

fn main() -> std::process::ExitCode {
    protocol_conformance::run([
        Checks::of(example::Example).schedules(20),
        Checks::of(WithSlip(Slip::None)),
        Checks::of(Renamed(InRealTimeOnly(WithSlip(Slip::None)))),
    ])
}
