//! The comparison's first table and its curves: libraries and servers with sockets and a log on disk.

use consensus_bench::results::{Number, NumberKind, ScenarioResult, guarantee_in_words};
use consensus_bench::table::{Table, election_time_out, missing_numbers};

use crate::chart::Line;
use crate::measured::{System, withheld};
use crate::repeated::Summary;
use crate::tables::NOTHING;
use crate::versions::with_version;

/// The kinds of scenarios of the table. A scenario's name begins with its kind.
const RATES: &str = "rates";
const RATES_OF_JAVA: &str = "rates_of_java";
const TAIL: &str = "tail";
const LIFE: &str = "life";
pub const OUTAGES: &str = "outages";

/// A column of the table.
#[derive(Clone, Copy)]
pub struct Column {
    heading: &'static str,
    /// The kind of scenario that measures the metric.
    scenario: &'static str,
    metric: &'static str,
    summary: Summary,
}

const fn column(heading: &'static str, scenario: &'static str, metric: &'static str) -> Column {
    Column { heading, scenario, metric, summary: Summary::Median }
}

pub const HIGHEST_RATE: Column = column("highest rate", RATES, "sustainable_per_s");
pub const CPU_TIME: Column = column("CPU time per write, saturated", RATES, "saturated_cpu_ns_per_commit");
pub const P99: Column = column("p99 at 1,000/s", TAIL, "response_ns_p99");
const LONGEST_PAUSE: Column =
    Column { summary: Summary::Minimum, ..column("longest pause, best run", LIFE, "longest_pause_ns") };
const KILLED: Column = column("outage, leader killed", OUTAGES, "crash_leader_unavailability_ns");
const SILENT: Column = column("outage, leader silent", OUTAGES, "pause_leader_unavailability_ns");
const COLUMNS: [Column; 6] = [HIGHEST_RATE, CPU_TIME, P99, LONGEST_PAUSE, KILLED, SILENT];
const TIME_OUT: &str = "election time-out";
const YOUNG_RATE: &str = "young_sustainable_per_s";

/// The cells that differ from the rest of their column: the system, the column's heading, and the difference.
const CAVEATS: [(&str, &str, &str); 6] = [
    ("zookeeper", HIGHEST_RATE.heading, "not aged"),
    ("zookeeper", LONGEST_PAUSE.heading, "cold JVM"),
    ("zookeeper", TIME_OUT, "our setting"),
    ("rabbitmq", TIME_OUT, "our estimate"),
    ("redis", KILLED.heading, "client skips sentinels"),
    ("redis", TIME_OUT, "our setting"),
];

impl System<'_> {
    /// Returns the rows of a kind of scenario, one for each run.
    fn runs(&self, scenario: &'static str) -> impl Iterator<Item = &ScenarioResult> {
        self.rows.iter().copied().filter(move |row| row.scenario.name.starts_with(scenario))
    }

    /// Returns the row of a kind of scenario that runs once.
    pub fn row(&self, scenario: &'static str) -> Option<&ScenarioResult> {
        self.runs(scenario).next()
    }

    fn number(&self, column: Column) -> Option<Number> {
        let of_run = |row: &ScenarioResult| {
            // An aged cluster gets no warm-up, so the pauses of Java's compiler would lower its rate.
            if column.metric == HIGHEST_RATE.metric && row.scenario.name == RATES_OF_JAVA {
                return row.number(YOUNG_RATE).or_else(|| row.number(column.metric));
            }
            let mut number = row.number(column.metric).filter(|number| number.kind != NumberKind::Absent)?;
            // A server's own threads can stall both cores, so the writes that met a stall count too.
            if column.metric == P99.metric {
                number.metric = row.metric(column.metric)?.clone();
            }
            Some(number)
        };
        column.summary.of_runs(self.runs(column.scenario).filter_map(of_run).collect())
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
        text.or_else(|| self.runs(column.scenario).find_map(withheld)).unwrap_or(NOTHING.into())
    }
}

/// Groups systems by the guarantee of an acknowledgement, in the order in which the guarantees first appear.
pub fn by_promise<'a, 'b>(systems: &'a [System<'b>]) -> Vec<Vec<&'a System<'b>>> {
    let mut sorted = Vec::from_iter(systems);
    sorted.sort_by_key(|system| systems.iter().position(|first| first.promise() == system.promise()));
    sorted.chunk_by(|one, other| one.promise() == other.promise()).map(<[_]>::to_vec).collect()
}

/// Returns the table, with a heading for the libraries and one for the servers of each guarantee.
pub fn table(groups: &[Vec<&System>]) -> Table {
    let heads = ["system"].into_iter().chain(COLUMNS.map(|column| column.heading)).chain([TIME_OUT]);
    let mut table = Table::new(&Vec::from_iter(heads));
    for alike in groups.iter().flat_map(|group| group.chunk_by(|one, other| one.is_server == other.is_server))
    {
        let kind = if alike[0].is_server { "Servers" } else { "Libraries" };
        table.add_heading(format!("{kind}: {}", guarantee_in_words(alike[0].promise())));
        table.add_rows(alike.iter().map(|system| {
            let name = with_version(system.name(), &system.rows[0].implementation);
            let cells = COLUMNS.map(|column| system.cell(column));
            let time_out = system.row(OUTAGES).and_then(election_time_out).unwrap_or(NOTHING.into());
            Vec::from_iter([name].into_iter().chain(cells).chain([system.with_caveat(TIME_OUT, time_out)]))
        }));
    }
    table
}

/// Returns a system's p99 at each rate that it sustained, or `None` if it sustained none.
pub fn curve(system: &System) -> Option<Line> {
    let summary = system.row(RATES)?.throughput.as_ref()?;
    let sustained = summary.curve.iter().filter(|point| point.held && point.generator_kept_up);
    let points = Vec::from_iter(sustained.map(|point| (point.offered_per_s, point.p99_ns as f64)));
    (!points.is_empty()).then(|| Line { name: system.name().into(), points, is_dashed: system.is_server })
}

/// Returns a sentence that names the systems with a disturbed row, or `None` if there are none.
pub fn disturbances(systems: &[System]) -> Option<String> {
    let of_kind = |(scenario, numbers): (&'static str, &str)| {
        let is_disturbed = |system: &&System| system.runs(scenario).any(|row| !row.disturbed.is_empty());
        let names = Vec::from_iter(systems.iter().filter(is_disturbed).map(System::name));
        (!names.is_empty()).then(|| format!("the {numbers} of {}", names.join(", ")))
    };
    let kinds = [(RATES, "rates"), (TAIL, "response times"), (LIFE, "pauses"), (OUTAGES, "outages")];
    let parts = Vec::from_iter(kinds.into_iter().filter_map(of_kind));
    (!parts.is_empty()).then(|| format!("Waits for the shared cores may have worsened {}.", parts.join("; ")))
}

/// Returns a sentence for each row that has no numbers, with the first part of its reason.
pub fn failures<'a>(systems: &'a [System]) -> impl Iterator<Item = String> + 'a {
    systems.iter().flat_map(|system| &system.rows).filter_map(|row| {
        let reason = missing_numbers(row)?;
        let (scenario, cause) = (&row.scenario.name, reason.split(';').next()?);
        Some(format!("The scenario {scenario} of {} has no numbers ({cause}).", row.protocol))
    })
}
