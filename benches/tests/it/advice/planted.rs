//! Wrappers that give a protocol a problem that no setting explains. The protocols themselves stay unchanged.

use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;

use protocol_core::{
    Answered, AppliedLog, Command, Fault, FaultError, LaunchError, Observation, Protocol, ReplicaId,
    Simulation, SimulationSpec, Time,
};

/// A deliberate problem.
#[derive(Clone, Copy, Debug)]
pub enum Plant {
    /// Every command makes this many extra allocations.
    Allocations(usize),
    /// The last replica's links have this extra delay in both directions, which their settings do not show.
    SlowFollower(Duration),
}

/// A protocol with a deliberate problem.
pub struct Planted {
    pub protocol: Arc<dyn Protocol>,
    pub plant: Plant,
}

impl Protocol for Planted {
    protocol_core::forward_description!(protocol);

    fn simulate(&self, spec: &SimulationSpec) -> Result<Box<dyn Simulation>, LaunchError> {
        let mut inner = self.protocol.simulate(spec)?;
        match self.plant {
            Plant::Allocations(per_command) => Ok(Box::new(Allocating { inner, per_command })),
            Plant::SlowFollower(extra_delay) => {
                let slow = ReplicaId(spec.replicas as u32 - 1);
                for other in ReplicaId::all(spec.replicas).filter(|&other| other != slow) {
                    for (from, to) in [(slow, other), (other, slow)] {
                        inner
                            .inject(Fault::Degrade { from, to, extra_delay, loss: 0.0 })
                            .map_err(|error| LaunchError::Library(error.to_string()))?;
                    }
                }
                Ok(inner)
            }
        }
    }
}

/// A simulation that makes needless allocations for every command.
struct Allocating {
    inner: Box<dyn Simulation>,
    per_command: usize,
}

impl Simulation for Allocating {
    fn now(&self) -> Time {
        self.inner.now()
    }

    fn submit(&mut self, at: Time, command: Command, deadline: Time) {
        (0..self.per_command).for_each(|_| drop(black_box(Box::new(0_u64))));
        self.inner.submit(at, command, deadline);
    }

    fn inject(&mut self, fault: Fault) -> Result<(), FaultError> {
        self.inner.inject(fault)
    }

    fn run_until(&mut self, until: Time) {
        self.inner.run_until(until);
    }

    fn run_until_answer(&mut self, until: Time) -> bool {
        self.inner.run_until_answer(until)
    }

    fn limit_events(&mut self, most: u64) {
        self.inner.limit_events(most);
    }

    fn take_answers(&mut self) -> Vec<Answered> {
        self.inner.take_answers()
    }

    fn events(&self) -> u64 {
        self.inner.events()
    }

    fn observe(&self) -> Observation {
        self.inner.observe()
    }

    fn audit(&self) -> Vec<(ReplicaId, AppliedLog)> {
        self.inner.audit()
    }
}
