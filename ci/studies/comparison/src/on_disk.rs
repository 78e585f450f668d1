//! The comparison's first table: libraries and servers with sockets and a log on disk.

use consensus_bench_data::results::{Number, NumberKind, ScenarioResult, guarantee_in_words};
use consensus_bench_table::{Table, election_time_out, missing_numbers};

use crate::measured::{System, withheld};
use crate::tables::NOTHING;
use crate::versions::with_version;

/// The kinds of scenarios of the table. A scenario's name begins with its kind.
const WORK: &str = "work";
const RESPONSE: &str = "response";
pub const OUTAGES: &str = "outages";

/// A column of the table.
#[derive(Clone, Copy)]
pub struct Column {
    heading: &'static str,
    /// The kind of scenario that measures the metric.
    scenario: &'static str,
    metric: &'static str,
}

const fn column(heading: &'static str, scenario: &'static str, metric: &'static str) -> Column {
    Column { heading, scenario, metric }
}

pub const RATE: Column = column("writes/s", WORK, "throughput_per_s");
pub const WITH_FEWER: Column = column("writes/s with a quarter of the clients", WORK, "fewer_clients_per_s");
const CPU_TIME: Column = column("CPU time per write", WORK, "cpu_ns_per_commit");
const MEDIAN: Column = column("median response at 1,000/s", RESPONSE, "response_ns_p50");
const KILLED: Column = column("outage, leader killed", OUTAGES, "crash_leader_unavailability_ns");
const SILENT: Column = column("outage, leader silent", OUTAGES, "pause_leader_unavailability_ns");
const COLUMNS: [Column; 6] = [RATE, WITH_FEWER, CPU_TIME, MEDIAN, KILLED, SILENT];
const TIME_OUT: &str = "election time-out";

/// The cells that differ from the rest of their column: the system, the column's heading, and the difference.
const CAVEATS: [(&str, &str, &str); 7] = [
    ("zookeeper", RATE.heading, "from a cold JVM"),
    ("zookeeper", WITH_FEWER.heading, "with a warm JVM"),
    ("zookeeper", CPU_TIME.heading, "from a cold JVM"),
    ("zookeeper", TIME_OUT, "our setting"),
    ("rabbitmq", TIME_OUT, "our estimate"),
    ("redis", KILLED.heading, "client skips sentinels"),
    ("redis", TIME_OUT, "our setting"),
];

impl System<'_> {
    /// Returns the row of a kind of scenario.
    pub fn row(&self, scenario: &str) -> Option<&ScenarioResult> {
        self.rows.iter().copied().find(|row| row.scenario.name.starts_with(scenario))
    }

    fn number(&self, column: Column) -> Option<Number> {
        self.row(column.scenario)?.number(column.metric).filter(|number| number.kind != NumberKind::Absent)
    }

    /// Appends the system's caveat for a column, if it has one, to the text of a cell.
    fn with_caveat(&self, heading: &str, text: String) -> String {
        let own = CAVEATS.iter().filter(|&&(system, column, _)| system == self.name() && column == heading);
        own.fold(text, |text, (.., caveat)| format!("{text}\n{caveat}"))
    }

    /// Returns the number in a column, or `None` if it is missing or only a bound.
    pub fn value(&self, column: Column) -> Option<Number> {
        self.number(column).filter(|number| number.kind.is_value())
    }

    /// Formats the number in a column, or returns the reason why there is none.
    fn cell(&self, column: Column) -> String {
        let text = self.number(column).map(|number| self.with_caveat(column.heading, number.text_with("\n")));
        let is_disturbed = self.row(column.scenario).is_some_and(|row| !row.disturbed.is_empty());
        let text = text.map(|text| if is_disturbed { text + "\ndisturbed" } else { text });
        text.or_else(|| withheld(self.row(column.scenario)?)).unwrap_or(NOTHING.into())
    }
}

/// Groups systems by the guarantee of an acknowledgement, in the order in which the guarantees first appear.
pub fn by_promise<'a, 'b>(systems: &'a [System<'b>]) -> Vec<Vec<&'a System<'b>>> {
    let mut sorted = Vec::from_iter(systems);
    sorted.sort_by_key(|system| systems.iter().position(|first| first.promise() == system.promise()));
    sorted.chunk_by(|one, other| one.promise() == other.promise()).map(<[_]>::to_vec).collect()
}

/// Returns the table, with a heading for the libraries and one for the servers of each guarantee.
pub fn table(groups: &[Vec<&System>], cores: usize) -> Table {
    let heads = ["system"].into_iter().chain(COLUMNS.map(|column| column.heading)).chain([TIME_OUT]);
    let mut table = Table::new(&heads.collect::<Vec<_>>());
    for alike in groups.iter().flat_map(|group| group.chunk_by(|one, other| one.is_server == other.is_server))
    {
        let promise = guarantee_in_words(alike[0].promise());
        table.add_heading(if alike[0].is_server {
            format!("Servers, sharing {cores} cores with their load: {promise}")
        } else {
            format!("Libraries: {promise}")
        });
        table.add_rows(alike.iter().map(|system| {
            let name = with_version(system.name(), &system.rows[0].implementation);
            let cells = COLUMNS.map(|column| system.cell(column));
            let time_out = system.row(OUTAGES).and_then(election_time_out).unwrap_or(NOTHING.into());
            [name]
                .into_iter()
                .chain(cells)
                .chain([system.with_caveat(TIME_OUT, time_out)])
                .collect::<Vec<_>>()
        }));
    }
    table
}

/// Returns a sentence that names the systems with a disturbed row, or `None` if there are none.
pub fn disturbances(systems: &[System]) -> Option<String> {
    let of_kind = |(scenario, numbers): (&'static str, &str)| {
        let is_disturbed =
            |system: &&System| system.row(scenario).is_some_and(|row| !row.disturbed.is_empty());
        let names: Vec<_> = systems.iter().filter(is_disturbed).map(System::name).collect();
        (!names.is_empty()).then(|| format!("the {numbers} of {}", names.join(", ")))
    };
    let kinds = [(WORK, "rates"), (RESPONSE, "response times"), (OUTAGES, "outages")];
    let parts: Vec<_> = kinds.into_iter().filter_map(of_kind).collect();
    (!parts.is_empty()).then(|| format!("Waits for the shared cores may have worsened {}.", parts.join("; ")))
}

/// Returns a sentence for each row that has no numbers, with the first part of its reason.
pub fn failures<'a>(systems: &'a [System]) -> impl Iterator<Item = String> + 'a {
    systems.iter().flat_map(|system| &system.rows).filter_map(|row| {
        let reason = missing_numbers(row)?;
        let scenario = &row.scenario.name;
        let cause = reason.split(';').next()?;
        Some(format!("The scenario {scenario} of {} has no numbers ({cause}).", row.protocol))
    })
}
