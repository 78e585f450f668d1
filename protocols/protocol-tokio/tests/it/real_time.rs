//! Tests that in real time the library uses the system's clock, random numbers and threads.
#![allow(clippy::disallowed_methods, reason = "the test does what libraries do")]

use std::time::{Duration, SystemTime};

use protocol_core::{LaunchSpec, Protocol, ReplicaId};
use tokio::sync::mpsc;

use crate::probe::{Probe, ping};

#[tokio::test]
async fn nothing_is_intercepted_and_calls_are_answered() {
    let began = SystemTime::now();
    let (sender, mut seen) = mpsc::unbounded_channel();
    let probe = Probe::new(move |port, _| {
        let sender = sender.clone();
        async move {
            let random = tokio::task::spawn_blocking(rand::random::<u128>).await.unwrap();
            let answer = port.call(ReplicaId(1), ping(), Duration::MAX).await.unwrap();
            assert_eq!((answer.bytes(), protocol_tokio::is_virtual_time()), (ping().bytes(), false));
            sender.send((SystemTime::now(), random)).unwrap();
        }
    });
    let mut randoms = Vec::new();
    for _ in 0..2 {
        let cluster = probe.launch(LaunchSpec::in_memory(2)).await.unwrap();
        let (time, random) = seen.recv().await.unwrap();
        assert!((began..=SystemTime::now()).contains(&time));
        randoms.push(random);
        cluster.stop().await;
    }
    assert_ne!(randoms[0], randoms[1]);
}
