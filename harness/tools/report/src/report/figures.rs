//! The charts on the page: a card for each question, with its views, its legend and a table of its values.

use consensus_bench_process::output::with_own_command;
use consensus_bench_table::Table;
use maud::{Markup, html};

use super::charts::chart::{ChartForm, ChartPoint, ChartSeries, Style};
use super::charts::svg::{look_of, shown};
use super::charts::{Card, ChartData, View, draw};
use super::detail::Detail;
use super::identity::{Appearances, COLOURS};

/// The maximum number of a chart's values that the page shows as a table. Larger charts refer to the exported files.
const MAX_TABLE_VALUES: usize = 150;
/// Renders the command that exports the values of all charts.
fn export_command() -> Markup {
    html! { code { (with_own_command("cargo consensus-bench report --data FOLDER")) } }
}
/// The number of collapsed views that are listed by name.
const MAX_NAMED_VIEWS: usize = 3;

/// Renders the checkboxes that choose the visible protocols. Without JavaScript, all protocols are shown.
pub(super) fn protocol_filter(looks: &Appearances) -> Markup {
    let protocols = looks.protocols();
    html! {
        form.filter id="filter" hidden aria-label="Protocols that are shown" {
            @for protocol in protocols {
                label {
                    input type="checkbox" name="protocol" value=(protocol) checked;
                    (looks.get(protocol).key()) (protocol)
                }
            }
            button type="button" id="filter-all" { "all" }
        }
    }
}

/// Renders the hatch patterns that fill bars in addition to their colours.
pub(super) fn hatch_patterns() -> Markup {
    let strokes =
        ["", "M0 8L8 0", "M0 0L8 8", "M0 4H8", "M4 0V8", "M0 0L8 8M0 8L8 0", "M0 4H8M4 0V8", "M2 2h1v1h-1z"];
    html! {
        svg class="defs" width="0" height="0" aria-hidden="true" {
            defs {
                @for (index, stroke) in strokes.iter().enumerate().take(COLOURS) {
                    pattern id={ "h" (index) } class={ "s" (index) } width="8" height="8"
                        patternUnits="userSpaceOnUse" {
                        rect class="paint" width="8" height="8" {}
                        path class="hatch" d=(stroke) {}
                    }
                }
                pattern id="fault" width="8" height="8" patternUnits="userSpaceOnUse" {
                    path class="fault-hatch" d="M0 8L8 0M-2 2L2-2M6 10L10 6" {}
                }
            }
        }
    }
}

/// Renders all cards in sequence.
pub(super) fn render_cards(cards: &[Card], looks: &Appearances, detail: Detail) -> Option<Markup> {
    if detail.views == 0 && !cards.is_empty() {
        return Some(omitted_charts_note());
    }
    (!cards.is_empty())
        .then(|| html! { div.cards.flow { @for card in cards { (render_card(card, "", looks, detail)) } } })
}

fn omitted_charts_note() -> Markup {
    html! {
        p.note { "Charts would make this page too large: " (export_command()) " writes their values." }
    }
}

/// Renders the cards of the base and the head side by side.
pub(super) fn side_by_side(a: &[Card], b: &[Card], looks: &Appearances, detail: Detail) -> Option<Markup> {
    let (a, b) = (&with_shared_axes(a, b), &with_shared_axes(b, a));
    let only_b = b.iter().filter(|card| a.iter().all(|one| one.id != card.id));
    let ids: Vec<&str> = a.iter().chain(only_b).map(|card| card.id.as_str()).collect();
    if detail.views == 0 && !ids.is_empty() {
        return Some(omitted_charts_note());
    }
    (!ids.is_empty()).then(|| {
        html! {
            div.cards {
                @for id in ids {
                    @for (cards, side) in [(a, "base"), (b, "head")] { (render_side_card(cards, side, id, looks, detail)) }
                }
            }
        }
    })
}

/// Returns the cards with axes that also cover the matching views in `others`.
fn with_shared_axes(cards: &[Card], others: &[Card]) -> Vec<Card> {
    let like = |card: &Card, view: &View| -> Option<&View> {
        let other = others.iter().find(|other| other.id == card.id)?;
        let same = |one: &&View| {
            (&one.subject, &one.metric, &one.scale) == (&view.subject, &view.metric, &view.scale)
        };
        other.views.iter().find(same)
    };
    let together = |card: &Card| {
        let views = card.views.iter().map(|view| match like(card, view) {
            Some(other) => View { chart: view.chart.beside(&other.chart), ..view.clone() },
            None => view.clone(),
        });
        Card { views: views.collect(), ..card.clone() }
    };
    cards.iter().map(together).collect()
}

fn render_side_card(cards: &[Card], side: &str, id: &str, looks: &Appearances, detail: Detail) -> Markup {
    match cards.iter().find(|card| card.id == id) {
        Some(card) => {
            let title = format!("{side}: {}", card.title);
            render_card(&Card { title, ..card.clone() }, side, looks, detail)
        }
        None => html! { article.card { h3 { (side) } p.muted { "Not measured in the " (side) "." } } },
    }
}

/// Renders a card. Without JavaScript it shows its first view, and the other views in a collapsed section.
fn render_card(card: &Card, side: &str, looks: &Appearances, detail: Detail) -> Markup {
    let id = if side.is_empty() { card.id.clone() } else { format!("{}-{side}", card.id) };
    // A view on another scale adds no information, so only the page's script offers it.
    let later = card.views.iter().take(detail.views).skip(1);
    let (rest, other_scales): (Vec<&View>, Vec<&View>) = later.partition(|view| !is_second_scale(card, view));
    let left_out = card.views.len().saturating_sub(detail.views);
    html! {
        article.card id=(id) aria-labelledby={ (id) "-name" } {
            h3 id={ (id) "-name" } { a.anchor href={ "#" (id) } { (card.title) } }
            div.choice {}
            @if let Some(first) = card.views.first() { (render_view(first, looks, true, false, detail.tables > 0)) }
            @if !rest.is_empty() {
                details.more {
                    summary { (rest.len()) " more: " (format_view_names(&rest)) }
                    @for (index, view) in rest.iter().enumerate() {
                        (render_view(view, looks, false, false, detail.tables > index + 1))
                    }
                }
            }
            @for view in other_scales { (render_view(view, looks, false, true, false)) }
            details.notes {
                summary { "How to read this chart" }
                p.about { (card.about) }
                @if left_out > 0 {
                    p.note { (left_out) " more views are left out to keep this page small: " (export_command()) " writes their values." }
                }
            }
        }
    }
}

fn is_second_scale(card: &Card, view: &View) -> bool {
    let first = card.views.iter().find(|other| other.subject == view.subject && other.metric == view.metric);
    first.is_some_and(|first| first.scale != view.scale)
}

fn render_view(view: &View, looks: &Appearances, is_first: bool, is_hidden: bool, has_table: bool) -> Markup {
    html! {
        figure.view data-subject=(view.subject) data-metric=(view.metric) data-scale=(view.scale)
            data-first[is_first] hidden[is_hidden] {
            figcaption { (view.chart.title) @if !view.scale.is_empty() { span.muted { ", " (view.scale) } } }
            div.picture { (draw(&view.chart, looks)) }
            (legend(&view.chart, looks))
            (notes_and_values(&view.chart, has_table))
        }
    }
}

/// Renders a chart's notes and its values in a collapsed section, so that they take no room from the picture.
fn notes_and_values(chart: &ChartData, has_table: bool) -> Markup {
    let name = match (chart.notes.is_empty(), has_table) {
        (true, false) => return html! {},
        (true, true) => "Values",
        (false, false) => "Notes",
        (false, true) => "Notes and values",
    };
    html! {
        details.notes.values {
            summary { (name) }
            @for note in &chart.notes { p.note { (note) } }
            @if has_table { (values_table(chart)) }
        }
    }
}

fn legend(chart: &ChartData, looks: &Appearances) -> Markup {
    if chart.form == ChartForm::Map {
        return html! {};
    }
    let measured = |series: &&ChartSeries| series.style != Style::Model || series.protocol.is_none();
    let models =
        chart.series.iter().filter(|one| one.style == Style::Model && one.protocol.is_some()).count();
    html! {
        ul.legend {
            @for (index, series) in chart.series.iter().enumerate().filter(|(_, one)| measured(one)) {
                li data-protocol=[series.protocol.as_deref()] {
                    @if chart.form == ChartForm::Stacks { (swatch(look_of(series, index, looks).colour)) }
                    @else if series.style == Style::Model {
                        svg class="key model" viewBox="0 0 28 12" width="28" height="12" aria-hidden="true" {
                            path class="ln" d="M1 6H27" {}
                        }
                    }
                    @else { (look_of(series, index, looks).key()) }
                    (series.name)
                }
            }
            @if models > 0 {
                li.muted {
                    "thin lines without marks: "
                    @if chart.series.iter().any(|series| series.name.ends_with(", base")) { "the base" }
                    @else { "computed, reported by the protocol, or of one generator" }
                }
            }
        }
    }
}

/// Lists the names of the first few views.
fn format_view_names(views: &[&View]) -> String {
    let names = views.iter().take(MAX_NAMED_VIEWS).map(|view| format!("{}, {}", view.subject, view.metric));
    let more = if views.len() > MAX_NAMED_VIEWS { "; …" } else { "" };
    names.collect::<Vec<_>>().join("; ") + more
}

fn points_of(chart: &ChartData) -> impl Iterator<Item = (&ChartSeries, &ChartPoint)> {
    chart.series.iter().flat_map(|series| series.points.iter().map(move |point| (series, point)))
}

fn swatch(colour: usize) -> Markup {
    html! {
        svg class={ "key s" (colour) } viewBox="0 0 28 12" width="28" height="12" aria-hidden="true" {
            rect class={ "bar b" (colour) } width="28" height="12" {}
        }
    }
}

/// Renders a chart's values as a table, for readers who can't see the picture or want the numbers.
fn values_table(chart: &ChartData) -> Markup {
    // Points removed by downsampling count too, because the table would be incomplete without them.
    let count = chart.thinned_away + chart.series.iter().map(|series| series.points.len()).sum::<usize>();
    if count > MAX_TABLE_VALUES {
        return html! { p.note { (count) " values: " (export_command()) " writes them as CSV and JSON." } };
    }
    let rows = matches!(chart.form, ChartForm::Dots | ChartForm::Stacks);
    let (at, value) = if rows { (&chart.y, &chart.x) } else { (&chart.x, &chart.y) };
    let mut table = Table::new(&["series", &at.label, &value.label, "interval or range"])
        .scrolling(format!("Values: {}", chart.title));
    for (series, point) in points_of(chart) {
        let (place, number) = if rows { (point.y, point.x) } else { (point.x, point.y) };
        let note = if point.note.is_empty() { String::new() } else { format!(" ({})", point.note) };
        let interval = point
            .lower
            .zip(point.upper)
            .map(|(lower, upper)| format!("{} to {}", shown(lower, value), shown(upper, value)));
        let cells = [
            series.name.clone(),
            shown(place, at),
            shown(number, value) + &note,
            interval.unwrap_or_default(),
        ];
        table.add_row_of(series.protocol.as_deref(), cells);
    }
    table.html()
}
