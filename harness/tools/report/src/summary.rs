//! The first section of a run's page: the tables that the terminal also shows, and the warnings.

use consensus_bench_table::quantity;
use maud::{Markup, html};

use crate::material::Material;
use crate::story;
use crate::story::{Family, ProtocolStory, RunSummary};

/// The number of lines on missed targets, which leave room for the table on the first screen.
const MAX_MISSED_TARGETS: usize = 3;

/// Renders the leading part with the warnings. Only violations, failures and missed targets come before it.
pub(crate) fn section(material: &Material, story: &RunSummary, lead: Option<Markup>) -> Markup {
    let (failures, caveats): (Vec<_>, Vec<_>) =
        warnings(material, story).into_iter().partition(|line| line.starts_with('✗'));
    html! {
        @for line in failures { p.warning.failure { (line) } }
        @if let Some(lead) = lead { (lead) }
        @for line in caveats { p.warning { (line) } }
    }
}

/// Renders the table of the summary with its legend, or returns `None` if most of its numbers were not measured.
pub(crate) fn families(material: &Material) -> Option<Markup> {
    let families = story::families(material);
    families.iter().any(Family::is_answered).then(|| {
        html! {
            (story::family_table(&families).of_class("numbers families").scrolling("Families").html())
            p.about { (story::all_conditions(&families).join(" ")) }
        }
    })
}

/// Renders the best next steps of each family, or returns `None` if there are none or the families have no table.
pub(crate) fn next_steps(material: &Material) -> Option<Markup> {
    let families = story::families(material);
    let steps: Vec<_> = families.iter().flat_map(|family| &family.steps).collect();
    (families.iter().any(Family::is_answered) && !steps.is_empty()).then(|| {
        html! {
            ul.brief {
                @for step in steps {
                    @let (change, command) = story::step_in_words(material, step);
                    li data-protocol=(step.protocol) {
                        strong { (step.protocol) } ": " (change) "."
                        @if let Some(command) = command { " Verify a change with " code { (command) } "." }
                    }
                }
            }
        }
    })
}

fn warnings(material: &Material, story: &RunSummary) -> Vec<String> {
    let count = |of: fn(&ProtocolStory) -> usize| story.protocols.iter().map(of).sum::<usize>();
    let unsafe_rows = count(|one| one.unsafe_in.len());
    let disturbed = count(|one| one.disturbed_in.len());
    let interrupted = count(|one| one.interrupted_in.len());
    let failed = count(|one| one.failed_in.len());
    let mut warnings = Vec::new();
    if unsafe_rows > 0 {
        warnings.push(format!(
            "✗ {} violated safety; their numbers are withheld.",
            quantity::counted(unsafe_rows, "result")
        ));
    }
    let mut missed: Vec<_> = story.protocols.iter().flat_map(ProtocolStory::missed_targets).collect();
    if missed.len() > MAX_MISSED_TARGETS {
        let others = missed.split_off(MAX_MISSED_TARGETS - 1).len();
        missed.push(format!("✗ {others} more targets were missed: the table of protocols has them."));
    }
    warnings.extend(missed);
    if disturbed > 0 {
        warnings.push(format!(
            "* {} disturbed: the table of protocols lists the causes, which may explain differences.",
            if disturbed == 1 { "1 result was".into() } else { format!("{disturbed} results were") }
        ));
    }
    let held_back = material.results().filter(|result| result.throttled_share().is_some()).count();
    if held_back > 0 {
        warnings.push(format!(
            "The CPU quota was used up in {}: response times include throttling and machine stalls.",
            quantity::counted(held_back, "result")
        ));
    }
    if interrupted > 0 {
        warnings.push(format!(
            "† {} interrupted: the numbers cover what ran until then.",
            if interrupted == 1 { "1 result was".into() } else { format!("{interrupted} results were") }
        ));
    }
    if failed > 0 {
        warnings.push(format!(
            "✗ {} failed: the table of protocols gives the reason.",
            quantity::counted(failed, "result")
        ));
    }
    warnings
}
