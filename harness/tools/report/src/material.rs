//! The data that a report is made of: results, histograms, advice, flame graphs and trends. All of it is read before
//! anything is drawn.

mod together;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use consensus_bench_advise::{advice, kept_advice};
use consensus_bench_data::analysis::rankings_of;
use consensus_bench_data::metric;
use consensus_bench_data::results::{Advice, Ranking, RunResults, ScenarioResult};
use consensus_bench_history::{
    AllSeries, DEFAULT_SIGNIFICANCE, History, HistoryError, Lookback, Trend, Trends,
};
use consensus_bench_profile::{FoundProfile, StoredProfiles, growing};
use consensus_bench_run::histogram_log::{self, MACHINE_TAG};
use consensus_bench_run::measure::OF;
use consensus_bench_run::workloads::growth::Growth;
use consensus_bench_store::{NamedRuns, Store, StoreError};
pub use consensus_bench_table::Rows;
use consensus_bench_table::{by_scenario, distinct, share_a_table, shows_numbers};
use hdrhistogram::Histogram;

/// The maximum number of history entries read for a row. The protocols of a scenario share it.
const MAX_HISTORY_ENTRIES: u32 = 300;
/// The metrics whose history is drawn.
pub(crate) const TRENDS_OF: [&str; 3] =
    [metric::THROUGHPUT_PER_S.name(), metric::RESPONSE_NS_P99.name(), metric::CPU_NS_PER_COMMIT.name()];

/// The name of the row that belongs to no protocol. It holds the wake-up delays of threads that only sleep.
pub(crate) const MACHINE_ROW: &str = "the machine itself";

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
    /// The costs of workloads at three sizes.
    pub growth: Vec<Growth>,
    /// The index page of Criterion's report, if Criterion timed a part of the runs.
    pub criterion: Option<PathBuf>,
    /// The trends of metrics over earlier runs.
    pub trends: Vec<Trend>,
    /// An error message for each file that exists but could not be read.
    pub not_read: Vec<String>,
}

/// The response times of one row.
#[derive(Clone, Debug)]
pub struct Percentiles {
    /// The scenario's name.
    pub scenario: String,
    /// The row's name.
    pub row: String,
    /// The histogram of times, in nanoseconds.
    pub times: Histogram<u64>,
}

/// Returns the prefix of the row names of a row's generators, used when several generators send its load.
pub(crate) fn generator_prefix(row: &str) -> String {
    format!("{row} from ")
}

/// A profile with its flame graph.
#[derive(Clone, Debug)]
pub struct RunProfile {
    /// The profile's numbers and the location of its files.
    pub profile: FoundProfile,
    /// The flame graph, as a standalone SVG.
    pub svg: String,
}

impl Material {
    /// Creates material from results alone.
    pub(crate) fn of_runs(name: &str, runs: Vec<RunResults>) -> Material {
        Material {
            name: name.into(),
            folder: None,
            rankings: stored_or_computed_rankings(&runs),
            runs,
            percentiles: Vec::new(),
            advice: None,
            profiles: Vec::new(),
            growth: Vec::new(),
            criterion: None,
            trends: Vec::new(),
            not_read: Vec::new(),
        }
    }

    /// Loads the results recorded under a name, with the files beside them. Only the results are required.
    pub fn load(store: &Store, reference: &str) -> Result<Material, StoreError> {
        let (mut material, folders) = Material::load_runs(store, reference)?;
        material.read_for_rows(store, &folders);
        Ok(material)
    }

    /// Loads the results under several names and combines them. Also returns the number of rows
    /// that later ones have replaced. Nothing more is read for those.
    pub fn load_together(store: &Store, references: &[String]) -> Result<(Material, usize), StoreError> {
        let loaded: Result<Vec<_>, _> =
            references.iter().map(|one| Material::load_runs(store, one)).collect();
        let (parts, folders): (Vec<_>, Vec<_>) = loaded?.into_iter().unzip();
        let given = parts.iter().flat_map(Material::results).count();
        let mut all = Material::together(parts);
        all.read_for_rows(store, &folders.concat());
        let replaced = given - all.results().count();
        Ok((all, replaced))
    }

    /// Loads and combines the runs of all targets of one `cargo bench`.
    pub fn of_targets(store: &Store, runs: &[String]) -> Result<Material, StoreError> {
        let name = format!("{} targets of one cargo bench", runs.len());
        Ok(Material { name, ..Material::load_together(store, runs)?.0 })
    }

    /// Creates material from a run that is already loaded, and reads the other files in its folder.
    pub fn of_run(store: &Store, run: RunResults, folder: &Path) -> Material {
        let mut material =
            Material { folder: Some(folder.into()), ..Material::of_runs(&run.run_id.clone(), vec![run]) };
        material.read_for_run(folder);
        material.read_for_rows(store, &[Some(folder.into())]);
        material
    }

    /// Loads the runs under a name with the files that are about a whole run, and returns the folder of each run too.
    fn load_runs(store: &Store, reference: &str) -> Result<(Material, Vec<Option<PathBuf>>), StoreError> {
        let (NamedRuns { name, runs }, folder) = store.locate(reference)?;
        let folders: Vec<Option<PathBuf>> = match &folder {
            Some(folder) => vec![Some(folder.clone())],
            None => runs.iter().map(|one| store.folder_of(one)).collect(),
        };
        let mut material = Material { folder, ..Material::of_runs(&name, runs) };
        // Several rows of a baseline may come from the same run.
        let mut read = BTreeSet::new();
        for folder in folders.iter().flatten().filter(|folder| read.insert(*folder)) {
            material.read_for_run(folder);
        }
        Ok((material, folders))
    }

    /// Returns all results, in the order in which they ran.
    pub fn results(&self) -> impl Iterator<Item = &ScenarioResult> {
        self.runs.iter().flat_map(|run| &run.results)
    }

    /// Returns the runs with their name, in the form that comparisons take.
    pub fn recorded(&self) -> NamedRuns {
        NamedRuns { name: self.name.clone(), runs: self.runs.clone() }
    }

    /// Returns the material without the rows whose scenario did other work, or had other events, in `other`.
    pub(crate) fn comparable_to(&self, other: &Material) -> Material {
        let differs = |row: &ScenarioResult| {
            let mut namesakes =
                other.results().filter(|one| one.scenario.name == row.scenario.name).peekable();
            namesakes.peek().is_some() && !namesakes.any(|one| share_a_table(one, row))
        };
        let mut comparable = self.clone();
        comparable.drop_rows(differs);
        comparable
    }

    fn drop_rows(&mut self, is_dropped: impl Fn(&ScenarioResult) -> bool) {
        self.runs.iter_mut().for_each(|run| run.results.retain(|row| !is_dropped(row)));
    }

    /// Returns the runs as they are stored in their files.
    pub fn stored(&self) -> Vec<&RunResults> {
        self.runs.iter().collect()
    }

    /// Returns all protocols, in order of first appearance.
    pub(crate) fn protocols(&self) -> Vec<&str> {
        distinct(self.results().map(|row| row.protocol.as_str()))
    }

    /// Returns the results grouped by scenario, in order of first appearance.
    pub fn scenarios(&self) -> Vec<Rows<'_>> {
        by_scenario(self.results())
    }

    /// Reads a run's advice, its link to Criterion's report and its growth.
    fn read_for_run(&mut self, folder: &Path) {
        self.read_advice(folder);
        match crate::criterion_link::read(folder) {
            Ok(page) => self.criterion = page.or(self.criterion.take()),
            Err(error) => self.not_read.push(error.to_string()),
        }
        match growing::read(folder) {
            Ok(growth) => self.growth.extend(growth),
            Err(error) => self.not_read.push(error.to_string()),
        }
    }

    /// Reads the response times, profiles and trends of the rows. `folders` has the folder of each run.
    fn read_for_rows(&mut self, store: &Store, folders: &[Option<PathBuf>]) {
        let profiles = StoredProfiles::read(store);
        for (index, folder) in folders.iter().enumerate() {
            let Some(folder) = folder else { continue };
            self.read_percentiles(index, folder);
            self.read_profiles(profiles.of(&self.runs[index], folder));
        }
        match load_trends(&store.history_path(), self) {
            Ok(trends) => self.trends = trends,
            Err(error) => self.not_read.push(format!("history: {error}")),
        }
    }

    fn read_percentiles(&mut self, run: usize, folder: &Path) {
        for result in self.runs[run].results.iter().filter(|result| shows_numbers(result)) {
            match histogram_log::read_measured(result, folder, "response") {
                Ok(Some(times)) if !times.is_empty() => self.percentiles.push(Percentiles {
                    scenario: result.scenario.name.clone(),
                    row: result.row_name(),
                    times,
                }),
                Ok(_) => {}
                Err(error) => self.not_read.push(error.to_string()),
            }
            let tags = result.measured_phases().take(1).flat_map(|phase| phase.histograms.keys());
            for tag in tags.filter(|tag| tag.contains(OF)) {
                if let Ok(Some(times)) = histogram_log::read_measured(result, folder, tag) {
                    let generator = tag.split_once(OF).map_or("", |(_, name)| name);
                    let row = format!("{}{}", generator_prefix(&result.row_name()), generator);
                    self.percentiles.push(Percentiles { scenario: result.scenario.name.clone(), row, times });
                }
            }
            if let Ok(Some(delays)) = histogram_log::read_measured(result, folder, MACHINE_TAG) {
                add_machine_times(&mut self.percentiles, &result.scenario.name, delays);
            }
        }
    }

    fn read_advice(&mut self, folder: &Path) {
        match kept_advice::read(folder) {
            Ok(advice) => self.add_advice(advice),
            Err(error) => self.not_read.push(error.to_string()),
        }
    }

    fn add_advice(&mut self, advice: Option<Advice>) {
        let Some(advice) = advice else { return };
        let known = self.advice.get_or_insert_default();
        known.recommendations.extend(advice.recommendations);
        known.symptoms.extend(advice.symptoms);
        known.withheld.extend(advice.withheld);
        advice::rank(&mut known.recommendations);
    }

    fn read_profiles(&mut self, profiles: Vec<FoundProfile>) {
        for profile in profiles {
            let path = profile.files.flame_graph();
            match std::fs::read_to_string(&path) {
                Ok(svg) => self.profiles.push(RunProfile { profile, svg }),
                Err(error) => self.not_read.push(format!("{}: {error}", path.display())),
            }
        }
    }
}

/// Adds the wake-up delays of sleeping threads to a scenario's machine row, which combines the delays of all its rows.
fn add_machine_times(percentiles: &mut Vec<Percentiles>, scenario: &str, delays: Histogram<u64>) {
    let known = percentiles.iter_mut().find(|one| one.scenario == scenario && one.row == MACHINE_ROW);
    match known {
        // Both histograms have the same bounds, so adding them can't fail.
        Some(known) => known.times.add(&delays).unwrap_or_default(),
        None => {
            let scenario = scenario.into();
            let row = MACHINE_ROW.into();
            percentiles.push(Percentiles { scenario, row, times: delays });
        }
    }
}

/// Returns the rankings of the runs. A single finished run has stored its rankings, so they are not computed again.
fn stored_or_computed_rankings(runs: &[RunResults]) -> Vec<Ranking> {
    match runs {
        [RunResults { analysis: Some(analysis), .. }] => analysis.rankings.clone(),
        _ => rankings_of(runs.iter().flat_map(|run| &run.results)),
    }
}

/// Returns the trends of the series with the same machine, scenario and settings as the material's rows.
fn load_trends(history: &Path, material: &Material) -> Result<Vec<Trend>, HistoryError> {
    let Some(history) = History::open_existing(history)? else { return Ok(Vec::new()) };
    let mut protocols: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for row in material.results() {
        protocols.entry(&row.scenario.name).or_default().insert(&row.protocol);
    }
    let mut all = AllSeries::default();
    for run in &material.runs {
        let here = &run.manifest.machine.fingerprint;
        for row in run.results.iter().filter(|row| row.scenario.work.needs_phases()) {
            let limit = MAX_HISTORY_ENTRIES.div_ceil(protocols[row.scenario.name.as_str()].len() as u32);
            let lookback = Lookback { metrics: TRENDS_OF.into(), limit: Some(limit), ..Lookback::default() };
            all.series.extend(history.series_like(row, &lookback)?.into_iter().filter(|series| {
                series.observations.len() > 1 && series.fingerprint.as_ref().is_none_or(|known| known == here)
            }));
        }
    }
    Ok(Trends::of(all, DEFAULT_SIGNIFICANCE).trends)
}
