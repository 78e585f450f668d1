//! Tests that a replica is created with its start time, even after a crash.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol_core::{
    Boot, Command, DriverOptions, Effects, Fault, Input, LaunchError, LaunchSpec, Replica, ReplicaCluster,
    ReplicaId, SimulatedCluster, SimulationSpec, StorageSpec, Time,
};

use crate::NoMessage;

/// The creation time and the start time of each incarnation.
type Times = Arc<Mutex<Vec<(Time, Time)>>>;

struct Clock(Time, Times);

impl Replica for Clock {
    type Message = NoMessage;
    type Record = Command;

    fn step(&mut self, now: Time, input: Input<NoMessage>, _: &mut Effects<Self>) {
        if matches!(input, Input::Start) {
            self.1.lock().unwrap().push((self.0, now));
        }
    }
}

fn factory(times: &Times) -> impl Fn(Boot<Command>) -> Result<Clock, LaunchError> + Send + Sync + 'static {
    let times = times.clone();
    move |boot| Ok(Clock(boot.now(), times.clone()))
}

#[test]
fn virtual_boot_time_equals_the_time_of_the_first_step() {
    let times = Times::default();
    let mut spec = SimulationSpec::uniform(1, Duration::ZERO, 1);
    spec.durable = true;
    spec.clock_skew_ppm = vec![1_000];
    let mut simulation = SimulatedCluster::launch(&spec, DriverOptions::default(), factory(&times)).unwrap();
    simulation.run_until(Time(1_000_000));
    simulation.inject(Fault::Crash(ReplicaId(0))).unwrap();
    simulation.inject(Fault::Restart(ReplicaId(0))).unwrap();
    let by_its_own_clock = Time(1_001_000);
    assert_eq!(*times.lock().unwrap(), [(Time(0), Time(0)), (by_its_own_clock, by_its_own_clock)]);
}

#[tokio::test]
async fn real_boot_time_keeps_advancing_after_a_crash() {
    let times = Times::default();
    let folder = tempfile::tempdir().unwrap();
    let storage = StorageSpec::Wal { folder: folder.path().into() };
    let spec = LaunchSpec { storage, ..LaunchSpec::in_memory(1) };
    let cluster = ReplicaCluster::launch(&spec, DriverOptions::default(), factory(&times)).await.unwrap();
    while times.lock().unwrap().is_empty() {
        tokio::task::yield_now().await;
    }
    cluster.inject(Fault::Crash(ReplicaId(0))).await.unwrap();
    cluster.inject(Fault::Restart(ReplicaId(0))).await.unwrap();
    while times.lock().unwrap().len() < 2 {
        tokio::task::yield_now().await;
    }
    cluster.stop().await;
    let times = times.lock().unwrap();
    assert!(times[0].0 <= times[0].1 && times[0].1 <= times[1].0 && times[1].0 <= times[1].1, "{times:?}");
    assert!(times[0].0 < times[1].0, "{times:?}");
}
