//! The entry points of bench targets, each of which is a single call. Only this module uses Criterion.
//!
//! Ids have the form `scenario/protocol/parameter=value`. Criterion's flags apply both to the closed loops that
//! Criterion times and to the open loops that the harness measures.

mod agenda;
mod args;
mod aside;
mod closed;
mod environment;
mod family_filter;
mod matching;
mod overhead;
mod overview;
mod paths;
mod profiler;
mod profiles;
mod samples;
mod target;
mod target_scenario;
mod test_flags;
mod times;

use std::process::ExitCode;

use crate::child_requests::take_over;
pub use args::BenchArgs;
pub use closed::with_criterion;
use consensus_bench_command::chosen_scenarios;
use consensus_bench_compare::benchmark::PATHS_NAME;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_process::exit::with_final_code;
use consensus_bench_process::output::note;
use consensus_bench_run::settle::resize::set_samples;
use consensus_bench_run::suite::Suite;
use consensus_bench_run::workloads::{CodePath, PATHS};
pub use environment::PROTOCOLS_VARIABLE;
use environment::{chosen_protocols, configured_scenarios, has_quick_loads, named_protocol};
pub use overhead::{Bare, Commit, overhead};
use target::{BenchTarget, usage_error};
use target_scenario::{ClosedLoopMode, SetupError, TargetScenario};

/// The samples of the target `reads`, which has a row for each read mode and shows no percentile beyond p99.
const READS_SAMPLES: u64 = 10_000;

/// Runs the overview of these protocols: the main scenarios in a short form, then one summary with measured advice.
///
/// A filter that names protocols gives the overview of those protocols. Any other filter runs the scenarios that it matches
/// in full, so a package needs no other target in a plain `cargo bench`.
///
/// ```no_run
/// # let suite = consensus_bench::suite::Suite::default();
/// let code = consensus_bench::bench::overview_of(&["my-raft", "raft-rs"], &suite);
/// ```
pub fn overview_of(protocols: &[&str], suite: &Suite) -> ExitCode {
    run(suite, || overview::target(protocols, suite, &BenchArgs::from_env()))
}

/// Runs the target `commit`, which has only the closed loop, with 1, 64 and 256 clients. It measures the given protocols, unless
/// a filter or [`PROTOCOLS_VARIABLE`] selects others.
///
/// ```no_run
/// # let suite = consensus_bench::suite::Suite::default();
/// let code = consensus_bench::bench::commit_of(&["my-raft"], &suite);
/// ```
pub fn commit_of(protocols: &[&str], suite: &Suite) -> ExitCode {
    run(suite, || {
        Ok(BenchTarget::new(
            "commit",
            vec![TargetScenario::commit(&select_protocols("commit", protocols, suite)?)?],
        ))
    })
}

/// Runs the named scenarios. For a load scenario, Criterion first times a closed loop with the scenario's clients. The
/// harness then measures the scenario itself.
///
/// ```no_run
/// # let suite = consensus_bench::suite::Suite::default();
/// let code = consensus_bench::bench::scenarios(&["low_load", "stress"], &suite);
/// ```
pub fn scenarios(names: &[&str], suite: &Suite) -> ExitCode {
    run(suite, || scenarios_target(names, suite))
}

/// Runs [`scenarios`] for the given protocols only, unless a filter or [`PROTOCOLS_VARIABLE`] selects others. This
/// keeps slow scenarios from running for every protocol by default.
///
/// ```no_run
/// # let suite = consensus_bench::suite::Suite::default();
/// let code = consensus_bench::bench::scenarios_of(&["disks"], &["my-raft"], &suite);
/// ```
pub fn scenarios_of(names: &[&str], protocols: &[&str], suite: &Suite) -> ExitCode {
    run(suite, || scenarios_target(names, &select_protocols(names.first().unwrap_or(&""), protocols, suite)?))
}

/// Measures response times with `percent` % reads, without Criterion. Every protocol that supports reads runs in each
/// of its read modes.
///
/// ```no_run
/// # let suite = consensus_bench::suite::Suite::default();
/// let code = consensus_bench::bench::reads(90.0, &suite);
/// ```
pub fn reads(percent: f64, suite: &Suite) -> ExitCode {
    run(suite, || {
        let latency = configured_scenarios()?.take("latency")?;
        let mut scenario = Scenario { read_percent: Some(percent), ..latency };
        if has_quick_loads() {
            set_samples(&mut scenario, READS_SAMPLES);
            scenario.about = "response times of reads and of writes".into();
        }
        Ok(BenchTarget::new("reads", vec![TargetScenario::new(scenario, suite, ClosedLoopMode::Off)?]))
    })
}

/// Runs the target `paths`, in which Criterion times each workload of these protocols, unless a filter or
/// [`PROTOCOLS_VARIABLE`] selects others. An empty list means all protocols.
///
/// ```no_run
/// # let suite = consensus_bench::suite::Suite::default();
/// let code = consensus_bench::bench::paths_of(&[], &suite);
/// ```
pub fn paths_of(protocols: &[&str], suite: &Suite) -> ExitCode {
    run(suite, || {
        let selected = select_protocols(PATHS_NAME, protocols, suite)?;
        let scenarios = PATHS.iter().map(CodePath::scenario).collect();
        Ok(BenchTarget::new(
            PATHS_NAME,
            TargetScenario::from_scenarios(scenarios, &selected, ClosedLoopMode::Scenario)?,
        ))
    })
}

/// Runs every scenario of the preset for every protocol, without Criterion.
///
/// ```no_run
/// # let suite = consensus_bench::suite::Suite::default();
/// let code = consensus_bench::bench::comprehensive(&suite);
/// ```
pub fn comprehensive(suite: &Suite) -> ExitCode {
    run(suite, || {
        let scenarios = TargetScenario::from_scenarios(
            chosen_scenarios(&configured_scenarios()?, &[] as &[&str])?,
            suite,
            ClosedLoopMode::Off,
        )?;
        Ok(BenchTarget::new("comprehensive", scenarios))
    })
}

/// Runs a target, unless this process was started to measure a part of another run.
fn run(suite: &Suite, target: impl FnOnce() -> Result<BenchTarget, SetupError>) -> ExitCode {
    let measure = || {
        test_flags::hide_from_criterion();
        family_filter::spell_out(suite);
        target().map_or_else(|error| usage_error(&error), |target| target.run(suite))
    };
    take_over(suite).unwrap_or_else(|| with_final_code(measure))
}

fn scenarios_target(names: &[&str], suite: &Suite) -> Result<BenchTarget, SetupError> {
    let scenarios =
        if names.is_empty() { Vec::new() } else { chosen_scenarios(&configured_scenarios()?, names)? };
    Ok(BenchTarget::new(
        names.first().unwrap_or(&"scenarios"),
        TargetScenario::from_scenarios(scenarios, suite, ClosedLoopMode::Scenario)?,
    ))
}

/// Returns the protocols that a target measures, and prints how to select the others.
fn select_protocols(target: &str, protocols: &[&str], suite: &Suite) -> Result<Suite, SetupError> {
    let args = BenchArgs::from_env();
    let asked = chosen_protocols(protocols, suite, &args);
    let selected = suite.select(&asked)?;
    let others = suite.all().len().saturating_sub(selected.all().len());
    if others > 0 && !args.list && named_protocol(suite, &args).is_none() {
        // Cargo sets this variable for the programs that it starts.
        let package =
            std::env::var("CARGO_PKG_NAME").map_or_else(|_| String::new(), |name| format!(" -p {name}"));
        note!(
            "{target}: {}; run {others} more protocols with `cargo bench{package} --bench {target} -- NAME` or \
             {PROTOCOLS_VARIABLE}=all",
            asked.join(", ")
        );
    }
    Ok(selected)
}
