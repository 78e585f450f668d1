//! Tables: the one [`Table`] of terminal, page and Markdown, and results in it.
//!
//! Results have one table per scenario, a row per protocol. What disturbed, spoiled or
//! changed a row stands below its table, so that no number is seen without it.
//!
//! This crate is not for direct use and may change in any way: programs use `consensus_bench`.

use consensus_bench_data::output::printable;
use consensus_bench_data::results::{Outcome, ScenarioResult, head_of, verdict_of};
use consensus_bench_data::scenario::{Arrivals, Measure, Scenario};

mod disks;
mod dissemination;
mod exact;
mod faults;
mod latency;
mod model;
mod notes;
mod numbers;
mod parts;
mod phases;
mod ranking;
mod scalability;
mod series;
mod sheet;
mod throughput;
mod virtual_faults;
mod virtual_load;
mod width;

pub use disks::DiskSights;
pub use faults::faults_not_measured;
pub use model::{Cell, Table, empty_table, lines_of, markdown_text};
pub use numbers::{QUEUEING_MARK, legend, response_notes};
pub use ranking::ranking_table;
pub use scalability::scalability_table;
pub use series::{sheet_of, sheet_of_rows, sheet_table, sheets_of_rows};
pub use sheet::{Sheet, SheetLine};
pub use throughput::search_ended_by;
pub use width::{NO_BREAK, fit_terminal, labelled, wrapped};
mod resources;

use notes::notes;
use quantity::NOTHING;

pub use consensus_bench_data::quantity;
pub use notes::{election_time_out, held_back};
pub use resources::resources_table;
// For the report's crate.
#[doc(hidden)]
pub use {faults::fault_lengths, notes::read_notes};

/// The columns behind the protocol's.
const COLUMNS: [&str; 9] = [
    "throughput_per_s",
    "response_ns_p50",
    "response_ns_p95",
    "response_ns_p99",
    "response_ns_p999",
    "success_ratio",
    MESSAGES,
    "bytes_per_commit",
    "cpu_ns_per_commit",
];
const MESSAGES: &str = "messages_per_commit";
/// Longer heads take two lines.
const LONG_HEAD: usize = 9;

/// Results as tables: one for each scenario, in the order in which scenarios first appear.
///
/// Times are response times, from the moment a request was due. Below each value is its 95 %
/// interval or its range.
pub fn scenario_table(results: &[ScenarioResult]) -> String {
    // The heading says what was run, and so rows under one heading ran the same.
    let mut tables: Vec<(String, Vec<&ScenarioResult>)> = Vec::new();
    for result in results {
        let heading = heading(&result.scenario);
        match tables.iter_mut().find(|(known, _)| *known == heading) {
            Some((_, rows)) => rows.push(result),
            None => tables.push((heading, vec![result])),
        }
    }
    let shown = |(heading, rows): &(String, Vec<_>)| format!("{heading}\n{}{}", body(rows), notes(rows));
    tables.iter().map(shown).collect::<Vec<_>>().join("\n\n")
}

/// What is shown depends on what was measured.
fn body(rows: &[&ScenarioResult]) -> String {
    if let Some(sheet) = sheet_of_rows(rows) {
        return series::series_table(sheet, rows);
    }
    let parts = match &rows[0].scenario.measure {
        Measure::Load => vec![table(rows), phases::phases_table(rows)],
        Measure::Throughput(_) => vec![table(rows), throughput::throughput_table(rows)],
        Measure::Latency => vec![latency::latency_table(rows)],
        Measure::Resources => vec![table(rows), resources_table(rows)],
        Measure::Scalability(_) => vec![scalability_table(rows)],
        Measure::FaultTolerance(_) => vec![faults::faults_table(rows)],
        Measure::Exact(plan) if plan.costs.is_none() => {
            vec![exact::exact_table(rows), dissemination::dissemination_table(rows)]
        }
        Measure::Exact(_) => vec![virtual_load::virtual_load_table(rows)],
        Measure::VirtualFaultTolerance(_) => vec![virtual_faults::virtual_faults_table(rows)],
    };
    let sheets = sheets_of_rows(rows)
        .into_iter()
        .filter_map(|sheet| Some(format!("{}\n{}", sheet_table(sheet, rows)?, sheet.legend)));
    parts.into_iter().chain(sheets).filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n\n")
}

/// The rows whose numbers may be seen.
pub(crate) fn shown_rows<'a>(rows: &'a [&ScenarioResult]) -> impl Iterator<Item = &'a ScenarioResult> {
    rows.iter().copied().filter(|result| no_numbers(result).is_none())
}

/// Why a result's numbers are not shown.
enum NoNumbers {
    /// The safety check failed, or did not run.
    Withheld(&'static str),
    /// It did not run to its end.
    Failed(String),
    /// The protocol can't be measured in this way.
    NotMeasured(String),
}

/// Why a result's numbers are not to be shown, if they aren't.
fn no_numbers(result: &ScenarioResult) -> Option<NoNumbers> {
    if let Some(why) = result.exact.as_ref().and_then(|exact| exact.not_simulated.clone()) {
        return Some(NoNumbers::NotMeasured(why));
    }
    match &result.outcome {
        // Each fault has a cluster of its own, and so has its numbers whatever became of the others.
        Outcome::Unsafe | Outcome::Failed { .. } if has_measured_fault(result) => None,
        // Older versions kept no numbers of a documented loss.
        Outcome::Unsafe if verdict_of(result).is_documented_loss() => {
            Some(NoNumbers::Withheld("writes were lost, as documented"))
        }
        Outcome::Unsafe => Some(NoNumbers::Withheld("safety violation")),
        Outcome::Failed { reason } => Some(NoNumbers::Failed(reason.clone())),
        Outcome::Completed | Outcome::Interrupted if !result.safety.violations.is_empty() => {
            Some(NoNumbers::Withheld("safety violation"))
        }
        Outcome::Completed | Outcome::Interrupted if !result.safety.checked => {
            Some(NoNumbers::Withheld("safety was not checked"))
        }
        Outcome::Completed | Outcome::Interrupted => None,
    }
}

fn has_measured_fault(result: &ScenarioResult) -> bool {
    result.faults.iter().any(|fault| fault.not_measured.is_none() && !fault.metrics.is_empty())
}

/// Whether a result's numbers are for anyone to see.
pub fn shows_numbers(result: &ScenarioResult) -> bool {
    no_numbers(result).is_none()
}

/// Why a result has no numbers to show, in words; none when it has some.
pub fn missing_numbers(result: &ScenarioResult) -> Option<String> {
    no_numbers(result).map(|reason| match reason {
        NoNumbers::Withheld(why) => format!("withheld: {why}"),
        NoNumbers::Failed(why) => format!("failed: {why}"),
        NoNumbers::NotMeasured(why) => format!("not measured: {why}"),
    })
}

fn heading(scenario: &Scenario) -> String {
    let arrivals = match scenario.arrivals {
        Arrivals::Constant => "constant",
        Arrivals::Poisson => "Poisson",
    };
    let mut about = format!("{}\n", scenario.name);
    if !scenario.about.is_empty() {
        about = format!("{}: {}\n", scenario.name, scenario.about);
    }
    let (replicas, payload) = (scenario.replicas, scenario.payload_bytes);
    about += &match &scenario.measure {
        // They bring their own sizes and loads.
        Measure::Scalability(_) | Measure::Exact(_) => format!("{payload}-byte payloads, closed loop"),
        Measure::FaultTolerance(plan) => format!(
            "{replicas} replicas, {payload}-byte payloads, {arrivals} arrivals at {}/s",
            quantity::count(plan.rate_per_s)
        ),
        Measure::VirtualFaultTolerance(plan) => format!(
            "{replicas} replicas on {}, {payload}-byte payloads, {} clients that send {}/s in total at even intervals",
            printable(&plan.topology),
            plan.clients,
            quantity::count(plan.rate_per_s)
        ),
        _ => format!("{replicas} replicas, {payload}-byte payloads, {arrivals} arrivals"),
    };
    if let Some(phase) = scenario.measured_phase().and_then(|index| scenario.phases.get(index)) {
        let from = if phase.ramp.is_some() { "from " } else { "at " };
        about += &format!(
            "; {} {} s {from}{}/s",
            phase.kind.name(),
            phase.duration_s,
            quantity::count(phase.rate_per_s)
        );
    }
    about + &links(scenario)
}

/// What links do beside moving messages; nothing when they do nothing else.
fn links(scenario: &Scenario) -> String {
    let network = &scenario.network;
    let mut traits = Vec::new();
    if network.delay_ms > 0.0 {
        traits.push(format!("{} ms delay", network.delay_ms));
    }
    if network.jitter_ms > 0.0 {
        traits.push(format!("{} ms jitter", network.jitter_ms));
    }
    if network.loss > 0.0 {
        traits.push(format!("{} lost", quantity::share(network.loss)));
    }
    if network.duplication > 0.0 {
        traits.push(format!("{} doubled", quantity::share(network.duplication)));
    }
    if let Some(rate) = network.bandwidth_bytes_per_s {
        traits.push(quantity::in_unit(rate, "bytes/s"));
    }
    if traits.is_empty() { String::new() } else { format!("; links: {}", traits.join(", ")) }
}

fn table(rows: &[&ScenarioResult]) -> String {
    let head = |name: &str| match head_of(name) {
        long if long.len() > LONG_HEAD => long.replace('/', "/\n"),
        head => head.into(),
    } + if name == MESSAGES { "\n(÷ floor)" } else { "" };
    let heads = COLUMNS.map(head);
    let heads: Vec<&str> = std::iter::once("protocol").chain(heads.iter().map(String::as_str)).collect();
    numbers::in_halves(&heads, &Vec::from_iter(rows.iter().map(|result| row(result))))
}

fn row(result: &ScenarioResult) -> Vec<String> {
    let mut name = result.row_name();
    if !result.disturbed.is_empty() {
        name += " *";
    }
    if result.outcome == Outcome::Interrupted {
        name += " ~";
    }
    if result.queueing().is_some() {
        name += &format!(" {QUEUEING_MARK}");
    }
    let word = match no_numbers(result) {
        Some(NoNumbers::Withheld(_)) => "withheld",
        Some(NoNumbers::Failed(_)) => "failed",
        Some(NoNumbers::NotMeasured(_)) => "not measured",
        None => return numbers(name, result),
    };
    let mut cells = vec![name, word.into()];
    cells.resize(1 + COLUMNS.len(), NOTHING.into());
    cells
}

fn numbers(name: String, result: &ScenarioResult) -> Vec<String> {
    let shown =
        |column: &str| match (column, result.number(column), result.metric("messages_per_commit_over_floor"))
        {
            // Its interval is below what two digits show.
            ("success_ratio", number, _) => numbers::value_only(number),
            (MESSAGES, Some(number), Some(over)) => {
                let bounds = number.bounds_text().map_or(String::new(), |bounds| format!("\n{bounds}"));
                format!("{} ({}){bounds}", number.value_text(), quantity::count(over.value))
            }
            (_, number, _) => numbers::two_lines(number),
        };
    std::iter::once(name).chain(COLUMNS.map(shown)).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use consensus_bench_data::files;
    use consensus_bench_data::results::{ClusterQuorums, ELECTION_WINDOW, Metric};
    use consensus_bench_data::scenario::StorageConfig;

    use super::*;

    fn sample() -> Vec<ScenarioResult> {
        files::parse_results(Path::new("sample"), files::SAMPLE).unwrap().results
    }

    #[test]
    fn protocols_of_a_scenario_stand_side_by_side() {
        let mut results = sample();
        results[1].metrics.retain(|metric| metric.name != "cpu_ns_per_commit");
        let mut low = results[0].clone();
        low.scenario.name = "low_load".into();
        low.scenario.about.clear();
        low.scenario.phases[1].ramp = None;
        low.scenario.network.delay_ms = 0.5;
        low.scenario.network.loss = 0.01;
        low.settings.clear();
        results.push(low);
        let shown = scenario_table(&results);
        assert!(shown.lines().all(|line| line.chars().count() <= 120), "{shown}");
        insta::assert_snapshot!(shown);
    }

    #[test]
    fn what_spoils_a_row_is_said_and_its_numbers_are_kept_back() {
        let mut disturbed = sample().remove(0);
        disturbed.disturbed = vec!["run delay 3.1 % of wall time".into(), "lateness p99 1.2 ms".into()];
        let mut interrupted = sample().remove(1);
        interrupted.outcome = Outcome::Interrupted;
        let mut broken = sample().remove(0);
        broken.protocol = "sketch".into();
        broken.family = "gossip".into();
        broken.commit_means = "one replica has heard of it".into();
        broken.outcome = Outcome::Unsafe;
        broken.settings.clear();
        broken.safety.violations = vec![
            "replicas 0 and 2 differ at slot 7".into(),
            "command 12 was acknowledged and is gone".into(),
        ];
        let mut failed = sample().remove(1);
        failed.scenario.storage = StorageConfig::Wal;
        failed.outcome = Outcome::Failed { reason: "no leader within 10 s".into() };
        let mut unchecked = sample().remove(1);
        unchecked.protocol = "hasty".into();
        unchecked.safety.checked = false;

        insta::assert_snapshot!(scenario_table(&[disturbed, interrupted, broken, failed, unchecked]));
    }

    #[test]
    fn protocols_of_the_same_quorums_share_a_line() {
        let quorums = |commit| {
            let steps = [("commit".to_string(), commit)].into();
            vec![ClusterQuorums { replicas: 3, steps }]
        };
        let said = |rows: &[ScenarioResult]| notes::quorum_notes(&rows.iter().collect::<Vec<_>>());
        let mut rows = sample();
        assert_eq!(said(&rows), [""; 0], "older results have none");
        rows.push(rows[0].clone());
        rows.iter_mut().for_each(|result| result.quorums = quorums(2));
        assert_eq!(said(&rows), ["Quorums of raft-rs, openraft, in replicas: of 3: commit 2"]);
        rows[1].quorums = quorums(3);
        let apart = [
            "Quorums of raft-rs, in replicas: of 3: commit 2",
            "Quorums of openraft, in replicas: of 3: commit 3",
        ];
        assert_eq!(said(&rows), apart);
        assert!(scenario_table(&rows).contains(&apart.join("\n")));
    }

    #[test]
    fn elections_by_a_librarys_own_rules_are_told_of() {
        let mut rows = sample();
        assert!(!scenario_table(&rows).contains("Failure detection of"));
        for (name, value) in ELECTION_WINDOW.into_iter().zip([201e6, 300e6]) {
            let like = rows[1].metrics[0].clone();
            rows[1].metrics.push(Metric { name: name.into(), value, ..like });
        }
        let line =
            "Failure detection of openraft: heartbeats every 50 ms, elections after 201 to 300 ms of silence";
        assert!(scenario_table(&rows).lines().any(|shown| shown == line), "{}", scenario_table(&rows));
    }

    #[test]
    fn no_results_have_no_tables() {
        assert_eq!(scenario_table(&[]), "");
    }
}
