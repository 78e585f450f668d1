//! The charts on the page: a card for each question, with its views, its legend and a table of its values.

use std::collections::BTreeSet;

use consensus_bench_process::output::with_own_command;
use consensus_bench_table::{Table, distinct};
use maud::{Markup, html};

use crate::charts::chart::{ChartForm, ChartPoint, ChartSeries, Style};
use crate::charts::svg::{look_of, shown};
use crate::charts::{Card, ChartData, View, draw, meaning_of_hollow, meaning_of_thin};
use crate::detail::Detail;
use crate::identity::{Appearances, COLOURS};

/// The maximum number of a chart's values that the page shows as a table. Larger charts refer to the exported files.
const MAX_TABLE_VALUES: usize = 150;
/// Renders the command that exports the values of all charts.
fn export_command() -> Markup {
    html! { code { (with_own_command("cargo consensus-bench report --data FOLDER")) } }
}
/// The number of collapsed views that are listed by name.
const MAX_NAMED_VIEWS: usize = 3;

/// Renders the checkboxes that choose the visible protocols. Without JavaScript, all protocols are shown.
pub(crate) fn protocol_filter(looks: &Appearances) -> Markup {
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
pub(crate) fn hatch_patterns() -> Markup {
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
pub(crate) fn render_cards(cards: &[Card], looks: &Appearances, detail: Detail) -> Option<Markup> {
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
pub(crate) fn side_by_side(a: &[Card], b: &[Card], looks: &Appearances, detail: Detail) -> Option<Markup> {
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
        let alike: Figure = other.views.iter().filter(|one| is_same_choice(one, view)).collect();
        let is_alone =
            alike.len() == 1 && card.views.iter().filter(|one| is_same_choice(one, view)).count() == 1;
        alike.into_iter().find(|one| is_alone || one.chart.title == view.chart.title)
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

/// The views of a card that are shown together: one chart, or several panels. It is never empty.
type Figure<'a> = Vec<&'a View>;

/// Groups a card's views into figures, in order of first appearance.
fn figures_of(card: &Card) -> Vec<Figure<'_>> {
    let mut figures: Vec<Figure> = Vec::new();
    for view in &card.views {
        match figures.iter_mut().find(|figure| is_same_choice(figure[0], view)) {
            Some(figure) => figure.push(view),
            None => figures.push(vec![view]),
        }
    }
    figures
}

fn is_same_choice(a: &View, b: &View) -> bool {
    (&a.subject, &a.metric, &a.scale) == (&b.subject, &b.metric, &b.scale)
}

/// Renders a card. Without JavaScript it shows its first figure, and the others in a collapsed section.
fn render_card(card: &Card, side: &str, looks: &Appearances, detail: Detail) -> Markup {
    let id = if side.is_empty() { card.id.clone() } else { format!("{}-{side}", card.id) };
    let figures = figures_of(card);
    // A view on another scale adds no information, so only the page's script offers it.
    let later = figures.iter().take(detail.views).skip(1);
    let (rest, other_scales): (Vec<&Figure>, Vec<&Figure>) =
        later.partition(|figure| !is_second_scale(card, figure[0]));
    let left_out = figures.len().saturating_sub(detail.views);
    let is_wide = side.is_empty() && figures.first().is_some_and(|first| first.len() > 1);
    let render = |figure: &Figure, is_first: bool, is_hidden: bool, has_table: bool| {
        let View { subject, metric, scale, .. } = figure[0];
        html! {
            figure.view data-subject=(subject) data-metric=(metric) data-scale=(scale)
                data-first[is_first] hidden[is_hidden] {
                (pictures(figure, looks))
                (legend(card, figure, looks))
                (notes_and_values(figure, has_table))
            }
        }
    };
    html! {
        article.card.wide[is_wide] id=(id) aria-labelledby={ (id) "-name" } {
            h3 id={ (id) "-name" } { a.anchor href={ "#" (id) } { (card.title) } }
            div.choice {}
            @if let Some(first) = figures.first() { (render(first, true, false, detail.tables > 0)) }
            @if !rest.is_empty() {
                details.more {
                    summary { (rest.len()) " more: " (format_view_names(&rest)) }
                    @for (index, figure) in rest.iter().enumerate() {
                        (render(figure, false, false, detail.tables > index + 1))
                    }
                }
            }
            @for figure in other_scales { (render(figure, false, true, false)) }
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

/// Renders a figure's chart or its panels, with their captions.
fn pictures(figure: &Figure, looks: &Appearances) -> Markup {
    html! {
        @if let [view] = figure[..] {
            figcaption { (view.chart.title) @if !view.scale.is_empty() { span.muted { ", " (view.scale) } } }
            div.picture { (draw(&view.chart, looks)) }
        } @else {
            div.panels.pairs[matches!(figure.len(), 2 | 4)] {
                @for View { chart, .. } in figure {
                    div.picture data-protocol=[only_protocol(chart)] { p.caption { (chart.title) } (draw(chart, looks)) }
                }
            }
        }
    }
}

/// Returns the protocol of a chart that shows only one. Its panel is hidden with that protocol.
fn only_protocol(chart: &ChartData) -> Option<&str> {
    let protocols = distinct(chart.series.iter().filter_map(|series| series.protocol.as_deref()));
    protocols.first().copied().filter(|_| protocols.len() == 1)
}

/// Renders a figure's notes and its values in a collapsed section, so that they take no room from the picture.
fn notes_and_values(figure: &Figure, has_table: bool) -> Markup {
    let notes = distinct(figure.iter().flat_map(|view| &view.chart.notes).map(String::as_str));
    let name = match (notes.is_empty(), has_table) {
        (true, false) => return html! {},
        (true, true) => "Values",
        (false, false) => "Notes",
        (false, true) => "Notes and values",
    };
    html! {
        details.notes.values {
            summary { (name) }
            @for note in notes { p.note { (note) } }
            @if has_table { @for view in figure { (values_table(&view.chart)) } }
        }
    }
}

/// Renders the one legend of a figure's panels.
fn legend(card: &Card, figure: &Figure, looks: &Appearances) -> Markup {
    let form = figure[0].chart.form;
    if form == ChartForm::Map {
        return html! {};
    }
    let all = || figure.iter().flat_map(|view| view.chart.series.iter().enumerate());
    let is_thin = |series: &ChartSeries| series.style == Style::Model && series.protocol.is_some();
    let mut named = BTreeSet::new();
    let mut entries: Vec<_> =
        all().filter(|(_, one)| !is_thin(one) && named.insert((&one.name, &one.protocol))).collect();
    entries.sort_by_key(|(_, series)| series.style == Style::Model);
    html! {
        ul.legend {
            @for (index, series) in entries {
                li data-protocol=[series.protocol.as_deref()] {
                    @if form == ChartForm::Stacks { (swatch(look_of(series, index, looks).colour)) }
                    @else if series.style == Style::Model {
                        svg class="key model" viewBox="0 0 28 12" width="28" height="12" aria-hidden="true" {
                            path class="ln" d="M1 6H27" {}
                        }
                    }
                    @else { (look_of(series, index, looks).key()) }
                    (series.name)
                }
            }
            @if all().any(|(_, series)| is_thin(series)) {
                li.muted { "thin lines: " (meaning_of_thin(card)) }
            }
            @if all().flat_map(|(_, series)| &series.points).any(|point| point.hollow) {
                li.muted { "hollow marks: " (meaning_of_hollow(card)) }
            }
        }
    }
}

/// Lists the names of the first few views.
fn format_view_names(figures: &[&Figure]) -> String {
    let names = figures
        .iter()
        .take(MAX_NAMED_VIEWS)
        .map(|figure| format!("{}, {}", figure[0].subject, figure[0].metric));
    let more = if figures.len() > MAX_NAMED_VIEWS { "; …" } else { "" };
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
