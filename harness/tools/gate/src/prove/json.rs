//! The JSON form of a proof. Nothing reads it back.

use consensus_bench_compare::verdict::{self, Objection, Omission, SideDescription, Tier};
use consensus_bench_compare::view::json::TierReport;
use consensus_bench_data::results::Machine;
use serde::Serialize;

use super::{Conformance, Library, Proof};

const SCHEMA_VERSION: u32 = 1;

/// The results for a change to one protocol. A missing result was not checked, because an earlier check had decided.
#[derive(Serialize)]
pub(crate) struct ProofJson<'a> {
    schema_version: u32,
    verdict: &'static str,
    protocol: &'a str,
    implementation: &'a str,
    base: &'a Option<SideDescription>,
    head: &'a SideDescription,
    libraries: &'a [Library],
    machine: &'a Machine,
    same_program: bool,
    /// The counts in virtual time, and the instructions.
    counts: Option<TierReport>,
    conformance: &'a Option<Conformance>,
    safety: Option<TierReport>,
    schedules: u64,
    byzantine_schedules: u64,
    speed: Option<TierReport>,
    notes: Vec<&'a String>,
    reproduce: &'a [String],
}

impl<'a> From<&'a Proof> for ProofJson<'a> {
    fn from(proof: &'a Proof) -> Self {
        let report = &proof.report;
        let same_program = report.findings().any(|finding| finding.omission() == Some(Omission::SameProgram));
        let of = |tiers: &[Tier]| {
            let parts = report.tiers.iter().filter(|one| tiers.contains(&one.tier) && !same_program).cloned();
            let join = |mut all: verdict::TierReport, part: verdict::TierReport| {
                let is_skipped = part.omission().is_some_and(Omission::is_excused);
                all.include(if is_skipped {
                    verdict::TierReport { status: all.status.clone(), ..part }
                } else {
                    part
                });
                all
            };
            parts.reduce(join).as_ref().map(TierReport::from)
        };
        ProofJson {
            schema_version: SCHEMA_VERSION,
            verdict: match report.decision().objection {
                None => "proven",
                Some(Objection::Violation) => "unsafe",
                Some(objection) if objection.is_against_change() => "worse",
                Some(_) => "undecided",
            },
            protocol: &proof.protocol,
            implementation: &proof.implementation,
            base: &report.base,
            head: &report.head,
            libraries: &proof.libraries,
            machine: &report.machine,
            same_program,
            counts: of(&[Tier::Exact, Tier::Instructions]),
            conformance: &proof.conformance,
            safety: of(&[Tier::Safety]).filter(|_| proof.schedules[0] > 0),
            schedules: proof.schedules[0],
            byzantine_schedules: proof.schedules[1],
            speed: of(&[Tier::Paired]),
            notes: report.notes.iter().chain(report.tiers.iter().flat_map(|tier| &tier.notes)).collect(),
            reproduce: &proof.reproduce,
        }
    }
}
