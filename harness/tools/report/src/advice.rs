//! The page's recommendations, each with its evidence and a link to the chart that shows the evidence.

use consensus_bench_advise::advice::is_defect;
use consensus_bench_advise::growth_advice;
use consensus_bench_advise::measured::{change_in_words, describe_trade_off, is_from_trial, is_measured};
use consensus_bench_data::metric::{self, Key, Kind};
use consensus_bench_data::results::{Effect, Evidence, Recommendation, Status};
use consensus_bench_process::output::with_own_command;
use consensus_bench_run::bottlenecks::DEPLOYMENT_RULES;
use consensus_bench_table::quantity;
use maud::{Markup, html};

use crate::charts::{Card, ids};
use crate::material::Material;
use crate::profiles::PROFILE_TITLE;

/// The number of recommendations that are shown without a click.
const MAX_EXPANDED: usize = 3;

/// Renders the measured recommendations, and separately the settings that no trial has confirmed.
pub(crate) fn section(material: &Material, cards: &[Card]) -> Markup {
    let Some(advice) = &material.advice else {
        let command = with_own_command("cargo consensus-bench recommend");
        return html! { p.muted { "Not analysed yet: run " code { (command) } "." } };
    };
    let links = LinkTargets { cards, profiled: !material.profiles.is_empty() };
    let defects: Vec<_> = advice.symptoms.iter().filter(|one| is_defect(one)).collect();
    let item = |one: &Recommendation| html! { li data-protocol=(one.protocol) { (render_recommendation(one, &links)) } };
    // A full resource was observed, and has no setting that a trial could change.
    let is_full_resource = |one: &Recommendation| DEPLOYMENT_RULES.contains(&one.rule.as_str());
    let (measured, unconfirmed): (Vec<_>, Vec<_>) =
        advice.recommendations.iter().partition(|one| is_measured(one) || is_full_resource(one));
    let (first, more) = measured.split_at(MAX_EXPANDED.min(measured.len()));
    html! {
        @if first.is_empty() { p { "Nothing to recommend." } }
        ol.advice { @for one in first { (item(one)) } }
        @if !more.is_empty() {
            details {
                summary { (more.len()) " more" }
                ol.advice start=(MAX_EXPANDED + 1) { @for one in more { (item(one)) } }
            }
        }
        @if !unconfirmed.is_empty() {
            details {
                summary { "Not confirmed by a trial: " (quantity::counted(unconfirmed.len(), "setting")) }
                p { code { (with_own_command("cargo consensus-bench recommend --verify")) } " measures the trade-offs." }
                ol.advice { @for one in &unconfirmed { (item(one)) } }
            }
        }
        @if !defects.is_empty() {
            h3 { "Defects" }
            ul { @for one in defects { li { (one.protocol) ", " (one.scenario) ": " (one.bottleneck.evidence) } } }
        }
        @if !advice.withheld.is_empty() {
            details {
                summary { "No advice on " (quantity::counted(advice.withheld.len(), "result")) }
                ul { @for one in &advice.withheld { li { (one.protocol) ", " (one.scenario) ": " (one.reason) } } }
            }
        }
    }
}

/// The parts of the page that evidence can link to.
struct LinkTargets<'a> {
    cards: &'a [Card],
    /// Whether the page has flame graphs, which form a section rather than a card.
    profiled: bool,
}

impl<'a> LinkTargets<'a> {
    fn title_of(&self, id: &str) -> Option<&'a str> {
        if id == ids::PROFILE {
            return self.profiled.then_some(PROFILE_TITLE);
        }
        self.cards.iter().find(|card| card.id == id).map(|card| card.title.as_str())
    }
}

fn render_recommendation(one: &Recommendation, links: &LinkTargets) -> Markup {
    html! {
        h3 { (change_in_words(one)) }
        p {
            strong { (one.protocol) } ", " (one.scenario)
            @if let Some(cell) = &one.cell { " (" (cell) ")" }
            ": " (one.reason)
        }
        ul.evidence { @for evidence in &one.evidence { li { (render_evidence(evidence, links)) } } }
        @if let Some(effect) = one.expected.as_ref().filter(|_| !is_measured(one)) {
            p { "Expected: " (format_effect(effect)) "." }
        }
        @if let Some(outcome) = describe_trade_off(one) { p { "Effect: " strong { (outcome) } "." } }
        p {
            (render_status(&one.status)) " "
            @for (reason, blocks) in one.status.disturbed().into_iter().flatten() {
                span.warn { "Disturbed in " (blocks) " of its blocks: " (reason) "." } " "
            }
            span.muted {
                "Cause: " (consensus_bench_advise::text::describe_confidence(one.confidence)) " (rule " code { (one.rule) }
                ")."
            }
        }
    }
}

fn render_evidence(evidence: &Evidence, links: &LinkTargets) -> Markup {
    let card = card_id_for(&evidence.what, &evidence.source);
    let number = |value: f64| quantity::of_metric(&evidence.what, value, &evidence.unit);
    html! {
        code { (evidence.what) } ": " (number(evidence.value))
        @if let Some(threshold) = evidence.threshold { " against " (number(threshold)) }
        span.muted { ", " (evidence.source) }
        @if let Some(title) = links.title_of(card).filter(|_| !is_from_trial(evidence)) { " – " a href={ "#" (card) } { (title) } }
    }
}

/// Returns the id of the card that shows a piece of evidence, which is a metric, a setting, or a number that a rule
/// derived.
fn card_id_for(what: &str, source: &str) -> &'static str {
    let key = Key::parse(what);
    match (what, key.quantity().kind) {
        _ if source == growth_advice::SOURCE => ids::GROWTH,
        _ if source.contains("profile") || source.contains("flame") => ids::PROFILE,
        ("allocation_share" | "encoding_share", _) => ids::PROFILE,
        _ if key == metric::SUSTAINABLE_PER_S => ids::LOAD,
        ("election_min_ms" | "election_max_ms" | "heartbeats_per_election", _) => ids::RECOVERY,
        (_, Kind::Outage | Kind::Recovery) => ids::RECOVERY,
        (_, Kind::Stage) => ids::PARTS,
        (_, Kind::Traffic) => ids::COST,
        (_, Kind::Resource) => ids::RESOURCES,
        ("response_ns_p99_over_p50", _) | (_, Kind::Response) => ids::PERCENTILES,
        _ => ids::OVER_TIME,
    }
}

fn format_effect(effect: &Effect) -> String {
    let change = |ratio: f64| quantity::change(ratio - 1.0);
    let ends = match effect.lower < effect.upper {
        true => format!(" [{} to {}]", change(effect.lower), change(effect.upper)),
        false => String::new(),
    };
    format!("{} {}{ends}, {}", effect.metric, change(effect.ratio), effect.basis)
}

fn render_status(status: &Status) -> Markup {
    match status {
        Status::Untested => html! { span.muted { "Not tested." } },
        Status::Verified { effect, .. } => {
            html! { span.good { "✓ tested: gain confirmed" } ": " (format_effect(effect)) "." }
        }
        Status::Refuted { effect, .. } => {
            html! { span.bad { "✗ tested: not better" } ": " (format_effect(effect)) "." }
        }
        Status::Inconclusive { effect, .. } => {
            html! { span.warn { "? tested: inconclusive" } ": " (format_effect(effect)) "." }
        }
        Status::Rescued { rounds, .. } => {
            html! { span.good { "✓ tested: commits where the current settings did \
            not" } ": " (rounds) " rounds." }
        }
        Status::Refused { reason } => {
            html! { span.bad { "✗ tested: refused" } ": " (reason) "." }
        }
    }
}
