//! Old against new in a long life: pauses, the cost of an aged commit, and settled memory.
//!
//! A life takes seconds, but repeats exactly and averages over many commands. So one round of both sides can clear a quantity,
//! and a change counts when each of three rounds shows it.

use std::sync::Mutex;

use consensus_bench_data::child::PartError;
use consensus_bench_data::plan::Lifespan;
use consensus_bench_load::machine::allowed_cores;
use consensus_bench_run::life::{Life, Pause};
use protocol_core::locked;

use super::decision::Played;
use super::duet::at_once;
use super::judge::Judged;
use super::match_plan::{Match, NEW, OLD};
use super::quantity::Quantity;
use crate::life::ask_life;
use crate::report::{FindingVerdict, Shift};

const ROUNDS: usize = 3;
/// The longest pauses of both sides are compared by rank, so that a new one shows below a longer one that both have.
const RANKS: usize = 16;
/// A pause has to grow by this much besides its tolerance, and memory by these bytes.
const LEAST_PAUSE_NS: f64 = 2e6;
const LEAST_BYTES: f64 = 16_384.0;
/// Lives may hold gigabytes, so at most this many matches run at once.
const MOST_AT_ONCE: usize = 4;

/// Plays matches of long lives, each on a core of its own.
pub(super) fn play_all(matches: &[(&Match, Lifespan)]) -> Vec<Played> {
    let mut cores = Vec::from_iter(allowed_cores().into_iter().rev().take(MOST_AT_ONCE).map(Some));
    cores.resize(cores.len().max(1), None);
    let (waiting, played) =
        (Mutex::new(matches.iter().enumerate()), Mutex::new(vec![Played::default(); matches.len()]));
    let next = || locked(&waiting).next();
    at_once(None, &Vec::from_iter(0..cores.len()), |worker| {
        while let Some((index, &(of, span))) = next() {
            let found = play(&of.quantities, || round(of, span, cores[worker]));
            locked(&played)[index] = found;
        }
    });
    locked(&played).clone()
}

/// Runs both lives, and returns them or the side that failed.
fn round(of: &Match, span: Lifespan, core: Option<usize>) -> Result<[Life; 2], (usize, PartError)> {
    let live = |side| {
        let player = if side == NEW { &of.new } else { &of.old };
        let life =
            ask_life(&player.program, of.life_of(player, span, None)).map_err(|error| (side, error))?.life;
        match life.safety.violations.first() {
            Some(reason) => Err((side, PartError::Unsafe { reason: reason.clone() })),
            None => Ok(life),
        }
    };
    let mut lives = at_once(core, &[OLD, NEW], live);
    // A violation of the new side counts even if the old one can't run.
    let new = lives.remove(NEW)?;
    Ok([lives.remove(OLD)?, new])
}

fn play(quantities: &[Quantity], mut round: impl FnMut() -> Result<[Life; 2], (usize, PartError)>) -> Played {
    let (mut played, mut seen) = (Played::default(), vec![Vec::new(); quantities.len()]);
    let mut minima: Option<[Life; 2]> = None;
    for _ in 0..ROUNDS {
        let mut lives = match round() {
            Ok(lives) => lives,
            Err((side, error)) => return Played::failed(side, &error),
        };
        // A time limit may have ended one life earlier.
        let all = lives.iter().chain(minima.iter().flatten());
        let slices = all.map(|life| life.slices_ns.len()).min().unwrap_or(0);
        lives.iter_mut().chain(minima.iter_mut().flatten()).for_each(|life| life.truncate(slices));
        let minima = minima.get_or_insert_with(|| lives.clone());
        minima.iter_mut().zip(&lives).for_each(|(minima, life)| minima.keep_minima(life));
        for (quantity, seen) in quantities.iter().zip(&mut seen) {
            seen.extend(values(quantity, &lives, minima));
        }
        played.lived = Some((minima[NEW].clone(), newest_pause(minima)));
        if quantities
            .iter()
            .zip(&seen)
            .all(|(quantity, seen)| verdict(quantity, seen) == FindingVerdict::Passed)
        {
            break;
        }
    }
    for (quantity, seen) in quantities.iter().zip(&seen) {
        let Some(&(before, after)) = seen.last() else {
            played.why_not = played
                .why_not
                .take()
                .or((quantity.metric != Quantity::SETTLED.metric).then(|| TOO_SLOW.into()));
            continue;
        };
        let change = |(before, after): &(f64, f64)| after.max(1.0) / before.max(1.0) - 1.0;
        let [lower, upper] =
            [f64::min, f64::max].map(|pick| seen.iter().map(change).reduce(pick).unwrap_or(0.0));
        // The chance that so many rounds agree in their direction.
        let (pairs, p) = (seen.len(), 0.5_f64.powi(seen.len() as i32 - 1));
        let shift = Shift {
            relative: change(&(before, after)),
            lower,
            upper,
            p,
            pairs,
            detectable: quantity.tolerance,
        };
        played.metrics.insert(quantity.metric, Judged { verdict: verdict(quantity, seen), shift });
        played.medians.insert(quantity.metric, (before, after));
    }
    played
}

const TOO_SLOW: &str = "it commits too slowly for a long life within the time limit";

/// Returns a quantity of both sides. Pauses are those of the minima so far, at the rank where the new side is worst.
fn values(quantity: &Quantity, [old, new]: &[Life; 2], minima: &[Life; 2]) -> Option<(f64, f64)> {
    if quantity.metric == Quantity::SETTLED.metric {
        return old.peak_bytes(0).zip(new.peak_bytes(0));
    }
    let (aged, speed) = (old.old_age()?, old.computation_ns());
    if quantity.metric == Quantity::AGED.metric {
        return Some((old.cost_ns(aged.clone(), speed), new.cost_ns(aged, speed)));
    }
    let [old, new] =
        minima.each_ref().map(|life| life.pauses().into_iter().take(RANKS).map(|pause| pause.ns));
    let ranks = Vec::from_iter(old.zip(new));
    let worse = ranks.iter().filter(|(before, after)| exceeds(quantity, *after, *before));
    worse.max_by(|a, b| (a.1 - a.0).total_cmp(&(b.1 - b.0))).or(ranks.first()).copied()
}

/// Returns the pause of the new side that has grown most at its own place, relative to what the old side had there.
fn newest_pause([old, new]: &[Life; 2]) -> Option<Pause> {
    let old = old.pauses();
    let growth = |pause: &Pause| {
        let there = old.iter().filter(|other| other.slice.abs_diff(pause.slice) <= 1).map(|other| other.ns);
        pause.ns - (1.0 + Quantity::PAUSE.tolerance) * there.fold(0.0, f64::max)
    };
    new.pauses().into_iter().take(RANKS).max_by(|a, b| growth(a).total_cmp(&growth(b)))
}

fn exceeds(quantity: &Quantity, value: f64, other: f64) -> bool {
    let least = [(Quantity::PAUSE, LEAST_PAUSE_NS), (Quantity::SETTLED, LEAST_BYTES)];
    let least =
        least.into_iter().find(|(known, _)| known.metric == quantity.metric).map_or(0.0, |(_, least)| least);
    value > (1.0 + quantity.tolerance) * other + least
}

fn verdict(quantity: &Quantity, seen: &[(f64, f64)]) -> FindingVerdict {
    let always = |is: &dyn Fn(&(f64, f64)) -> bool| !seen.is_empty() && seen.iter().all(is);
    if always(&|&(before, after)| exceeds(quantity, after, before)) {
        FindingVerdict::Regressed
    } else if always(&|&(before, after)| exceeds(quantity, before, after)) {
        FindingVerdict::Improved
    } else if seen.last().is_some_and(|&(before, after)| exceeds(quantity, after, before)) {
        FindingVerdict::Inconclusive
    } else {
        FindingVerdict::Passed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a life whose slices take 1 ms, but for these.
    fn life(pauses_ms: &[(usize, f64)], aged_factor: f64) -> Life {
        let usual = |slice| if slice >= 800 { aged_factor * 1e6 } else { 1e6 };
        let mut slices_ns = Vec::from_iter((0..1_000).map(usual));
        pauses_ms.iter().for_each(|&(slice, ms)| slices_ns[slice] += ms * 1e6);
        Life { slice_commands: 256, slices_ns, heap_bytes: vec![1e6; 1_000], ..Life::default() }
    }

    fn verdicts(rounds: Vec<[Life; 2]>) -> ([FindingVerdict; 3], Played) {
        let mut rounds = rounds.into_iter();
        let played = play(&Quantity::OF_LIVES, || Ok(rounds.next().unwrap()));
        assert!(rounds.next().is_none(), "it needs every round");
        (Quantity::OF_LIVES.map(|quantity| played.metrics[quantity.metric].verdict), played)
    }

    #[test]
    fn a_new_pause_is_found_and_placed_below_longer_ones_that_both_sides_have() {
        let own = [(100, 80.0), (200, 160.0), (400, 320.0)];
        let pair = [life(&own, 1.0), life(&[&own[..], &[(390, 20.0)]].concat(), 1.0)];
        let (found, played) = verdicts(vec![pair; ROUNDS]);
        assert_eq!(found, [FindingVerdict::Regressed, FindingVerdict::Passed, FindingVerdict::Passed]);
        assert_eq!(played.lived.unwrap().1.unwrap().slice, 390);
    }

    #[test]
    fn a_stall_of_the_machine_costs_another_round_and_no_alarm() {
        let stalled = |slice| [life(&[], 1.0), life(&[(slice, 50.0)], 1.0)];
        assert_eq!(verdicts(vec![stalled(10), stalled(20)]).0, [FindingVerdict::Passed; 3]);
    }

    #[test]
    fn a_cost_and_a_memory_that_grow_with_age_are_found() {
        let new = Life { heap_bytes: vec![1.1e6; 1_000], ..life(&[], 2.0) };
        let (found, _) = verdicts(vec![[life(&[], 1.0), new]; ROUNDS]);
        assert_eq!(found, [FindingVerdict::Passed, FindingVerdict::Regressed, FindingVerdict::Regressed]);
    }
}
