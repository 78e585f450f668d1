//! The surveys of workloads that a comparison keeps, so that its later stages and the later tiers of a gate need not run them again.

mod settings;

use std::collections::BTreeMap;
use std::sync::Mutex;

use crate::sides::ComparisonError;
use crate::timings::workloads::{Surveyed, survey};
use consensus_bench_run::workloads::Workload;
use protocol_core::locked;

use crate::pairing::Pairing;
use crate::surveys::settings::Variants;
use crate::verdict::{Finding, TierReport};

/// The surveys so far.
#[derive(Default)]
pub struct Surveys {
    surveyed: Mutex<BTreeMap<String, Result<Vec<Surveyed>, ComparisonError>>>,
    variants: Mutex<BTreeMap<String, Variants>>,
    instructions: Mutex<BTreeMap<String, Finding>>,
}

fn key_of<'a>(pairing: &Pairing, workloads: impl IntoIterator<Item = &'a Workload>) -> String {
    format!("{:?} {:?}", pairing.sides, workloads.into_iter().map(Workload::name).collect::<Vec<_>>())
}

impl Surveys {
    /// Returns the survey of a pairing's workloads.
    pub fn of(&self, pairing: &Pairing) -> Result<Vec<Surveyed>, ComparisonError> {
        let workloads = pairing.workloads();
        let mut surveyed = locked(&self.surveyed);
        surveyed
            .entry(key_of(pairing, &workloads))
            .or_insert_with(|| survey(pairing.counted_sides(), &workloads))
            .clone()
    }

    /// Returns a pairing under its other settings.
    pub(crate) fn variants(&self, pairing: &Pairing, surveyed: &[Surveyed]) -> Variants {
        let mut variants = locked(&self.variants);
        variants
            .entry(key_of(pairing, &pairing.workloads()))
            .or_insert_with(|| Variants::of(pairing, surveyed))
            .clone()
    }

    /// Remembers the finding on a workload's instructions.
    pub(crate) fn remember(&self, pairing: &Pairing, workload: &Workload, report: &TierReport) {
        let finding = report.findings.iter().find(|finding| finding.change().is_some()).cloned();
        locked(&self.instructions).extend(finding.map(|finding| (key_of(pairing, [workload]), finding)));
    }

    /// Returns the finding on a workload's instructions, if they were counted.
    pub(crate) fn instructions_of(&self, pairing: &Pairing, workload: &Workload) -> Option<Finding> {
        locked(&self.instructions).get(&key_of(pairing, [workload])).cloned()
    }
}
