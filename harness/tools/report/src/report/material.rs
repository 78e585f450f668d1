//! All that a report is made of, read before anything is drawn: results, histograms, advice, flame graphs and
//! trends.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use consensus_bench_advise::{advice, kept_advice};
use consensus_bench_data::analysis::rankings_of;
use consensus_bench_data::plan::{RecordedRows, RunRows};
use consensus_bench_data::results::{Advice, Ranking, RunResults, ScenarioResult};
use consensus_bench_data::row::Row;
use consensus_bench_data::store::{Store, StoreError};
use consensus_bench_history::{
    AllSeries, DEFAULT_SIGNIFICANCE, History, HistoryError, SeriesOptions, Trend, Trends,
};
use consensus_bench_profile::{FoundProfile, profiles_of};
use consensus_bench_run::histogram_log::{self, MACHINE_TAG};
use consensus_bench_run::measure::OF;
use consensus_bench_table::distinct;
use consensus_bench_table::{by_table, share_a_table, shows_numbers};
use hdrhistogram::Histogram;

/// Entries of a scenario's history that are looked at, at most: reading them takes a millisecond each.
const MOST_ENTRIES: u32 = 300;
/// Metrics whose history is drawn.
pub const TRENDS_OF: [&str; 3] = ["throughput_per_s", "response_ns_p99", "cpu_ns_per_commit"];

/// The row that belongs to no protocol: how late threads woke up that only sleep.
pub(super) const MACHINE_ROW: &str = "the machine itself";

/// One side of a report: a run, several runs as one, or a baseline.
#[derive(Clone, Debug)]
pub struct Material {
    /// By what name it was asked for.
    pub name: String,
    /// The folder of the one run that it is; none of several runs and of a baseline.
    pub folder: Option<PathBuf>,
    /// Its runs.
    pub runs: Vec<RunRows>,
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

/// The response times of one row.
#[derive(Clone, Debug)]
pub struct Percentiles {
    /// Scenario.
    pub scenario: String,
    /// Row.
    pub row: String,
    /// Times in nanoseconds.
    pub times: Histogram<u64>,
}

impl Percentiles {
    /// Whether they are those of a row, or of one of its generators.
    fn is_of(&self, scenario: &str, row: &str) -> bool {
        self.scenario == scenario && (self.row == row || self.row.starts_with(&from(row)))
    }
}

/// What the rows of a row's generators begin with, where several send its load.
pub(super) fn from(row: &str) -> String {
    format!("{row} from ")
}

/// A profile with its picture.
#[derive(Clone, Debug)]
pub struct RunProfile {
    /// Its numbers and where its files are.
    pub profile: FoundProfile,
    /// The flame graph, an SVG of its own.
    pub svg: String,
}

/// The rows of one scenario that stand side by side.
#[derive(Clone, Debug)]
pub struct Rows<'a> {
    /// Its name.
    pub scenario: &'a str,
    /// What headings call it: its name, with a number if earlier rows did other work under the same name.
    pub title: String,
    /// All rows, those without numbers too.
    pub all: Vec<&'a Row>,
}

impl Material {
    /// Bare results.
    pub fn of_runs(name: &str, runs: Vec<RunRows>) -> Material {
        Material {
            name: name.into(),
            folder: None,
            rankings: ranked(&runs),
            runs,
            percentiles: Vec::new(),
            advice: None,
            profiles: Vec::new(),
            trends: Vec::new(),
            not_read: Vec::new(),
        }
    }

    /// What was recorded under one name, with all that lies beside it. Only the results themselves have to be
    /// there.
    pub fn load(store: &Store, reference: &str) -> Result<Material, StoreError> {
        let (RecordedRows { name, runs }, folder) = store.rows(reference)?;
        let folders: Vec<Option<PathBuf>> = match &folder {
            Some(folder) => vec![Some(folder.clone())],
            None => runs.iter().map(|one| store.folder_of(&one.run)).collect(),
        };
        let mut material = Material { folder, ..Material::of_runs(&name, runs) };
        material.read_beside(store, &folders);
        material.read_trends(&store.history_path());
        Ok(material)
    }

    /// All targets of one `cargo bench`, by their runs.
    pub fn of_targets(store: &Store, runs: &[String]) -> Result<Material, StoreError> {
        let parts: Result<_, _> = runs.iter().map(|run| Material::load(store, run)).collect();
        let name = format!("{} targets of one cargo bench", runs.len());
        Ok(Material { name, ..Material::together(parts?) })
    }

    /// What was recorded in a folder that is at hand.
    pub fn of_run(store: &Store, run: RunRows, folder: &Path) -> Material {
        let mut material =
            Material { folder: Some(folder.into()), ..Material::of_runs(&run.run.run_id.clone(), vec![run]) };
        material.read_beside(store, &[Some(folder.into())]);
        material.read_trends(&store.history_path());
        material
    }

    /// Several as one. Of rows that more than one has, the last one's count.
    pub fn together(parts: Vec<Material>) -> Material {
        let names: Vec<&str> = parts.iter().map(|part| part.name.as_str()).collect();
        let mut all = Material::of_runs(&names.join(" + "), Vec::new());
        for mut part in parts {
            all.drop_rows(|row| part.results().any(|later| repeats(later, row)));
            let new = Vec::from_iter(part.results().map(|row| (row.scenario.name.clone(), row.row_name())));
            all.percentiles.retain(|one| !new.iter().any(|(scenario, row)| one.is_of(scenario, row)));
            all.percentiles.append(&mut part.percentiles);
            all.runs.append(&mut part.runs);
            all.profiles.append(&mut part.profiles);
            all.trends.append(&mut part.trends);
            all.not_read.append(&mut part.not_read);
            all.add_advice(part.advice);
        }
        all.rankings = ranked(&all.runs);
        all
    }

    /// All results, in the order in which they ran.
    pub fn results(&self) -> impl Iterator<Item = &Row> {
        self.runs.iter().flat_map(|run| &run.rows)
    }

    /// Its runs under its name, as comparisons take them.
    pub fn recorded(&self) -> RecordedRows {
        RecordedRows { name: self.name.clone(), runs: self.runs.clone() }
    }

    /// The material without the rows whose scenario did other work, or had other events, on the other side.
    pub(super) fn comparable_to(&self, other: &Material) -> Material {
        let differs = |row: &Row| {
            let mut namesakes =
                other.results().filter(|one| one.scenario.name == row.scenario.name).peekable();
            namesakes.peek().is_some() && !namesakes.any(|one| share_a_table(one, row))
        };
        let mut comparable = self.clone();
        comparable.drop_rows(differs);
        comparable
    }

    fn drop_rows(&mut self, is_dropped: impl Fn(&Row) -> bool) {
        for RunRows { run, rows } in self.runs.iter_mut().filter(|run| run.rows.iter().any(&is_dropped)) {
            rows.retain(|row| !is_dropped(row));
            run.results = rows.iter().map(|row| row.result.clone()).collect();
        }
    }

    /// Its runs as their files have them.
    pub fn stored(&self) -> Vec<&RunResults> {
        self.runs.iter().map(|one| &one.run).collect()
    }

    /// All protocols, in the order in which they first appear.
    pub fn protocols(&self) -> Vec<&str> {
        distinct(self.results().map(|row| row.protocol.as_str()))
    }

    /// The results by scenario, in the order in which they first appear.
    pub fn scenarios(&self) -> Vec<Rows<'_>> {
        by_scenario(self.results())
    }

    fn read_beside(&mut self, store: &Store, folders: &[Option<PathBuf>]) {
        let mut read = BTreeSet::new();
        for (index, folder) in folders.iter().enumerate() {
            let Some(folder) = folder else { continue };
            self.read_percentiles(index, folder);
            // Rows of a baseline may come from one run.
            if read.insert(folder) {
                self.read_advice(folder);
            }
            self.read_profiles(profiles_of(&self.runs[index].run, folder, store));
        }
    }

    fn read_percentiles(&mut self, run: usize, folder: &Path) {
        for result in self.runs[run].rows.iter().filter(|result| shows_numbers(result)) {
            let phase = result.scenario.measured_phase().and_then(|index| result.phases.get(index));
            let Some(file) = phase.and_then(|phase| phase.histograms.get("response")) else { continue };
            match histogram_log::read(&folder.join(file), "response") {
                Ok(Some(times)) if !times.is_empty() => self.percentiles.push(Percentiles {
                    scenario: result.scenario.name.clone(),
                    row: result.row_name(),
                    times,
                }),
                Ok(_) => {}
                Err(error) => self.not_read.push(error.to_string()),
            }
            let tags = phase.into_iter().flat_map(|phase| phase.histograms.keys());
            for tag in tags.filter(|tag| tag.contains(OF)) {
                if let Ok(Some(times)) = histogram_log::read(&folder.join(file), tag) {
                    let generator = tag.split_once(OF).map_or("", |(_, name)| name);
                    let row = format!("{}{}", from(&result.row_name()), generator);
                    self.percentiles.push(Percentiles { scenario: result.scenario.name.clone(), row, times });
                }
            }
            if phase.is_some_and(|phase| phase.histograms.contains_key(MACHINE_TAG))
                && let Ok(Some(delays)) = histogram_log::read(&folder.join(file), MACHINE_TAG)
            {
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

    /// Trends of the runs' own series: same machine, scenario, settings.
    fn read_trends(&mut self, history: &Path) {
        match trends_of(history, &self.runs) {
            Ok(trends) => self.trends = trends,
            Err(error) => self.not_read.push(format!("history: {error}")),
        }
    }
}

/// What the machine did to threads that only sleep, under a scenario: all rows together.
fn add_machine_times(percentiles: &mut Vec<Percentiles>, scenario: &str, delays: Histogram<u64>) {
    let known = percentiles.iter_mut().find(|one| one.scenario == scenario && one.row == MACHINE_ROW);
    match known {
        // Their bounds are the same, so nothing is lost.
        Some(known) => known.times.add(&delays).unwrap_or_default(),
        None => {
            let (scenario, row) = (scenario.into(), MACHINE_ROW.into());
            percentiles.push(Percentiles { scenario, row, times: delays });
        }
    }
}

impl<'a> Rows<'a> {
    /// Rows whose numbers may be seen.
    pub fn shown(&self) -> impl Iterator<Item = &'a Row> {
        self.all.iter().copied().filter(|result| shows_numbers(result))
    }

    /// What a row is called in this scenario: its protocol, unless another row has the same.
    pub fn name_of(&self, result: &Row) -> String {
        name_among(self.all.iter().map(|row| &row.result), result)
    }

    /// Whether earlier rows did other work under the same name.
    pub fn is_namesake(&self) -> bool {
        self.title != self.scenario
    }
}

/// What a result is called among others: its protocol, unless another has the same.
pub(crate) fn name_among<'a>(
    all: impl Iterator<Item = &'a ScenarioResult>,
    result: &ScenarioResult,
) -> String {
    let alike = all.filter(|other| other.protocol == result.protocol);
    if alike.count() > 1 { result.row_name() } else { result.protocol.clone() }
}

/// Rows by scenario, in the order in which these first appear. Rows with other events under the same name stand apart.
pub(super) fn by_scenario<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Vec<Rows<'a>> {
    let mut counts = BTreeMap::new();
    let titled = |all: Vec<&'a Row>| {
        let scenario = all[0].scenario.name.as_str();
        let title = match *counts.entry(scenario).and_modify(|count| *count += 1).or_insert(1) {
            1 => scenario.into(),
            number => format!("{scenario} (plan {number})"),
        };
        Rows { scenario, title, all }
    };
    by_table(rows, |_, _| true).into_iter().map(titled).collect()
}

/// Whether a later row measures an earlier one again.
fn repeats(later: &Row, earlier: &Row) -> bool {
    later.protocol == earlier.protocol
        && later.row_name() == earlier.row_name()
        && share_a_table(later, earlier)
}

/// What a run that came to its end has found out itself is not found out again.
fn ranked(runs: &[RunRows]) -> Vec<Ranking> {
    match runs {
        [RunRows { run: RunResults { analysis: Some(analysis), .. }, .. }] => analysis.rankings.clone(),
        _ => rankings_of(runs.iter().flat_map(|run| &run.rows)),
    }
}

fn trends_of(history: &Path, runs: &[RunRows]) -> Result<Vec<Trend>, HistoryError> {
    let Some(history) = History::open_existing(history)? else { return Ok(Vec::new()) };
    let mut all = AllSeries::default();
    for RunRows { run, rows } in runs {
        for row in rows.iter().filter(|row| row.work.needs_phases()) {
            let peers = rows.iter().filter(|other| other.scenario.name == row.scenario.name).count();
            let limit = MOST_ENTRIES.div_ceil(peers as u32);
            let here = history.series_like(row, Some(limit), &SeriesOptions::default())?.into_iter().filter(
                |series| {
                    TRENDS_OF.contains(&series.metric.as_str())
                        && series.observations.len() > 1
                        && series
                            .fingerprint
                            .as_ref()
                            .is_none_or(|known| *known == run.manifest.machine.fingerprint)
                },
            );
            all.series.extend(here);
        }
    }
    Ok(Trends::of(all, DEFAULT_SIGNIFICANCE).trends)
}
