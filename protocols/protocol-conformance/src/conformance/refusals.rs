//! Checks that impossible requests are refused, with an error that names the valid alternatives.

use protocol_core::{Behaviour, Fault, FaultError, LaunchError, Protocol, ReplicaId, Settings};

use super::bench::Bench;
use super::{size, spec};

pub async fn what_can_not_be_done_is_said(protocol: &dyn Protocol) {
    check_invalid_faults(protocol).await;
    check_restart_while_running(protocol).await;
    check_invalid_settings(protocol);
}

async fn check_invalid_faults(protocol: &dyn Protocol) {
    let bench = Bench::launch(protocol, spec(protocol)).await;
    bench.commit(1).await;
    bench.inject(Fault::Crash(ReplicaId(1))).await;
    let restart = bench.cluster.inject(Fault::Restart(ReplicaId(1))).await;
    assert!(
        matches!(restart, Err(FaultError::Unsupported { .. })),
        "a restart without a log must fail with `Unsupported`, but gave {restart:?}"
    );
    let stranger = ReplicaId(size(protocol) as u32);
    for fault in
        [Fault::Crash(ReplicaId(1)), Fault::Crash(stranger), Fault::Cut { from: ReplicaId(0), to: stranger }]
    {
        let refused = bench.cluster.inject(fault).await;
        assert!(
            matches!(refused, Err(FaultError::NotApplicable { .. })),
            "{fault:?} must fail with `NotApplicable`, but gave {refused:?}"
        );
    }
    for behaviour in Behaviour::LIES {
        if !protocol.descriptor().particulars.behaviours.contains(&behaviour) {
            let refused = bench.cluster.inject(Fault::Corrupt(ReplicaId(0), behaviour)).await;
            assert!(
                matches!(refused, Err(FaultError::Unsupported { .. })),
                "{behaviour:?} must fail with `Unsupported`, but gave {refused:?}"
            );
        }
    }
    bench.stop().await;
}

async fn check_restart_while_running(protocol: &dyn Protocol) {
    let bench = Bench::launch_on_disk(protocol, spec(protocol)).await;
    let running = bench.cluster.inject(Fault::Restart(ReplicaId(0))).await;
    assert!(
        matches!(running, Err(FaultError::NotApplicable { .. })),
        "a restart of a running replica must fail with `NotApplicable`, but gave {running:?}"
    );
    bench.stop().await;
}

/// Checks that the error for an unknown setting lists all names, and that invalid values are reported as out of range.
fn check_invalid_settings(protocol: &dyn Protocol) {
    let descriptor = protocol.descriptor();
    let set = |name: &str, value| Settings::checked([(name.to_string(), value)].into(), &descriptor);
    let unknown = set("no_such_setting", 1.0).unwrap_err().to_string();
    for tunable in descriptor.tunables {
        assert!(unknown.contains(tunable.name), "the refusal does not list `{}`: {unknown}", tunable.name);
        for outside in [tunable.range.0 - 1.0, tunable.range.1 + 1.0, f64::NAN] {
            let refused = set(tunable.name, outside).unwrap_err();
            assert!(
                matches!(refused, LaunchError::SettingOutOfRange { .. }),
                "{outside} was refused, but not as out of range: {refused}"
            );
        }
    }
}
