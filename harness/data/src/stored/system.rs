//! Infers the kind of system of a row that does not state it.

use crate::metric;
use crate::results::{ScenarioResult, System};
use crate::scenario::TransportKind;

/// The servers that had adapters before rows stated their system. The name of an implementation begins with them.
const PRODUCTS: [&str; 6] = ["etcd", "nats", "rabbitmq", "redis", "serf", "zookeeper"];
/// The end of the definition of a commit, for a server of a manifest.
const OF_MANIFEST: &str = ", as its manifest states";
/// The text that follows the product in the implementation of a running cluster.
const RUNNING: &str = ", a running cluster";

/// Returns a row's system. One that was not stored reads as a library, which the marks of the others correct.
pub(super) fn system_of(row: &ScenarioResult) -> System {
    if row.system != System::Library {
        row.system
    } else if row.metric(metric::THROUGH_PIPE).is_some() {
        System::Program
    } else if row.implementation.contains(RUNNING) {
        System::RunningCluster
    } else if row.commit_means.ends_with(OF_MANIFEST) || is_of_product(row) {
        System::Server
    } else if row.scenario.placement.place.is_some() {
        System::Processes
    } else {
        System::Library
    }
}

fn is_of_product(row: &ScenarioResult) -> bool {
    let Some((product, version)) = row.implementation.split_once(' ') else { return false };
    PRODUCTS.contains(&product)
        && version.starts_with(|letter: char| letter.is_ascii_digit())
        && row.scenario.network.kind == TransportKind::Tcp
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::files::sample_run;
    use crate::results::Metric;

    /// Reads a row over TCP that has no system, after these of its fields were replaced.
    fn read_with(fields: &Value) -> ScenarioResult {
        let mut row = sample_run().results.remove(0);
        row.scenario.network.kind = TransportKind::Tcp;
        let Value::Object(mut stored) = json!(row) else { unreachable!() };
        stored.remove("system");
        stored.extend(fields.as_object().unwrap().clone());
        serde_json::from_value(Value::Object(stored)).unwrap()
    }

    #[test]
    fn an_older_row_gets_its_system() {
        let through_pipe = Metric::measured(metric::THROUGH_PIPE, 1.0, None, 1);
        for (fields, expected) in [
            (json!({ "metrics": [] }), System::Library),
            (json!({ "implementation": "etcd raft 3.6" }), System::Library),
            (json!({ "metrics": [through_pipe] }), System::Program),
            (json!({ "protocol": "raft-rs@ssh" }), System::Processes),
            (json!({ "protocol": "etcd@ssh", "implementation": "etcd 3.4.23" }), System::Server),
            (json!({ "commit_means": "one-node, as its manifest states" }), System::Server),
            (json!({ "implementation": "redis, a running cluster, 3 nodes" }), System::RunningCluster),
            (json!({ "implementation": "etcd 3.6", "system": "program" }), System::Program),
        ] {
            assert_eq!(read_with(&fields).system, expected, "{fields}");
        }
    }

    #[test]
    fn an_older_row_keeps_metrics_that_its_system_no_longer_gets() {
        let allocations = [Metric::measured(metric::ALLOCATIONS_PER_COMMIT, 9.0, None, 1)];
        let row = read_with(&json!({ "metrics": allocations, "protocol": "raft-rs@processes" }));
        assert_eq!(row.metrics, allocations);
    }
}
