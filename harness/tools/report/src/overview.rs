//! The main sections of the page: the run's details, the rankings, the costs, the effects of a leader crash, and one
//! table of all results.

use std::collections::BTreeSet;
use std::iter::once;
use std::path::Path;

use consensus_bench_data::metric;
use consensus_bench_data::results::{RunResults, ScenarioResult, client_placement_of, verdict_of};
use consensus_bench_data::scenario::TIMELINE;
use consensus_bench_data::sharing::shared_command;
use consensus_bench_data::threshold::ThresholdOutcome;
use consensus_bench_history::timestamp;
use consensus_bench_table::{Cell, Table, quantity};
use maud::{Markup, html};

use crate::charts::Card;
use crate::criterion_link;
use crate::identity::Appearances;
use crate::material::Material;
use crate::story;
use crate::story::{Board, BoardRow, CheckedTarget, RunSummary, constant_rate, no_numbers_reason, ordinal};

/// Renders the heading of the page at `path`, which states what ran, where and when.
pub(crate) fn heading(material: &Material, path: &Path) -> Markup {
    let criterion = material.criterion.as_ref().and_then(|report| criterion_link::link(report, path));
    let protocols = quantity::counted(material.protocols().len(), "protocol");
    let title = match material.scenarios().as_slice() {
        [one] => format!("{}: {protocols}", one.title),
        [first, second] => format!("{} and {}: {protocols}", first.title, second.title),
        all => format!("{protocols}, {}", quantity::counted(all.len(), "scenario")),
    };
    let started = material.stored().into_iter().map(|run| run.started_unix_s).max().unwrap_or(0);
    let machine = material.stored().pop().map(|run| &run.manifest.machine);
    html! {
        p.brand { "consensus-bench" }
        h1 { (title) }
        p.facts {
            span { (format_utc_time(started)) }
            @if let Some(machine) = machine {
                span { (machine.cpu_model) ", " (machine.cores) " cores" }
                span { (machine.os) }
            }
            @for run in material.stored() {
                @if let Some(commit) = run.manifest.commit.as_ref().filter(|_| material.runs.len() == 1) {
                    span {
                        "commit " code {
                            (commit.chars().take(12).collect::<String>()) @if commit.ends_with('+') { "+" }
                        }
                    }
                }
                @if !run.complete { span.bad { "✗ the run did not finish" } }
            }
            @match material.stored().as_slice() {
                [one] => { span { "run " code { (one.run_id) } } }
                several => { span { (several.len()) " runs as one" } }
            }
            @if let Some(link) = criterion { (link) }
        }
    }
}

/// Formats a Unix time in the form `2026-11-21 15:36 UTC`.
pub(crate) fn format_utc_time(unix_s: u64) -> String {
    let text = timestamp(unix_s.saturating_mul(1_000).try_into().unwrap_or(i64::MAX));
    format!("{} UTC", text.chars().take(16).collect::<String>().replace('T', " "))
}

/// Renders the rankings of protocols by rate, cost and outage, and then names the scenarios of the missing ones.
pub(crate) fn rankings(story: &RunSummary, cards: &[Card], looks: &Appearances) -> Markup {
    let boards = |boards: &[Board]| (!boards.is_empty()).then(|| board_tables(boards, cards, looks));
    let costs = boards(&story.costs.concat());
    let is_rate = |board: &Board| board.metric.has_quantity_of(metric::THROUGHPUT_PER_S);
    let about_costs = match story.costs.iter().flatten().map(is_rate).collect::<Vec<_>>() {
        rates if !rates.contains(&true) => "What does a commit cost in each protocol?",
        rates if rates.contains(&false) => {
            "What does a commit cost, and what rate does the deployment reach?"
        }
        _ => "What rate does the deployment reach?",
    };
    let questions = [
        (
            "Which protocol commits the most?",
            boards(story.capacity.as_slice()),
            "fixed_work",
            "times a fixed number of commands",
        ),
        (about_costs, costs, "cost", "counts it"),
        (
            "What happened after a crash?",
            boards(&story.leader),
            "fault_tolerance",
            "crashes leaders under load",
        ),
    ];
    html! {
        div.answers {
            @for (question, answer, ..) in &questions {
                @if let Some(answer) = answer { article.answer { h3 { (question) } (answer) } }
            }
        }
        @for (question, _, scenario, does) in questions.iter().filter(|(_, answer, ..)| answer.is_none()) {
            p.about { (question) " Not measured in this run. The scenario " code { (scenario) } " " (does) "." }
        }
    }
}

/// Renders the name of a board's scenario, as a link to its chart if the page has one.
fn scenario_link(board: &Board, cards: &[Card]) -> Markup {
    match cards.iter().any(|card| card.id == board.card) {
        true => html! { a href={ "#" (board.card) } { (board.scenario) } },
        false => html! { (board.scenario) },
    }
}

fn board_tables(boards: &[Board], cards: &[Card], looks: &Appearances) -> Markup {
    html! {
        @for (at, board) in boards.iter().enumerate() {
            p.what { (board.label) ", in " (scenario_link(board, cards)) }
            @for group in &board.groups {
                @if !group.title.is_empty() && board.groups.len() > 1 { p.promise { (group.title) } }
                @if group.rows.len() > 1 { p.verdict { (group.verdict) } }
                (bars(board, &group.rows, looks))
            }
            @if !board.note.is_empty() && boards.get(at + 1).is_none_or(|next| next.note != board.note) { p.note { (board.note) } }
        }
    }
}

/// Returns a cell with a row's name, its protocol's symbol, and marks if it was disturbed or interrupted.
fn row_name_cell(row: &BoardRow, looks: &Appearances) -> Cell {
    Cell::from(&row.name).on_page(html! {
        (looks.get(&row.protocol).key()) (row.name)
        @if row.disturbed { span title="disturbed" { " *" } }
        @if row.interrupted { span title="interrupted" { " †" } }
    })
}

/// Renders a group of a board with bars on one scale. A row without peers gets no bar.
fn bars(board: &Board, rows: &[BoardRow], looks: &Appearances) -> Markup {
    let with_bars = board.groups.iter().filter(|group| group.rows.len() > 1);
    let longest = with_bars.flat_map(|group| &group.rows).map(|row| row.metric.value);
    let longest = longest.fold(f64::MIN_POSITIVE, f64::max);
    let mut table = Table::new(&[]).of_class("bars");
    for row in rows {
        let width = (row.metric.value / longest * 100.0).clamp(0.5, 100.0);
        let bar = Cell::default().on_page(html! {
            @if rows.len() > 1 {
                svg class={ "bar-line s" (looks.get(&row.protocol).colour) } viewBox="0 0 100 8"
                    preserveAspectRatio="none" aria-hidden="true" {
                    rect class="paint" width=(format!("{width:.1}")) height="8" {}
                }
            }
        });
        table.add_row_of(Some(&row.protocol), [row_name_cell(row, looks), bar, Cell::from(&row.shown)]);
    }
    table.html()
}

/// Renders a line for each protocol, with its targets.
pub(crate) fn protocols(material: &Material, story: &RunSummary, looks: &Appearances) -> Markup {
    let mut table =
        Table::new(&["protocol", "verdict", "targets"]).of_class("protocols").scrolling("Protocols");
    for one in &story.protocols {
        let name = Cell::from(&one.protocol).on_page(html! {
            (looks.get(&one.protocol).key()) (one.protocol) br; span.muted { (one.implementation) }
        });
        let verdict = Cell::from(&one.verdict).on_page(html! {
            (one.verdict) "."
            @if !one.promise.is_empty() { br; span.muted { "Promises " (one.promise) "." } }
            @for line in &one.unsafe_in { br; span.bad { "✗ " (line) } }
            @for line in story::documented_losses(material, &one.protocol) { br; span.warn { "! " (line) } }
            (caveat_list("* disturbed", "warn", &one.disturbed_in))
            (caveat_list("† interrupted", "warn", &one.interrupted_in))
            (caveat_list("✗ failed", "bad", &one.failed_in))
            (caveat_list("not measured", "muted", &one.not_measured_in))
        });
        let targets = Cell::default()
            .on_page(html! { ul.targets { @for held in &one.targets.0 { (target_item(held)) } } });
        table.add_row_of(Some(&one.protocol), [name, verdict, targets]);
    }
    table.html()
}

/// Renders the number of scenarios that have some caveat, with the details in a collapsed list.
fn caveat_list(what: &str, class: &str, lines: &[String]) -> Markup {
    html! {
        @if !lines.is_empty() {
            details {
                summary { span class=(class) { (what) " in " (quantity::counted(lines.len(), "scenario")) } }
                ul { @for line in lines { li { (line) } } }
            }
        }
    }
}

fn target_item(held: &CheckedTarget) -> Markup {
    let (mark, word, class) = match held.met {
        Some(ThresholdOutcome::Yes) => ("✓", "pass", "good"),
        Some(ThresholdOutcome::No) => ("✗", "fail", "bad"),
        Some(ThresholdOutcome::Unknown) => ("?", "inconclusive", "warn"),
        None => ("–", "not measured", "muted"),
    };
    html! {
        li {
            span class=(class) { (mark) " " (word) } ": " (held.target)
            @if held.met.is_some() { span.muted { ", " (held.evidence) } }
        }
    }
}

/// Renders the main number of every row, with a column for each scenario.
pub(crate) fn all_results(material: &Material, story: &RunSummary, looks: &Appearances) -> Markup {
    // Rows that differ only in network or storage share a line, which shows the first.
    let name_of = |row: &ScenarioResult| row.protocol.clone() + &row.variant_after(" ");
    let protocols = material.protocols();
    let mut firsts: Vec<_> = material.results().collect();
    firsts.sort_by_cached_key(|row| protocols.iter().position(|known| *known == row.protocol));
    let mut seen = BTreeSet::new();
    firsts.retain(|row| seen.insert(name_of(row)));
    let scenarios = material.scenarios();
    let heads = scenarios.iter().zip(&story.by_scenario).map(|(rows, board)| {
        let what = board.as_ref().map_or("", |board| &board.label);
        Cell::from(&rows.title).on_page(html! { (rows.title) br; span.muted { (what) } })
    });
    let mut table =
        Table::with_heads(once("protocol".into()).chain(heads)).of_class("matrix").scrolling("Results");
    for first in firsts {
        let name = name_of(first);
        let cells = scenarios.iter().zip(&story.by_scenario).map(|(rows, board)| {
            let row = rows.all.iter().find(|row| name_of(row) == name);
            row.map_or("–".into(), |row| {
                result_cell(row, board.as_ref().and_then(|board| board.row_named(&rows.name_of(row))))
            })
        });
        table.add_row_of(Some(&first.protocol), once(looks.name_cell(&first.protocol, &name)).chain(cells));
    }
    html! {
        (table.html())
        p.about {
            "One number per cell: [a, b] is its 95 % interval, (a to b) the range of its repetitions, and ≥ or < \
             marks a limit of the benchmark. Ranks are among protocols with the same guarantee. "
            "= no significant difference from the one before or beside it; * was disturbed; † was interrupted; \
             ✗ violated safety, or failed."
        }
    }
}

/// Returns the cell with a row's main number and its rank, or with the reason why it has none.
fn result_cell(row: &ScenarioResult, ranked: Option<&BoardRow>) -> Cell {
    let verdict = verdict_of(row);
    if verdict.broke_promise() {
        return Cell::from(format!("✗ {}", verdict.label())).of_class(Some("bad"));
    } else if verdict.is_documented_loss() {
        return verdict.label().into();
    } else if let Some(missing) = no_numbers_reason(row) {
        return Cell::from(if missing.failed { "✗ failed" } else { "not measured" })
            .titled(Some(missing.reason));
    }
    let Some(ranked) = ranked else { return "–".into() };
    Cell::from(&ranked.shown).titled(Some(row.disturbed.join("; ")).filter(|why| !why.is_empty())).on_page(html! {
        (ranked.shown)
        @if let Some(rate) = constant_rate(row) { " at " (rate) }
        @if !row.disturbed.is_empty() { " *" }
        @if ranked.interrupted { " †" }
        @if let Some(place) = ranked.place { br; span.muted { @if ranked.is_tied { "= " } (ordinal(place)) } }
    })
}

/// Renders the conditions under which the numbers were measured.
pub(crate) fn manifest(material: &Material) -> Markup {
    html! {
        @match material.stored().as_slice() {
            [run] => { (run_manifest(run)) }
            runs => { @for run in runs { details { summary { (run.run_id) } (run_manifest(run)) } } }
        }
        @if !material.not_read.is_empty() {
            h3 { "Not read" }
            ul { @for line in &material.not_read { li { (line) } } }
        }
    }
}

fn format_settings(row: &ScenarioResult) -> String {
    let settings = row.settings.iter().map(|(name, value)| format!("{name} = {value}"));
    settings.collect::<Vec<_>>().join(", ")
}

fn run_manifest(run: &RunResults) -> Markup {
    let manifest = &run.manifest;
    let machine = &manifest.machine;
    let facts = [
        ("run", run.run_id.clone()),
        ("started", format_utc_time(run.started_unix_s)),
        ("complete", if run.complete { "yes".into() } else { "no".into() }),
        ("command", shared_command(&manifest.command)),
        ("commit", manifest.commit.clone().unwrap_or_else(|| "none".into())),
        ("consensus-bench", manifest.harness_version.clone()),
        (
            "machine",
            format!(
                "{}, {} cores, {}",
                machine.cpu_model,
                machine.cores,
                quantity::in_unit(machine.memory_bytes as f64, "bytes")
            ),
        ),
        ("system", format!("{}, kernel {}", machine.os, machine.kernel)),
        ("compiler", machine.rustc.clone()),
        ("fingerprint", machine.fingerprint.clone()),
        ("clients", client_placement_of(&run.results)),
    ];
    let table = Table::new(&[]).with_rows(facts.map(|(name, value)| [name.to_string(), value]));
    let with_timeline =
        run.results.iter().filter(|result| result.faults.iter().any(|one| one.fault == TIMELINE));
    let timelines: BTreeSet<_> =
        with_timeline.map(|result| (&result.scenario.name, &result.scenario.about)).collect();
    html! {
        (table.of_class("facts-table").scrolling(format!("Manifest of {}", run.run_id)).html())
        @for (name, about) in timelines { p { "The timeline of " (name) ": " (about) } }
        @if run.results.iter().any(|result| !result.settings.is_empty()) {
            p { "Settings that differ from the defaults:" }
            ul {
                @for result in run.results.iter().filter(|result| !result.settings.is_empty()) {
                    li { (result.scenario.name) " " (result.row_name()) ": "
                        (format_settings(result)) }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples;

    #[test]
    fn only_rows_with_peers_get_bars() {
        let board = RunSummary::of(&samples::material()).leader.remove(0);
        let count = |rows: &[BoardRow]| {
            bars(&board, rows, &Appearances::default()).into_string().matches("bar-line").count()
        };
        assert_eq!(board.groups.iter().map(|group| count(&group.rows)).collect::<Vec<_>>(), [2, 0]);
    }
}
