//! Selects the search's finalists: the best few points, each without the changes that make no difference.

use consensus_bench_data::results::Better;

use super::{MISSED_TARGET_PENALTY, Search};
use crate::trial::SettingValues;
use crate::tune::space::Point;
use crate::tune::{SearchTrial, TuneError};

/// The minimum relative gain that a finalist must show in the search.
const MIN_FINALIST_GAIN: f64 = 0.01;
const MAX_FINALISTS: usize = 3;

/// Settings that the search proposes.
#[derive(Clone, Debug, PartialEq)]
pub struct Proposal {
    /// Changes to the current settings.
    pub settings: SettingValues,
    /// The goal's metric as a multiple of its current value, on the search's clock. It is `None` if only one of the two
    /// settings meets the latency target.
    pub expected: Option<f64>,
}

impl Search<'_> {
    /// Returns the best few points with a worthwhile gain, each without the changes that make no difference.
    pub(super) fn finalists(
        &mut self,
        tried: &mut dyn FnMut(&SearchTrial),
    ) -> Result<Vec<Proposal>, TuneError> {
        let base = self.losses[&self.space.base()];
        let mut ranked: Vec<(f64, Point)> =
            self.losses.iter().map(|(point, &loss)| (loss, point.clone())).collect();
        ranked.sort_by(|a, b| a.0.total_cmp(&b.0));
        let mut finalists: Vec<Point> = Vec::new();
        for (loss, point) in ranked {
            if loss > base - MIN_FINALIST_GAIN || finalists.len() == MAX_FINALISTS {
                break;
            }
            let needed = self.drop_needless_changes(point.clone(), loss, tried)?;
            if finalists.is_empty() {
                let differs = |place: &usize| point[*place] != needed[*place];
                let names = self.space.dimensions().iter().map(|one| one.tunable.name.to_string());
                let names: Vec<String> = names.collect();
                self.found.dropped =
                    (0..point.len()).filter(differs).map(|place| names[place].clone()).collect();
            }
            if needed != self.space.base() && !finalists.contains(&needed) {
                finalists.push(needed);
            }
        }
        Ok(finalists.iter().map(|point| self.proposal(point)).collect())
    }

    fn proposal(&self, point: &Point) -> Proposal {
        let base = self.losses[&self.space.base()];
        let loss = self.losses[point];
        let gain = if self.tuned.goal.better() == Better::Higher { base - loss } else { loss - base };
        let expected = (gain.abs() < MISSED_TARGET_PENALTY / 2.0).then(|| gain.exp());
        Proposal { settings: self.space.settings(point), expected }
    }

    /// Returns the point without the changes that make no difference, removing the least useful one first.
    fn drop_needless_changes(
        &mut self,
        mut point: Point,
        mut loss: f64,
        tried: &mut dyn FnMut(&SearchTrial),
    ) -> Result<Point, TuneError> {
        let base = self.space.base();
        // Compare with the original loss rather than with the previous step, so that small losses cannot add up.
        let bound = loss + self.tolerance();
        loop {
            let mut least: Option<(f64, Point)> = None;
            for place in (0..point.len()).filter(|&place| point[place] != base[place]) {
                let mut without = point.clone();
                without[place] = base[place];
                let known = self.losses.contains_key(&without);
                if !known && !self.has_budget(0) {
                    continue;
                }
                let loss = self.evaluate(&without, tried)?;
                if loss <= bound && least.as_ref().is_none_or(|(best, _)| loss < *best) {
                    least = Some((loss, without));
                }
            }
            match least {
                Some((without_loss, without)) => (loss, point) = (without_loss, without),
                None => break,
            }
        }
        debug_assert!(loss <= bound);
        Ok(point)
    }
}
