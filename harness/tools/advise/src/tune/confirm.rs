//! Confirms the search's results in three steps. The best few candidates run side by side with the current settings.
//! Each change of the best one then runs against that candidate without it. Finally, the remaining changes run against
//! the current settings on fresh blocks.

use std::time::{Duration, Instant};

use crate::measured::MedianShift;
use consensus_bench_data::results::Better;

use super::search::MISSED_TARGET_PENALTY;
use super::{Finalist, Proposal, ProposedSetting, Space, TuneError, TuneOptions, Tuning};
use crate::trial::{SettingValues, SideBySide, Trial, TrialLength, TrialVerdict, side_by_side};

/// The number of rounds in which finalists are compared. `CONFIRM_ROUNDS` is the range for confirming the best one.
const SCREEN_ROUNDS: usize = 6;
const CONFIRM_ROUNDS: (usize, usize) = (8, 24);
/// The number of blocks that run whatever the time.
pub(super) const MIN_BLOCKS: usize = 2 * (SCREEN_ROUNDS + CONFIRM_ROUNDS.0);

/// The shares of the confirmation time by which comparing the finalists, and then testing each change, must be
/// finished.
const FINALISTS_SHARE: f64 = 0.5;
const ABLATION_SHARE: f64 = 0.75;

/// Confirms the best of the proposals, and records the outcome in `tuning`.
pub(super) fn confirm(
    trial: &Trial,
    space: &Space,
    finalists: &[Proposal],
    options: &TuneOptions,
    left: Duration,
    tuning: &mut Tuning,
) -> Result<(), TuneError> {
    let mut confirmer =
        Confirmer { trial, space, options, left, started: Instant::now(), per_round: Duration::ZERO };
    let mut ranked: Vec<(f64, Proposal, Finalist)> = Vec::new();
    for proposal in finalists {
        // The first finalist is always compared, regardless of the time.
        if !ranked.is_empty() && !confirmer.has_time(FINALISTS_SHARE) {
            break;
        }
        let found = confirmer.compare(&SettingValues::new(), &proposal.settings, SCREEN_ROUNDS, 0)?;
        tuning.now_p99_ns = trial.target.and_then(|target| found.base_misses(target));
        ranked.push((log_gain(trial, &found), proposal.clone(), confirmer.finalist(proposal, &found)));
    }
    ranked.sort_by(|a, b| b.0.total_cmp(&a.0));
    tuning.finalists = ranked.iter().map(|(_, _, finalist)| finalist.clone()).collect();
    let Some((gain, proposal, _)) = ranked.into_iter().next() else { return Ok(()) };
    if gain <= 0.0 {
        tuning.stands = Some(match (trial.target, tuning.now_p99_ns) {
            (Some(target), Some(_)) => {
                format!("the best candidates also miss {target} in a side-by-side run")
            }
            _ => "none of the best candidates did better than the current settings side by side".into(),
        });
        return Ok(());
    }
    let (proposal, ineffective) = confirmer.drop_ineffective_changes(proposal)?;
    tuning.dropped.extend(ineffective);
    // A change that the search dropped from one finalist may be part of another.
    tuning.dropped.retain(|name| !proposal.settings.contains_key(name));
    tuning.dropped.sort();
    tuning.dropped.dedup();
    // Use fresh blocks, which had no part in the choice.
    let found =
        confirmer.compare(&SettingValues::new(), &proposal.settings, confirmer.rounds_left(), 1_000)?;
    tuning.now_p99_ns = trial.target.and_then(|target| found.base_misses(target));
    tuning.disturbed =
        found.disturbed.iter().map(|(what, blocks)| format!("{blocks} blocks: {what}")).collect();
    let proven = confirmer.finalist(&proposal, &found);
    match &found.verdict {
        TrialVerdict::Better => tuning.best = Some(proven),
        TrialVerdict::Refused { reason } => {
            tuning.stands = Some(format!("the best candidate was rejected: {reason}"))
        }
        _ if found.disturbed_blocks() > 0 => {
            tuning.stands = Some("too many blocks were disturbed to confirm the search result".into());
        }
        _ => {
            let effect = proven.effect.as_ref().map_or_else(String::new, |effect| {
                format!(
                    ": {:.3} [{:.3}, {:.3}] of the current settings",
                    effect.ratio, effect.lower, effect.upper
                )
            });
            tuning.stands = Some(format!("new measurements do not confirm the search result{effect}"));
        }
    }
    Ok(())
}

/// A runner of side-by-side comparisons with a time budget.
struct Confirmer<'a> {
    trial: &'a Trial,
    space: &'a Space,
    options: &'a TuneOptions,
    left: Duration,
    started: Instant,
    /// The duration of a round in the latest comparison.
    per_round: Duration,
}

impl Confirmer<'_> {
    fn has_time(&self, share: f64) -> bool {
        self.started.elapsed() + self.per_round * SCREEN_ROUNDS as u32 <= self.left.mul_f64(share)
    }

    /// Returns the number of rounds that fit into the remaining time.
    fn rounds_left(&self) -> usize {
        let left = self.left.saturating_sub(self.started.elapsed());
        let rounds = left.as_secs_f64() / self.per_round.as_secs_f64().max(1e-3);
        (rounds as usize).clamp(CONFIRM_ROUNDS.0, CONFIRM_ROUNDS.1)
    }

    fn compare(
        &mut self,
        base: &SettingValues,
        changed: &SettingValues,
        rounds: usize,
        seed_offset: u64,
    ) -> Result<SideBySide, TuneError> {
        let seed = self.options.seed.wrapping_add(seed_offset);
        let begun = Instant::now();
        let found = side_by_side(
            self.trial,
            base,
            changed,
            &TrialLength { rounds, block: self.options.block, seed },
        )?;
        self.per_round = begun.elapsed() / rounds.max(found.rounds) as u32;
        Ok(found)
    }

    /// Removes the changes that show no significant gain on top of the others, and returns the proposal with their
    /// names. The simulator may favour a setting that has no effect on this machine.
    fn drop_ineffective_changes(&mut self, proposal: Proposal) -> Result<(Proposal, Vec<String>), TuneError> {
        let mut kept = proposal.settings.clone();
        let mut ineffective = Vec::new();
        for (index, name) in proposal.settings.keys().enumerate() {
            if kept.len() == 1 || !self.has_time(ABLATION_SHARE) {
                break;
            }
            let mut without = kept.clone();
            without.remove(name);
            // Some settings are only possible together.
            if self.trial.check_settings(&without).is_err() {
                continue;
            }
            let found = self.compare(&without, &kept, SCREEN_ROUNDS, 100 + index as u64)?;
            // Disturbed blocks cannot show that a change is useless either.
            if found.verdict != TrialVerdict::Better && found.disturbed_blocks() == 0 {
                kept = without;
                ineffective.push(name.clone());
            }
        }
        let expected = proposal.expected.filter(|_| ineffective.is_empty());
        Ok((Proposal { settings: kept, expected }, ineffective))
    }

    fn finalist(&self, proposal: &Proposal, found: &SideBySide) -> Finalist {
        debug_assert!(self.space.point(&proposal.settings).is_some());
        let none = SettingValues::new();
        let changes = proposal.settings.iter().map(|(name, &to)| {
            let from = self.trial.in_force(&none, name).unwrap_or(f64::NAN);
            ProposedSetting { name: name.clone(), from, to }
        });
        let price = if found.verdict == TrialVerdict::Better { found.price() } else { Vec::new() };
        Finalist {
            changes: changes.collect(),
            expected: proposal.expected,
            verdict: found.verdict.clone(),
            effect: found.effect.clone(),
            price: price.iter().map(MedianShift::describe).collect(),
        }
    }
}

/// Returns the improvement as a logarithm. It is negative infinity for a refused change, and larger than any metric's
/// difference if the change meets a latency target that the current settings miss.
fn log_gain(trial: &Trial, found: &SideBySide) -> f64 {
    let missed = trial.target.is_some_and(|target| found.base_misses(target).is_some());
    let met = if missed { MISSED_TARGET_PENALTY } else { 0.0 };
    match (&found.verdict, &found.effect) {
        (TrialVerdict::Refused { .. }, _) => f64::NEG_INFINITY,
        (_, Some(effect)) if trial.goal.better() == Better::Higher => met + effect.ratio.ln(),
        (_, Some(effect)) => met - effect.ratio.ln(),
        (TrialVerdict::Better, None) => f64::INFINITY,
        (_, None) => 0.0,
    }
}
