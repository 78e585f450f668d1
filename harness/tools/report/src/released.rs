//! The released types and functions, whose material holds results without their plans. Each converts its results to
//! rows.

use std::path::{Path, PathBuf};

use consensus_bench_compare::Comparison;
use consensus_bench_data::plan::{RunRows, Work};
use consensus_bench_data::results::{Advice, Metric, Ranking, Recommendation, RunResults, ScenarioResult};
use consensus_bench_data::row::Row;
use consensus_bench_data::store::{Store, StoreError};
use consensus_bench_history::Trend;
use consensus_bench_table::distinct;
use consensus_bench_table::shows_numbers;

use crate::report::charts::{self, Card};
use crate::report::material::{self, Percentiles, RunProfile};
use crate::report::story::{self, Family, Matrix, Story, Targets};
use crate::report::{brief, data, page as pages, terminal};

/// The data for a report, or for one side of a comparison: a run, several runs combined, or a baseline.
#[derive(Clone, Debug)]
pub struct Material {
    /// The name by which it was requested.
    pub name: String,
    /// The run's folder, or `None` for several runs or a baseline.
    pub folder: Option<PathBuf>,
    /// The runs.
    pub runs: Vec<RunResults>,
    /// The rankings of protocols by metric, over the results of all runs.
    pub rankings: Vec<Ranking>,
    /// The response times of the measured phases.
    pub percentiles: Vec<Percentiles>,
    /// The recommendations, or `None` if they have not been computed yet.
    pub advice: Option<Advice>,
    /// The profiles of the runs.
    pub profiles: Vec<RunProfile>,
    /// The trends of metrics over earlier runs.
    pub trends: Vec<Trend>,
    /// An error message for each file that exists but could not be read.
    pub not_read: Vec<String>,
}

/// The results of one scenario.
#[derive(Clone, Debug)]
pub struct Rows<'a> {
    /// The scenario's name.
    pub scenario: &'a str,
    /// All rows, including those without numbers.
    pub all: Vec<&'a ScenarioResult>,
}

impl Material {
    /// Creates material from results alone.
    pub fn of_runs(name: &str, runs: Vec<RunResults>) -> Material {
        Material::from_inner(material::Material::of_runs(name, runs.into_iter().map(to_run_rows).collect()))
    }

    /// Loads the results recorded under a name, with the files beside them. Only the results are required.
    pub fn load(store: &Store, reference: &str) -> Result<Material, StoreError> {
        material::Material::load(store, reference).map(Material::from_inner)
    }

    /// Loads and combines the runs of all targets of one `cargo bench`.
    pub fn of_targets(store: &Store, runs: &[String]) -> Result<Material, StoreError> {
        material::Material::of_targets(store, runs).map(Material::from_inner)
    }

    /// Creates material from a run that is already loaded, and reads the other files in its folder.
    pub fn of_run(store: &Store, run: RunResults, folder: &Path) -> Material {
        Material::from_inner(material::Material::of_run(store, to_run_rows(run), folder))
    }

    /// Combines several materials. If a row occurs in more than one, the last occurrence is kept.
    pub fn together(parts: Vec<Material>) -> Material {
        Material::from_inner(material::Material::together(parts.iter().map(Material::to_inner).collect()))
    }

    /// Returns all results, in the order in which they ran.
    pub fn results(&self) -> impl Iterator<Item = &ScenarioResult> {
        self.runs.iter().flat_map(|run| &run.results)
    }

    /// Returns all protocols, in order of first appearance.
    pub fn protocols(&self) -> Vec<&str> {
        distinct(self.results().map(|result| result.protocol.as_str()))
    }

    /// Returns the results grouped by scenario, in order of first appearance.
    pub fn scenarios(&self) -> Vec<Rows<'_>> {
        let rows = |scenario| Rows {
            scenario,
            all: self.results().filter(|one| one.scenario.name == scenario).collect(),
        };
        distinct(self.results().map(|result| result.scenario.name.as_str())).into_iter().map(rows).collect()
    }

    fn from_inner(material: material::Material) -> Material {
        let material::Material {
            name,
            folder,
            runs,
            rankings,
            percentiles,
            advice,
            profiles,
            trends,
            not_read,
        } = material;
        let runs = runs.into_iter().map(|one| one.run).collect();
        Material { name, folder, runs, rankings, percentiles, advice, profiles, trends, not_read }
    }

    fn to_inner(&self) -> material::Material {
        let Material { name, folder, runs, rankings, percentiles, advice, profiles, trends, not_read } =
            self.clone();
        let runs = runs.into_iter().map(to_run_rows).collect();
        material::Material { name, folder, runs, rankings, percentiles, advice, profiles, trends, not_read }
    }
}

impl<'a> Rows<'a> {
    /// Returns the rows whose numbers may be shown.
    pub fn shown(&self) -> impl Iterator<Item = &'a ScenarioResult> {
        self.all.iter().copied().filter(|result| shows_numbers(result))
    }

    /// Returns a row's name in this scenario: its protocol, or its full row name if another row has the same protocol.
    pub fn name_of(&self, result: &ScenarioResult) -> String {
        material::name_among(self.all.iter().copied(), result)
    }
}

impl Story {
    /// Summarizes the findings of the material.
    pub fn of(material: &Material) -> Story {
        Story::new(&material.to_inner())
    }
}

impl Matrix {
    /// Builds the matrix from all results.
    pub fn of(material: &Material) -> Matrix {
        Matrix::new(&material.to_inner())
    }
}

impl Targets {
    /// Checks all results of one protocol against their latency targets. Rising loads and faults are excluded, because
    /// they are meant to miss the target.
    pub fn of(results: &[&ScenarioResult]) -> Targets {
        Targets::new(&Vec::from_iter(&to_rows(results.iter().copied())))
    }
}

/// Renders the HTML page of a run, of several runs combined, or of a baseline.
pub fn page(material: &Material) -> String {
    pages::page(&material.to_inner())
}

/// Renders the HTML page that compares the base `a` with the head `b`.
pub fn compare_page(a: &Material, b: &Material, comparison: &Comparison) -> String {
    pages::compare_page(&a.to_inner(), &b.to_inner(), comparison)
}

/// Renders the terminal summary, without the path of the page.
pub fn summary(material: &Material, colours: bool) -> String {
    terminal::summary(&material.to_inner(), colours)
}

/// Returns whether the summary is one table of families, which it is when the material answers most questions for
/// several families.
pub fn is_by_family(material: &Material) -> bool {
    terminal::is_by_family(&material.to_inner())
}

/// Returns all charts that the material has data for, downsampled to at most `most_points` points per series.
pub fn cards(material: &Material, most_points: usize) -> Vec<Card> {
    charts::cards(&material.to_inner(), most_points)
}

/// Serializes all charts as one JSON document.
pub fn json(material: &Material) -> Result<String, serde_json::Error> {
    data::json(&material.to_inner())
}

/// Returns the names and contents of two files for each chart: `NAME.csv` and `NAME.json`.
pub fn files(material: &Material) -> Result<Vec<(String, String)>, serde_json::Error> {
    data::files(&material.to_inner())
}

/// Renders a short table for each scenario, in order of first appearance.
pub fn brief_tables<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> String {
    brief::brief_tables(&to_rows(results))
}

/// Returns the families with the most measurements, in the order of their first results.
pub fn families(material: &Material) -> Vec<Family<'_>> {
    let works = Vec::from_iter(material.results().map(|result| Work::from(&result.scenario)));
    story::families_among(&Vec::from_iter(material.results().zip(&works)), material.advice.as_ref())
}

/// Describes a recommended step with its measured effect. Also returns the command that verifies a code change, if
/// there is one.
pub fn step_in_words(material: &Material, step: &Recommendation) -> (String, Option<String>) {
    story::step_in_words(&material.to_inner(), step)
}

/// Formats a value with its confidence interval or range, or as a bound if it is one.
pub fn shown(metric: &Metric, result: &ScenarioResult) -> String {
    story::shown(metric, &result.clone().into())
}

/// Returns whether the result's load rises during its measured phase.
pub fn is_rising(result: &ScenarioResult) -> bool {
    consensus_bench_table::is_rising(&result.clone().into())
}

fn to_rows<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<Row> {
    results.into_iter().cloned().map(Row::from).collect()
}

/// Builds the rows of a run whose plans are unknown.
fn to_run_rows(run: RunResults) -> RunRows {
    RunRows { rows: to_rows(&run.results), run }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::samples;

    #[test]
    fn results_without_plans_give_the_same_report_as_their_rows() {
        let inner = samples::material();
        let released = Material::from_inner(inner.clone());
        assert_eq!(summary(&released, false), terminal::summary(&inner, false));
        assert_eq!(brief_tables(released.results()), brief::brief_tables(inner.results()));
        assert_eq!(released.protocols(), inner.protocols());
        assert_eq!(released.scenarios().len(), inner.scenarios().len());
        let table = |families: Vec<Family>| story::family_table(&families).0.terminal();
        assert_eq!(table(families(&released)), table(story::families(&inner)));
    }
}
