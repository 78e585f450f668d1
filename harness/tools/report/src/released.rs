//! The types and functions of released versions, whose material holds results without their plans. Each converts to rows.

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

/// One side of a report: a run, several runs as one, or a baseline.
#[derive(Clone, Debug)]
pub struct Material {
    /// By what name it was asked for.
    pub name: String,
    /// The folder of the one run that it is; none of several runs and of a baseline.
    pub folder: Option<PathBuf>,
    /// Its runs.
    pub runs: Vec<RunResults>,
    /// The order of protocols by metric, over the results of all runs.
    pub rankings: Vec<Ranking>,
    /// Response times of the measured phases.
    pub percentiles: Vec<Percentiles>,
    /// What to change; none if it was not computed yet.
    pub advice: Option<Advice>,
    /// Profiles of what ran.
    pub profiles: Vec<RunProfile>,
    /// How metrics went over earlier runs.
    pub trends: Vec<Trend>,
    /// What is there and could not be read, a line each.
    pub not_read: Vec<String>,
}

/// The results of one scenario.
#[derive(Clone, Debug)]
pub struct Rows<'a> {
    /// Its name.
    pub scenario: &'a str,
    /// All rows, those without numbers too.
    pub all: Vec<&'a ScenarioResult>,
}

impl Material {
    /// Bare results.
    pub fn of_runs(name: &str, runs: Vec<RunResults>) -> Material {
        Material::of(material::Material::of_runs(name, runs.into_iter().map(with_rows).collect()))
    }

    /// What was recorded under one name, with all that lies beside it. Only the results themselves have to be
    /// there.
    pub fn load(store: &Store, reference: &str) -> Result<Material, StoreError> {
        material::Material::load(store, reference).map(Material::of)
    }

    /// All targets of one `cargo bench`, by their runs.
    pub fn of_targets(store: &Store, runs: &[String]) -> Result<Material, StoreError> {
        material::Material::of_targets(store, runs).map(Material::of)
    }

    /// What was recorded in a folder that is at hand.
    pub fn of_run(store: &Store, run: RunResults, folder: &Path) -> Material {
        Material::of(material::Material::of_run(store, with_rows(run), folder))
    }

    /// Several as one. Of rows that more than one has, the last one's count.
    pub fn together(parts: Vec<Material>) -> Material {
        Material::of(material::Material::together(parts.iter().map(Material::with_rows).collect()))
    }

    /// All results, in the order in which they ran.
    pub fn results(&self) -> impl Iterator<Item = &ScenarioResult> {
        self.runs.iter().flat_map(|run| &run.results)
    }

    /// All protocols, in the order in which they first appear.
    pub fn protocols(&self) -> Vec<&str> {
        distinct(self.results().map(|result| result.protocol.as_str()))
    }

    /// The results by scenario, in the order in which they first appear.
    pub fn scenarios(&self) -> Vec<Rows<'_>> {
        let rows = |scenario| Rows {
            scenario,
            all: self.results().filter(|one| one.scenario.name == scenario).collect(),
        };
        distinct(self.results().map(|result| result.scenario.name.as_str())).into_iter().map(rows).collect()
    }

    fn of(material: material::Material) -> Material {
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

    fn with_rows(&self) -> material::Material {
        let Material { name, folder, runs, rankings, percentiles, advice, profiles, trends, not_read } =
            self.clone();
        let runs = runs.into_iter().map(with_rows).collect();
        material::Material { name, folder, runs, rankings, percentiles, advice, profiles, trends, not_read }
    }
}

impl<'a> Rows<'a> {
    /// Rows whose numbers may be seen.
    pub fn shown(&self) -> impl Iterator<Item = &'a ScenarioResult> {
        self.all.iter().copied().filter(|result| shows_numbers(result))
    }

    /// What a row is called in this scenario: its protocol, unless another row has the same.
    pub fn name_of(&self, result: &ScenarioResult) -> String {
        material::name_among(self.all.iter().copied(), result)
    }
}

impl Story {
    /// Tells what the material says.
    pub fn of(material: &Material) -> Story {
        Story::new(&material.with_rows())
    }
}

impl Matrix {
    /// Looks through all results.
    pub fn of(material: &Material) -> Matrix {
        Matrix::new(&material.with_rows())
    }
}

impl Targets {
    /// Looks at all results of one protocol. Loads that rise until something breaks, and faults, don't test
    /// a target: they are meant to break it.
    pub fn of(results: &[&ScenarioResult]) -> Targets {
        Targets::new(&Vec::from_iter(&rows(results.iter().copied())))
    }
}

/// The page of a run, of several runs as one, or of a baseline.
pub fn page(material: &Material) -> String {
    pages::page(&material.with_rows())
}

/// The page of two sides.
pub fn compare_page(a: &Material, b: &Material, comparison: &Comparison) -> String {
    pages::compare_page(&a.with_rows(), &b.with_rows(), comparison)
}

/// The summary, without the path of the page.
pub fn summary(material: &Material, colours: bool) -> String {
    terminal::summary(&material.with_rows(), colours)
}

/// Whether the summary is one table of families, because the material answers most questions for several of them.
pub fn is_by_family(material: &Material) -> bool {
    terminal::is_by_family(&material.with_rows())
}

/// All charts that the material has data for, thinned to at most this many points in a series.
pub fn cards(material: &Material, most_points: usize) -> Vec<Card> {
    charts::cards(&material.with_rows(), most_points)
}

/// All charts as one JSON document.
pub fn json(material: &Material) -> Result<String, serde_json::Error> {
    data::json(&material.with_rows())
}

/// Two files for each chart: `NAME.csv` and `NAME.json`.
pub fn files(material: &Material) -> Result<Vec<(String, String)>, serde_json::Error> {
    data::files(&material.with_rows())
}

/// A table for each scenario, in the order in which these first appear.
pub fn brief_tables<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> String {
    brief::brief_tables(&rows(results))
}

/// The families that were measured most, in the order of their first results.
pub fn families(material: &Material) -> Vec<Family<'_>> {
    let works = Vec::from_iter(material.results().map(|result| Work::from(&result.scenario)));
    story::families_among(&Vec::from_iter(material.results().zip(&works)), material.advice.as_ref())
}

/// A step with what was measured of it, and the command that verifies a change of the code, if there is one.
pub fn step_in_words(material: &Material, step: &Recommendation) -> (String, Option<String>) {
    story::step_in_words(&material.with_rows(), step)
}

/// A value with its interval or range, or as the bound that it is.
pub fn shown(metric: &Metric, result: &ScenarioResult) -> String {
    story::shown(metric, &result.clone().into())
}

/// Whether its load rises while it is measured.
pub fn is_rising(result: &ScenarioResult) -> bool {
    consensus_bench_table::is_rising(&result.clone().into())
}

fn rows<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<Row> {
    results.into_iter().cloned().map(Row::from).collect()
}

/// A run whose plans are not known.
fn with_rows(run: RunResults) -> RunRows {
    RunRows { rows: rows(&run.results), run }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::samples;

    #[test]
    fn results_without_plans_give_the_same_report_as_their_rows() {
        let inner = samples::material();
        let released = Material::of(inner.clone());
        assert_eq!(summary(&released, false), terminal::summary(&inner, false));
        assert_eq!(brief_tables(released.results()), brief::brief_tables(inner.results()));
        assert_eq!(released.protocols(), inner.protocols());
        assert_eq!(released.scenarios().len(), inner.scenarios().len());
        let table = |families: Vec<Family>| story::family_table(&families).0.terminal();
        assert_eq!(table(families(&released)), table(story::families(&inner)));
    }
}
