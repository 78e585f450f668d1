//! The answer of the latency measurement: the distribution of response times, and the parts of a request's time.

use consensus_bench_data::metric::{self, Key, Variant};
use consensus_bench_data::results::ScenarioResult;

use super::conditions::keeps_no_log;
use super::grid::Grid;
use super::loads::{asks_for_reads, constant, per_commit, samples_note, upper_percentiles};
use super::{Answer, NamedRows, description_or};
use crate::column::{Column, Shown};
use crate::offered_rates;

const PARTS: [&Key; 5] = [
    metric::SUBMISSION_NS_MEAN,
    metric::CONSENSUS_NS_MEAN,
    metric::FSYNC_NS_MEAN,
    metric::APPLICATION_NS_MEAN,
    metric::ANSWER_NS_MEAN,
];
const STAGES: [&Key; 7] = [
    metric::SUBMISSION_NS_MEAN,
    metric::REPLICATION_NS_MEAN,
    metric::QUORUM_WAIT_NS_MEAN,
    metric::FSYNC_NS_MEAN,
    metric::APPLICATION_NS_MEAN,
    metric::ANSWER_NS_MEAN,
    metric::SERVICE_NS_MEAN,
];
const PARTS_LEGEND: &str = "Submission lasts until a replica accepts the command, consensus until that replica knows it \
    is committed, application until it is applied, and the answer until the client has it.";
const FSYNC_LEGEND: &str =
    "Own fsync is that replica's alone. The rest of consensus includes the fsyncs of the others.";

pub(super) fn answer(first: &ScenarioResult, named: &NamedRows) -> Answer {
    if asks_for_reads(named) {
        let mut answer = constant(first, named);
        answer.grids.extend(named.details(details(named)));
        return answer;
    }
    let statistics = [metric::RESPONSE_NS_MEAN, metric::RESPONSE_NS_SD, metric::RESPONSE_NS_P50];
    let statistics = statistics.into_iter().chain(upper_percentiles().into_iter().map(|(key, _)| key));
    let times = Grid::of_rows(&caption(named), named, &statistics.map(statistic_column).collect::<Vec<_>>());
    let own_fsync = named.names(has_fsync).map(|_| FSYNC_LEGEND.into());
    let parts = Grid::of_rows(
        "Where the time goes: shares of all time from sending to the answer, with the machine's stalls",
        named,
        &PARTS.map(part_column),
    );
    let mut grids = vec![
        times.with_findings(samples_note(first, named, &upper_percentiles())),
        parts.with_findings([PARTS_LEGEND.into()].into_iter().chain(own_fsync)),
    ];
    grids.extend(named.details(details(named).into_iter().chain([per_commit(named)])));
    Answer { about: description_or(first, "response times"), grids, notes: Vec::new() }
}

/// Returns the statistics that include the machine's stalls, and the mean time of each stage.
fn details(named: &NamedRows) -> [Grid; 2] {
    let statistics = [metric::RESPONSE_NS_MEAN, metric::RESPONSE_NS_SD, metric::RESPONSE_NS_P50];
    let statistics =
        statistics.into_iter().chain(upper_percentiles().into_iter().map(|(key, _)| key)).map(|key| {
            Column::number(key.quantity().head, move |row: &ScenarioResult| {
                row.left_out_share()?;
                Some(row.number_of(row.metric(key)?))
            })
        });
    let samples = Column::text("samples", |row: &ScenarioResult| {
        Some(row.metric(metric::RESPONSE_NS_MEAN)?.n.to_string())
    });
    let stages = STAGES.map(|key| {
        Column::new(key.quantity().column, move |row: &ScenarioResult| {
            row.metric(key).filter(|_| key != metric::FSYNC_NS_MEAN || has_fsync(row)).map(Shown::metric)
        })
    });
    [
        Grid::of_rows(
            "Response times with the requests during the machine's stalls",
            named,
            &statistics.collect::<Vec<_>>(),
        ),
        Grid::of_rows(
            "The mean time of each stage",
            named,
            &[samples].into_iter().chain(stages).collect::<Vec<_>>(),
        ),
    ]
}

fn has_fsync(row: &ScenarioResult) -> bool {
    row.fsync.is_some() && !keeps_no_log(row)
}

fn caption(named: &NamedRows) -> String {
    let rate = |row: &&ScenarioResult| offered_rates(row.measured_intervals());
    let rates: Vec<_> = named.shown.iter().filter_map(rate).collect();
    format!("Response times at {}", crate::distinct(rates.iter().map(String::as_str)).join(" or "))
}

/// Returns the column of one statistic. A stored row may exclude stalls from only some percentiles, which could then be
/// out of order, so their line covers all requests.
fn statistic_column(key: &'static Key) -> Column {
    Column::number(key.quantity().head, move |row: &ScenarioResult| {
        if row.metric(metric::RESPONSE_NS_MEAN.with(Variant::OutsideStalls)).is_some() {
            row.number(key)
        } else {
            row.metric(key).map(|metric| row.number_of(metric))
        }
    })
}

fn part_column(key: &'static Key) -> Column {
    Column::text(key.quantity().column, move |row: &ScenarioResult| {
        // A log in memory has no fsync.
        let part = row.metric(key).filter(|_| key != metric::FSYNC_NS_MEAN || has_fsync(row))?;
        let whole = row.metric(metric::SERVICE_NS_MEAN).filter(|whole| whole.value > 0.0)?;
        Some(format!("{:.0} %", 100.0 * part.value / whole.value))
    })
}
