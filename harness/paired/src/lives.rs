//! Compares base and head over a long life: pauses, the cost of a commit in an aged cluster, and settled memory.
//!
//! A life takes seconds, but repeats exactly and averages over many commands. So one round of both sides can clear a
//! quantity, and a change counts when each of three rounds shows it.

use std::sync::Mutex;

use consensus_bench_data::child::ChildError;
use consensus_bench_data::plan::Lifespan;
use consensus_bench_load::machine::allowed_cores;
use consensus_bench_load::quantity::count;
use consensus_bench_run::life::Life;
use protocol_core::locked;

use crate::comparison::{BASE, HEAD, PairedComparison};
use crate::decision::{ComparisonError, PairedResult};
use crate::duet::run_concurrently;
use crate::fresh_life::request_life;
use crate::judge::{FindingVerdict, Judgement, Shift};
use crate::pauses::{self, Pauses};
use crate::quantity::BlockQuantity;

const ROUNDS: usize = 3;
/// The number of bytes by which memory must grow in addition to its tolerance.
const MIN_GROWTH_BYTES: f64 = 16_384.0;
/// Lives may hold gigabytes, so at most this many comparisons run at once.
const MAX_CONCURRENT_COMPARISONS: usize = 4;

/// Runs comparisons of long lives, each on its own core.
pub(super) fn run_all(comparisons: &[(&PairedComparison, Lifespan)]) -> Vec<PairedResult> {
    let mut cores =
        Vec::from_iter(allowed_cores().into_iter().rev().take(MAX_CONCURRENT_COMPARISONS).map(Some));
    cores.resize(cores.len().max(1), None);
    let (waiting, results) = (
        Mutex::new(comparisons.iter().enumerate()),
        Mutex::new(vec![PairedResult::default(); comparisons.len()]),
    );
    let next = || locked(&waiting).next();
    run_concurrently(None, &Vec::from_iter(0..cores.len()), |worker| {
        while let Some((index, &(spec, span))) = next() {
            let found = run_comparison(&spec.quantities, || run_both_lives(spec, span, cores[worker]));
            locked(&results)[index] = found;
        }
    });
    locked(&results).clone()
}

/// Runs both lives, and returns them or the side that failed.
fn run_both_lives(
    spec: &PairedComparison,
    span: Lifespan,
    core: Option<usize>,
) -> Result<[Life; 2], (usize, ChildError)> {
    let live = |side| {
        let setup = if side == HEAD { &spec.head } else { &spec.base };
        let life = request_life(&setup.program, spec.life_request(setup, span, None))
            .map_err(|error| (side, error))?
            .life;
        match life.safety.violations.first() {
            Some(reason) => Err((side, ChildError::Unsafe { reason: reason.clone() })),
            None if life.was_overloaded => {
                let reason = "it cannot keep up with the load of a simulated long life".into();
                Err((side, ChildError::Failed { program: setup.program.clone(), reason }))
            }
            None => Ok(life),
        }
    };
    let mut lives = run_concurrently(core, &[BASE, HEAD], live);
    match (lives.remove(HEAD), lives.remove(BASE)) {
        (Ok(head), Ok(base)) => Ok([base, head]),
        // Any other failure counts against the head only if the base runs.
        (Err(failure @ (_, ChildError::Unsafe { .. })), _) | (_, Err(failure)) | (Err(failure), _) => {
            Err(failure)
        }
    }
}

fn run_comparison(
    quantities: &[BlockQuantity],
    mut round: impl FnMut() -> Result<[Life; 2], (usize, ChildError)>,
) -> PairedResult {
    let (mut result, mut rounds) = (PairedResult::default(), Vec::new());
    while rounds.len() < ROUNDS
        && (rounds.is_empty() || quantities.iter().any(|one| needs_another_round(one, &rounds)))
    {
        match round() {
            Ok(lives) => rounds.push(lives),
            Err((side, error)) => return PairedResult::failed(side, &error),
        }
        // A time limit may have ended one life earlier.
        let slices = rounds.iter().flatten().map(|life| life.slices_ns.len()).min().unwrap_or(0);
        rounds.iter_mut().flatten().for_each(|life| life.truncate(slices));
    }
    let mut added = None;
    for quantity in quantities {
        let mut seen = Vec::from_iter(rounds.iter().filter_map(|lives| values(quantity, lives)));
        if is_pause(quantity) && !seen.is_empty() {
            let [base, head] = recurring_pauses(&rounds);
            added = head.longest_added(&base, quantity.tolerance);
            seen = vec![
                added.map_or((base.longest_ns(), head.longest_ns()), |(pause, before)| (before, pause.ns)),
            ];
        }
        match seen.last() {
            Some(&last) => {
                result.metrics.insert(quantity.metric, judge_quantity(quantity, &seen, rounds.len()));
                result.medians.insert(quantity.metric, (last.0.max(1.0), last.1));
            }
            // Without a counting allocator there is no memory to compare.
            None if quantity.metric == BlockQuantity::SETTLED_HEAP.metric => {}
            None => result.failure = Some(ComparisonError::TooSlow),
        }
    }
    result.caveat = rounds.last().map(|[_, head]| head).filter(|life| life.was_cut_short()).map(|life| {
        let [lived, planned] =
            [life.commands(), life.planned_commands].map(|commands| count(commands as f64));
        format!("the time limit ended the long life, so only {lived} of its {planned} commands were compared")
    });
    result.head_life = rounds.pop().map(|[_, head]| (head, added.map(|(pause, _)| pause)));
    result
}

fn is_pause(quantity: &BlockQuantity) -> bool {
    quantity.metric == BlockQuantity::PAUSE.metric
}

/// Returns the pauses that each side has had in all rounds, of which there is at least one.
fn recurring_pauses(rounds: &[[Life; 2]]) -> [Pauses; 2] {
    let of_all = |side: usize| {
        rounds[1..].iter().fold(Pauses::from_life(&rounds[0][side]), |all, lives| {
            all.intersect(&Pauses::from_life(&lives[side]))
        })
    };
    [BASE, HEAD].map(of_all)
}

/// Returns whether the rounds so far show a change, which another round has to confirm.
fn needs_another_round(quantity: &BlockQuantity, rounds: &[[Life; 2]]) -> bool {
    if is_pause(quantity) {
        // A stall of the base looks like a pause that has moved, so any pause that the base lacks calls for another
        // round.
        let [base, head] = recurring_pauses(rounds);
        return !head.missing_from(&base, quantity.tolerance).is_empty()
            || exceeds(quantity, base.longest_ns(), head.longest_ns());
    }
    verdict(quantity, &Vec::from_iter(rounds.iter().filter_map(|lives| values(quantity, lives))))
        != FindingVerdict::Passed
}

/// Returns a quantity of both sides in one round.
fn values(quantity: &BlockQuantity, [base, head]: &[Life; 2]) -> Option<(f64, f64)> {
    let (aged, speed) = (base.old_age()?, base.computation_ns());
    match quantity.metric {
        _ if is_pause(quantity) => {
            Some((Pauses::from_life(base).longest_ns(), Pauses::from_life(head).longest_ns()))
        }
        metric if metric == BlockQuantity::AGED_CPU.metric => {
            Some((base.cost_ns(aged.clone(), speed), head.cost_ns(aged, speed)))
        }
        _ => base.peak_bytes(0).zip(head.peak_bytes(0)),
    }
}

fn exceeds(quantity: &BlockQuantity, value: f64, other: f64) -> bool {
    if is_pause(quantity) {
        return pauses::exceeds(value, other, quantity.tolerance);
    }
    value > (1.0 + quantity.tolerance) * other + if quantity.unit == "bytes" { MIN_GROWTH_BYTES } else { 0.0 }
}

fn verdict(quantity: &BlockQuantity, seen: &[(f64, f64)]) -> FindingVerdict {
    let always = |is: &dyn Fn(&(f64, f64)) -> bool| !seen.is_empty() && seen.iter().all(is);
    let worse = seen.iter().filter(|&&(before, after)| exceeds(quantity, after, before)).count();
    match worse {
        0 if always(&|&(before, after)| exceeds(quantity, before, after)) => FindingVerdict::Improved,
        1.. if worse == seen.len() => FindingVerdict::Regressed,
        1.. if 2 * worse >= seen.len() => FindingVerdict::Inconclusive,
        _ => FindingVerdict::Passed,
    }
}

/// Returns the verdict, with the last round's change and the range of all.
fn judge_quantity(quantity: &BlockQuantity, seen: &[(f64, f64)], rounds: usize) -> Judgement {
    let changes = Vec::from_iter(seen.iter().map(|(before, after)| after.max(1.0) / before.max(1.0) - 1.0));
    let [lower, upper] = [f64::min, f64::max].map(|pick| changes.iter().copied().reduce(pick).unwrap_or(0.0));
    // The probability that this many rounds agree in direction by chance.
    let p = 0.5_f64.powi(rounds as i32 - 1);
    let relative = changes.last().copied().unwrap_or(0.0);
    let shift = Shift { relative, lower, upper, p, pairs: rounds, detectable: quantity.tolerance };
    Judgement { verdict: verdict(quantity, seen), shift }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a life whose slices take 1 ms, plus the given pauses.
    fn life(pauses_ms: &[(usize, f64)], aged_factor: f64) -> Life {
        let usual = |slice| if slice >= 800 { aged_factor * 1e6 } else { 1e6 };
        let mut slices_ns = Vec::from_iter((0..1_000).map(usual));
        pauses_ms.iter().for_each(|&(slice, ms)| slices_ns[slice] += ms * 1e6);
        Life { slice_commands: 256, slices_ns, heap_bytes: vec![1e6; 1_000], ..Life::default() }
    }

    fn verdicts(rounds: Vec<[Life; 2]>) -> ([FindingVerdict; 3], PairedResult) {
        let mut rounds = rounds.into_iter();
        let result = run_comparison(&BlockQuantity::LIFE_QUANTITIES, || Ok(rounds.next().unwrap()));
        assert!(rounds.next().is_none(), "it needs every round");
        (BlockQuantity::LIFE_QUANTITIES.map(|quantity| result.metrics[quantity.metric].verdict), result)
    }

    #[test]
    fn new_pause_is_located_among_longer_shared_pauses() {
        let own = Vec::from_iter((1..20).map(|index| (50 * index, 10.0 * index as f64)));
        let pair = [life(&own, 1.0), life(&[&own[..], &[(390, 20.0)]].concat(), 1.0)];
        let (found, result) = verdicts(vec![pair; ROUNDS]);
        assert_eq!(found, [FindingVerdict::Regressed, FindingVerdict::Passed, FindingVerdict::Passed]);
        assert_eq!(result.head_life.unwrap().1.unwrap().slice, 390);
    }

    #[test]
    fn moved_pause_passes_and_base_stall_hides_no_regression() {
        let moved = [life(&[(100, 20.0)], 1.0), life(&[(150, 20.0)], 1.0)];
        assert_eq!(verdicts(vec![moved; ROUNDS]).0[0], FindingVerdict::Passed);
        let stalled = |slice| [life(&[(slice, 90.0)], 1.0), life(&[(150, 20.0)], 1.0)];
        assert_eq!(verdicts(vec![stalled(10), stalled(20), stalled(30)]).0[0], FindingVerdict::Regressed);
    }

    #[test]
    fn existing_pause_does_not_hide_a_longer_neighbour() {
        let beside = [life(&[(103, 14.0)], 1.0), life(&[(100, 20.0), (103, 14.0)], 1.0)];
        assert_eq!(verdicts(vec![beside; ROUNDS]).0[0], FindingVerdict::Regressed);
        let earlier = [life(&[(103, 14.0)], 1.0), life(&[(100, 20.0)], 1.0)];
        assert_eq!(verdicts(vec![earlier]).0[0], FindingVerdict::Passed);
    }

    #[test]
    fn verdict_on_a_truncated_life_states_its_coverage() {
        let whole = Life { planned_commands: 256_000, ..life(&[], 1.0) };
        assert_eq!(verdicts(vec![[whole.clone(), whole.clone()]]).1.caveat, None);
        let mut short = whole.clone();
        short.truncate(100);
        assert!(verdicts(vec![[short, whole]]).1.caveat.unwrap().contains("only 25.6k of its 256k commands"));
    }

    #[test]
    fn a_stall_of_the_machine_costs_another_round_and_no_alarm() {
        let stalled = |slice| [life(&[], 1.0), life(&[(slice, 50.0)], 1.0)];
        assert_eq!(verdicts(vec![stalled(10), stalled(20)]).0, [FindingVerdict::Passed; 3]);
    }

    #[test]
    fn a_cost_and_a_memory_that_grow_with_age_are_found() {
        let head = Life { heap_bytes: vec![1.1e6; 1_000], ..life(&[], 2.0) };
        let (found, _) = verdicts(vec![[life(&[], 1.0), head]; ROUNDS]);
        assert_eq!(found, [FindingVerdict::Passed, FindingVerdict::Regressed, FindingVerdict::Regressed]);
    }
}
