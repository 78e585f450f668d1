//! Bench targets: a scenario and one call. The only module that sees Criterion.
//!
//! Ids read `scenario/protocol/parameter=value`. A target obeys Criterion's flags for Criterion's
//! part (closed loop) and for the harness's own (open loop, in phases).

mod args;
mod aside;
mod closed;
mod environment;
mod matching;
mod overhead;
mod overview;
mod piece;
mod profiler;
mod samples;
mod target;
mod times;

use std::process::ExitCode;

pub use crate::call::Call;
pub use args::BenchArgs;
pub use closed::criterion;
use consensus_bench_data::plan::Plan;
use consensus_bench_data::scenario::Scenario;
use consensus_bench_gate::answer::take_over;
use consensus_bench_run::run::Limits;
use consensus_bench_run::suite::{Registration, Suite};
use criterion::BenchmarkGroup;
use criterion::measurement::WallTime;
pub use environment::{FILE_VARIABLE, PRESET_VARIABLE, PROFILE_VARIABLE, PROTOCOLS_VARIABLE};
use environment::{chosen_protocols, configured_plans};
pub use overhead::{Bare, Commit, overhead};
use piece::{Closed, Piece, Unusable, commit_scenario};
pub use profiler::PprofProfiler;
use target::{Target, usage};

/// Runs the overview of these protocols: the main scenarios in a short form, then one summary with measured advice.
///
/// A filter that names protocols gives the overview of those protocols. Any other filter runs the scenarios that it matches
/// in full, so a package needs no other target in a plain `cargo bench`.
pub fn overview_of(protocols: &[&str], suite: &Suite) -> ExitCode {
    run(suite, || overview::target(protocols, suite, &BenchArgs::from_env()))
}

/// The target `commit`: the closed loop alone, with 1, 64 and 256 clients.
pub fn commit(suite: &Suite) -> ExitCode {
    run(suite, || Ok(Target::of("commit", vec![Piece::commit(suite)?])))
}

/// As [`commit`], of some protocols only unless a filter or [`PROTOCOLS_VARIABLE`] asks for others.
pub fn commit_of(protocols: &[&str], suite: &Suite) -> ExitCode {
    run(suite, || Ok(Target::of("commit", vec![Piece::commit(&usual("commit", protocols, suite)?)?])))
}

/// One benchmark of the target `commit` inside `group` of another target, whose name is given too.
pub fn commit_closed_loop(
    group: &mut BenchmarkGroup<'_, WallTime>,
    name: &str,
    args: &BenchArgs,
    protocol: &Registration,
    clients: usize,
) -> Result<(), String> {
    let scenario = commit_scenario().map_err(|error| error.to_string())?;
    let scenario = Scenario { name: name.into(), ..scenario };
    closed::closed_loop(group, args, &protocol.pair(&scenario, Limits::default()), clients, true).map(drop)
}

/// The target of some scenarios: where one is about load, the closed loop with its clients under
/// Criterion; then what the harness measures of it.
pub fn scenarios(names: &[&str], suite: &Suite) -> ExitCode {
    run(suite, || of_scenarios(names, suite))
}

/// As [`scenarios`], of some protocols only unless a filter or [`PROTOCOLS_VARIABLE`] asks for others: what
/// takes long is not done for all by default.
pub fn scenarios_of(names: &[&str], protocols: &[&str], suite: &Suite) -> ExitCode {
    run(suite, || of_scenarios(names, &usual(names.first().unwrap_or(&""), protocols, suite)?))
}

/// Returns `None`, so that the caller runs its scenarios in full, unless this process was started to measure a part of another
/// run. Use [`overview_of`] in one target for an overview.
pub fn overview(_names: &[&str], _protocols: &[&str], suite: &Suite) -> Option<ExitCode> {
    take_over(suite)
}

/// The target of response times where this share of commands reads, in percent: every protocol that can read, in each of its
/// ways, without Criterion.
pub fn reads(percent: f64, suite: &Suite) -> ExitCode {
    run(suite, || {
        let plan = Plan { read_percent: Some(percent), ..configured_plans()?.take("latency")? };
        Ok(Target::of("reads", vec![Piece::of(plan, suite, Closed::Nothing)?]))
    })
}

/// Every scenario of the preset over every protocol, without Criterion.
pub fn comprehensive(suite: &Suite) -> ExitCode {
    run(suite, || {
        let pieces = Piece::all(configured_plans()?.take_all(), suite, Closed::Nothing)?;
        Ok(Target::of("comprehensive", pieces))
    })
}

/// Runs a target, unless this process was started to measure a part of another run.
fn run(suite: &Suite, target: impl FnOnce() -> Result<Target, Unusable>) -> ExitCode {
    take_over(suite)
        .unwrap_or_else(|| target().map_or_else(|error| usage(&error), |target| target.run(suite)))
}

fn of_scenarios(names: &[&str], suite: &Suite) -> Result<Target, Unusable> {
    let file = configured_plans()?;
    let plans = names.iter().map(|name| file.take(name)).collect::<Result<_, _>>()?;
    Ok(Target::of(names.first().unwrap_or(&"scenarios"), Piece::all(plans, suite, Closed::Scenario)?))
}

/// Returns the protocols that a target measures, and says how to get the others.
fn usual(target: &str, protocols: &[&str], suite: &Suite) -> Result<Suite, Unusable> {
    let args = BenchArgs::from_env();
    let asked = chosen_protocols(protocols, &args);
    let selected = suite.select(&asked)?;
    let others = suite.all().len().saturating_sub(selected.all().len());
    if others > 0 && !args.list {
        // As cargo says to what it starts.
        let package =
            std::env::var("CARGO_PKG_NAME").map_or_else(|_| String::new(), |name| format!(" -p {name}"));
        eprintln!(
            "{target}: {}; {others} more protocols with `cargo bench{package} --bench {target} -- NAME` or \
             {PROTOCOLS_VARIABLE}=all",
            asked.join(", ")
        );
    }
    Ok(selected)
}
