//! Estimates the highest sustainable rate of an aged cluster. The rate search (the ladder) needs a fresh cluster after
//! every overload, and ageing each would take minutes. So one cluster is aged in a closed loop, and the ladder's rate
//! is lowered for that cluster's slowdown against a young cluster and for the requests that its pauses would make late.

use std::path::Path;
use std::time::{Duration, Instant};

use consensus_bench_data::metric;
use consensus_bench_data::results::{Metric, Outcome};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::KneeSearch;
use consensus_bench_load::interrupt;
use consensus_bench_stats::median;
use protocol_core::Order;

use super::super::RunError;
use super::closed::ClosedStage;
use crate::job::Job;
use crate::place::{is_external, rate_limit_per_s};
use crate::resources::HeapCounts;
use crate::run::block::{ROUND_LIMIT, launch_serving};
use crate::run::life::{RealTimeLife, default_commands};

/// The time for which the rate must be sustainable.
const SUSTAIN_DURATION_S: f64 = 60.0;
/// The share of requests that the latency target's percentile allows to be late.
const MAX_LATE_SHARE: f64 = 0.01;
/// Ageing takes at most this many times as long as a confirming probe, and at most `SUSTAIN_DURATION_S`.
const MAX_AGEING_PROBES: f64 = 24.0;
/// A cluster whose memory still grows is aged up to this multiple of the usual life, because its tables have yet to
/// double.
const GROWING_LIFE_FACTOR: f64 = 1.25;
/// The number of pairs of rounds in which the aged and the young cluster alternate.
const ROUND_PAIRS: usize = 7;
/// The smallest slowdown that so few pairs can distinguish from noise.
const MIN_SLOWDOWN: f64 = 1.1;
/// A pause without CPU time may be a machine stall, unless it occurs at least this often.
const MIN_RECURRING_PAUSES: usize = 3;
/// Pauses from this share of the latency target upwards are used to detect growth with the cluster's age.
const NOTICEABLE_PAUSE_SHARE: f64 = 0.05;
/// Gossip below this rate spreads updates in rounds, so a closed loop would mostly wait.
const MIN_EAGER_GOSSIP_PER_S: f64 = 2_000.0;

/// A pause that is longer than the latency target.
#[derive(Clone, Copy, Debug)]
struct Overrun {
    after_commands: f64,
    by_s: f64,
}

/// Lowers the result's highest rate to that of an aged cluster, and keeps the ladder's rate as a separate metric.
/// `slow_per_s` is the capacity that the ladder saw while the machine was slow.
pub(super) fn measure(
    job: &Job,
    search: &KneeSearch,
    slow_per_s: Option<f64>,
    folder: &Path,
    row: &mut Row,
) -> Result<(), RunError> {
    let Some(young_per_s) = row.metric(metric::SUSTAINABLE_PER_S).map(|rate| rate.value) else {
        return Ok(());
    };
    // A closed loop would exceed a limit that the user has set, or load a cluster that others use.
    let is_limited = rate_limit_per_s(&*job.protocol, &job.checked_settings()?).is_some()
        || is_external(&*job.protocol)
        || young_per_s >= search.highest_per_s;
    if is_limited || job.protocol.descriptor().order == Order::Set && young_per_s < MIN_EAGER_GOSSIP_PER_S {
        return Ok(());
    }
    let limit = Duration::from_secs_f64(SUSTAIN_DURATION_S.min(MAX_AGEING_PROBES * search.confirm_s));
    let target_s = job.plan.target.response_p99_ms / 1e3;
    let mut life = RealTimeLife::begin(job, folder)?;
    let still_grows = age(&mut life, default_commands(job)? as f64, (young_per_s, target_s), limit)?;
    let (commands, overruns) = (life.commands() as f64, overruns(&life, target_s));
    let busy_pauses =
        life.pauses_longer_than(Duration::from_secs_f64(NOTICEABLE_PAUSE_SHARE * target_s)).into_iter();
    let busy_pauses = Vec::from_iter(
        busy_pauses
            .filter(|(_, was_busy)| *was_busy)
            .map(|(pause, _)| (pause.after_commands as f64, pause.ns / 1e9)),
    );
    // Two clusters can't listen on the same ports.
    let young = job.plan.network.base_port.is_none().then(|| launch_serving(job, &job.plan, folder));
    let mut slowdown = 1.0;
    if let Some(young) = young.transpose()? {
        slowdown =
            slowdown_against(&life, &young, (young_per_s * search.probe_s).min(commands / 4.0) as u64)?;
        row.safety.include(young.check()?);
    }
    row.safety.include(life.closed.check()?);
    if interrupt::requested() {
        row.outcome = Outcome::Interrupted;
        return Ok(());
    }
    // The pauses of a growing cluster get longer, so nothing is known beyond the number of commands that it has run.
    let known_commands = match still_grows {
        true if !overruns.is_empty() => Some(commands),
        true => age_of_first_overrun(&busy_pauses, target_s).map(|age| age.max(commands)),
        false => None,
    };
    let known_per_s = known_commands.map_or(f64::INFINITY, |commands| commands / SUSTAIN_DURATION_S);
    let aged = |per_s: f64| rate_with_overruns(&overruns, per_s / slowdown, commands).min(known_per_s);
    let [usual, slow] =
        [young_per_s, slow_per_s.unwrap_or(young_per_s)].map(|per_s| aged(per_s) / young_per_s);
    let lowered =
        |per_s: f64, factor: f64| if factor < 1.0 { (per_s * factor).floor().max(1.0) } else { per_s };
    for rate in row.metrics.iter_mut().filter(|metric| metric.key == metric::SUSTAINABLE_PER_S) {
        rate.value = lowered(rate.value, slow);
        rate.lower = rate.lower.map(|lower| lowered(lower, usual).min(rate.value));
        rate.upper = rate.upper.map(|upper| lowered(upper, usual).max(rate.value));
    }
    row.metrics.extend(
        [(metric::YOUNG_SUSTAINABLE_PER_S, young_per_s), (metric::AGED_BY_COMMANDS, commands)]
            .map(|(key, value)| Metric::measured(key, value, None, 1)),
    );
    Ok(())
}

/// Ages the cluster for its usual life, or until no later pause can matter. Returns whether its memory grew in the
/// second half of that life, or `true` if ageing ended before that half.
fn age(
    life: &mut RealTimeLife,
    usual: f64,
    (young_per_s, target_s): (f64, f64),
    limit: Duration,
) -> Result<bool, RunError> {
    let (until, mut heap_at_half, mut grows) = (Instant::now() + limit, None, false);
    let heap = || HeapCounts::now().map(|heap| heap.live_bytes as f64);
    while Instant::now() < until && !interrupt::requested() {
        life.run_slice()?;
        let commands = life.commands() as f64;
        heap_at_half = heap_at_half.or_else(|| heap().filter(|_| commands >= usual / 2.0));
        grows = heap().zip(heap_at_half).is_some_and(|(now, half)| now > 1.2 * half);
        let is_old = commands >= usual * if grows { GROWING_LIFE_FACTOR } else { 1.0 };
        if is_old
            || commands
                >= SUSTAIN_DURATION_S
                    * rate_with_overruns(&overruns(life, target_s), young_per_s, f64::INFINITY)
        {
            break;
        }
    }
    Ok(grows || (life.commands() as f64) < usual / 2.0)
}

fn overruns(life: &RealTimeLife, target_s: f64) -> Vec<Overrun> {
    let pauses = life.pauses_longer_than(Duration::from_secs_f64(target_s));
    let are_recurring = pauses.iter().filter(|(_, was_busy)| !was_busy).count() >= MIN_RECURRING_PAUSES;
    let own = pauses.into_iter().filter(|(_, was_busy)| *was_busy || are_recurring);
    own.map(|(pause, _)| Overrun {
        after_commands: pause.after_commands as f64,
        by_s: pause.ns / 1e9 - target_s,
    })
    .collect()
}

/// Returns the number of commands after which pauses will exceed the latency target, if they have grown with the
/// cluster's age as they do for tables that double. Each pause is given as the commands before it and its seconds.
fn age_of_first_overrun(pauses: &[(f64, f64)], target_s: f64) -> Option<f64> {
    let &(age, longest_s) = pauses.iter().max_by(|one, other| one.1.total_cmp(&other.1))?;
    // Two doublings earlier a pause takes a quarter of the time, or half while the machine is slow.
    let early = pauses.iter().filter(|(earlier, _)| *earlier <= 0.3 * age);
    let early_s = early.map(|&(_, pause_s)| pause_s).reduce(f64::max)?;
    (longest_s >= 2.0 * early_s).then(|| age * target_s / longest_s)
}

/// Returns the aged cluster's slowdown relative to a cluster of the ladder's age, or 1 if it is within the noise.
fn slowdown_against(aged: &RealTimeLife, young: &ClosedStage, young_commands: u64) -> Result<f64, RunError> {
    let (clients, commands) = (aged.shape.clients, aged.shape.commands);
    young.round(clients, young_commands.max(1), ROUND_LIMIT)?;
    let mut ratios = Vec::new();
    for _ in (0..ROUND_PAIRS).take_while(|_| !interrupt::requested()) {
        let old = aged.closed.round(clients, commands, ROUND_LIMIT)?;
        ratios.push(old.as_secs_f64() / young.round(clients, commands, ROUND_LIMIT)?.as_secs_f64());
    }
    // All pairs except one must agree.
    let is_slower = ratios.iter().filter(|&&ratio| ratio > MIN_SLOWDOWN).count() + 1 >= ROUND_PAIRS;
    Ok(median(&mut ratios).filter(|_| is_slower).unwrap_or(1.0))
}

/// Returns the highest rate, up to the capacity, at which few enough requests are late, for a cluster that had these
/// overruns in `lived_commands` commands.
///
/// Requests are late while a pause exceeds the latency target, and afterwards until the spare capacity has cleared the
/// backlog.
fn rate_with_overruns(overruns: &[Overrun], capacity_per_s: f64, lived_commands: f64) -> f64 {
    const STEP: f64 = 0.99;
    let holds = |rate_per_s: &f64| {
        let commands = lived_commands.min(SUSTAIN_DURATION_S * rate_per_s);
        let met = overruns.iter().filter(|overrun| overrun.after_commands <= commands);
        let spare = 1.0 - rate_per_s / capacity_per_s;
        met.map(|overrun| overrun.by_s).sum::<f64>() <= spare * MAX_LATE_SHARE * commands / rate_per_s
    };
    let rates = std::iter::successors(Some(capacity_per_s), |rate_per_s| Some(STEP * rate_per_s));
    rates.take_while(|&rate_per_s| rate_per_s > 1.0).find(holds).unwrap_or(capacity_per_s.min(1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rate(overruns: &[(f64, f64)], lived_commands: f64) -> f64 {
        let overruns =
            Vec::from_iter(overruns.iter().map(|&(after_commands, by_s)| Overrun { after_commands, by_s }));
        rate_with_overruns(&overruns, 100_000.0, lived_commands)
    }

    #[test]
    fn without_overruns_the_capacity_holds() {
        assert_eq!(rate(&[], 400_000.0), 100_000.0);
    }

    #[test]
    fn only_pauses_that_grow_with_age_are_expected_to_exceed_the_target() {
        let doubling = [(115_000.0, 0.02), (230_000.0, 0.04), (460_000.0, 0.08)];
        assert_eq!(age_of_first_overrun(&doubling, 0.1), Some(575_000.0));
        let compactions = [(100_000.0, 0.05), (200_000.0, 0.06), (300_000.0, 0.05), (400_000.0, 0.08)];
        assert_eq!(age_of_first_overrun(&compactions, 0.1), None);
        assert_eq!(age_of_first_overrun(&[(460_000.0, 0.08)], 0.1), None, "one pause shows no trend");
    }

    #[test]
    fn recurring_pause_limits_the_rate_to_one_percent_late() {
        // At 16,667/s there is a pause every 6 s, and its 50 ms overrun makes requests late for 60 ms.
        let found = rate(&[1e5, 2e5, 3e5, 4e5].map(|after| (after, 0.05)), 400_000.0);
        assert!((16_500.0..=16_667.0).contains(&found), "{found}");
    }

    #[test]
    fn rate_is_lowered_to_avoid_a_very_long_pause() {
        let found = rate(&[(480_000.0, 2.0)], 500_000.0);
        assert!((7_900.0..8_000.0).contains(&found), "{found}");
    }
}
