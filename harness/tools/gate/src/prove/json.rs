//! The JSON form of a proof.

use consensus_bench_data::results::Machine;
use serde::Serialize;

use super::conformance::Conformance;
use super::library::Library;
use super::verdict::{PROOF_SCHEMA_VERSION, Proof, ProofVerdict};
use consensus_bench_compare::verdict::SideDescription;
use consensus_bench_compare::view::json::TierReport;

/// The results for a change to one protocol. A missing result was not checked, because an earlier check had decided.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct ProofJson {
    /// [`PROOF_SCHEMA_VERSION`] of the writer.
    pub schema_version: u32,
    /// The verdict.
    pub verdict: ProofVerdict,
    /// The protocol, by its name in the suite.
    pub protocol: String,
    /// The library behind it, with its version.
    pub implementation: String,
    /// The commit that the change is compared with.
    pub base: SideDescription,
    /// The change.
    pub head: SideDescription,
    /// The libraries that are patched in the head.
    pub libraries: Vec<Library>,
    /// The machine that ran the measurements.
    pub machine: Machine,
    /// Whether both commits build the same program.
    pub same_program: bool,
    /// The results of the counts in virtual time.
    pub counts: Option<TierReport>,
    /// The results of the conformance tests.
    pub conformance: Option<Conformance>,
    /// The results of the fault schedules.
    pub safety: Option<TierReport>,
    /// The number of schedules requested.
    pub schedules: u64,
    /// The number of plain schedules with a Byzantine replica, or zero if the protocol tolerates none.
    pub byzantine_schedules: u64,
    /// The timings of all benchmarks.
    pub speed: Option<TierReport>,
    /// Additional notes, one sentence each.
    pub notes: Vec<String>,
    /// The commands that reproduce the proof, in order.
    pub reproduce: Vec<String>,
}

impl From<&Proof> for ProofJson {
    fn from(proof: &Proof) -> ProofJson {
        ProofJson {
            schema_version: PROOF_SCHEMA_VERSION,
            verdict: proof.verdict,
            protocol: proof.protocol.clone(),
            implementation: proof.implementation.clone(),
            base: proof.base.clone(),
            head: proof.head.clone(),
            libraries: proof.libraries.clone(),
            machine: proof.machine.clone(),
            same_program: proof.same_program,
            counts: proof.counts.as_ref().map(Into::into),
            conformance: proof.conformance.clone(),
            safety: proof.safety.as_ref().map(Into::into),
            schedules: proof.schedules,
            byzantine_schedules: proof.byzantine_schedules,
            speed: proof.speed.as_ref().map(Into::into),
            notes: proof.notes.clone(),
            reproduce: proof.reproduce.clone(),
        }
    }
}
