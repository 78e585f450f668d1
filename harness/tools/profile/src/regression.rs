//! Finds the causes of a regression. For CPU time, both programs profile themselves under the same load, and the
//! functions that grew by more than the sampling error are named. For a pause, the head profiles that moment of its
//! life. Stored programs have no debug sections, so their inlined functions are attributed to the callers.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use consensus_bench_data::child::ask;
use consensus_bench_data::plan::Lifespan;
use consensus_bench_load::load_kind::LoadKind;
use consensus_bench_load::quantity::{count, in_unit};
use consensus_bench_profile::{ThreadSampling, inclusive_samples, stacks_of, take_profile};
use consensus_bench_run::life::{Life, Pause};
use consensus_bench_run::run::RunError;
use consensus_bench_run::suite::Suite;
use serde::{Deserialize, Serialize};

use super::decision::MatchResult;
use super::match_plan::{BASE, HEAD, Match, MatchLoad, MatchSide};
use super::matches::MATCH_BLOCK_TIMEOUT;
use super::quantity::Quantity;
use crate::life::request_life;
use crate::part::{BlockLoad, Part, RowBlock};

/// The seconds for which each side samples. The kernel often allows only 250 samples a second.
const PROFILE_S: f64 = 4.0;
/// The number of standard errors by which a function's cost has to grow.
const MIN_Z_SCORE: f64 = 3.0;
const MAX_NAMED_FUNCTIONS: usize = 3;
/// A function is named only if its certainty is at least this fraction of the highest. This excludes callers, which
/// grow with the function but less certainly.
const MIN_RELATIVE_Z_SCORE: f64 = 0.8;

/// The samples of a profile.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Samples {
    all: u64,
    /// The samples of the most frequently sampled functions.
    functions: BTreeMap<String, u64>,
    /// The samples within each function of the code under test, including its callees. Earlier versions report none.
    #[serde(default)]
    within: BTreeMap<String, u64>,
}

/// Profiles the load of a block in this process.
pub(crate) fn sample_block(suite: &Suite, block: &RowBlock, seconds: f64) -> Result<Samples, RunError> {
    let load = match block.load {
        BlockLoad::Closed { clients, .. } | BlockLoad::Saturated { clients, .. } => {
            LoadKind::Closed { clients }
        }
        BlockLoad::Open { rate_per_s, .. } => LoadKind::Open { rate_per_s },
        BlockLoad::Heap { .. } | BlockLoad::Fault => return Ok(Samples::default()),
    };
    let (pair, folder) = block.prepare(suite)?;
    let taken = take_profile(&pair, load.into(), Duration::from_secs_f64(seconds), folder.path());
    let taken = taken.map_err(|error| RunError::Failed(error.to_string()))?;
    let (within, profile) = (inclusive_samples(stacks_of(&taken)), taken.attribution);
    let functions = profile.functions.into_iter().map(|share| (share.of, share.samples)).collect();
    Ok(Samples { all: profile.sampling.samples, functions, within })
}

/// Returns the causes of a quantity that got worse, one per line. `debug_program` is the head's program with its debug
/// sections.
pub(crate) fn find_causes(
    spec: &Match,
    quantity: &Quantity,
    played: &MatchResult,
    debug_program: &Path,
) -> Vec<String> {
    let grown = match (spec.load, &played.head_life) {
        (MatchLoad::Life(span), Some((life, Some(pause)))) if quantity.metric == Quantity::PAUSE.metric => {
            return vec![describe_pause(pause, spec, (span, life), debug_program)];
        }
        (MatchLoad::Life(span), Some((life, _))) if quantity.metric == Quantity::AGED_CPU.metric => {
            grown_with_age(spec, span, life)
        }
        _ if quantity.metric == Quantity::CPU.metric => grown_in_blocks(spec, played),
        _ => None,
    };
    let line = |(function, ns): (String, f64)| format!("+{} per commit in {function}", in_unit(ns, "ns"));
    grown.into_iter().flatten().map(line).collect()
}

/// Returns a lifespan that ends after `commands` commands, even if sampling slows the life down.
fn span_ending_after(commands: u64, span: Lifespan) -> Lifespan {
    Lifespan { commands: Some(commands), limit_s: 4.0 * span.limit_s }
}

fn describe_pause(
    pause: &Pause,
    spec: &Match,
    (span, life): (Lifespan, &Life),
    debug_program: &Path,
) -> String {
    let asked = spec.life_request(
        &spec.head,
        span_ending_after(pause.after_commands.min(life.commands()), span),
        Some(pause.slice..pause.slice + 1),
    );
    let function = request_life(debug_program, asked).ok().and_then(|lived| lived.life.profiled_function);
    let function = function.map_or_else(String::new, |function| format!(" in {function}"));
    format!(
        "a pause of {}{function}, after {} commands",
        in_unit(pause.ns, "ns"),
        count(pause.after_commands as f64)
    )
}

fn grown_with_age(spec: &Match, span: Lifespan, life: &Life) -> Option<Vec<(String, f64)>> {
    let aged = life.old_age()?;
    let commands = (life.slice_commands * aged.len() as u64) as f64;
    let sample = |player: &MatchSide| {
        let lived = request_life(
            &player.program,
            spec.life_request(player, span_ending_after(life.commands(), span), Some(aged.clone())),
        )
        .ok()?;
        let ns = 1e9 * lived.samples as f64 / f64::from(ThreadSampling::PER_S) / commands;
        Some((Samples { all: lived.samples, within: lived.within, ..Samples::default() }, ns))
    };
    // Run the sides one after the other, because these samples follow the wall clock.
    let ((before, before_ns), (after, after_ns)) = (sample(&spec.base)?, sample(&spec.head)?);
    Some(grown_functions([&before, &after], [before_ns, after_ns]))
}

/// Returns the functions that grew, or `None` if a side can't profile itself.
fn grown_in_blocks(spec: &Match, played: &MatchResult) -> Option<Vec<(String, f64)>> {
    let (before, _) = *played.medians.get(Quantity::CPU.metric)?;
    let cpu_ns = [before, before * (1.0 + played.metrics.get(Quantity::CPU.metric)?.shift.relative)];
    let loads = match spec.load {
        MatchLoad::Timed(load) => vec![BlockLoad::new(load, 0, PROFILE_S)],
        // Earlier versions know only the second load.
        MatchLoad::Saturated(clients) => {
            vec![BlockLoad::Saturated { clients, commits: 0 }, BlockLoad::Closed { clients, commits: 0 }]
        }
        MatchLoad::Life(_) | MatchLoad::Fixed(..) => return None,
    };
    let sample = |side| {
        let player = if side == HEAD { &spec.head } else { &spec.base };
        let part =
            |&load| Part::Profile { block: Box::new(spec.block_request(player, load)), seconds: PROFILE_S };
        loads.iter().find_map(|load| ask::<Samples>(&player.program, &part(load), MATCH_BLOCK_TIMEOUT).ok())
    };
    Some(grown_functions([&sample(BASE)?, &sample(HEAD)?], cpu_ns))
}

/// Returns the functions that grew, with the added nanoseconds per commit. Functions of the code under test are
/// preferred over all others.
fn grown_functions([before, after]: [&Samples; 2], cpu_ns: [f64; 2]) -> Vec<(String, f64)> {
    let among = |functions_of: fn(&Samples) -> &BTreeMap<String, u64>, is_complete: bool| {
        // The cost and its variance. An unlisted function may have as many samples as the least sampled function in the
        // list.
        let cost = |samples: &Samples, function: &str, cpu_ns: f64| {
            let seen = functions_of(samples)
                .get(function)
                .or(functions_of(samples).values().min().filter(|_| !is_complete));
            let (seen, per_sample) = (seen.copied().unwrap_or(0) as f64, cpu_ns / samples.all.max(1) as f64);
            (per_sample * seen, per_sample.powi(2) * seen.max(1.0))
        };
        let growth = |function: &String| {
            let (old, new) = (cost(before, function, cpu_ns[0]), cost(after, function, cpu_ns[1]));
            (function.clone(), new.0 - old.0, (new.0 - old.0) / (old.1 + new.1).sqrt())
        };
        let mut grown = Vec::from_iter(functions_of(after).keys().map(growth));
        grown.sort_by(|a, b| b.2.total_cmp(&a.2));
        let least = MIN_Z_SCORE.max(MIN_RELATIVE_Z_SCORE * grown.first().map_or(0.0, |best| best.2));
        let certain =
            grown.into_iter().take(MAX_NAMED_FUNCTIONS).filter(|(.., certainty)| *certainty > least);
        Vec::from_iter(certain.map(|(function, ns, _)| (function, ns)))
    };
    let of_author =
        if before.within.is_empty() { Vec::new() } else { among(|samples| &samples.within, true) };
    if of_author.is_empty() { among(|samples| &samples.functions, false) } else { of_author }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(functions: &[(&str, u64)]) -> Samples {
        Samples {
            all: 1_000,
            functions: functions.iter().map(|&(name, count)| (name.into(), count)).collect(),
            within: BTreeMap::new(),
        }
    }

    #[test]
    fn a_function_whose_callees_grew_is_named_and_its_callers_are_not() {
        let within = |functions| Samples { within: samples(functions).functions, ..samples(&[]) };
        let (before, after) =
            (within(&[("receive", 500), ("decode", 60)]), within(&[("receive", 545), ("decode", 145)]));
        let [(name, ns)] = &grown_functions([&before, &after], [1_000.0, 1_100.0])[..] else { panic!() };
        assert_eq!((name.as_str(), ns.round()), ("decode", 100.0));
    }

    #[test]
    fn only_growth_beyond_the_sampling_error_is_named() {
        let before = samples(&[("step", 600), ("send", 398), ("tick", 2)]);
        let after = samples(&[("step", 560), ("send", 350), ("audit", 90)]);
        let [(name, ns)] = &grown_functions([&before, &after], [1_000.0, 1_100.0])[..] else { panic!() };
        assert_eq!((name.as_str(), ns.round()), ("audit", 97.0));
        assert_eq!(grown_functions([&before, &before], [1_000.0, 1_010.0]), []);
    }
}
