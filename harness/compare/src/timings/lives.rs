//! Compares base and head over a long life: pauses, the cost of a commit in an aged cluster, and settled memory.
//!
//! A life takes seconds, but repeats exactly and averages over many commands. So one round of both sides can clear a
//! quantity. A changed timing in two rounds is a suspect, which the judge decides from fresh rounds like any other.
//! Memory is counted and not timed, so those two rounds decide it.

use consensus_bench_data::scenario::Lifespan;
use consensus_bench_load::machine::allowed_cores;
use consensus_bench_load::quantity::count;
use consensus_bench_process::child::ChildError;
use consensus_bench_run::life::{Life, Pause};

use super::decision::{MeasuredRounds, PairedResult, decide};
use super::fresh_files::FreshFiles;
use super::fresh_life::request_life;
use super::pauses::{MAX_SLICE_DISTANCE, MIN_GROWTH_NS, Pauses};
use super::plan::Start;
use super::plan::{PairedComparison, SamplingPlan};
use super::quantity::BlockQuantity;
use super::row_block::Readings;
use crate::shift::{FindingVerdict, Judgement, Shift};
use crate::sides::{BASE, HEAD, SideSetup};
use crate::sides::{ComparisonError, SideFailure};
use crate::sides::{on_all_cores, run_concurrently};

const SCREEN_ROUNDS: usize = 2;
/// The number of bytes by which memory must grow in addition to its tolerance.
const MIN_GROWTH_BYTES: f64 = 16_384.0;
/// A fresh life that only confirms a pause ends this many slices after it.
const SLICES_AFTER_PAUSE: u64 = 20;

/// A life that its time limit has ended was cut short by a pause if one slice took this share of its time.
const PAUSE_SHARE: f64 = 0.5;
/// A head that does not age has failed if the base lives this many times as long.
const FAILING_SLOWDOWN: usize = 2;

/// The lives of base and head in one round, or the reason why there are none.
type LivesOrError = Result<[Life; 2], ComparisonError>;

/// The screened lives of a comparison.
pub(crate) struct ScreenedLives {
    /// The number of rounds, and the last one.
    rounds: usize,
    last: [Life; 2],
    suspects: Vec<BlockQuantity>,
    /// The other quantities, with their verdicts.
    decided: Vec<(BlockQuantity, FindingVerdict)>,
    /// The head's pause that has changed, and the base's pause that it replaces.
    changed: Option<(Pause, Option<Pause>)>,
    /// The longest pause that the base and the head have had in all rounds. A stall of the machine does not recur.
    longest_ns: [f64; 2],
}

/// Screens comparisons of long lives.
pub(crate) fn screen_all(
    comparisons: &[(&PairedComparison, Lifespan)],
    files: &FreshFiles,
    plan: &SamplingPlan,
) -> Vec<Result<ScreenedLives, ComparisonError>> {
    on_all_cores(comparisons.len(), |index, core| {
        let (spec, span) = comparisons[index];
        let mut rounds = 0;
        ScreenedLives::new(&spec.quantities, plan, || {
            let lives = without_stray_pause(|| {
                rounds += 1;
                run_both_lives(spec, span, core, files, rounds)
            })?;
            if spec.has_two_protocols() { Ok(lives) } else { require_ageing_of_head(lives) }
        })
    })
}

/// Decides the comparisons that were screened.
pub(crate) fn decide_all(
    comparisons: &[(&PairedComparison, Lifespan)],
    screened: &[Result<ScreenedLives, ComparisonError>],
    files: &FreshFiles,
    plan: &SamplingPlan,
) -> Vec<PairedResult> {
    let suspects = screened.iter().flatten().filter(|lives| lives.has_suspects()).count();
    on_all_cores(comparisons.len(), |index, core| match (&screened[index], comparisons[index]) {
        (Ok(lives), (spec, span)) => {
            let mut rounds = lives.rounds as u64;
            let mut ready = Vec::new();
            lives.decide(plan, |commands| {
                let span = Lifespan { commands: Some(commands), ..span };
                // A comparison that has the machine to itself runs two rounds at once.
                if ready.is_empty() && suspects == 1 && allowed_cores().len() > 1 {
                    ready = on_all_cores(2, |more, core| {
                        run_both_lives(spec, span, core, files, rounds + 1 + more as u64)
                    });
                }
                rounds += 1;
                ready.pop().unwrap_or_else(|| run_both_lives(spec, span, core, files, rounds))
            })
        }
        (Err(error), _) => PairedResult { failure: Some(error.clone()), ..PairedResult::default() },
    })
}

fn run_both_lives(
    spec: &PairedComparison,
    span: Lifespan,
    core: Option<usize>,
    files: &FreshFiles,
    round: u64,
) -> LivesOrError {
    let setups = [&spec.base, &spec.head];
    let programs = [files.for_round(&spec.base.program, round)?, files.for_round(&spec.head.program, round)?];
    let live = |side: usize| {
        let life = request_life(&programs[side], spec.life_request(setups[side], span, None))?.life;
        match life.safety.violations.first() {
            Some(reason) => Err(ChildError::Unsafe { reason: reason.clone() }),
            None => Ok(life),
        }
    };
    let lives = run_concurrently(core, &[BASE, HEAD], |side| {
        live(side).map_err(|error| ComparisonError::between([&spec.base, &spec.head], side, error))
    });
    ComparisonError::first_of(lives.iter().filter_map(|life| life.as_ref().err().cloned()))
        .map_or(Ok(()), Err)?;
    require_answers(setups, [lives[BASE].clone()?, lives[HEAD].clone()?])
}

/// Fails if a side has not kept up with the load.
fn require_answers(setups: [&SideSetup; 2], lives: [Life; 2]) -> LivesOrError {
    let Some(side) = lives.iter().position(|life| life.was_overloaded) else { return Ok(lives) };
    let reason = "it cannot keep up with the simulated load of `long_life`";
    Err(ComparisonError::stall_of(setups, side)
        .unwrap_or(ComparisonError::Head(SideFailure::Failed, reason.into())))
}

/// Runs a round, and runs it again if a pause has cut a life short. Only a pause that recurs at its place is a program's own.
fn without_stray_pause(mut round: impl FnMut() -> LivesOrError) -> LivesOrError {
    let first = round()?;
    if first.iter().all(|life| ending_pause(life).is_none()) {
        return Ok(first);
    }
    let second = round()?;
    for side in [BASE, HEAD] {
        match [&first[side], &second[side]].map(ending_pause) {
            [_, None] => {}
            [Some(before), Some(now)] if before.abs_diff(now) <= MAX_SLICE_DISTANCE => {}
            _ => return Err(ComparisonError::Paused),
        }
    }
    Ok(second)
}

/// Returns the slice that has used up the time of a life, if there is one.
fn ending_pause(life: &Life) -> Option<usize> {
    let slices = life.slices_ns.iter().enumerate();
    let (slice, longest_ns) = slices.max_by(|a, b| a.1.total_cmp(b.1))?;
    let is_long = *longest_ns > PAUSE_SHARE * life.slices_ns.iter().sum::<f64>();
    (is_long && life.was_cut_short()).then_some(slice)
}

/// Fails if the base has aged, and the time limit has ended the head's life long before that.
fn require_ageing_of_head(lives: [Life; 2]) -> LivesOrError {
    let [base, head] = &lives;
    let is_much_shorter = FAILING_SLOWDOWN * head.slices_ns.len() <= base.slices_ns.len();
    if base.old_age().is_none() || head.old_age().is_some() || !is_much_shorter {
        return Ok(lives);
    }
    let [of_base, of_head] = [base, head].map(|life| count(life.commands() as f64));
    let how = if ending_pause(head).is_some() { "a pause uses up" } else { "it is too slow for" };
    let reason = format!(
        "{how} the time limit of `long_life`: it ends after {of_head} commands, and the base after {of_base}"
    );
    Err(ComparisonError::Head(SideFailure::Failed, reason))
}

impl ScreenedLives {
    /// Screens one comparison. `round` runs both lives.
    fn new(
        quantities: &[BlockQuantity],
        plan: &SamplingPlan,
        mut round: impl FnMut() -> LivesOrError,
    ) -> Result<ScreenedLives, ComparisonError> {
        let mut screened: Vec<[Life; 2]> = Vec::new();
        while screened.len() < SCREEN_ROUNDS
            && (screened.is_empty() || quantities.iter().any(|one| is_open(one, &screened)))
        {
            if plan.is_over() {
                return Err(ComparisonError::OutOfTime);
            }
            screened.push(round()?);
            // A time limit may have ended one life earlier.
            let slices = screened.iter().flatten().map(|life| life.slices_ns.len()).min().unwrap_or(0);
            screened.iter_mut().flatten().for_each(|life| life.truncate(slices));
        }
        let changed =
            quantities.iter().find(|one| is_pause(one)).and_then(|pause| changed_pause(pause, &screened));
        let mut suspects = Vec::new();
        let mut decided = Vec::new();
        let rounds = screened.len();
        for &one in quantities {
            let has_changed = if is_pause(&one) { changed.is_some() } else { is_open(&one, &screened) };
            match values(&one, &screened[0], &[]).filter(|_| has_changed) {
                None => decided.push((one, FindingVerdict::Passed)),
                Some(_) if one.metric != BlockQuantity::SETTLED_HEAP.metric => suspects.push(one),
                Some((before, after)) if after > before => decided.push((one, FindingVerdict::Regressed)),
                Some(_) => decided.push((one, FindingVerdict::Improved)),
            }
        }
        let longest_ns = recurring_pauses(&screened).map(|pauses| pauses.longest_ns());
        Ok(ScreenedLives {
            rounds,
            last: screened.remove(rounds - 1),
            suspects,
            decided,
            changed,
            longest_ns,
        })
    }

    /// Returns whether fresh lives are needed.
    pub(crate) fn has_suspects(&self) -> bool {
        !self.suspects.is_empty()
    }

    /// Returns the verdicts. `round` runs both lives up to a number of commands.
    fn decide(&self, plan: &SamplingPlan, round: impl FnMut(u64) -> LivesOrError) -> PairedResult {
        let ScreenedLives { rounds, last, suspects, decided, changed, longest_ns } = self;
        let places: Vec<_> =
            changed.iter().flat_map(|&(pause, gone)| [Some(pause), gone]).flatten().collect();
        let mut result = confirm(suspects, &places, &last[HEAD], plan, round);
        for &(quantity, verdict) in decided {
            let recurring = |of_last| if is_pause(&quantity) { (*longest_ns).into() } else { of_last };
            match values(&quantity, last, &[]).map(recurring) {
                Some((before, after)) => {
                    let relative = after.max(1.0) / before.max(1.0) - 1.0;
                    let pairs = *rounds;
                    let detectable = quantity.tolerance;
                    let shift =
                        Shift { relative, lower: relative, upper: relative, p: 1.0, pairs, detectable };
                    result.metrics.insert(quantity.metric, Judgement { verdict, shift });
                    result.medians.insert(quantity.metric, (before.max(1.0), after));
                }
                // Without a counting allocator there is no memory to compare.
                None if quantity.metric == BlockQuantity::SETTLED_HEAP.metric => {}
                None => result.failure = result.failure.or(Some(ComparisonError::TooSlow)),
            }
        }
        result.caveat = last[HEAD].was_cut_short().then(|| {
            let [lived, planned] =
                [last[HEAD].commands(), last[HEAD].planned_commands].map(|commands| count(commands as f64));
            format!(
                "the time limit ended `long_life`, so only {lived} of its {planned} commands were compared"
            )
        });
        result.head_life = Some((last[HEAD].clone(), changed.map(|(pause, _)| pause)));
        result
    }
}

/// Lets the judge decide the suspects from fresh lives, which are no longer than the screened one. A pause is measured
/// at the given places.
fn confirm(
    suspects: &[BlockQuantity],
    places: &[Pause],
    screened: &Life,
    plan: &SamplingPlan,
    mut round: impl FnMut(u64) -> LivesOrError,
) -> PairedResult {
    let last_place = places.iter().map(|pause| pause.after_commands).max().filter(|_| suspects.len() == 1);
    let enough = last_place.map_or(u64::MAX, |last| last + SLICES_AFTER_PAUSE * screened.slice_commands);
    let slices: Vec<_> = places.iter().map(|pause| pause.slice).collect();
    let mut rounds = MeasuredRounds::starting(Start::Suspect, suspects.into());
    while !suspects.is_empty() && rounds.next_stage(plan, true).is_some() {
        if plan.is_over() {
            rounds.run_out_of_time(plan);
            break;
        }
        match round(enough.min(screened.commands())) {
            Ok(mut lives) => {
                let shorter = lives[BASE].slices_ns.len().min(lives[HEAD].slices_ns.len());
                lives.iter_mut().for_each(|life| life.truncate(shorter));
                let readings = |side: usize| {
                    Readings::of(suspects.iter().filter_map(|one| {
                        let (base, head) = values(one, &lives, &slices)?;
                        Some((one.metric, [base, head][side] + offset(one)))
                    }))
                };
                rounds.record([BASE, HEAD].map(readings).into());
            }
            Err(error) => rounds.failed = Some(error),
        }
    }
    let mut result = decide(&[rounds], plan).remove(0);
    // The screened lives had every value, so only lives that were cut short can lack one.
    if result.failure.is_none() && suspects.iter().any(|one| !result.metrics.contains_key(one.metric)) {
        result.failure = Some(ComparisonError::Paused);
    }
    for quantity in suspects {
        let (Some(Judgement { shift, .. }), Some((base, head))) =
            (result.metrics.get_mut(quantity.metric), result.medians.get_mut(quantity.metric))
        else {
            continue;
        };
        // Express the change without the offset.
        let before = (*base - offset(quantity)).max(1.0);
        for relative in [&mut shift.relative, &mut shift.lower, &mut shift.upper, &mut shift.detectable] {
            *relative = (*relative * *base / before).max(-1.0);
        }
        *base = before;
        *head -= offset(quantity);
    }
    result
}

fn is_pause(quantity: &BlockQuantity) -> bool {
    quantity.metric == BlockQuantity::PAUSE.metric
}

/// Returns the amount that is added to both sides, so that their ratio exceeds the tolerance only if the quantity has
/// also grown by its minimum.
fn offset(quantity: &BlockQuantity) -> f64 {
    match quantity.unit {
        _ if is_pause(quantity) => MIN_GROWTH_NS / quantity.tolerance,
        "bytes" => MIN_GROWTH_BYTES / quantity.tolerance,
        _ => 0.0,
    }
}

fn exceeds(quantity: &BlockQuantity, value: f64, other: f64) -> bool {
    value + offset(quantity) > (1.0 + quantity.tolerance) * (other + offset(quantity))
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

/// Returns the head's longest new pause, or else its longest pause if that has become shorter. The second pause is the
/// one of the base that it replaces.
fn changed_pause(quantity: &BlockQuantity, rounds: &[[Life; 2]]) -> Option<(Pause, Option<Pause>)> {
    let [base, head] = recurring_pauses(rounds);
    rounds[0][BASE].old_age()?;
    head.longest_added(&base, quantity.tolerance).or_else(|| {
        let (before, now) = base.longest().zip(head.longest())?;
        exceeds(quantity, before.ns, now.ns).then_some((now, Some(before)))
    })
}

/// Returns whether all rounds so far show a change.
fn is_open(quantity: &BlockQuantity, rounds: &[[Life; 2]]) -> bool {
    if is_pause(quantity) {
        // Only another round tells a pause that one side lacks from a stall of the machine.
        let [base, head] = recurring_pauses(rounds);
        let lacks_any = |(one, other): (&Pauses, &Pauses)| {
            !one.missing_from(other, quantity.tolerance, MIN_GROWTH_NS).is_empty()
        };
        return [(&head, &base), (&base, &head)].into_iter().any(lacks_any)
            || changed_pause(quantity, rounds).is_some();
    }
    let always = |is: &dyn Fn((f64, f64)) -> bool| {
        rounds.iter().all(|lives| values(quantity, lives, &[]).is_some_and(is))
    };
    always(&|(before, after)| exceeds(quantity, after, before))
        || always(&|(before, after)| exceeds(quantity, before, after))
}

/// Returns a quantity of both sides in one round. The pause is the total near `slices`, or without any the longest.
fn values(quantity: &BlockQuantity, [base, head]: &[Life; 2], slices: &[usize]) -> Option<(f64, f64)> {
    let aged = base.old_age()?;
    let speed = base.computation_ns();
    let pause_ns = |life| match Pauses::from_life(life) {
        pauses if slices.is_empty() => pauses.longest().map(|pause| pause.ns),
        // A life that its time limit ended before these slices says nothing about them.
        pauses => slices.iter().all(|&slice| slice < aged.end).then(|| pauses.total_near(slices)),
    };
    match quantity.metric {
        _ if is_pause(quantity) => pause_ns(base).zip(pause_ns(head)),
        metric if metric == BlockQuantity::AGED_CPU.metric => {
            Some((base.cost_ns(aged.clone(), speed), head.cost_ns(aged, speed)))
        }
        _ => base.peak_bytes(0).zip(head.peak_bytes(0)),
    }
}

#[cfg(test)]
mod tests {
    use FindingVerdict::{Improved, Passed, Regressed};
    use consensus_bench_data::metric::LONGEST_PAUSE_NS as PAUSE;

    use super::*;
    use crate::timings::decision::tests::plan;

    /// Returns a life whose slices take 1 ms, plus the given pauses.
    fn life(pauses_ms: &[(usize, f64)], aged_factor: f64) -> Life {
        let usual = |slice| if slice >= 800 { aged_factor * 1e6 } else { 1e6 };
        let mut slices_ns: Vec<_> = (0..1_000).map(usual).collect();
        pauses_ms.iter().for_each(|&(slice, ms)| slices_ns[slice] += ms * 1e6);
        Life { slice_commands: 256, slices_ns, heap_bytes: vec![1e6; 1_000], ..Life::default() }
    }

    /// Compares the lives that `lives` returns for each round. Returns the verdicts on the pause, the aged CPU time and
    /// the memory, and the number of rounds.
    fn verdicts(lives: impl Fn(usize) -> [Life; 2]) -> ([FindingVerdict; 3], usize, PairedResult) {
        let mut rounds = 0;
        let mut round = |commands: u64| {
            let mut both = lives(rounds);
            rounds += 1;
            both.iter_mut().for_each(|life| life.truncate(commands as usize / 256));
            Ok(both)
        };
        let screened =
            ScreenedLives::new(&BlockQuantity::LIFE_QUANTITIES, &plan(), || round(256_000)).unwrap();
        let result = screened.decide(&plan(), round);
        (
            BlockQuantity::LIFE_QUANTITIES.map(|quantity| result.metrics[quantity.metric].verdict),
            rounds,
            result,
        )
    }

    /// Returns the verdict on the pause if every round has these pauses, and the number of rounds.
    fn of_pauses(base: &[(usize, f64)], head: &[(usize, f64)]) -> (FindingVerdict, usize) {
        let (found, rounds, _) = verdicts(|_| [life(base, 1.0), life(head, 1.0)]);
        (found[0], rounds)
    }

    #[test]
    fn new_pause_is_located_among_longer_shared_pauses() {
        let own: Vec<_> = (1..20).map(|index| (50 * index, 10.0 * index as f64)).collect();
        let (found, rounds, result) =
            verdicts(|_| [life(&own, 1.0), life(&[&own[..], &[(390, 20.0)]].concat(), 1.0)]);
        assert_eq!((found, rounds), ([Regressed, Passed, Passed], 12));
        assert_eq!(result.head_life.unwrap().1.unwrap().slice, 390);
        let before = result.medians[PAUSE].0;
        let change = result.metrics[PAUSE].shift.relative;
        assert!((before * (1.0 + change) - 20e6).abs() < 1e3, "{before} {change}");
    }

    #[test]
    fn a_short_pause_that_recurs_is_confirmed_at_its_first_place() {
        let often: Vec<_> = (1..20).map(|index| (50 * index, 2.0 + 0.01 * index as f64)).collect();
        let (found, _, result) = verdicts(|_| [life(&[(700, 0.3)], 1.0), life(&often, 1.0)]);
        assert_eq!((found[0], result.head_life.unwrap().1.unwrap().slice), (Regressed, 50));
    }

    #[test]
    fn a_pause_that_moved_passes_even_if_it_crosses_the_threshold() {
        assert_eq!(of_pauses(&[(100, 20.0)], &[(150, 20.0)]), (Passed, 2));
        assert_eq!(of_pauses(&[(100, 1.4)], &[(150, 2.3)]), (Passed, 2));
        assert_eq!(of_pauses(&[(100, 20.0)], &[(150, 90.0)]), (Regressed, 12));
        assert_eq!(of_pauses(&[(100, 90.0)], &[(150, 20.0)]), (Improved, 12));
    }

    #[test]
    fn a_pause_that_fresh_lives_lack_raises_no_alarm() {
        let (found, rounds, _) =
            verdicts(|round| [life(&[], 1.0), life(&[(150, if round < 4 { 2.3 } else { 0.0 })], 1.0)]);
        assert_eq!((found, rounds), ([Passed; 3], 10));
    }

    #[test]
    fn stalls_of_the_machine_neither_hide_a_pause_nor_raise_an_alarm() {
        let stalled = |round: usize| life(&[(10 + 10 * round, 90.0)], 1.0);
        assert_eq!(verdicts(|round| [stalled(round), life(&[(900, 20.0)], 1.0)]).0[0], Regressed);
        let (found, rounds, _) = verdicts(|round| [life(&[], 1.0), stalled(round)]);
        assert_eq!((found, rounds), ([Passed; 3], 2));
    }

    #[test]
    fn a_stall_is_not_reported_as_the_pause_of_either_side() {
        let lives = |stalled: usize, round: usize| {
            [BASE, HEAD].map(|side| {
                let stall = (10 + 10 * round, if side == stalled { 31.0 } else { 0.0 });
                life(&[(500, 0.5), stall], 1.0)
            })
        };
        for stalled in [BASE, HEAD] {
            assert_eq!(verdicts(|round| lives(stalled, round)).2.medians[PAUSE], (0.5e6, 0.5e6));
        }
    }

    #[test]
    fn existing_pause_does_not_hide_a_longer_neighbour() {
        assert_eq!(of_pauses(&[(103, 14.0)], &[(100, 20.0), (103, 14.0)]).0, Regressed);
        assert_eq!(of_pauses(&[(103, 14.0)], &[(100, 20.0)]), (Passed, 1));
    }

    #[test]
    fn verdict_on_a_truncated_life_states_its_coverage() {
        let whole = Life { planned_commands: 256_000, ..life(&[], 1.0) };
        assert_eq!(verdicts(|_| [whole.clone(), whole.clone()]).2.caveat, None);
        let mut short = whole.clone();
        short.truncate(100);
        let caveat = verdicts(|_| [short.clone(), whole.clone()]).2.caveat.unwrap();
        assert!(caveat.contains("only 25.6k of its 256k commands"), "{caveat}");
    }

    #[test]
    fn a_cost_and_a_memory_that_grow_with_age_are_found() {
        let head = Life { heap_bytes: vec![1.1e6; 1_000], ..life(&[], 2.0) };
        assert_eq!(verdicts(|_| [life(&[], 1.0), head.clone()]).0, [Passed, Regressed, Regressed]);
    }

    /// Returns a life that a pause of a minute in this slice has ended.
    fn ended_by_pause(slice: usize) -> Life {
        let mut life = Life { planned_commands: 256_000, ..life(&[(slice, 60_000.0)], 1.0) };
        life.truncate(slice + 1);
        life
    }

    /// Returns the slices of both sides after these rounds, all of which must be needed.
    fn after_rounds(rounds: &[[Life; 2]]) -> Result<[usize; 2], ComparisonError> {
        let mut rounds = rounds.iter().cloned();
        let lives = without_stray_pause(|| Ok(rounds.next().unwrap())).and_then(require_ageing_of_head);
        assert!(rounds.next().is_none());
        Ok(lives?.map(|life| life.slices_ns.len()))
    }

    #[test]
    fn a_pause_of_the_machine_neither_shortens_nor_excuses_a_life() {
        let whole = [life(&[], 1.0), life(&[], 1.0)];
        let paused = |slice| [ended_by_pause(slice), ended_by_pause(slice + 1)];
        assert_eq!(after_rounds(std::slice::from_ref(&whole)), Ok([1_000; 2]));
        for slice in [3, 300] {
            assert_eq!(after_rounds(&[paused(slice), whole.clone()]), Ok([1_000; 2]));
            assert_eq!(after_rounds(&[paused(slice), paused(100)]), Err(ComparisonError::Paused));
        }
    }

    #[test]
    fn a_head_fails_if_only_the_base_gets_old() {
        let mut slow = Life { planned_commands: 256_000, ..life(&[], 1.0) };
        slow.truncate(5);
        let reason = |rounds: &[[Life; 2]]| match after_rounds(rounds) {
            Err(ComparisonError::Head(SideFailure::Failed, reason)) => reason,
            other => panic!("{other:?}"),
        };
        assert!(reason(&[[life(&[], 1.0), slow.clone()]]).starts_with("it is too slow"));
        assert!(reason(&vec![[life(&[], 1.0), ended_by_pause(3)]; 2]).starts_with("a pause uses up"));
        assert_eq!(after_rounds(&[[slow.clone(), slow]]), Ok([5; 2]));
        // A later pause is measured like any other.
        assert_eq!(after_rounds(&vec![[life(&[], 1.0), ended_by_pause(300)]; 2]), Ok([1_000, 301]));
    }

    #[test]
    fn a_suspect_that_no_fresh_life_reaches_has_failed() {
        let screened = [life(&[], 1.0), life(&[(500, 90.0)], 1.0)];
        let lives =
            ScreenedLives::new(&BlockQuantity::LIFE_QUANTITIES, &plan(), || Ok(screened.clone())).unwrap();
        let result = lives.decide(&plan(), |_| Ok([ended_by_pause(40), ended_by_pause(40)]));
        assert_eq!(result.failure, Some(ComparisonError::Paused));
    }

    #[test]
    fn an_overloaded_head_has_failed_unless_it_is_another_protocol() {
        let setup =
            |name: &str| SideSetup { program: "p".into(), protocol: name.into(), settings: [].into() };
        let lives = [Life::default(), Life { was_overloaded: true, ..Life::default() }];
        let error = |head: &str| require_answers([&setup("a"), &setup(head)], lives.clone()).unwrap_err();
        assert!(matches!(error("a"), ComparisonError::Head(SideFailure::Failed, _)));
        assert_eq!(error("b"), ComparisonError::Stalls("b".into()));
    }
}
