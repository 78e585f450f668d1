//! The full tables of a run: for each scenario a heading, the tables of its layout, and the notes.

use consensus_bench_data::results::{Outcome, ScenarioResult};
use consensus_bench_data::scenario::Scenario;

use crate::column::Column;
use crate::grouping::{NAME_CLASH_WARNING, by_table, share_a_table};
use crate::layout::Layout;
use crate::notes::notes;
use crate::numbers::{QUEUEING_MARK, render_wide_table};
use crate::omission_reason;
use crate::quantity::{self, NOTHING};

/// The length above which a column heading is split into several lines.
const MAX_UNSPLIT_HEADING: usize = 9;

/// Renders the full tables of each scenario, in order of first appearance.
///
/// Times are response times, from the moment a request was due. Below each value is its 95 % interval or its range.
pub fn full_tables(rows: &[ScenarioResult]) -> String {
    // The heading describes what was run, so only rows with the same heading share a table.
    let tables = by_table(rows, |a, b| heading(a) == heading(b));
    let shown = |(index, rows): (usize, &Vec<&ScenarioResult>)| {
        let is_namesake = |other: &&ScenarioResult| {
            other.scenario.name == rows[0].scenario.name && !share_a_table(other, rows[0])
        };
        let warning =
            tables[..index].iter().flatten().any(is_namesake).then(|| format!("\n{NAME_CLASH_WARNING}"));
        format!("{}{}\n{}{}", heading(rows[0]), warning.unwrap_or_default(), render_body(rows), notes(rows))
    };
    tables.iter().enumerate().map(shown).collect::<Vec<_>>().join("\n\n")
}

fn render_body(rows: &[&ScenarioResult]) -> String {
    let Layout { full, details, .. } = Layout::of(rows);
    let first = (!full.is_empty()).then(|| render_table(&full, rows));
    let parts = first.into_iter().chain(details.iter().map(|render| render(rows)));
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n\n")
}

fn heading(row: &ScenarioResult) -> String {
    let scenario = &row.scenario;
    let about = if scenario.about.is_empty() { String::new() } else { format!(": {}", scenario.about) };
    let mut heading = format!("{}{about}\n{}", scenario.name, Layout::of(&[row]).conditions);
    for phase in scenario.measured_phases() {
        let from = if phase.ramp.is_some() { "from " } else { "at " };
        let rate = quantity::count(phase.rate_per_s);
        heading += &format!("; {} {} s {from}{rate}/s", phase.kind.name(), phase.duration_s);
    }
    heading + &describe_links(scenario).map(|links| format!("; links: {links}")).unwrap_or_default()
}

/// Describes the links' delay, jitter, loss, duplication and bandwidth. Returns `None` for ideal links.
pub(crate) fn describe_links(scenario: &Scenario) -> Option<String> {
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
    (!traits.is_empty()).then(|| traits.join(", "))
}

fn render_table(columns: &[Column], rows: &[&ScenarioResult]) -> String {
    let head = |column: &Column| match column.head.len() > MAX_UNSPLIT_HEADING {
        true => column.head.replace('/', "/\n").replace(" (", "\n("),
        false => column.head.clone(),
    };
    let heads: Vec<_> = columns.iter().map(head).collect();
    let heads: Vec<_> = ["protocol"].into_iter().chain(heads.iter().map(String::as_str)).collect();
    render_wide_table(&heads, &rows.iter().map(|row| row_cells(columns, row)).collect::<Vec<_>>())
}

fn row_cells(columns: &[Column], row: &ScenarioResult) -> Vec<String> {
    let mut name = row.row_name();
    if !row.disturbed.is_empty() {
        name += " *";
    }
    if row.outcome == Outcome::Interrupted {
        name += " ~";
    }
    if row.queueing().is_some() {
        name += &format!(" {QUEUEING_MARK}");
    }
    let cell = |column: &Column| column.of(row).map_or_else(|| NOTHING.into(), |shown| shown.text_with("\n"));
    let mut cells = vec![name];
    match omission_reason(row) {
        Some(why) => cells.push(why.label().into()),
        None => cells.extend(columns.iter().map(cell)),
    }
    cells.resize(1 + columns.len(), NOTHING.into());
    cells
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::metric;
    use consensus_bench_data::results::{ClusterQuorums, Metric};
    use consensus_bench_data::scenario::StorageConfig;

    use super::*;
    use crate::notes;
    use crate::samples::rows as sample;

    #[test]
    fn protocols_of_a_scenario_stand_side_by_side() {
        let mut results = sample();
        results[1].metrics.retain(|metric| metric.key.name() != "cpu_ns_per_commit");
        let mut low = results[0].clone();
        low.scenario.name = "low_load".into();
        low.scenario.about.clear();
        low.scenario.phases[1].ramp = None;
        low.scenario.network.delay_ms = 0.5;
        low.scenario.network.loss = 0.01;
        low.settings.clear();
        results.push(low);
        let shown = full_tables(&results);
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

        insta::assert_snapshot!(full_tables(&[disturbed, interrupted, broken, failed, unchecked]));
    }

    #[test]
    fn guarantee_note_ignores_how_commits_are_described() {
        let said = |promises: [&str; 2], commits: [&str; 2]| {
            let mut rows = sample();
            for (row, (promise, commit)) in rows.iter_mut().zip(promises.into_iter().zip(commits)) {
                row.promise = promise.into();
                row.commit_means = commit.into();
            }
            notes::guarantee_notes(&[&rows[0], &rows[1]])
        };
        let commits = ["A commit means", "  - raft-rs: at a majority", "  - openraft: at a quorum"];
        assert_eq!(said(["one order"; 2], ["at a majority", "at a quorum"]), commits);
        let promises =
            ["These rows have different guarantees", "  - raft-rs: one order", "  - openraft: stale reads"];
        assert_eq!(said(["one order", "stale reads"], ["at a majority"; 2]), promises);
        assert_eq!(said(["one order", ""], ["at a majority"; 2]), [""; 0], "older results have no promise");
    }

    #[test]
    fn rows_without_spinning_get_a_note() {
        let mut rows = sample();
        let said = |rows: &[ScenarioResult]| crate::response_notes(&[&rows[0], &rows[1]]).join("\n");
        let spun = Metric::measured(metric::SPIN_CPU_NS_PER_REQUEST, 9e4, None, 1);
        rows[0].metrics.push(spun.clone());
        assert!(said(&rows).contains("For openraft, threads slept"), "{}", said(&rows));
        rows[1].metrics.push(spun);
        assert!(!said(&rows).contains("threads slept"), "{}", said(&rows));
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
        assert!(full_tables(&rows).contains(&apart.join("\n")));
    }

    #[test]
    fn library_specific_election_timeouts_get_a_note() {
        let mut rows = sample();
        assert!(!full_tables(&rows).contains("Failure detection of"));
        for (key, value) in [(metric::ELECTION_WINDOW_NS_MIN, 201e6), (metric::ELECTION_WINDOW_NS_MAX, 300e6)]
        {
            let like = rows[1].metrics[0].clone();
            rows[1].metrics.push(Metric { key: key.clone(), value, ..like });
        }
        let line =
            "Failure detection of openraft: heartbeats every 50 ms, elections after 201 to 300 ms of silence";
        assert!(full_tables(&rows).lines().any(|shown| shown == line), "{}", full_tables(&rows));
    }

    #[test]
    fn no_results_have_no_tables() {
        assert_eq!(full_tables(&[]), "");
    }
}
