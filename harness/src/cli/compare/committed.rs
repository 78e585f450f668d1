//! `compare exact RUN`: lists the differences between a run and the committed counts, and judges them by the policy.

use consensus_bench_compare::committed::{ReferenceSource, UnitAndDirection, judge_values};
use consensus_bench_compare::policy::{Policy, workspace_policy};
use consensus_bench_compare::rows::{ExactChange, ExactComparison, compare_rows_exact, other_settings};
use consensus_bench_compare::verdict::{
    Drift, Fact, Finding, Omission, Report, Scope, SideDescription, Tier, TierReport, VerdictEffect,
};
use consensus_bench_compare::view::screen;
use consensus_bench_data::exact_values::ExactValues;
use consensus_bench_data::exact_values::row_of;
use consensus_bench_data::results::{Better, RowOfRun, ScenarioResult};
use consensus_bench_data::scenario::{Scenarios, Work};
use consensus_bench_gate::command::output::OutputFormat;
use consensus_bench_gate::count_named;
use consensus_bench_process::output::note;
use consensus_bench_run::job::Limits;
use consensus_bench_run::settle::job_of;
use consensus_bench_run::suite::Suite;
use consensus_bench_store::{NamedRuns, Store};
use protocol_core::Operation;

use super::{Compare, Failure};

impl Compare {
    pub(super) fn compare_with_exact(&self, suite: &Suite, store: &Store) -> Result<u8, Failure> {
        let (recorded, _) = store.locate(&self.b)?;
        let committed = store.exact_baseline()?;
        let built_in = Scenarios::of_profile("quick")?;
        let rows = recorded
            .rows()
            .map(|one| (one.row, difference_from_committed(one, &committed, &built_in, suite)));
        // Only the row of a path has the counts of a workload.
        let is_path = |row: &str| {
            recorded.rows().any(|one| one.row.scenario.work == Work::Path && row_of(one.row) == row)
        };
        let of_runs =
            committed.metrics().filter(|(row, metric)| count_named(metric).is_none() || is_path(row));
        let of_runs = of_runs
            .filter_map(|(row, metric)| Some((row.into(), metric.into(), committed.get(row, metric)?)));
        let comparison = compare_rows_exact(&of_runs.collect(), rows);
        let policy = workspace_policy(store, None)?.0;
        let report = Report {
            demands: self.judging.demands(self.fail_on_regression),
            ..report_of(&comparison, &recorded, self.fail_on_regression, &policy)
        };
        let printed = match self.judging.format {
            OutputFormat::Json => Some(serde_json::to_string_pretty(&comparison)?),
            OutputFormat::Text => Some(format!("{}\n\n{comparison}", screen(&report))),
            _ => None,
        };
        let code = self.judging.show(&report, printed);
        if comparison.compared == 0 && !comparison.rows_new.is_empty() {
            note!(
                "to commit a scenario's counts, add it to `scenarios` in [exact] of ci/policy.toml, and run `baseline exact`"
            );
        }
        Ok(code)
    }
}

/// Judges the differences as the gate does, except that a count which is not worse only warns.
fn report_of(comparison: &ExactComparison, recorded: &NamedRuns, needs_all: bool, policy: &Policy) -> Report {
    let side = |value: fn(&ExactChange) -> f64| -> ExactValues {
        comparison
            .changed
            .iter()
            .map(|change| (change.row.clone(), change.metric.clone(), value(change)))
            .collect()
    };
    let known = |row: &str, metric: &str| {
        let mut of_row = recorded.rows().filter(|one| row_of(one.row) == row);
        let found = of_row.find_map(|one| one.row.metric(metric))?;
        Some(UnitAndDirection { unit: found.unit.clone(), better: found.better })
    };
    let source = ReferenceSource::Committed("cargo consensus-bench baseline exact");
    let (_, mut findings) = judge_values(
        Tier::Exact,
        &side(|change| change.old),
        &side(|change| change.new),
        source,
        known,
        policy,
    );
    for finding in findings.iter_mut().filter(|finding| {
        finding.change().is_some_and(|change| change.better == Better::Neither)
            || finding.worsening() < Some(0.0)
    }) {
        finding.effect = VerdictEffect::Warn;
    }
    let new = if needs_all { Omission::UnusableBase } else { Omission::New };
    findings.extend(
        comparison.refused.iter().map(|row| Finding::omitted(&row.name, Omission::UnusableBase, &row.reason)),
    );
    findings.extend(
        comparison.rows_new.iter().map(|row| Finding::omitted(row, new, "its counts are not committed")),
    );
    let gone = |name: &String| {
        Finding::new(name, Fact::Outdated(Drift::Row), VerdictEffect::Block)
            .because("this count no longer exists")
    };
    findings.extend(comparison.gone.iter().map(gone));
    let tier = TierReport { judged: comparison.compared, findings, ..TierReport::new(Tier::Exact) };
    Report::new(Scope::Stored, None, SideDescription::named(&recorded.name), vec![tier])
}

/// Describes how a row's conditions differ from those of its committed counts, or returns `None` if they match. Counts
/// without a recorded task are assumed to come from a built-in scenario.
fn difference_from_committed(
    RowOfRun { run, row }: RowOfRun,
    committed: &ExactValues,
    built_in: &Scenarios,
    suite: &Suite,
) -> Option<String> {
    let registration = suite.get(&row.protocol).ok();
    let mut usual = registration.map(|one| one.settings.clone()).unwrap_or_default();
    if let Some(task) = committed.task(&row_of(row)) {
        if task != row.task_digest(|name| run.manifest.topologies.get(name).cloned()) {
            return Some("its scenario differs from the scenario of the committed counts".into());
        }
        // The share of reads is part of the task.
        let reads = row.settings.get_key_value(Operation::READ_PERCENT.name);
        usual.extend(reads.map(|(name, &percent)| (name.clone(), percent)));
        return other_settings(row, &usual);
    }
    other_settings(row, &usual).or_else(|| {
        let mut scenario = built_in.all.iter().find(|scenario| scenario.name == row.scenario.name)?.clone();
        // Counts of other seeds are committed too, in rows of their own.
        scenario.seed = row.scenario.seed;
        // A protocol that does not support the scenario's cluster size runs with another size.
        let scenario =
            registration.map_or(scenario.clone(), |one| job_of(one, &scenario, Limits::default()).scenario);
        let expected = ScenarioResult { scenario, ..row.clone() };
        Some(expected.task().difference(&row.task())?.to_string())
    })
}
