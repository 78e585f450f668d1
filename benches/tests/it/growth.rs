//! Tests that costs which grow are found without a baseline, and that ours do not grow.

use consensus_bench_data::metric::{HELD_HEAP_BYTES, TOTAL_CPU_NS};
use consensus_bench_run::workloads::growth::Growth;
use consensus_bench_run::workloads::{CodePath, Workload};
use consensus_bench_suite::suite;

use crate::place::Place;

fn growth(workload: &str, protocol: &str) -> Growth {
    Growth::measure(CodePath::named(workload).unwrap(), suite().get(protocol).unwrap()).unwrap().unwrap()
}

#[test]
fn growing_traffic_reaches_the_table_the_report_and_the_advice() {
    let place = Place::new();
    let printed = place.says("run --scenario stalled_disk/omnipaxos");
    assert!(printed.contains("stalled_disk/omnipaxos grows: more bytes sent per write"), "{printed}");
    let report = printed.lines().find_map(|line| line.strip_prefix("report: ")).unwrap();
    assert!(std::fs::read_to_string(report).unwrap().contains("Does a cost grow"));
    // A later run with other advice does not displace it.
    place.says("run --scenario cost --protocol raft-rs --set max_size_per_msg_bytes=0");
    let advice = place.says("recommend");
    assert!(advice.contains("\n1. omnipaxos, stalled_disk: in state transfer messages"), "{advice}");
    assert!(advice.contains("2. raft-rs, cost"), "{advice}");
}

#[test]
fn protocols_that_run_together_each_get_their_growth() {
    let printed = Place::new().says("run --scenario large_commands --protocol raft-rs,swim");
    let table = printed.split_once("last step").map_or("", |(_, table)| table);
    assert!(table.contains("large_commands/raft-rs") && table.contains("large_commands/swim"), "{printed}");
}

#[test]
fn no_count_grows_with_the_length_of_a_partition() {
    for protocol in ["dynamo", "abd", "openraft"] {
        for workload in ["long_partition", "long_outage"] {
            let found = growth(workload, protocol);
            assert!(found.metric == TOTAL_CPU_NS && found.values.len() == 3, "{found:?}");
        }
    }
}

#[test]
fn a_refused_size_is_named_and_gets_no_verdict() {
    let found = growth("large_commands", "swim");
    assert_eq!(found.factor(), None);
    assert!(
        found.remarks()[0].ends_with("4096, 16384, 65536 bytes of a command: the protocol refuses that size")
    );
}

#[test]
fn idle_raft_replicas_keep_no_records_of_their_rounds() {
    let outcome = Workload::Path(CodePath::named("idle").unwrap()).measure(suite().get("raft-rs").unwrap());
    assert!(outcome.costs().unwrap().counts[HELD_HEAP_BYTES.name()] < 250e3, "{outcome:?}");
}
