//! The data that a report is made of: results, histograms, advice, flame graphs and trends. All of it is read before
//! anything is drawn.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use consensus_bench_advise::{advice, kept_advice};
use consensus_bench_data::analysis::rankings_of;
use consensus_bench_data::inner::ToInner;
use consensus_bench_data::metric;
use consensus_bench_data::results::{Advice, Ranking};
use consensus_bench_data::row::{Row, Run};
use consensus_bench_history::{
    AllSeries, DEFAULT_SIGNIFICANCE, History, HistoryError, SeriesOptions, Trend, Trends,
};
use consensus_bench_profile::{FoundProfile, growing, profiles_of};
use consensus_bench_run::histogram_log::{self, MACHINE_TAG};
use consensus_bench_run::measure::OF;
use consensus_bench_run::workloads::growth::Growth;
use consensus_bench_store::{NamedRuns, Store, StoreError};
use consensus_bench_table::{by_table, distinct, name_among, share_a_table, shows_numbers, variant_among};
use hdrhistogram::Histogram;

/// The maximum number of history entries read for a scenario. Reading takes a millisecond per entry.
const MAX_HISTORY_ENTRIES: u32 = 300;
/// The metrics whose history is drawn.
pub const TRENDS_OF: [&str; 3] =
    [metric::THROUGHPUT_PER_S.name(), metric::RESPONSE_NS_P99.name(), metric::CPU_NS_PER_COMMIT.name()];

/// The name of the row that belongs to no protocol. It holds the wake-up delays of threads that only sleep.
pub(super) const MACHINE_ROW: &str = "the machine itself";

/// The data for a report, or for one side of a comparison: a run, several runs combined, or a baseline.
#[derive(Clone, Debug)]
pub struct Material {
    /// The name by which it was requested.
    pub name: String,
    /// The run's folder, or `None` for several runs or a baseline.
    pub folder: Option<PathBuf>,
    /// The runs.
    pub runs: Vec<Run>,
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

impl Percentiles {
    /// Returns whether these times belong to the row or to one of its generators.
    fn belongs_to(&self, scenario: &str, row: &str) -> bool {
        self.scenario == scenario && (self.row == row || self.row.starts_with(&generator_prefix(row)))
    }
}

/// Returns the prefix of the row names of a row's generators, used when several generators send its load.
pub(super) fn generator_prefix(row: &str) -> String {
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

/// The rows of one scenario that share a table.
#[derive(Clone, Debug)]
pub struct Rows<'a> {
    /// The scenario's name.
    pub scenario: &'a str,
    /// The title for headings: the name, with a number if earlier rows did other work under the same name.
    pub title: String,
    /// All rows, including those without numbers.
    pub all: Vec<&'a Row>,
}

impl ToInner<Material> for Material {
    fn to_inner(&self) -> Cow<'_, Material> {
        Cow::Borrowed(self)
    }
}

impl Material {
    /// Creates material from results alone.
    pub fn of_runs(name: &str, runs: Vec<Run>) -> Material {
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
        let (NamedRuns { name, runs }, folder) = store.locate(reference)?;
        let folders: Vec<Option<PathBuf>> = match &folder {
            Some(folder) => vec![Some(folder.clone())],
            None => runs.iter().map(|one| store.folder_of(one)).collect(),
        };
        let mut material = Material { folder, ..Material::of_runs(&name, runs) };
        material.read_run_folders(store, &folders);
        material.read_trends(&store.history_path());
        Ok(material)
    }

    /// Loads and combines the runs of all targets of one `cargo bench`.
    pub fn of_targets(store: &Store, runs: &[String]) -> Result<Material, StoreError> {
        let parts: Result<_, _> = runs.iter().map(|run| Material::load(store, run)).collect();
        let name = format!("{} targets of one cargo bench", runs.len());
        Ok(Material { name, ..Material::together(parts?) })
    }

    /// Creates material from a run that is already loaded, and reads the other files in its folder.
    pub fn of_run(store: &Store, run: Run, folder: &Path) -> Material {
        let mut material =
            Material { folder: Some(folder.into()), ..Material::of_runs(&run.run_id.clone(), vec![run]) };
        material.read_run_folders(store, &[Some(folder.into())]);
        material.read_trends(&store.history_path());
        material
    }

    /// Combines several materials. If a row occurs in more than one, the last occurrence is kept. Rows that differ in a
    /// setting or in their cargo features are different rows.
    pub fn together(mut parts: Vec<Material>) -> Material {
        let names: Vec<&str> = parts.iter().map(|part| part.name.as_str()).collect();
        let mut all = Material::of_runs(&names.join(" + "), Vec::new());
        let rows: Vec<Row> = parts.iter().flat_map(Material::results).cloned().collect();
        parts.iter_mut().for_each(|part| part.name_variants_among(&rows));
        for index in 0..parts.len() {
            let (earlier, later) = parts.split_at_mut(index + 1);
            earlier[index].drop_superseded(&later.iter().flat_map(Material::results).collect::<Vec<_>>());
        }
        for mut part in parts {
            all.percentiles.append(&mut part.percentiles);
            all.runs.append(&mut part.runs);
            all.profiles.append(&mut part.profiles);
            all.growth.append(&mut part.growth);
            all.criterion = part.criterion.or(all.criterion);
            all.trends.append(&mut part.trends);
            all.not_read.append(&mut part.not_read);
            all.add_advice(part.advice);
        }
        all.rankings = stored_or_computed_rankings(&all.runs);
        all
    }

    /// Gives each row the variant that tells it from all of `rows`, also in its response times and its advice.
    fn name_variants_among(&mut self, rows: &[Row]) {
        let mut advised = BTreeSet::new();
        let own: Vec<Row> = self.results().cloned().collect();
        for row in self.runs.iter_mut().flat_map(|run| &mut run.rows) {
            let variant = variant_among(rows.iter().filter(|other| share_a_table(other, row)), row);
            if variant.is_empty() {
                continue;
            }
            // The advice already names what varies within this material.
            let within = variant_among(own.iter(), row);
            let added: Vec<String> = variant.iter().filter(|part| !within.contains(part)).cloned().collect();
            if let Some(advice) = &mut self.advice
                && advised.insert((row.plan.name.clone(), row.protocol.clone()))
            {
                advice::name_variant(advice, row, &added);
            }
            let former = row.row_name();
            row.variant = variant;
            for times in self.percentiles.iter_mut().filter(|one| one.belongs_to(&row.plan.name, &former)) {
                times.row = times.row.replacen(&former, &row.row_name(), 1);
            }
        }
    }

    /// Drops the rows that `later` ones measure again, with their response times and their advice.
    fn drop_superseded(&mut self, later: &[&Row]) {
        let is_superseded = |row: &Row| later.iter().any(|later| supersedes(later, row));
        let dropped: Vec<Row> = self.results().filter(|row| is_superseded(row)).cloned().collect();
        self.drop_rows(is_superseded);
        self.percentiles
            .retain(|one| !later.iter().any(|row| one.belongs_to(&row.plan.name, &row.row_name())));
        let has =
            |row: &Row, protocol: &str, scenario: &str| row.protocol == protocol && row.plan.name == scenario;
        let is_kept = |protocol: &str, scenario: &str| {
            self.runs.iter().flat_map(|run| &run.rows).any(|row| has(row, protocol, scenario))
                || !dropped.iter().any(|row| has(row, protocol, scenario))
        };
        if let Some(advice) = &mut self.advice {
            advice.recommendations.retain(|one| is_kept(&one.protocol, &one.scenario));
            advice.symptoms.retain(|one| is_kept(&one.protocol, &one.scenario));
            advice.withheld.retain(|one| is_kept(&one.protocol, &one.scenario));
        }
    }

    /// Returns all results, in the order in which they ran.
    pub fn results(&self) -> impl Iterator<Item = &Row> {
        self.runs.iter().flat_map(|run| &run.rows)
    }

    /// Returns the runs with their name, in the form that comparisons take.
    pub fn recorded(&self) -> NamedRuns {
        NamedRuns { name: self.name.clone(), runs: self.runs.clone() }
    }

    /// Returns the material without the rows whose scenario did other work, or had other events, in `other`.
    pub(super) fn comparable_to(&self, other: &Material) -> Material {
        let differs = |row: &Row| {
            let mut namesakes = other.results().filter(|one| one.plan.name == row.plan.name).peekable();
            namesakes.peek().is_some() && !namesakes.any(|one| share_a_table(one, row))
        };
        let mut comparable = self.clone();
        comparable.drop_rows(differs);
        comparable
    }

    fn drop_rows(&mut self, is_dropped: impl Fn(&Row) -> bool) {
        self.runs.iter_mut().for_each(|run| run.rows.retain(|row| !is_dropped(row)));
    }

    /// Returns the runs as they are stored in their files.
    pub fn stored(&self) -> Vec<&Run> {
        self.runs.iter().collect()
    }

    /// Returns all protocols, in order of first appearance.
    pub fn protocols(&self) -> Vec<&str> {
        distinct(self.results().map(|row| row.protocol.as_str()))
    }

    /// Returns the results grouped by scenario, in order of first appearance.
    pub fn scenarios(&self) -> Vec<Rows<'_>> {
        by_scenario(self.results())
    }

    fn read_run_folders(&mut self, store: &Store, folders: &[Option<PathBuf>]) {
        let mut read = BTreeSet::new();
        for (index, folder) in folders.iter().enumerate() {
            let Some(folder) = folder else { continue };
            self.read_percentiles(index, folder);
            // Several rows of a baseline may come from the same run, whose advice is read only once.
            if read.insert(folder) {
                self.read_advice(folder);
                match super::criterion_link::read(folder) {
                    Ok(page) => self.criterion = page.or(self.criterion.take()),
                    Err(error) => self.not_read.push(error.to_string()),
                }
                match growing::read(folder) {
                    Ok(growth) => self.growth.extend(growth),
                    Err(error) => self.not_read.push(error.to_string()),
                }
            }
            self.read_profiles(profiles_of(&self.runs[index], folder, store));
        }
    }

    fn read_percentiles(&mut self, run: usize, folder: &Path) {
        for result in self.runs[run].rows.iter().filter(|result| shows_numbers(result)) {
            let phase = result.plan.measured_phase().and_then(|index| result.phases.get(index));
            let Some(file) = phase.and_then(|phase| phase.histograms.get("response")) else { continue };
            match histogram_log::read(&folder.join(file), "response") {
                Ok(Some(times)) if !times.is_empty() => self.percentiles.push(Percentiles {
                    scenario: result.plan.name.clone(),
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
                    let row = format!("{}{}", generator_prefix(&result.row_name()), generator);
                    self.percentiles.push(Percentiles { scenario: result.plan.name.clone(), row, times });
                }
            }
            if phase.is_some_and(|phase| phase.histograms.contains_key(MACHINE_TAG))
                && let Ok(Some(delays)) = histogram_log::read(&folder.join(file), MACHINE_TAG)
            {
                add_machine_times(&mut self.percentiles, &result.plan.name, delays);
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

    /// Reads the trends of the series with the same machine, scenario and settings as the runs.
    fn read_trends(&mut self, history: &Path) {
        match load_trends(history, &self.runs) {
            Ok(trends) => self.trends = trends,
            Err(error) => self.not_read.push(format!("history: {error}")),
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

impl<'a> Rows<'a> {
    /// Returns the rows whose numbers may be shown.
    pub fn shown(&self) -> impl Iterator<Item = &'a Row> {
        self.all.iter().copied().filter(|result| shows_numbers(result))
    }

    /// Returns a row's name in this scenario: its protocol, and what tells it from that protocol's other rows.
    pub fn name_of(&self, row: &Row) -> String {
        name_among(self.all.iter().copied(), row)
    }

    /// Returns whether earlier rows did other work under the same name.
    pub fn reuses_scenario_name(&self) -> bool {
        self.title != self.scenario
    }
}

/// Groups rows by scenario, in order of first appearance. Rows with the same scenario name but other events form
/// separate groups.
pub(super) fn by_scenario<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Vec<Rows<'a>> {
    let mut counts = BTreeMap::new();
    let titled = |all: Vec<&'a Row>| {
        let scenario = all[0].plan.name.as_str();
        let title = match *counts.entry(scenario).and_modify(|count| *count += 1).or_insert(1) {
            1 => scenario.into(),
            number => format!("{scenario} (plan {number})"),
        };
        Rows { scenario, title, all }
    };
    by_table(rows, |_, _| true).into_iter().map(titled).collect()
}

/// Returns whether a later row measures an earlier one again.
fn supersedes(later: &Row, earlier: &Row) -> bool {
    later.protocol == earlier.protocol
        && later.row_name() == earlier.row_name()
        && share_a_table(later, earlier)
}

/// Returns the rankings of the runs. A single finished run has stored its rankings, so they are not computed again.
fn stored_or_computed_rankings(runs: &[Run]) -> Vec<Ranking> {
    match runs {
        [Run { analysis: Some(analysis), .. }] => analysis.rankings.clone(),
        _ => rankings_of(runs.iter().flat_map(|run| &run.rows)),
    }
}

fn load_trends(history: &Path, runs: &[Run]) -> Result<Vec<Trend>, HistoryError> {
    let Some(history) = History::open_existing(history)? else { return Ok(Vec::new()) };
    let mut all = AllSeries::default();
    for run @ Run { rows, .. } in runs {
        for row in rows.iter().filter(|row| row.plan.work.needs_phases()) {
            let peers = rows.iter().filter(|other| other.plan.name == row.plan.name).count();
            let limit = MAX_HISTORY_ENTRIES.div_ceil(peers as u32);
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
