//! Cross-validation: fits laws with some cells held out, and measures their errors on those cells.

use consensus_bench_data::results::Estimate;
use consensus_bench_stats::{jackknife_plus, median};
use serde::{Deserialize, Serialize};

use super::cells::{MeasuredCell, ModelledLoad};

/// The resolution at which mean errors are compared. Smaller differences count as ties.
const ERROR_RESOLUTION: f64 = 1e-3;

/// A quantity that a law predicts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PredictedQuantity {
    /// Commits per second.
    Throughput,
    /// Median response time.
    P50,
    /// 99th percentile of the response time.
    P99,
}

impl PredictedQuantity {
    /// Returns the name used in tables.
    pub fn name(self) -> &'static str {
        match self {
            PredictedQuantity::Throughput => "throughput",
            PredictedQuantity::P50 => "p50",
            PredictedQuantity::P99 => "p99",
        }
    }
}

/// The position of a held-out cell relative to the cells that were fitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    /// The load lies between other measured loads of the same cluster size.
    Inside,
    /// The load is the lowest or the highest of its cluster size, so the law has to extrapolate.
    Edge,
    /// The whole cluster size was held out, and lies between other sizes.
    NewSize,
    /// The whole cluster size was held out, and is the smallest or the largest.
    SizeBeyond,
}

impl Standing {
    /// All positions, the easiest to predict first.
    pub const ALL: [Standing; 4] =
        [Standing::Inside, Standing::Edge, Standing::NewSize, Standing::SizeBeyond];

    /// Returns the name for display.
    pub fn name(self) -> &'static str {
        match self {
            Standing::Inside => "between measured loads",
            Standing::Edge => "beyond measured loads",
            Standing::NewSize => "on a size between measured ones",
            Standing::SizeBeyond => "on a size beyond measured ones",
        }
    }

    /// Returns whether predicting this position requires extrapolation.
    pub(crate) fn is_extrapolation(self) -> bool {
        matches!(self, Standing::Edge | Standing::SizeBeyond)
    }
}

/// One quantity of a cell that was held out.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HeldOut {
    /// The number of replicas.
    pub replicas: usize,
    /// The load.
    pub load: ModelledLoad,
    /// The quantity.
    pub quantity: PredictedQuantity,
    /// The cell's position relative to the fitted cells.
    pub standing: Standing,
    /// The measured value.
    pub measured: f64,
    /// The value predicted by a law that was fitted without this cell.
    pub predicted: f64,
}

impl HeldOut {
    /// Returns the relative error: predicted ÷ measured − 1.
    pub fn error(&self) -> f64 {
        self.predicted / self.measured - 1.0
    }

    /// Returns ln(predicted ÷ measured), in which halving and doubling weigh the same.
    fn log_error(&self) -> f64 {
        (self.predicted / self.measured).ln()
    }
}

/// A law that was fitted with some cells held out.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fold<L> {
    /// The law.
    pub law: L,
    /// The law's predictions for the held-out cells.
    pub held_out: Vec<HeldOut>,
}

/// A function that fits a performance law to measurements, or returns `None` if there are too few.
pub(crate) type Fitter<L> = dyn Fn(&[MeasuredCell]) -> Option<L>;

/// A family of laws, represented by its fitting function.
pub(crate) struct Candidate<L> {
    /// The family's name.
    pub name: String,
    /// Fits a law of this family to cells, or returns `None` if they are too few.
    pub fit: Box<Fitter<L>>,
}

/// The cross-validation error of a family of laws.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CrossValidation {
    /// The family's name.
    pub candidate: String,
    /// The mean absolute value of ln(predicted ÷ measured) in leave-one-out validation.
    pub mean_log_error: f64,
}

/// The law of the family that predicts best, with its cross-validation results.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChosenLaw<L> {
    /// The family's name.
    pub candidate: String,
    /// The law fitted to all cells.
    pub law: L,
    /// The laws fitted with one cell held out each.
    pub by_cell: Vec<Fold<L>>,
    /// The laws fitted with one cluster size held out each. It is empty with fewer than three sizes.
    pub by_size: Vec<Fold<L>>,
    /// All families, the best first.
    pub compared: Vec<CrossValidation>,
}

/// A law that can be cross-validated: it predicts the same quantities that it takes from a measured cell.
pub trait Predicts {
    /// Returns the quantities of a cell that this kind of law is judged on.
    fn measured(cell: &MeasuredCell) -> Vec<(PredictedQuantity, f64)>;
    /// Predicts one quantity under a load, or returns `None` if the law does not cover it.
    fn predict(&self, replicas: usize, load: ModelledLoad, quantity: PredictedQuantity) -> Option<f64>;
    /// Returns the law for a cluster of this size in an environment where commands take longer by `by`.
    fn moved(&self, by: Move, replicas: usize) -> Self;
}

/// The change in a command's latency in another environment, in nanoseconds. It is negative if commands are faster
/// there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Move {
    /// The change of the median.
    pub p50_ns: f64,
    /// The change of the 99th percentile.
    pub p99_ns: f64,
}

/// Chooses the family with the lowest leave-one-out error, or returns `None` if no family can be cross-validated.
pub(crate) fn choose<L: Predicts + Clone>(
    cells: &[MeasuredCell],
    candidates: &[Candidate<L>],
) -> Option<ChosenLaw<L>> {
    let mut found = Vec::new();
    for candidate in candidates {
        let Some(law) = (candidate.fit)(cells) else { continue };
        let by_cell = fit_folds(cells, candidate, (0..cells.len()).map(|index| move |at: usize| at == index));
        let errors: Vec<f64> = held_out(&by_cell).map(|held| held.log_error().abs()).collect();
        if errors.is_empty() || errors.iter().any(|error| !error.is_finite()) {
            continue;
        }
        let mean = errors.iter().sum::<f64>() / errors.len() as f64;
        found.push((mean, candidate, law, by_cell));
    }
    // The sort is stable, so the simpler family, which comes first, wins a tie.
    let coarse = |mean: f64| (mean / ERROR_RESOLUTION).round();
    found.sort_by(|a, b| coarse(a.0).total_cmp(&coarse(b.0)));
    let compared = found.iter().map(|(mean, candidate, ..)| CrossValidation {
        candidate: candidate.name.clone(),
        mean_log_error: *mean,
    });
    let compared = compared.collect();
    let (_, candidate, law, by_cell) = found.into_iter().next()?;
    let by_size = folds_by_size(cells, candidate);
    Some(ChosenLaw { candidate: candidate.name.clone(), law, by_cell, by_size, compared })
}

fn folds_by_size<L: Predicts>(cells: &[MeasuredCell], candidate: &Candidate<L>) -> Vec<Fold<L>> {
    let sizes = sizes_of(cells);
    if sizes.len() < 3 {
        return Vec::new();
    }
    let leave_out = sizes.iter().map(|&size| move |at: usize| cells[at].replicas == size);
    let mut folds = fit_folds(cells, candidate, leave_out);
    for held in folds.iter_mut().flat_map(|fold| &mut fold.held_out) {
        let ends = [sizes.first(), sizes.last()];
        let beyond = ends.contains(&Some(&held.replicas));
        held.standing = if beyond { Standing::SizeBeyond } else { Standing::NewSize };
    }
    folds
}

/// Returns the distinct cluster sizes of the cells, in ascending order.
pub(crate) fn sizes_of(cells: &[MeasuredCell]) -> Vec<usize> {
    let mut sizes: Vec<usize> = cells.iter().map(|cell| cell.replicas).collect();
    sizes.sort_unstable();
    sizes.dedup();
    sizes
}

fn fit_folds<L: Predicts, F: Fn(usize) -> bool>(
    cells: &[MeasuredCell],
    candidate: &Candidate<L>,
    leave_out: impl Iterator<Item = F>,
) -> Vec<Fold<L>> {
    let fold = |leaves_out: F| {
        let known: Vec<MeasuredCell> = cells
            .iter()
            .enumerate()
            .filter(|(at, _)| !leaves_out(*at))
            .map(|(_, cell)| cell.clone())
            .collect();
        let law = (candidate.fit)(&known)?;
        let unknown = cells.iter().enumerate().filter(|(at, _)| leaves_out(*at)).map(|(_, cell)| cell);
        let held_out = unknown.flat_map(|cell| predict_held_out(&law, cell, cells)).collect();
        Some(Fold { law, held_out })
    };
    leave_out.filter_map(fold).collect()
}

fn predict_held_out<L: Predicts>(law: &L, cell: &MeasuredCell, all: &[MeasuredCell]) -> Vec<HeldOut> {
    let standing = standing(cell, all);
    let held_out = |(quantity, measured)| {
        let predicted = law.predict(cell.replicas, cell.load, quantity)?;
        Some(HeldOut { replicas: cell.replicas, load: cell.load, quantity, standing, measured, predicted })
    };
    L::measured(cell).into_iter().filter_map(held_out).collect()
}

fn standing(cell: &MeasuredCell, all: &[MeasuredCell]) -> Standing {
    let of_size =
        || all.iter().filter(|other| other.replicas == cell.replicas).map(|other| other.load.size());
    let load = cell.load.size();
    let between = of_size().any(|other| other < load) && of_size().any(|other| other > load);
    if between { Standing::Inside } else { Standing::Edge }
}

fn held_out<L>(folds: &[Fold<L>]) -> impl Iterator<Item = &HeldOut> {
    folds.iter().flat_map(|fold| &fold.held_out)
}

/// The errors of one quantity for the held-out cells in one position.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ErrorSummary {
    /// The quantity.
    pub quantity: PredictedQuantity,
    /// The position of the cells.
    pub standing: Standing,
    /// The number of cells.
    pub cells: usize,
    /// The median absolute value of predicted ÷ measured − 1.
    pub median: f64,
    /// The largest absolute value of that error.
    pub worst: f64,
}

impl<L: Predicts> ChosenLaw<L> {
    /// Moves all laws to another environment, keeping the errors that were measured in this one.
    pub(crate) fn moved(&self, by: Move, replicas: usize) -> ChosenLaw<L> {
        self.map(|law| law.moved(by, replicas))
    }

    /// Returns a copy with `change` applied to every law.
    pub fn map(&self, change: impl Fn(&L) -> L) -> ChosenLaw<L> {
        let fold = |fold: &Fold<L>| Fold { law: change(&fold.law), held_out: fold.held_out.clone() };
        ChosenLaw {
            candidate: self.candidate.clone(),
            law: change(&self.law),
            by_cell: self.by_cell.iter().map(fold).collect(),
            by_size: self.by_size.iter().map(fold).collect(),
            compared: self.compared.clone(),
        }
    }

    /// Returns the main law and the laws of all folds.
    pub(crate) fn laws(&self) -> impl Iterator<Item = &L> {
        std::iter::once(&self.law).chain(self.by_cell.iter().chain(&self.by_size).map(|fold| &fold.law))
    }

    /// Returns all held-out predictions: first of single cells, then of whole cluster sizes.
    pub fn held_out(&self) -> impl Iterator<Item = &HeldOut> {
        held_out(&self.by_cell).chain(held_out(&self.by_size))
    }

    /// Returns a prediction with its interval. `beyond` says that the load is outside the measured range; the interval
    /// then uses only the errors of extrapolated cells.
    ///
    /// The interval is the jackknife+ over cells. For a size that was not measured it is taken over sizes, which is
    /// called CV+.
    pub(crate) fn predict(
        &self,
        (replicas, load): (usize, ModelledLoad),
        quantity: PredictedQuantity,
        new_size: bool,
        beyond: bool,
    ) -> Option<Estimate> {
        let value = self.law.predict(replicas, load, quantity)?;
        let folds = if new_size && !self.by_size.is_empty() { &self.by_size } else { &self.by_cell };
        let mut pairs = Vec::new();
        for fold in folds {
            let Some(here) = fold.law.predict(replicas, load, quantity).map(f64::ln) else { continue };
            let alike =
                |held: &&HeldOut| held.quantity == quantity && (!beyond || held.standing.is_extrapolation());
            let missed = fold.held_out.iter().filter(alike).map(HeldOut::log_error);
            pairs.extend(missed.map(|missed| (here, missed)));
        }
        let interval = jackknife_plus(&pairs).filter(|(lower, upper)| lower.is_finite() && upper.is_finite());
        Some(Estimate {
            value,
            lower: interval.map(|(lower, _)| lower.exp()),
            upper: interval.map(|(_, upper)| upper.exp()),
        })
    }
}

/// Summarises the errors for each quantity and position that has any.
pub(crate) fn summaries<'a>(held_out: impl Iterator<Item = &'a HeldOut> + Clone) -> Vec<ErrorSummary> {
    let mut found = Vec::new();
    for quantity in [PredictedQuantity::Throughput, PredictedQuantity::P50, PredictedQuantity::P99] {
        for standing in Standing::ALL {
            let of = |held: &&HeldOut| (held.quantity, held.standing) == (quantity, standing);
            let mut errors: Vec<f64> = held_out.clone().filter(of).map(|held| held.error().abs()).collect();
            let worst = errors.iter().copied().fold(0.0, f64::max);
            if let Some(median) = median(&mut errors) {
                found.push(ErrorSummary { quantity, standing, cells: errors.len(), median, worst });
            }
        }
    }
    found
}

#[cfg(test)]
mod tests;
