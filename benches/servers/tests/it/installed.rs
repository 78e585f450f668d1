//! Brief tests of the servers that are installed on this machine. A missing server is skipped with a message.

use std::time::Duration;

use consensus_bench::scenario;
use consensus_bench_data::results::{Outcome, verdict_of};
use consensus_bench_load::progress::Progress;
use consensus_bench_run::admission::jobs_of;
use consensus_bench_run::job::Limits;
use consensus_bench_servers::acknowledgement::observe;
use protocol_core::Order;

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const BRIEF: &str = "[[scenario]]\nname = \"brief\"\nstorage = \"wal\"\nnetwork = { kind = \"tcp\" }\ntimeout_ms = 20000\n\
                     [[scenario.phase]]\nkind = \"steady\"\nduration_s = 1\nrate_per_s = 100\n";

/// Covers only the servers that start quickly. The bench targets run all of them.
#[test]
fn each_serves_and_keeps_what_it_acknowledged() {
    let suite = consensus_bench_servers::installed().unwrap();
    for name in ["etcd", "zookeeper", "nats", "rabbitmq", "redis", "serf"] {
        suite.get(name).map_err(skip::not_installed).ok();
    }
    let jobs = jobs_of(&suite, &scenario::parse("test", BRIEF).unwrap(), Limits::default()).unwrap();
    for job in jobs.iter().filter(|job| job.protocol.slowest_start() <= WAIT_TIMEOUT) {
        let result = job.run_sleeping(tempfile::tempdir().unwrap().path(), &Progress::default());
        assert_eq!(result.outcome, Outcome::Completed, "{}: {:?}", result.protocol, result.safety);
        // Gossip may miss a node.
        let order = job.protocol.descriptor().order;
        let least = if order == Order::Set { 0.9 } else { 1.0 };
        assert!(result.metric("success_ratio").unwrap().value >= least, "{}", result.protocol);
        assert!(result.safety.checked, "{}", result.protocol);
    }
}

/// The guarantee by which a system is ranked must match the observed one. Servers that start slowly are left to the
/// bench target.
#[test]
fn observed_durability_matches_the_declared_guarantee() {
    let suite = consensus_bench_servers::installed().unwrap();
    for name in ["etcd", "redis", "raft-rs"] {
        let Ok(one) = suite.get(name) else { continue };
        match observe(&*one.protocol, 20) {
            Ok(seen) => {
                let promised = seen.worth.promise().unwrap_or(one.protocol.descriptor().promise());
                assert_eq!(promised, one.protocol.promise(), "{name}: {seen:?}");
            }
            Err(why) if why.contains("strace") => skip::not_installed(why),
            Err(why) => panic!("{name}: {why}"),
        }
    }
}

/// A master that is cut off keeps acknowledging writes, and drops them when it reconnects.
#[test]
fn redis_partition_loss_is_documented_and_metrics_are_kept() {
    const CUT: &str = "[[scenario]]\nname = 'cut'\nstorage = 'wal'\nnetwork = { kind = 'tcp' }\ntimeout_ms = 5000\n\
        [scenario.measure]\nkind = 'fault_tolerance'\nrate_per_s = 100\nbefore_s = 0.5\nfor_s = 8\nafter_s = 0.5\n\
        cycles = 1\nfault = [{ kind = 'cut', target = 'leader' }]";
    let Ok(suite) = consensus_bench_servers::installed().unwrap().select(&["redis".into()]) else {
        return skip::not_installed("Redis is not installed");
    };
    // The sentinels have to replace the master during the cut.
    let cut = CUT.replace(
        "for_s = 8",
        &format!("for_s = {}", protocol_core::patient(Duration::from_secs(8)).as_secs()),
    );
    let jobs = jobs_of(&suite, &scenario::parse("test", &cut).unwrap(), Limits::default()).unwrap();
    let result = jobs[0].run_sleeping(tempfile::tempdir().unwrap().path(), &Progress::default());
    assert_eq!(result.outcome, Outcome::Completed, "{:?}", result.safety);
    // The old master answers throughout, but no write survives until the sentinels have noticed the cut.
    let outage_ns = result.metric("cut_leader_unavailability_ns").unwrap().value;
    assert!(outage_ns >= 1e9, "{outage_ns}");
    assert!(result.safety.lost > 0 && verdict_of(&result).is_documented_loss(), "{:?}", result.safety);
}

#[test]
fn clients_that_watch_register_and_lock_lose_nothing() {
    let mut suite = consensus_bench_servers::installed().unwrap();
    let shares = ["watched_percent", "leased_percent", "locked_percent"].map(|name| (name.to_string(), 30.0));
    if let Err(missing) = suite.set("etcd", &shares.into()) {
        return skip::not_installed(missing);
    }
    let suite = suite.select(&["etcd".into()]).unwrap();
    let jobs = jobs_of(&suite, &scenario::parse("test", BRIEF).unwrap(), Limits::default()).unwrap();
    let result = jobs[0].run_sleeping(tempfile::tempdir().unwrap().path(), &Progress::default());
    assert_eq!(result.outcome, Outcome::Completed, "{:?}", result.safety);
    assert_eq!(result.metric("success_ratio").unwrap().value, 1.0);
    assert!(result.safety.acknowledged >= 50, "{:?}", result.safety);
}
