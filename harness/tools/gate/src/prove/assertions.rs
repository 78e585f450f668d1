//! Runs the schedules of a proof again, with the debug assertions of the adapter and its library.
//!
//! A released library may fail one of its own assertions, so a failure counts only if the base has no similar one.

use std::path::PathBuf;

use consensus_bench_run::suite::Registration;
use consensus_bench_schedules::{ExploreError, FailingSeed, Violation, are_alike};

use super::{ProveError, shorten_build_error};
use crate::batch::Batch;
use crate::error::GateError;
use crate::options::{BASE, HEAD};
use crate::sides::Checkouts;
use consensus_bench_compare::verdict::{Finding, Tier, TierReport, VerdictEffect};

/// Debug assertions are slow, so they get at most this many schedules of each kind.
const MAX_SCHEDULES: u64 = 1_000;
const REPRODUCE_PREFIX: &str = "CARGO_PROFILE_RELEASE_DEBUG_ASSERTIONS=true ";

/// Runs up to `count` schedules of each kind, until one has a violation that the base lacks.
pub(super) fn run(
    sides: &Checkouts<'_>,
    registration: &Registration,
    count: u64,
    progress: &impl Fn(&str),
) -> Result<TierReport, ProveError> {
    let mut report = TierReport::new(Tier::Safety);
    let name = &registration.name;
    let count = count.min(MAX_SCHEDULES);
    let build = |side| {
        sides
            .build_with_assertions(side, registration.protocol.adapter_type(), progress)
            .map_err(shorten_build_error)
    };
    let Some(head) = build(HEAD)? else {
        report.notes.push(format!(
            "no schedule ran with debug assertions, because `{name}` is not in a library crate"
        ));
        return Ok(report);
    };
    let progress = &|what: &str| progress(&format!("with debug assertions: {what}"));
    let mut base = LazyBase { build: &|| build(BASE), program: None, violations: Vec::new() };
    let mut judged = 0;
    for batch in
        Batch::all(registration, count, count).map_err(|error| GateError::from(ExploreError::from(error)))?
    {
        let explored =
            batch.run_filtered(&head, name, progress, |found| base.lacks(found, batch, name, progress))?;
        judged += explored.schedules;
        let mut findings = batch.findings(name, &explored, VerdictEffect::Block);
        // The run without assertions has already reported the schedules that were cut off.
        findings.retain(|one| one.harm().is_some());
        let commands =
            findings.iter_mut().filter_map(Finding::schedule_mut).flat_map(|schedule| &mut schedule.repeat);
        commands.for_each(|command| command.insert_str(0, REPRODUCE_PREFIX));
        report.findings.append(&mut findings);
        if !explored.findings.is_empty() {
            break;
        }
    }
    report.notes.push(format!(
        "{judged} of the schedules also ran with the debug assertions of the adapter and its library"
    ));
    report.notes.extend(
        base.violations
            .iter()
            .map(|known| format!("violation ignored, because the base has it too: {known}")),
    );
    Ok(report)
}

/// The base with debug assertions, which is built only when the head has failed one.
struct LazyBase<'a> {
    build: &'a dyn Fn() -> Result<Option<PathBuf>, ProveError>,
    program: Option<PathBuf>,
    /// One violation of each kind that both sides have.
    violations: Vec<Violation>,
}

impl LazyBase<'_> {
    /// Returns whether the base has no violation similar to a finding's first one, under the same seed or any other
    /// seed of the batch.
    fn lacks(
        &mut self,
        found: &FailingSeed,
        batch: Batch,
        name: &str,
        progress: &dyn Fn(&str),
    ) -> Result<bool, ProveError> {
        let Some(violation) = found.violations.first() else { return Ok(false) };
        if self.violations.iter().any(|known| are_alike(known, violation)) {
            return Ok(false);
        }
        if self.program.is_none() {
            self.program = (self.build)()?;
        }
        let Some(program) = &self.program else { return Ok(true) };
        let is_alike = |other: &FailingSeed| {
            Ok::<_, ProveError>(other.violations.iter().any(|one| are_alike(one, violation)))
        };
        for seeds in [Batch { first_seed: found.seed, count: 1, ..batch }, batch] {
            if !seeds
                .run_filtered(program, name, |what| progress(&format!("base: {what}")), is_alike)?
                .findings
                .is_empty()
            {
                self.violations.push(violation.clone());
                return Ok(false);
            }
        }
        Ok(true)
    }
}
