//! Reports of results.

use std::path::{Path, PathBuf};

use consensus_bench_compare::Comparison;
use consensus_bench_data::results::{Advice, Ranking, Recommendation};
use consensus_bench_data::row::Row;
use consensus_bench_report::report::charts::{self, Card};
use consensus_bench_report::report::material::{self, Percentiles, RunProfile};
use consensus_bench_report::report::{brief, data, page as pages, story, terminal};
use consensus_bench_store::StoreError;
use consensus_bench_table::{Table, distinct};

use crate::convert;
use crate::history::Trend;
use crate::metrics::Metric;
use crate::results::{RunResults, ScenarioResult};
use crate::store::Store;
use crate::table::shows_numbers;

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

crate::mirror! {
    Material, material::Material;
    equal: name, folder, rankings, percentiles, advice, profiles, not_read;
    lists: runs as runs, trends as trends;
    defaults: growth, criterion;
}

crate::accepted_as!(Material, material::Material);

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
        material::Material::of_runs(name, convert(&runs)).into()
    }

    /// Loads the results recorded under a name, with the files beside them. Only the results are required.
    pub fn load(store: &Store, reference: &str) -> Result<Material, StoreError> {
        material::Material::load(&store.into(), reference).map(Into::into)
    }

    /// Loads and combines the runs of all targets of one `cargo bench`.
    pub fn of_targets(store: &Store, runs: &[String]) -> Result<Material, StoreError> {
        material::Material::of_targets(&store.into(), runs).map(Into::into)
    }

    /// Creates material from a run that is already loaded, and reads the other files in its folder.
    pub fn of_run(store: &Store, run: RunResults, folder: &Path) -> Material {
        material::Material::of_run(&store.into(), (&run).into(), folder).into()
    }

    /// Combines several materials. If a row occurs in more than one, the last occurrence is kept.
    pub fn together(parts: Vec<Material>) -> Material {
        material::Material::together(convert(&parts)).into()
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
}

impl<'a> Rows<'a> {
    /// Returns the rows whose numbers may be shown.
    pub fn shown(&self) -> impl Iterator<Item = &'a ScenarioResult> {
        self.all.iter().copied().filter(|result| shows_numbers(result))
    }

    /// Returns a row's name in this scenario: its protocol, and what tells it from that protocol's other rows.
    pub fn name_of(&self, result: &ScenarioResult) -> String {
        consensus_bench_table::name_among(convert::<_, Row>(self.all.iter().copied()).iter(), &result.into())
    }
}

/// Renders the HTML page of a run, of several runs combined, or of a baseline.
pub fn page(material: &Material) -> String {
    pages::page(&material.into())
}

/// Renders the HTML page that compares the base `a` with the head `b`.
pub fn compare_page(a: &Material, b: &Material, comparison: &Comparison) -> String {
    pages::compare_page(&a.into(), &b.into(), comparison)
}

/// Renders the terminal summary, without the path of the page.
pub fn summary(material: &Material, colours: bool) -> String {
    terminal::summary(&material.into(), colours)
}

/// Returns whether the summary is one table of families, which it is when the material answers most questions for
/// several families.
pub fn is_by_family(material: &Material) -> bool {
    terminal::is_by_family(&material.into())
}

/// Returns all charts that the material has data for, downsampled to at most `most_points` points per series.
pub fn cards(material: &Material, most_points: usize) -> Vec<Card> {
    charts::cards(&material.into(), most_points)
}

/// Serializes all charts as one JSON document.
pub fn json(material: &Material) -> Result<String, serde_json::Error> {
    data::json(&material.into())
}

/// Returns the names and contents of two files for each chart: `NAME.csv` and `NAME.json`.
pub fn files(material: &Material) -> Result<Vec<(String, String)>, serde_json::Error> {
    data::files(&material.into())
}

/// Renders a short table for each scenario, in order of first appearance.
pub fn brief_tables<'a>(results: impl IntoIterator<Item = &'a ScenarioResult>) -> String {
    brief::brief_tables(&convert::<_, Row>(results))
}

/// Describes a recommended step with its measured effect. Also returns the command that verifies a code change, if
/// there is one.
pub fn step_in_words(material: &Material, step: &Recommendation) -> (String, Option<String>) {
    story::step_in_words(&material.into(), step)
}

/// Formats a value with its confidence interval or range, or as a bound if it is one.
pub fn shown(metric: &Metric, result: &ScenarioResult) -> String {
    story::shown(&metric.into(), &result.into())
}

/// Returns whether the result's load rises during its measured phase.
pub fn is_rising(result: &ScenarioResult) -> bool {
    consensus_bench_table::is_rising(&result.into())
}

/// A family with the protocol that represents it.
#[derive(Clone, Debug)]
pub struct Family<'a> {
    /// The family's name.
    pub name: &'a str,
    /// The first of the family's protocols that ran in most scenarios.
    pub protocol: &'a str,
    /// The most promising change of the code or of a setting, if there is one.
    pub steps: Vec<&'a Recommendation>,
    /// The material that has the family's numbers.
    material: &'a Material,
}

impl Family<'_> {
    /// Returns whether the family has a number in most columns, so that it is more informative than the tables of
    /// single scenarios.
    pub fn is_answered(&self) -> bool {
        story::families(&self.material.into())
            .iter()
            .any(|one| one.protocol == self.protocol && one.is_answered())
    }
}

/// Returns the families with the most measurements, in the order of their first results.
pub fn families(material: &Material) -> Vec<Family<'_>> {
    let family = |found: &story::Family| {
        let result = material.results().find(|result| result.protocol == found.protocol)?;
        let steps = story::next_steps(material.advice.as_ref(), found.protocol);
        Some(Family { name: &result.family, protocol: &result.protocol, steps, material })
    };
    let mut families: Vec<_> = story::families(&material.into()).iter().filter_map(family).collect();
    families.dedup_by_key(|family| family.name);
    families
}

/// Returns a table with a row for each family, and a sentence that states where its numbers come from.
pub fn family_table(families: &[Family]) -> (Table, String) {
    let materials = convert::<_, material::Material>(families.iter().map(|family| family.material));
    let inner = families.iter().zip(&materials).filter_map(|(family, material)| {
        story::families(material).into_iter().find(|one| one.protocol == family.protocol)
    });
    story::family_table(&inner.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::files;

    use super::*;

    #[test]
    fn results_without_plans_give_the_same_report_as_their_rows() {
        let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/it/report-run/results.json");
        let inner = material::Material::of_runs("stored", vec![files::read_results(&stored).unwrap()]);
        let released = Material::from(inner.clone());
        assert_eq!(summary(&released, false), terminal::summary(&inner, false));
        assert_eq!(brief_tables(released.results()), brief::brief_tables(inner.results()));
        assert_eq!(released.protocols(), inner.protocols());
        assert_eq!(released.scenarios().len(), inner.scenarios().len());
        // The released function returns one protocol for each family.
        let mut firsts = story::families(&inner);
        firsts.dedup_by_key(|family| family.name);
        let table = story::family_table(&firsts).0.terminal();
        assert_eq!(family_table(&families(&released)).0.terminal(), table);
    }
}
