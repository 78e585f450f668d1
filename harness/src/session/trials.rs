//! The short trials at the end of the overview, which recommends a setting only with its measured gain and cost.

use std::time::{Duration, Instant};

use consensus_bench_advise::advice::rank;
use consensus_bench_advise::kept_advice;
use consensus_bench_advise::trial::{TrialError, TrialLength, goal_of, job_of_row, try_out};
use consensus_bench_data::plan::Work;
use consensus_bench_data::results::{Change, Outcome, Recommendation, Status};
use consensus_bench_data::row::{Row, Run};
use consensus_bench_load::progress::{Progress, ProgressLine};
use consensus_bench_report::report::material::Material;
use consensus_bench_report::report::story::families;
use consensus_bench_run::place::is_server;
use consensus_bench_run::suite::Suite;

use super::Session;
use super::extra_error::ExtraError;

/// The plan of a trial, with the fewest rounds that give a confidence interval. Disturbed rounds are repeated.
const TRIAL_LENGTH: TrialLength = TrialLength { rounds: 6, block: Duration::from_millis(100), seed: 1 };

impl Session {
    /// Runs a trial of each family's most promising setting, and stores the outcome with its run. No round starts after
    /// `until`.
    pub(super) fn try_settings(&self, suite: &Suite, material: &Material, until: Instant) {
        for family in families(material) {
            let Some((one, run, result)) = trial_candidate(material, family.protocol) else { continue };
            if self.is_over() || Instant::now() >= until {
                break;
            }
            if let Err(error) = self.try_one(suite, one, (run, result), until) {
                error.report(&one.protocol, "trial");
            }
        }
    }

    fn try_one(
        &self,
        suite: &Suite,
        one: &Recommendation,
        (run, result): (&Run, &Row),
        until: Instant,
    ) -> Result<(), ExtraError> {
        let job = job_of_row(result, one.cell.as_ref(), suite, Default::default());
        // Skip servers, which would take seconds to start for every block.
        let Some(job) = job.filter(|job| !is_server(&*job.protocol)) else { return Ok(()) };
        let Some(folder) = self.store.folder_of(run) else { return Ok(()) };
        let mut kept = kept_advice::read(&folder)?.unwrap_or_default();
        let Some(stored) = kept.recommendations.iter_mut().find(|stored| *stored == one) else {
            return Ok(());
        };
        let line = ProgressLine::show(
            &format!("trial of {}", job.name),
            &Progress::default(),
            self.options.verbosity,
        );
        match try_out(stored, job, &TRIAL_LENGTH, Some(until)) {
            Err(TrialError::Interrupted) => return Ok(()),
            tried => tried?,
        };
        drop(line);
        rank(&mut kept.recommendations);
        Ok(kept_advice::write(&folder, &kept)?)
    }
}

/// Returns a protocol's first untested setting whose effect a trial can measure, with the run and the row that it was
/// recommended for.
fn trial_candidate<'a>(
    material: &'a Material,
    protocol: &str,
) -> Option<(&'a Recommendation, &'a Run, &'a Row)> {
    let all = material.advice.iter().flat_map(|advice| &advice.recommendations);
    all.filter(|one| one.protocol == protocol && one.status == Status::Untested)
        .filter(|one| matches!(one.change, Change::Setting { .. }))
        .filter(|one| goal_of(&one.rule, one.cell.as_ref()).is_some())
        .find_map(|one| {
            let mut rows = material
                .runs
                .iter()
                .flat_map(|run @ Run { rows, .. }| rows.iter().map(move |row| (run, row)));
            let (run, row) =
                rows.find(|(_, row)| row.protocol == protocol && row.plan.name == one.scenario)?;
            let is_one_load =
                !matches!(row.plan.work, Work::Events { .. } | Work::Groups { .. } | Work::LongLife(_));
            (is_one_load && row.outcome == Outcome::Completed).then_some((one, run, row))
        })
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::{Advice, Confidence, Severity};

    use super::*;

    fn setting(rule: &str, protocol: &str, scenario: &str) -> Recommendation {
        Recommendation {
            rule: rule.into(),
            protocol: protocol.into(),
            scenario: scenario.into(),
            cell: None,
            severity: Severity::Low,
            impact: 0.5,
            change: Change::Setting { name: "linger_us".into(), from: 0.0, to: 1_000.0 },
            with: Default::default(),
            reason: String::new(),
            evidence: Vec::new(),
            expected: None,
            confidence: Confidence::Medium,
            status: Status::Untested,
        }
    }

    #[test]
    fn no_time_is_spent_on_advice_that_no_trial_can_confirm() {
        let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/report-run/results.json");
        let mut material =
            Material::of_runs("", vec![consensus_bench_data::files::read_results(stored.as_ref()).unwrap()]);
        let worthwhile = setting("unbatched-commands", "raft-rs", "resources");
        let recommendations = vec![
            setting("unbatched-commands", "pbft", "resources"),
            setting("election-too-slow", "raft-rs", "resources"),
            setting("heartbeat-storm", "raft-rs", "fault_tolerance"),
            Recommendation { status: Status::Refused { reason: String::new() }, ..worthwhile.clone() },
            Recommendation { change: Change::Surroundings { action: String::new() }, ..worthwhile.clone() },
            worthwhile.clone(),
        ];
        material.advice = Some(Advice { recommendations, ..Advice::default() });
        assert_eq!(trial_candidate(&material, "raft-rs").map(|(one, ..)| one), Some(&worthwhile));
        assert!(trial_candidate(&material, "openraft").is_none());
    }
}
