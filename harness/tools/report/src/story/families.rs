//! The one table of the summary: each protocol's throughput, CPU time, response times, memory, pause and outage.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{Metric, NO_OP, Number, NumberKind, Recommendation, ScenarioResult};
use consensus_bench_data::scenario::{StorageConfig, Work};
use consensus_bench_data::summary::{OUTAGE, is_durable};
use consensus_bench_profile::{Owner, ProfiledBuild};
use consensus_bench_table::quantity::{self, NOTHING};
use consensus_bench_table::{Table, distinct, shows_numbers, sustained_text};

use super::steps::next_steps;
use crate::material::Material;

/// The minimum number of values for a protocol to count as answered.
const MIN_ANSWERED_COLUMNS: usize = 4;

/// A column of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Measure {
    Throughput,
    DurableThroughput,
    Sustained,
    Cpu,
    P50,
    P99,
    Success,
    Memory,
    Pause,
    Outage,
}

impl Measure {
    const ALL: [Measure; 10] = [
        Measure::Throughput,
        Measure::DurableThroughput,
        Measure::Sustained,
        Measure::Cpu,
        Measure::P50,
        Measure::P99,
        Measure::Success,
        Measure::Memory,
        Measure::Pause,
        Measure::Outage,
    ];

    pub(super) fn key(self) -> &'static Key {
        match self {
            Measure::Throughput | Measure::DurableThroughput => metric::THROUGHPUT_PER_S,
            Measure::Sustained => metric::SUSTAINABLE_PER_S,
            Measure::Cpu => metric::CPU_NS_PER_COMMIT,
            Measure::P50 => metric::RESPONSE_NS_P50,
            Measure::P99 => metric::RESPONSE_NS_P99,
            Measure::Success => metric::SUCCESS_RATIO,
            Measure::Memory => metric::SETTLED_HEAP_BYTES,
            Measure::Pause => metric::LONGEST_PAUSE_NS,
            Measure::Outage => &OUTAGE,
        }
    }

    pub(super) fn head(self) -> &'static str {
        match self {
            Measure::DurableThroughput => "with TCP and log",
            Measure::Outage => "outage",
            _ => self.key().quantity().head,
        }
    }

    /// Returns the priority of a row as the column's source, or `None` if the row measures something else. The row with
    /// the lowest value is shown.
    fn priority(self, row: &ScenarioResult) -> Option<u8> {
        let work = &row.scenario.work;
        let is_fixed = matches!(work, Work::FixedWork(_));
        match self {
            Measure::Throughput | Measure::Cpu => {
                (is_fixed && row.scenario.storage == StorageConfig::Memory).then_some(0)
            }
            Measure::DurableThroughput => (is_fixed && is_durable(row)).then_some(0),
            Measure::Sustained | Measure::Memory | Measure::Pause => Some(is_durable(row).into()),
            Measure::P50 | Measure::P99 | Measure::Success => {
                let is_load = matches!(work, Work::Load | Work::Latency | Work::Resources);
                let is_constant = row.scenario.phases.iter().all(|phase| phase.ramp.is_none());
                (is_load && is_constant).then_some(u8::from(*work != Work::Load))
            }
            Measure::Outage => Some(work.is_virtual().into()),
        }
    }
}

/// A number of the table, with the row that it comes from.
#[derive(Clone, Debug)]
pub(super) struct Entry<'a> {
    measure: Measure,
    pub(super) number: Number,
    pub(super) row: &'a ScenarioResult,
    /// The harness's share of a CPU time, if the row's own run has profiled it.
    pub(super) of_harness: Option<f64>,
}

impl Entry<'_> {
    pub(super) fn is_disturbed(&self) -> bool {
        self.number.kind != NumberKind::Absent && self.number.is_disturbed
    }

    fn text(&self) -> String {
        let text = match self.measure {
            Measure::Throughput | Measure::DurableThroughput => {
                // The heading has the unit.
                let metric = Metric { unit: "1".into(), ..self.number.metric.clone() };
                let rate = Number { metric, ..self.number.clone() };
                match rate.metric.lower.zip(rate.metric.upper).filter(|_| !rate.is_wide()) {
                    Some(ends) => {
                        let [lower, upper] = <[f64; 2]>::from(ends).map(quantity::count);
                        format!("{} ({lower} to {upper})", rate.value_text())
                    }
                    None => rate.short_text(),
                }
            }
            Measure::Sustained => sustained_text(self.row).unwrap_or_default(),
            Measure::Success => self.number.value_text(),
            _ => Number { success: None, ..self.number.clone() }.short_text(),
        };
        let text =
            self.of_harness.iter().fold(text, |text, share| format!("{text} ({:.0} %)", 100.0 * share));
        if self.is_disturbed() { text + " *" } else { text }
    }
}

fn share_of_harness(material: &Material, row: &ScenarioResult) -> Option<f64> {
    let name = format!("{}/{}", row.scenario.name, row.protocol);
    let found = material.profiles.iter().find(|one| one.profile.attribution.name() == name)?;
    let build = ProfiledBuild::read(&found.profile.files.folder);
    let run = material.runs.iter().find(|run| run.results.iter().any(|own| std::ptr::eq(own, row)))?;
    // Any other profile may be of another program or another load.
    build.owners.share(Owner::Harness).filter(|_| build.taken_by.as_ref() == Some(&run.run_id))
}

/// A line of the table: a protocol with its family.
#[derive(Clone, Debug)]
pub struct Family<'a> {
    /// The family's name.
    pub name: &'a str,
    /// The protocol.
    pub protocol: &'a str,
    pub(super) entries: Vec<Entry<'a>>,
    /// The result of `no-op` in the scenario that the response times come from.
    pub(super) floor: Option<&'a ScenarioResult>,
    /// The change that is worth trying first, if there is one.
    pub steps: Vec<&'a Recommendation>,
}

/// Returns a line for each protocol, by family and in the order of the first results. Protocols that ran in only a few
/// scenarios are left out.
pub fn families(material: &Material) -> Vec<Family<'_>> {
    let real = || material.results().filter(|row| !row.scenario.work.is_virtual() && row.protocol != NO_OP);
    let count = |protocol: &str| real().filter(|row| row.protocol == protocol).count();
    let protocols = distinct(real().map(|row| row.protocol.as_str()));
    let most = protocols.iter().map(|protocol| count(protocol)).max().unwrap_or(0);
    let shown = protocols.into_iter().filter(|protocol| 2 * count(protocol) > most);
    let mut firsts: Vec<_> =
        shown.filter_map(|protocol| real().find(|row| row.protocol == protocol)).collect();
    firsts.sort_by_cached_key(|first| real().position(|row| row.family == first.family));
    firsts.into_iter().map(|first| Family::new(material, first)).collect()
}

impl<'a> Family<'a> {
    fn new(material: &'a Material, first: &'a ScenarioResult) -> Family<'a> {
        let own = || material.results().filter(|row| row.protocol == first.protocol && shows_numbers(row));
        let entry = |measure: Measure| {
            let found =
                own().filter_map(|row| Some((measure.priority(row)?, row.number(measure.key())?, row)));
            found.min_by_key(|(priority, ..)| *priority).map(|(_, number, row)| Entry {
                measure,
                number,
                row,
                of_harness: (measure == Measure::Cpu).then(|| share_of_harness(material, row)).flatten(),
            })
        };
        let entries: Vec<_> = Measure::ALL.into_iter().filter_map(entry).collect();
        let timed = entries.iter().find(|entry| entry.measure == Measure::P50);
        let is_floor = |row: &&ScenarioResult| {
            timed.is_some_and(|timed| timed.row.scenario.name == row.scenario.name)
                && row.protocol == NO_OP
                && shows_numbers(row)
        };
        let floor = material.results().find(is_floor);
        let steps = next_steps(material.advice.as_ref(), &first.protocol);
        Family { name: &first.family, protocol: &first.protocol, entries, floor, steps }
    }

    pub(super) fn entry(&self, measure: Measure) -> Option<&Entry<'a>> {
        self.entries.iter().find(|entry| entry.measure == measure)
    }

    /// Returns whether the protocol has numbers in enough columns to be more informative than the tables of single
    /// scenarios.
    pub(crate) fn is_answered(&self) -> bool {
        self.entries.iter().filter(|entry| entry.measure != Measure::Success).count() >= MIN_ANSWERED_COLUMNS
    }

    /// Returns whether the protocol has a throughput from fixed work in memory.
    pub(crate) fn has_throughput(&self) -> bool {
        self.entry(Measure::Throughput).is_some()
    }
}

/// Returns the table with the columns that were measured. If requests got no answer, their success follows the times.
pub(crate) fn family_table(families: &[Family]) -> Table {
    let is_measured = |measure: &Measure| {
        let mut entries = families.iter().filter_map(|family| family.entry(*measure));
        entries.any(|entry| *measure != Measure::Success || entry.number.metric.value < 1.0)
    };
    let measures: Vec<_> = Measure::ALL.into_iter().filter(is_measured).collect();
    let heads = ["protocol", "family"].into_iter().chain(measures.iter().map(|measure| measure.head()));
    let mut table =
        Table::new(&heads.collect::<Vec<_>>()).right_aligned(&(2..2 + measures.len()).collect::<Vec<_>>());
    for family in families {
        let cells = measures.iter().map(|&measure| family.entry(measure).map_or(NOTHING.into(), Entry::text));
        let names = [family.protocol, family.name].map(String::from);
        table.add_row_of(Some(family.protocol), names.into_iter().chain(cells));
    }
    table
}
