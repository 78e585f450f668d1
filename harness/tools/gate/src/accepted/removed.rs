//! The entry that accepts that a protocol or one of its benchmarks is gone.

use schemars::JsonSchema;
use serde::Deserialize;

use super::slowdown::{benchmark_of, quoted};
use consensus_bench_compare::verdict::{Fact, Finding};

/// An accepted removal. A protocol that is renamed is removed under its former name.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Removed {
    pub(super) protocol: String,
    /// The benchmark that the protocol no longer has, or none if the whole protocol is gone.
    #[serde(default)]
    pub(super) benchmark: Option<String>,
    pub(super) reason: String,
}

impl Removed {
    pub(super) fn covers(&self, finding: &Finding) -> bool {
        finding.fact == Fact::Removal
            && finding.row.protocol() == self.protocol
            && self.benchmark.as_ref().is_none_or(|benchmark| *benchmark == benchmark_of(finding))
    }
}

/// Returns the entry that accepts a finding on something that is gone. `protocols` are those of the head.
pub(super) fn entry_for(finding: &Finding, protocols: &[&str]) -> String {
    let protocol = finding.row.protocol();
    let is_whole = !protocols.contains(&protocol);
    let benchmark =
        if is_whole { String::new() } else { format!("\nbenchmark = {}", quoted(&benchmark_of(finding))) };
    format!("[[removed]]\nprotocol = {}{benchmark}\nreason = \"it is no longer offered\"", quoted(protocol))
}
