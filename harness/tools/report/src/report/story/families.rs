//! The summary of each protocol family: highest rate, CPU time, response times, memory, outage, and the best next step.

use std::ops::Range;
use std::sync::LazyLock;

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::plan::Work;
use consensus_bench_data::results::{NO_OP, Number, NumberKind, Recommendation};
use consensus_bench_data::row::Row;
use consensus_bench_data::scenario::StorageConfig;
use consensus_bench_data::summary::{
    AVAILABILITY, MEMORY_COMMANDS, ON_TIME, ON_TIME_DELAY_MS, OUTAGE, is_durable,
};
use consensus_bench_stats::median;
use consensus_bench_table::quantity::{self, NOTHING};
use consensus_bench_table::{Table, read_notes, shows_numbers};

use super::steps::next_steps;
use crate::report::material::Material;

/// A column's heading, its metric, and a function that gives each result a priority. Lower values are preferred, and
/// `None` excludes the result.
type ColumnSpec = (&'static str, &'static Key, fn(&Row, &Work) -> Option<u8>);

static COLUMNS: LazyLock<[ColumnSpec; COLUMN_COUNT]> = LazyLock::new(|| {
    [
        ("highest rate", metric::SUSTAINABLE_PER_S, |result, _| Some(is_durable(result).into())),
        ("CPU/commit", metric::SATURATED_CPU_NS_PER_COMMIT, |result, _| Some(is_durable(result).into())),
        ("p50", metric::RESPONSE_NS_P50, constant_load_priority),
        ("p99", metric::RESPONSE_NS_P99, constant_load_priority),
        ("memory", metric::OWN_HEAP_BYTES, |result, _| {
            Some((result.plan.storage != StorageConfig::Memory).into())
        }),
        ("outage", &OUTAGE, |_, work| Some(work.is_virtual().into())),
        ("available", &AVAILABILITY, |_, work| Some(work.is_virtual().into())),
        ("on time", &ON_TIME, |_, work| Some(work.is_virtual().into())),
        ("durable rate", metric::SUSTAINABLE_PER_S, |result, _| is_durable(result).then_some(0)),
        ("durable p50", metric::RESPONSE_NS_P50, durable_load_priority),
        ("durable p99", metric::RESPONSE_NS_P99, durable_load_priority),
        ("longest pause", metric::LONGEST_PAUSE_NS, |_, _| Some(0)),
        ("ageing", metric::AGEING_FACTOR, |_, _| Some(0)),
        ("settled memory", metric::SETTLED_HEAP_BYTES, |_, _| Some(0)),
    ]
});
/// The number of columns in the first table. The other columns are for a durable cluster and for a long life.
const MAIN_COLUMN_COUNT: usize = 8;
/// The number of all columns.
const COLUMN_COUNT: usize = 14;
/// The minimum number of values for a family to count as answered.
const MIN_ANSWERED_COLUMNS: usize = 4;

/// A family with the protocol that represents it.
#[derive(Clone, Debug)]
pub struct Family<'a> {
    /// The family's name.
    pub name: &'a str,
    /// The family's protocol with the most results in real time.
    pub protocol: &'a str,
    /// A number for each column, with the result that it comes from.
    numbers: [Option<(Number, &'a Row)>; COLUMN_COUNT],
    /// The result of `no-op` in the scenario that the response times come from.
    floor: Option<&'a Row>,
    /// The best change of a setting and the best change of code, the more promising first.
    pub steps: Vec<&'a Recommendation>,
}

/// Returns the families with the most measurements, in the order of their first results. Families that ran in only a
/// few scenarios are left out.
pub fn families(material: &Material) -> Vec<Family<'_>> {
    let real = || material.results().filter(|row| !row.plan.work.is_virtual() && row.protocol != NO_OP);
    let count = |protocol: &str| real().filter(|result| result.protocol == protocol).count();
    let mut chosen: Vec<&Row> = Vec::new();
    for result in real() {
        match chosen.iter_mut().find(|known| known.family == result.family) {
            Some(known) if count(&result.protocol) > count(&known.protocol) => *known = result,
            Some(_) => {}
            None => chosen.push(result),
        }
    }
    let most = chosen.iter().map(|result| count(&result.protocol)).max().unwrap_or(0);
    chosen.retain(|result| 2 * count(&result.protocol) > most);
    chosen.into_iter().map(|result| Family::new(material, result)).collect()
}

fn constant_load_priority(row: &Row, work: &Work) -> Option<u8> {
    let is_load = matches!(work, Work::Load | Work::Latency | Work::Resources);
    let is_constant = row.plan.phases.iter().all(|phase| phase.ramp.is_none());
    (is_load && is_constant).then_some(u8::from(*work != Work::Load))
}

fn durable_load_priority(row: &Row, work: &Work) -> Option<u8> {
    let is_constant = row.plan.phases.iter().all(|phase| phase.ramp.is_none());
    (is_durable(row) && is_constant && matches!(work, Work::Throughput(_))).then_some(0)
}

impl<'a> Family<'a> {
    fn new(material: &'a Material, first: &'a Row) -> Family<'a> {
        let own = || material.results().filter(|row| row.protocol == first.protocol && shows_numbers(row));
        let number = |(_, metric, order): ColumnSpec| {
            let found = own().filter_map(|row| Some((order(row, &row.plan.work)?, row.number(metric)?, row)));
            found.min_by_key(|(order, ..)| *order).map(|(_, number, row)| (number, row))
        };
        let steps = next_steps(material.advice.as_ref(), &first.protocol);
        let numbers = COLUMNS.map(number);
        let is_floor = |row: &&Row| {
            let is_beside = numbers[2].as_ref().is_some_and(|(_, own)| own.plan.name == row.plan.name);
            is_beside && row.protocol == NO_OP && shows_numbers(row)
        };
        let floor = material.results().find(is_floor);
        Family { name: &first.family, protocol: &first.protocol, numbers, floor, steps }
    }

    /// Returns whether the family has a number in most columns, so that it is more informative than the tables of
    /// single scenarios.
    pub fn is_answered(&self) -> bool {
        self.numbers[..MAIN_COLUMN_COUNT].iter().flatten().count() >= MIN_ANSWERED_COLUMNS
    }
}

/// Returns a table with a row for each family, and a sentence that states where its numbers come from.
pub fn family_table(families: &[Family]) -> (Table, String) {
    (table_of(families, &measured_columns(families, 0..MAIN_COLUMN_COUNT)), describe_sources(families))
}

/// Returns the table and its sources for durable clusters and long lives, or `None` if neither was measured.
pub(crate) fn durable_and_long_life_table(families: &[Family]) -> Option<(Table, String)> {
    let columns = measured_columns(families, MAIN_COLUMN_COUNT..COLUMNS.len());
    let parts = [
        describe_column(families, MAIN_COLUMN_COUNT, "durable: with TCP and a log on disk,", |result| {
            Some(format!("p50 and p99 at {}", format_rate(result)?))
        }),
        describe_column(families, MAIN_COLUMN_COUNT + 3, "ageing:", |_| {
            Some(
                "cost per commit at the end of the long life ÷ that at its start; memory depends on the \
                  compaction interval"
                    .into(),
            )
        }),
    ];
    (!columns.is_empty())
        .then(|| (table_of(families, &columns), Vec::from_iter(parts.into_iter().flatten()).join("; ")))
}

/// Returns a sentence on the measuring conditions: the harness's share of the CPU time, and the machine's speed.
pub(crate) fn describe_conditions(families: &[Family]) -> Option<String> {
    let share = |family: &Family| {
        let (cpu, result) = family.numbers[1].as_ref()?;
        let share = (result.metric(metric::HARNESS_CPU_NS_PER_COMMIT)?.value / cpu.metric.value).min(1.0);
        Some(format!("{} {:.0} %", family.protocol, 100.0 * share))
    };
    let shares = Vec::from_iter(families.iter().filter_map(share)).join(", ");
    let rated = families
        .iter()
        .flat_map(|family| [0, MAIN_COLUMN_COUNT].map(|column| family.numbers[column].as_ref()))
        .flatten();
    let times = Vec::from_iter(rated.filter_map(|(_, result)| result.metric(metric::FIXED_COMPUTATION_NS)));
    let usual = median(&mut Vec::from_iter(times.iter().map(|time| time.value)))?;
    let least = times.iter().filter_map(|time| time.lower).fold(usual, f64::min);
    let most = times.iter().filter_map(|time| time.upper).fold(usual, f64::max);
    let [usual, least, most] = [usual, least, most].map(|ns| quantity::in_unit(ns, "ns"));
    let speed =
        format!("Between the probes, a fixed computation took this machine {usual} ({least} to {most}).");
    Some(if shares.is_empty() {
        speed
    } else {
        format!("The harness's share of CPU/commit: {shares}. {speed}")
    })
}

fn measured_columns(families: &[Family], columns: Range<usize>) -> Vec<usize> {
    columns.filter(|&column| families.iter().any(|family| family.numbers[column].is_some())).collect()
}

fn table_of(families: &[Family], columns: &[usize]) -> Table {
    let heads = ["family", "protocol"].into_iter().chain(columns.iter().map(|&column| COLUMNS[column].0));
    let mut table = Table::new(&Vec::from_iter(heads)).right_aligned(&Vec::from_iter(2..2 + columns.len()));
    for family in families {
        let cell = |found: &Option<(Number, &Row)>| match found {
            Some((number, result)) if result.disturbed.is_empty() || number.kind == NumberKind::Absent => {
                number.value_text()
            }
            Some((number, _)) => format!("{} *", number.value_text()),
            None => NOTHING.into(),
        };
        let names = [family.name, family.protocol].map(String::from);
        let cells = columns.iter().map(|&column| cell(&family.numbers[column]));
        table.add_row_of(Some(family.protocol), names.into_iter().chain(cells));
    }
    table
}

/// Returns `what`, followed by the distinct texts that `text` returns for the results in a column.
fn describe_column(
    families: &[Family],
    column: usize,
    what: &str,
    text: fn(&Row) -> Option<String>,
) -> Option<String> {
    let results = families.iter().filter_map(|family| Some(family.numbers[column].as_ref()?.1));
    let mut texts = Vec::from_iter(results.filter_map(text));
    texts.sort();
    texts.dedup();
    (!texts.is_empty()).then(|| format!("{what} {}", texts.join(" or ")))
}

fn format_rate(row: &Row) -> Option<String> {
    let phase = row.plan.phases.get(row.plan.measured_phase()?)?;
    Some(quantity::in_unit(phase.rate_per_s, "1/s"))
}

fn describe_sources(families: &[Family]) -> String {
    let describe = |column, what, text| describe_column(families, column, what, text);
    let is_aged = families.iter().any(|family| {
        family.numbers[0]
            .as_ref()
            .is_some_and(|(_, result)| result.metric(metric::AGED_BY_COMMANDS).is_some())
    });
    let floor = families.iter().find_map(|family| {
        let [p50, p99] = [2, 3].map(|column| Some(family.floor?.number(COLUMNS[column].1)?.value_text()));
        Some(format!(
            ", where {NO_OP} shows that the benchmark and the machine alone take p50 {} and p99 {}",
            p50?, p99?
        ))
    });
    let parts = [
        describe(
            0,
            if is_aged {
                "highest rate of an aged cluster with p99 ≤"
            } else {
                "highest rate with p99 ≤"
            },
            |result| Some(format!("{} ms and no growing queue", result.plan.target.response_p99_ms)),
        ),
        describe(1, "CPU time of all replicas", |_| Some("at saturation".into())),
        describe(2, "response times at", format_rate).map(|times| times + &floor.unwrap_or_default()),
        describe(4, "heap of all replicas after", |_| {
            Some(format!("{} commands", quantity::count(MEMORY_COMMANDS as f64)))
        }),
        describe(5, "longest gap between commits after", |_| {
            Some("a crash of the leader (of any replica where there is no leader)".into())
        }),
        describe(7, "requests that succeeded while it was down for", |result| {
            let fault = result.faults.iter().find(|fault| fault.fault == "crash_leader")?;
            let length_s = fault.cycles.first()?.fault_ns as f64 / 1e9;
            Some(format!("{length_s:.1} s, and those at most {ON_TIME_DELAY_MS} ms later than usual"))
        }),
    ];
    let has_mark = families.iter().flat_map(|family| family.numbers.iter().flatten());
    let mark = has_mark.into_iter().any(|(_, result)| !result.disturbed.is_empty());
    let mark = mark.then(|| "* disturbed by other work; the report has details".to_string());
    let rated =
        Vec::from_iter(families.iter().filter_map(|family| Some(family.numbers.iter().flatten().next()?.1)));
    Vec::from_iter(parts.into_iter().flatten().chain(read_notes(&rated)).chain(mark)).join("; ")
}
