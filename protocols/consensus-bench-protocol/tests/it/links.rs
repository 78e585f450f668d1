//! Tests of the notifications about links that come up again, in real and virtual time.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol_core::{
    Boot, Command, DriverOptions, Effects, Fault, Input, LaunchError, LaunchSpec, Replica, ReplicaCluster,
    ReplicaId, SimulatedCluster, SimulationSpec, Time,
};

use crate::NoMessage;

/// The notifications, as pairs of the notified replica and the peer.
type Notifications = Arc<Mutex<BTreeSet<(u32, u32)>>>;

/// A replica that records its link notifications.
struct Listener<const FIFO: bool> {
    me: ReplicaId,
    reported: Notifications,
}

impl<const FIFO: bool> Replica for Listener<FIFO> {
    type Message = NoMessage;
    type Record = Command;
    const FIFO: bool = FIFO;

    fn step(&mut self, _: Time, input: Input<NoMessage>, _: &mut Effects<Self>) {
        if let Input::Link { peer, up: true } = input {
            self.reported.lock().unwrap().insert((self.me.0, peer.0));
        }
    }
}

/// Replicas 1 and 2 crash, and the link from 1 to 3 is cut. Then replica 1 restarts, followed by replica 2.
const FAULTS: [Fault; 5] = [
    Fault::Crash(ReplicaId(1)),
    Fault::Crash(ReplicaId(2)),
    Fault::Cut { from: ReplicaId(1), to: ReplicaId(3) },
    Fault::Restart(ReplicaId(1)),
    Fault::Restart(ReplicaId(2)),
];

/// Returns the expected notifications after each of the two restarts, depending on whether links are connections.
fn expected(fifo: bool) -> [Vec<(u32, u32)>; 2] {
    if fifo {
        [vec![(0, 1), (1, 0), (1, 3)], vec![(0, 2), (1, 2), (2, 0), (2, 1), (2, 3), (3, 2)]]
    } else {
        [vec![(0, 1)], vec![(0, 2), (1, 2), (3, 2)]]
    }
}

fn options() -> DriverOptions {
    DriverOptions { forgets_safely: true, ..DriverOptions::default() }
}

fn factory<const FIFO: bool>(
    reported: &Notifications,
) -> impl Fn(Boot<Command>) -> Result<Listener<FIFO>, LaunchError> + Send + Sync + 'static {
    let reported = reported.clone();
    move |boot| Ok(Listener { me: boot.id, reported: reported.clone() })
}

fn take(reported: &Notifications) -> Vec<(u32, u32)> {
    std::mem::take(&mut *reported.lock().unwrap()).into_iter().collect()
}

fn in_virtual_time<const FIFO: bool>() {
    let reported = Notifications::default();
    let spec = SimulationSpec::uniform(4, Duration::from_millis(1), 1);
    let mut simulation = SimulatedCluster::launch(&spec, options(), factory::<FIFO>(&reported)).unwrap();
    let after: Vec<_> = FAULTS
        .into_iter()
        .map(|fault| {
            simulation.inject(fault).unwrap();
            let until = simulation.now() + Duration::from_millis(1);
            simulation.run_until(until);
            take(&reported)
        })
        .collect();
    assert_eq!(after[..3], [const { Vec::new() }; 3]);
    assert_eq!(after[3..], expected(FIFO));
}

async fn in_real_time<const FIFO: bool>() {
    let reported = Notifications::default();
    let spec = LaunchSpec::in_memory(4);
    let cluster = ReplicaCluster::launch(&spec, options(), factory::<FIFO>(&reported)).await.unwrap();
    let mut after = Vec::new();
    for fault in FAULTS {
        cluster.inject(fault).await.unwrap();
        // Each yield lets every task that is ready run once.
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        after.push(take(&reported));
    }
    assert_eq!(after[..3], [const { Vec::new() }; 3]);
    assert_eq!(after[3..], expected(FIFO));
    cluster.stop().await;
}

#[tokio::test]
async fn restart_notifies_peers_and_on_fifo_links_the_replica_too() {
    in_virtual_time::<true>();
    in_virtual_time::<false>();
    in_real_time::<true>().await;
    in_real_time::<false>().await;
}
