//! The sections of the page that compares two runs. Exact changes come first, and measured changes have confidence
//! intervals.

use std::collections::BTreeSet;

use consensus_bench_compare::rows::{ComparedMetric, ComparedRow, Comparison, Verdict};
use consensus_bench_data::results::{Class, RunResults, client_placement_of};
use consensus_bench_data::sharing::shared_command;
use consensus_bench_process::exit::{EXIT_BASELINE, EXIT_OK, EXIT_TOOL, EXIT_UNSAFE};
use consensus_bench_table::{Cell, Table, quantity};
use maud::{Markup, html};

use crate::material::Material;
use crate::overview::format_utc_time;
use crate::story::RunSummary;
use crate::verdict::{Conclusion, Judgement, VERDICTS, marked_cell};

const CAVEAT: &str = "Runs made at different times also differ in background load, which the intervals within one run \
                      do not cover. Changes in measured metrics are therefore only indicative; changes in exact \
                      metrics are certain.";

/// Returns the verdict on the stored numbers of both sides.
pub(crate) fn conclusion(head: &Material, comparison: &Comparison) -> Conclusion {
    let metrics: Vec<_> = comparison
        .rows
        .iter()
        .flat_map(|row| {
            row.metrics.iter().map(|metric| Judgement {
                subject: &row.name,
                quantity: &metric.name,
                verdict: metric.verdict,
            })
        })
        .collect();
    let protocols = RunSummary::of(head).protocols;
    let is_cut_short = head.stored().iter().any(|run| !run.complete);
    let lacks_rows = !(comparison.refused.is_empty() && comparison.only_in_b.is_empty())
        || comparison.rows.iter().any(|row| row.lacks_a_metric);
    let exit_code = if protocols.iter().any(|one| !one.unsafe_in.is_empty()) {
        EXIT_UNSAFE
    } else if protocols.iter().any(|one| !one.failed_in.is_empty()) {
        EXIT_TOOL
    } else if is_cut_short || lacks_rows || metrics.is_empty() {
        EXIT_BASELINE
    } else {
        // Stored timings never have a verdict, and the title counts them.
        EXIT_OK
    };
    Conclusion::new(&metrics, "metric", exit_code)
}

/// Renders the names and the times of the base and the head.
pub(crate) fn sides(a: &Material, b: &Material) -> Markup {
    let started =
        |side: &Material| side.stored().into_iter().map(|run| run.started_unix_s).max().unwrap_or(0);
    html! {
        p.facts {
            @for (name, side) in [("base", a), ("head", b)] {
                span { strong { (name) } " = " code { (side.name) } ", " (format_utc_time(started(side))) }
            }
        }
    }
}

/// Renders the number of metrics with each verdict, and lists the rows that could not be compared.
pub(crate) fn summary(comparison: &Comparison) -> Markup {
    let metrics = || comparison.rows.iter().flat_map(|row| &row.metrics);
    let count = |verdict: Verdict, exact: bool| {
        metrics().filter(|one| one.verdict == verdict && (one.class == Class::Exact) == exact).count()
    };
    let counts = |(name, exact): (&str, bool)| {
        let cells = VERDICTS.map(|(verdict, _)| match count(verdict, exact) {
            0 => Cell::from("0"),
            count => marked_cell(verdict, &count.to_string()),
        });
        std::iter::once(Cell::from(name)).chain(cells)
    };
    let table = Table::new(&[&["metrics"], &VERDICTS.map(|(_, word)| word)[..]].concat())
        .with_rows([("exact", true), ("measured", false)].map(counts));
    html! {
        (table.of_class("numbers verdicts").scrolling("Metrics by verdict").html())
        p.about { (CAVEAT) }
        @if comparison.rows.is_empty() { p.warning { "Nothing could be compared." } }
        @for refused in &comparison.refused {
            p { "Not compared: " strong { (refused.name) } ": " (refused.reason) }
        }
        @for (side, names) in [("base", &comparison.only_in_a), ("head", &comparison.only_in_b)] {
            @if !names.is_empty() { p { "Only in the " (side) ": " (names.join("; ")) } }
        }
    }
}

/// Renders the exact counts that changed.
pub(crate) fn exact_changes(comparison: &Comparison) -> Option<Markup> {
    let is_exact = |metric: &&ComparedMetric| metric.class == Class::Exact;
    let any = comparison.rows.iter().flat_map(|row| &row.metrics).any(|metric| is_exact(&metric));
    any.then(|| {
        let changed = |metric: &&ComparedMetric| is_exact(metric) && metric.verdict != Verdict::Same;
        change_tables(comparison, &changed, "No count changed.")
    })
}

/// Renders all metrics that are not exact, with the changed ones first.
pub(crate) fn measured_changes(comparison: &Comparison) -> Option<Markup> {
    let is_measured = |metric: &&ComparedMetric| metric.class != Class::Exact;
    let any = comparison.rows.iter().flat_map(|row| &row.metrics).any(|metric| is_measured(&metric));
    any.then(|| change_tables(comparison, &is_measured, ""))
}

fn change_tables(comparison: &Comparison, chosen: &dyn Fn(&&ComparedMetric) -> bool, none: &str) -> Markup {
    let mut with: Vec<(&ComparedRow, Vec<&ComparedMetric>)> = comparison
        .rows
        .iter()
        .map(|row| {
            let mut metrics: Vec<&ComparedMetric> =
                row.metrics.iter().filter(|metric| chosen(metric)).collect();
            metrics.sort_by_key(|metric| sort_key(metric.verdict));
            (row, metrics)
        })
        .filter(|(_, metrics)| !metrics.is_empty())
        .collect();
    with.sort_by_key(|(_, metrics)| metrics[0].verdict != Verdict::Worse);
    html! {
        @if with.is_empty() && !none.is_empty() { p { (none) } }
        @for (row, metrics) in with {
            h3 { (row.name) @if !row.disturbed.is_empty() { span.warn { " * disturbed" } } }
            @for line in &row.disturbed { p.note { (line) } }
            @for setting in &row.settings {
                p.note { "setting " (setting.name) ": " (format_setting(setting.a)) " → " (format_setting(setting.b)) }
            }
            @for note in &row.notes { p.note { (note) } }
            @let table = Table::new(&["metric", "base", "head", "change, 95 % interval", "verdict"]);
            (table.with_rows(metrics.into_iter().map(metric_cells)).scrolling(format!("Changes of {}", row.name)).html())
        }
    }
}

/// Returns the sort key of a verdict. `Worse` comes first.
fn sort_key(verdict: Verdict) -> usize {
    match verdict {
        Verdict::Worse => 0,
        Verdict::Better => 1,
        Verdict::Differs => 2,
        Verdict::Same => 3,
        Verdict::Unknown => 4,
    }
}

fn format_setting(setting: Option<f64>) -> String {
    setting.map_or_else(|| "default".into(), |value| value.to_string())
}

fn metric_cells(metric: &ComparedMetric) -> [Cell; 5] {
    let number = |value: f64| match metric.class {
        Class::Exact => quantity::exact(value, &metric.unit, Some(metric.a.value), Some(metric.b.value)),
        _ => quantity::of_metric(&metric.name, value, &metric.unit),
    };
    let word = match (metric.verdict, metric.class) {
        (Verdict::Better, _) => "better",
        (Verdict::Worse, _) => "worse",
        (Verdict::Differs, _) => "differs",
        (Verdict::Same, Class::Exact) => "equal",
        (Verdict::Same, _) => "no difference seen",
        (Verdict::Unknown, _) => "not judged",
    };
    let change = metric.ratio.map_or(quantity::NOTHING.into(), |ratio| quantity::change(ratio - 1.0));
    let interval = metric
        .change
        .map(|one| format!(" [{} to {}]", quantity::change(one.lower), quantity::change(one.upper)));
    [
        Cell::code(metric.name.as_str()),
        metric.a.text(number).into(),
        metric.b.text(number).into(),
        (change + &interval.unwrap_or_default()).into(),
        marked_cell(metric.verdict, word),
    ]
}

type Facts = [(&'static str, String); 7];

fn manifest_facts(run: &RunResults) -> Facts {
    let manifest = &run.manifest;
    let machine = &manifest.machine;
    [
        ("commit", manifest.commit.clone().unwrap_or_else(|| "none".into())),
        ("consensus-bench", manifest.harness_version.clone()),
        ("command", shared_command(&manifest.command)),
        ("machine", format!("{} ({}, {} cores)", machine.fingerprint, machine.cpu_model, machine.cores)),
        ("system", format!("{}, kernel {}", machine.os, machine.kernel)),
        ("compiler", machine.rustc.clone()),
        ("clients", client_placement_of(&run.results)),
    ]
}

/// Returns the facts of all runs of one side. The rows of a baseline may come from several commits.
fn merged_facts(side: &Material) -> Option<Facts> {
    let mut runs = side.stored().into_iter().map(manifest_facts);
    let mut all = runs.next()?.map(|(name, value)| (name, BTreeSet::from([value])));
    for run in runs {
        for ((_, values), (_, value)) in all.iter_mut().zip(run) {
            values.insert(value);
        }
    }
    Some(all.map(|(name, values)| (name, values.into_iter().collect::<Vec<_>>().join("; "))))
}

/// Renders the differences between the manifests, such as machine, commit and command.
pub(crate) fn manifest_differences(a: &Material, b: &Material) -> Markup {
    let (Some(first), Some(second)) = (merged_facts(a), merged_facts(b)) else {
        return html! { p { "One side has no run." } };
    };
    let pairs: Vec<_> = first.into_iter().zip(second).filter(|(a, b)| a.1 != b.1).collect();
    html! {
        @if pairs.is_empty() { p { "Nothing: same commit, machine and command." } } @else {
            @let rows = pairs.into_iter().map(|((name, a), (_, b))| [name.to_string(), a, b]);
            @let table = Table::new(&["what", "base", "head"]).with_rows(rows);
            (table.of_class("facts-table").scrolling("Differences between the manifests").html())
        }
    }
}
