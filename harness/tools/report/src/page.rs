//! The HTML page: one file that includes its styles, script and pictures, and makes no network requests.

use std::borrow::Cow;
use std::path::Path;

use consensus_bench_compare::rows::Comparison;
use consensus_bench_compare::verdict::{Report, Scope};
use consensus_bench_data::results::Outcome;
use consensus_bench_data::sharing::{self, shared_text};
use consensus_bench_profile::growing;
use consensus_bench_run::workloads::growth::Growth;
use consensus_bench_table::Table;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::charts;
use crate::compared;
use crate::detail::{DETAIL_LEVELS, Detail};
use crate::identity::{Appearances, definitions};
use crate::material::Material;
use crate::profiles::PROFILE_TITLE;
use crate::story::RunSummary;
use crate::terminal::is_by_family;
use crate::verdict::Conclusion;
use crate::{advice, answer, brief, figures, hosts, imports, overview, profiles, summary, waits};

pub(crate) const STYLE: &str = concat!(include_str!("charts/chart.css"), include_str!("report.css"));
const SCRIPT: &str = include_str!("report.js");

/// The Content Security Policy, which allows only resources embedded in the page.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:; \
                      frame-src data:";

/// The size above which a page is rendered again with less detail.
pub(crate) const MOST_BYTES: usize = 2_000_000;

/// Renders the page of a run, of several runs combined, or of a baseline. Its links work from the run's folder.
pub fn page(material: &Material) -> String {
    page_at(material, &material.folder.clone().unwrap_or_default().join(crate::DEFAULT_FILE))
}

/// Renders a [`page`] whose links work if it is written to `path`.
pub fn page_at(material: &Material, path: &Path) -> String {
    let material = &*shared_material(material);
    let story = RunSummary::of(material);
    let has_summary = is_by_family(material);
    let tables = brief::section(material);
    let has_matrix = material.scenarios().len() > 1;
    render_within_size_limit(|detail| {
        let charts::Arrangement { cards, leading } = charts::Arrangement::of(material, detail.points);
        let (leading, others) = cards.split_at(leading);
        let looks = Appearances::of(material.protocols());
        let lead = if has_summary { summary::families(material) } else { Some(tables.clone()) };
        let pictures = figures::render_cards(leading, &looks, detail);
        let advice = html! {
            @if let Some(steps) = summary::next_steps(material) { (steps) h3 { "All advice, with its evidence" } }
            (advice::section(material, &cards))
        };
        let sections = [
            section(
                "summary",
                if has_summary { "Summary" } else { "Results" },
                summary::section(material, &story, lead),
            ),
            section("waits", "Where a commit waits", waits::section(material)),
            section("pictures", "Charts", pictures.map(|cards| html! { div.leading { (cards) } })),
            section("advice", "What to change", advice),
            section(
                "overview",
                "Rankings",
                story.has_peers().then(|| overview::rankings(&story, &cards, &looks)),
            ),
            section("charts", "More charts", figures::render_cards(others, &looks, detail)),
            section("protocols", "Protocol by protocol", overview::protocols(material, &story, &looks)),
            section(
                "results",
                "All results",
                has_matrix.then(|| overview::all_results(material, &story, &looks)),
            ),
            section("tables", "Scenario by scenario", has_summary.then(|| tables.clone())),
            section("hosts", "Host by host", hosts::section(material, &looks)),
            section(charts::ids::PROFILE, PROFILE_TITLE, profiles::section(material, detail.profiles)),
            section("imported", "Measured by other tools", imports::section(material)),
            section("about", "About this run", overview::manifest(material)),
        ];
        document(
            &format!("consensus-bench: {}", material.name),
            overview::heading(material, path),
            &sections,
            &looks,
        )
    })
}

/// Renders the page at `path` of a run that has measured only growth and perhaps the `times` of workloads, with a link to any report of Criterion.
pub fn growth_page(all: &[Growth], times: Option<&Table>, criterion: Option<&Path>, path: &Path) -> String {
    const TITLE: &str = "Costs that grow";
    let looks = Appearances::of(all.iter().map(|growth| growth.protocol.as_str()));
    let cards = figures::render_cards(charts::growth::card(all).as_slice(), &looks, DETAIL_LEVELS[0]);
    let remarks = html! {
        (growing::table(all).of_class("numbers").scrolling("Costs at each size").html())
        @for line in growing::conclusions(all) { p { (line) } }
    };
    let times = times.map(|table| table.clone().of_class("numbers").scrolling("Workloads").html());
    let sections = [
        section("times", "CPU time of each workload", times),
        section("summary", "Summary", remarks),
        section("pictures", "Charts", cards),
    ];
    let link = criterion.and_then(|report| crate::criterion_link::link(report, path));
    document(
        TITLE,
        html! { h1 { (TITLE) } @if let Some(link) = link { p.facts { (link) } } },
        &sections,
        &looks,
    )
}

/// Renders the page that compares the base `a` with the head `b`.
pub fn compare_page(a: &Material, b: &Material, comparison: &Comparison) -> String {
    let a = &*shared_material(a);
    let b = &*shared_material(b);
    let comparison = &Comparison { refused: shared_or_same(&comparison.refused), ..comparison.clone() };
    let conclusion = compared::conclusion(b, comparison);
    let profiled = profiles::differences(a, b);
    let drawn_a = a.comparable_to(b);
    let drawn_b = b.comparable_to(a);
    render_within_size_limit(|detail| {
        let looks = Appearances::of(a.protocols().into_iter().chain(b.protocols()));
        let cards_a = charts::Arrangement::of(&drawn_a, detail.points).cards;
        let cards_b = charts::Arrangement::of(&drawn_b, detail.points).cards;
        let sections = [
            section("differences", "What changed", compared::summary(comparison)),
            section("exact", "Exact changes", compared::exact_changes(comparison)),
            section("measured", "Measured changes", compared::measured_changes(comparison)),
            section("manifest", "What else differs between the runs", compared::manifest_differences(a, b)),
            section(
                "charts",
                "Charts of the base beside those of the head",
                figures::side_by_side(&cards_a, &cards_b, &looks, detail),
            ),
            section(
                charts::ids::PROFILE,
                PROFILE_TITLE,
                profiles::comparison_section(a, b, &profiled, detail.profiles),
            ),
        ];
        verdict_document(&conclusion, compared::sides(a, b), &sections, &looks)
    })
}

/// Renders the page of a comparison whose verdicts come from running both programs.
pub fn answer_page(report: &Report) -> String {
    let looks = Appearances::of(
        report.findings().filter(|finding| finding.change().is_some()).map(|finding| finding.row.protocol()),
    );
    let sections = [
        section(
            "differences",
            if report.scope == Scope::Protocols { "What differs" } else { "What changed" },
            answer::verdicts(report),
        ),
        section("benchmarks", "Every benchmark", answer::benchmarks(report)),
    ];
    verdict_document(&answer::conclusion(report), answer::sides(report), &sections, &looks)
}

/// Renders a page whose title and heading are a verdict.
fn verdict_document(
    conclusion: &Conclusion,
    sides: Markup,
    sections: &[Section],
    looks: &Appearances,
) -> String {
    document(&conclusion.title, html! { (conclusion.heading()) (sides) }, sections, looks)
}

/// Renders the page with decreasing detail until it is small enough.
fn render_within_size_limit(draw: impl Fn(Detail) -> String) -> String {
    let mut last = String::new();
    for detail in DETAIL_LEVELS {
        last = draw(detail);
        if last.len() <= MOST_BYTES {
            break;
        }
    }
    last
}

/// A section of the page, with its title for the table of contents.
struct Section {
    id: &'static str,
    title: &'static str,
    body: Option<Markup>,
}

/// Creates a section. A section without a body is left out of the page.
fn section(id: &'static str, title: &'static str, body: impl Into<Option<Markup>>) -> Section {
    Section { id, title, body: body.into() }
}

/// Returns the material without what its text alone would not show to be private: the names of topology files, which
/// headings have, and the output of failed programs. Other material is not copied, because that takes long.
fn shared_material(material: &Material) -> Cow<'_, Material> {
    let mut topologies = material.runs.iter().flat_map(|run| run.manifest.topologies.keys());
    let has_failure = material.results().any(|row| row.outcome != Outcome::Completed);
    if !has_failure && !topologies.any(|name| name.starts_with('/')) {
        return Cow::Borrowed(material);
    }
    Cow::Owned(Material {
        runs: material.runs.iter().map(shared_or_same).collect(),
        rankings: shared_or_same(&material.rankings),
        advice: shared_or_same(&material.advice),
        ..material.clone()
    })
}

fn shared_or_same<T: Clone + Serialize + DeserializeOwned>(value: &T) -> T {
    sharing::shared(value).unwrap_or_else(|_| value.clone())
}

/// Returns markup without private paths and logs, because a page is passed on.
fn shared(markup: &Markup) -> Markup {
    PreEscaped(shared_text(&markup.0))
}

fn document(title: &str, heading: Markup, sections: &[Section], looks: &Appearances) -> String {
    let shown: Vec<(&Section, &Markup)> =
        sections.iter().filter_map(|section| Some((section, section.body.as_ref()?))).collect();
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                // The policy blocks external resources, even if a name in the results refers to one.
                meta http-equiv="Content-Security-Policy"
                    content=(CONTENT_SECURITY_POLICY);
                link rel="icon" href="data:,";
                title { (shared_text(title)) }
                style { (PreEscaped(STYLE)) }
            }
            body {
                a.skip href="#main" { "To the results" }
                (definitions())
                (figures::hatch_patterns())
                header { (shared(&heading)) }
                @if shown.len() > 2 {
                    nav aria-label="Sections" {
                        ul {
                            @for (section, _) in &shown { li { a href={ "#" (section.id) } { (section.title) } } }
                        }
                    }
                }
                (figures::protocol_filter(looks))
                main id="main" tabindex="-1" {
                    @for (section, body) in &shown {
                        section id=(section.id) aria-labelledby={ (section.id) "-title" } {
                            h2 id={ (section.id) "-title" } { (section.title) }
                            (shared(body))
                        }
                    }
                }
                footer {
                    p {
                        "Written by consensus-bench " (env!("CARGO_PKG_VERSION")) ". "
                        "Nothing on this page is loaded from a network."
                    }
                }
                script { (PreEscaped(SCRIPT)) }
            }
        }
    };
    page.into_string()
}
