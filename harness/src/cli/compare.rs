//! `consensus-bench compare`: two runs or baselines, or a run and the committed counts.

use std::time::Duration;

use clap::Args;
use consensus_bench_compare::{ExactChange, compare_run_exact, row_of};
use consensus_bench_data::exit::{EXIT_BASELINE, EXIT_OK, EXIT_REGRESSION};
use consensus_bench_data::output::say;
use consensus_bench_data::results::{Better, ScenarioResult};
use consensus_bench_data::scenario::{self, Scenario};
use consensus_bench_data::store::{EXACT_BASELINE, Store};
use consensus_bench_gate::pair::{Rematch, Side, USUAL_BUDGET, compare_side_by_side};
use consensus_bench_load::interrupt;
use consensus_bench_run::run::Limits;
use consensus_bench_run::suite::Suite;

use super::failure::Failure;
use super::{Format, budget, step_line, store};
use crate::session::other_work::refuse_other_work;

#[derive(Args)]
pub(super) struct Compare {
    /// A baseline, a run's id, `latest` (the newest run: one target of a `cargo bench`), a path, or `exact`
    /// for the committed counts of virtual time
    a: String,
    /// What to compare it with
    b: String,
    /// Shows every metric, not only those that changed and the five main ones of a row
    #[arg(long)]
    all: bool,
    /// Exits with 3 if anything is worse, and otherwise with 5 if a row of B could not be compared
    #[arg(long)]
    fail_on_regression: bool,
    /// Time for the first side-by-side comparison of all rows, as in 30s or 5m; by default 2 minutes. Blocks
    /// get shorter to fit, down to a limit. 0s runs nothing
    #[arg(long, value_name = "TIME")]
    budget: Option<String>,
    /// Slows down commits of the second side by this share, for studies
    #[arg(long, hide = true, value_name = "SHARE")]
    plant: Option<f64>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

impl Compare {
    pub(super) fn run(&self, suite: &Suite) -> Result<u8, Failure> {
        let store = store();
        if self.a == EXACT_BASELINE {
            return self.with_exact(suite, &store);
        }
        if self.b == EXACT_BASELINE {
            let other = &self.a;
            return Err(Failure::usage(format!("name the committed counts first: `compare exact {other}`")));
        }
        let (a, b) = (store.load(&self.a)?, store.load(&self.b)?);
        if let Err(error) = interrupt::listen() {
            eprintln!("Ctrl-C will lose what was measured: {error}");
        }
        let line = step_line();
        let known = |name: &str| Some(suite.get(name).ok()?.protocol.descriptor());
        let how = Rematch { store: &store, known: &known, budget: self.budget()?, planted: self.plant };
        let plans = (store.plans(&self.a)?, store.plans(&self.b)?);
        let mut judged = compare_side_by_side(
            Side { recorded: &a, reference: Some(&self.a) },
            Side { recorded: &b, reference: Some(&self.b) },
            &how,
            |text| eprintln!("{text}"),
            |step| line.set_message(step.to_string()),
        )?;
        line.finish_and_clear();
        refuse_other_work(&mut judged, (&a, &plans.0), (&b, &plans.1));
        match self.format {
            Format::Text => say!("{}", judged.shown(self.all)),
            Format::Json => say!("{}", serde_json::to_string_pretty(&judged)?),
        }
        if interrupt::requested() {
            return Ok(interrupt::EXIT_INTERRUPTED);
        }
        if let Some(line) = judged.not_compared().filter(|_| self.fail_on_regression) {
            eprintln!("{line}");
        }
        Ok(judged.exit_code(self.fail_on_regression))
    }

    fn budget(&self) -> Result<Duration, Failure> {
        self.budget.as_ref().map_or(Ok(USUAL_BUDGET), |text| budget(text, Duration::ZERO))
    }

    /// The committed counts are those of the quick profile.
    fn with_exact(&self, suite: &Suite, store: &Store) -> Result<u8, Failure> {
        let recorded = store.load(&self.b)?;
        let results: Vec<&ScenarioResult> = recorded.runs.iter().flat_map(|run| &run.results).collect();
        let (committed, scenarios) = (store.exact_baseline()?, scenario::profile("quick")?);
        // A protocol that can't have the size of a scenario's cluster has another.
        let expected = |result: &ScenarioResult| {
            let scenario = scenario::find(&scenarios, &result.scenario.name).ok()?;
            // Counts of other seeds are committed too, in rows of their own.
            let scenario = &Scenario { seed: result.scenario.seed, ..scenario.clone() };
            let registration = suite.get(&result.protocol).ok();
            Some(
                registration
                    .map_or_else(|| scenario.clone(), |one| one.pair(scenario, Limits::default()).scenario),
            )
        };
        let comparison = compare_run_exact(&committed, results.iter().copied(), expected);
        match self.format {
            Format::Text => say!("{comparison}"),
            Format::Json => say!("{}", serde_json::to_string_pretty(&comparison)?),
        }
        let is_worse = |change: &ExactChange| {
            let of_row = results.iter().filter(|result| row_of(result) == change.row);
            let better =
                of_row.filter_map(|result| result.metric(&change.metric)).map(|metric| metric.better);
            better.into_iter().any(|better| match better {
                Better::Higher => change.new < change.old,
                Better::Lower => change.new > change.old,
                Better::Neither => false,
            })
        };
        let is_whole =
            comparison.refused.is_empty() && comparison.rows_new.is_empty() && comparison.gone.is_empty();
        Ok(match comparison.compared {
            0 => EXIT_BASELINE,
            _ if self.fail_on_regression && comparison.changed.iter().any(is_worse) => EXIT_REGRESSION,
            _ if self.fail_on_regression && !is_whole => EXIT_BASELINE,
            _ => EXIT_OK,
        })
    }
}
