//! Tests that the failure detector's results are reported.
#![allow(clippy::unwrap_used)]

use protocol_chitchat::Chitchat;
use protocol_conformance::conformance::dissemination::{SECOND, launch};
use protocol_core::{Fault, ReplicaId, Time};

#[test]
fn a_crash_is_detected_by_all_and_taken_back() {
    let mut simulation = launch(&Chitchat, 5, 1);
    let victim = ReplicaId(3);
    let mut suspicions_after = |fault: Option<Fault>| {
        fault.into_iter().for_each(|fault| simulation.inject(fault).unwrap());
        simulation.run_until(Time(simulation.now().0 + 5 * SECOND));
        let live = simulation.observe().replicas.into_iter().filter(|replica| replica.live);
        live.flat_map(|replica| replica.suspects).collect::<Vec<_>>()
    };
    assert_eq!(suspicions_after(None), []);
    assert_eq!(suspicions_after(Some(Fault::Crash(victim))), [victim; 4]);
    assert_eq!(suspicions_after(Some(Fault::Restart(victim))), []);
}
