use std::cell::Cell;

use super::*;

/// Comparisons with scripted interim results. Each block is the index of its side.
#[derive(Default)]
struct Scripted<'a> {
    looks: Vec<ScreeningResult>,
    /// The comparison that fails, and the number of the round in which it does.
    fails: Option<(usize, u64)>,
    /// The number of the round during which the interrupt flag is set, and the flag.
    interrupts: Option<(u64, &'a Cell<bool>)>,
    measured: Vec<(Round, usize)>,
    recorded: Vec<Round>,
}

impl Sides for Scripted<'_> {
    type Block = usize;
    type Error = &'static str;

    fn sides(&self, stage: RoundPurpose) -> usize {
        if stage == RoundPurpose::Confirm { 3 } else { 2 }
    }

    fn measure(&mut self, round: Round, side: usize) -> Result<Option<usize>, &'static str> {
        self.measured.push((round, side));
        if let Some((_, flag)) = self.interrupts.filter(|(number, _)| *number == round.number) {
            flag.set(true);
            return Err("killed by the signal");
        }
        Ok((self.fails != Some((round.comparison, round.number))).then_some(side))
    }

    fn record(&mut self, round: Round, blocks: Vec<usize>) {
        assert!(blocks.into_iter().eq(0..self.sides(round.stage)));
        self.recorded.push(round);
    }
}

impl Screening for Scripted<'_> {
    fn look(&self, comparisons: &[usize]) -> Vec<ScreeningResult> {
        comparisons.iter().map(|&index| self.looks[index]).collect()
    }
}

impl Scripted<'_> {
    fn numbers(&self, comparison: usize, stage: RoundPurpose) -> Vec<u64> {
        let own = self.recorded.iter().filter(|round| (round.comparison, round.stage) == (comparison, stage));
        own.map(|round| round.number).collect()
    }
}

const DESIGN: RoundsDesign = RoundsDesign {
    comparisons: 3,
    seed: 7,
    screen_rounds: 2,
    max_screen_rounds: 5,
    confirm_rounds: 3,
    warms_up: true,
    until: None,
};

#[test]
fn every_side_runs_once_per_round_and_every_other_round_runs_backwards() {
    let mut scripted = Scripted::default();
    interleave(&mut scripted, 7, 0..240).unwrap();
    let sides: Vec<usize> = scripted.measured.iter().map(|(_, side)| *side).collect();
    let count = |pattern: [usize; 4]| sides.chunks(4).filter(|four| *four == pattern).count();
    let (abba, baab) = (count([0, 1, 1, 0]), count([1, 0, 0, 1]));
    assert!(abba + baab == 120 && abba.min(baab) > 40, "{abba} and {baab}");
}

#[test]
fn open_comparisons_are_screened_again_and_only_suspects_get_fresh_rounds() {
    let mut scripted = Scripted {
        looks: vec![ScreeningResult::Clear, ScreeningResult::Open, ScreeningResult::Suspect],
        ..Scripted::default()
    };
    let report = screen_and_confirm(&mut scripted, &DESIGN).unwrap();
    assert_eq!(report, ScheduleReport { suspects: [2].into(), ..ScheduleReport::default() });
    let numbers = |stage| [0, 1, 2].map(|comparison| scripted.numbers(comparison, stage));
    assert_eq!(numbers(RoundPurpose::Screen), [vec![0, 1], vec![0, 1, 2, 3], vec![0, 1]]);
    assert_eq!(numbers(RoundPurpose::Confirm), [vec![], vec![], vec![5, 6, 7]]);
    assert!(numbers(RoundPurpose::WarmUp).iter().all(Vec::is_empty));
    assert!(scripted.recorded[..6].is_sorted_by_key(|round| round.number), "all once, then all again");
}

#[test]
fn failed_comparison_does_not_affect_the_others() {
    let mut scripted =
        Scripted { looks: vec![ScreeningResult::Suspect; 3], fails: Some((1, 1)), ..Scripted::default() };
    let report = screen_and_confirm(&mut scripted, &DESIGN).unwrap();
    assert_eq!(report.suspects, [0, 2].into());
    assert_eq!(scripted.numbers(1, RoundPurpose::Screen), [0]);
    assert_eq!(scripted.numbers(2, RoundPurpose::Confirm).len(), 3);
}

#[test]
fn an_interrupt_keeps_complete_rounds_and_is_no_failure() {
    let flag = Cell::new(false);
    let looks = vec![ScreeningResult::Clear, ScreeningResult::Suspect, ScreeningResult::Suspect];
    let mut scripted = Scripted { looks, interrupts: Some((6, &flag)), ..Scripted::default() };
    let report = Engine::new(&mut scripted, 7, &|| flag.get()).screen_and_confirm(&DESIGN).unwrap();
    assert_eq!(report.interrupted, [1, 2].into());
    assert_eq!([1, 2].map(|comparison| scripted.numbers(comparison, RoundPurpose::Confirm)), [[5], [5]]);
    assert_eq!(scripted.measured.iter().filter(|(round, _)| round.number >= 6).count(), 1);
}

#[test]
fn expired_deadline_drops_and_reports_all_comparisons() {
    let mut scripted = Scripted::default();
    let report =
        screen_and_confirm(&mut scripted, &RoundsDesign { until: Some(Instant::now()), ..DESIGN }).unwrap();
    assert_eq!((report.left_out.len(), scripted.recorded.len()), (3, 0));
}
