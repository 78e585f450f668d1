//! The section on profiles: flame graphs, and the differences between two profiles of the same work. Each graph is an
//! SVG with its own script, so it is embedded in a sandboxed frame.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use consensus_bench_process::output::with_own_command;
use consensus_bench_profile::{ComparedCost, CostChange, Difference, difference};
use consensus_bench_store::Store;
use consensus_bench_table::{Cell, Table};
use maud::{Markup, html};

use crate::material::{Material, RunProfile};

/// The title of the section with flame graphs.
pub(crate) const PROFILE_TITLE: &str = "Where the CPU time goes";

/// The maximum number of rows in a list of changes. A profile covers dozens of crates, most with very few samples.
const MAX_ROWS: usize = 8;

/// The height in pixels of a frame whose picture states none.
const USUAL_HEIGHT: u32 = 480;
/// The expression by which the script of a flame graph computes the width of its frames.
const INNER_WIDTH: &str = "svg.width.baseVal.value - xpad * 2";

/// The difference between two profiles of the same protocol and scenario.
#[derive(Clone, Debug)]
pub(crate) struct ProfileDifference {
    /// The scenario, protocol and settings.
    name: String,
    difference: Difference,
    /// The differential flame graph, or the reason why there is none.
    graph: Result<String, String>,
}

/// Returns the differences between the profiles of the base and the head, for all work that both have profiled.
pub(crate) fn differences(a: &Material, b: &Material) -> Vec<ProfileDifference> {
    let work = |one: &RunProfile| {
        let profiled = &one.profile.attribution.profiled;
        (profiled.scenario.clone(), profiled.protocol.clone())
    };
    let pairs = b.profiles.iter().filter_map(|after| {
        let before = a.profiles.iter().find(|before| work(before) == work(after))?;
        // Two runs of one commit may share the same profile.
        (before.profile.files != after.profile.files).then_some((&before.profile, &after.profile))
    });
    pairs
        .map(|(before, after)| {
            let difference = difference(&before.attribution, &after.attribution);
            let drawn = after.files.draw_difference(&before.files, difference.measured);
            ProfileDifference {
                name: after.attribution.name(),
                graph: drawn
                    .map(|svg| String::from_utf8_lossy(&svg).into_owned())
                    .map_err(|error| error.to_string()),
                difference,
            }
        })
        .collect()
}

/// Renders all flame graphs of a run, or returns `None` if it was not profiled.
pub(crate) fn section(material: &Material, embedded: bool) -> Option<Markup> {
    (!material.profiles.is_empty())
        .then(|| html! { @for profile in &material.profiles { (profile_card(profile, "", embedded)) } })
}

/// Renders the differences, and the flame graphs of the base and the head.
pub(crate) fn comparison_section(
    a: &Material,
    b: &Material,
    differences: &[ProfileDifference],
    embedded: bool,
) -> Option<Markup> {
    let sides = [("base: ", a), ("head: ", b)];
    sides.iter().any(|(_, side)| !side.profiles.is_empty()).then(|| {
        html! {
            @for one in differences { (difference_card(one, embedded)) }
            @if differences.is_empty() {
                p { "No workload was profiled on both sides, so there is no difference to show." }
            }
            @for (side, material) in sides {
                @for profile in &material.profiles { (profile_card(profile, side, embedded)) }
            }
        }
    })
}

fn profile_card(profile: &RunProfile, side: &str, embedded: bool) -> Markup {
    let title = format!("{side}flame graph of {}", profile.profile.attribution.name());
    let path = from_run_folder(&profile.profile.files.flame_graph());
    html! {
        article.card.wide {
            h3 { (title) }
            @if embedded { (sandboxed_frame(&title, &profile.svg)) } @else { (too_large_note(&path.display().to_string())) }
        }
    }
}

/// Returns a path from the name of its run's folder on, or all of it if it is in none.
fn from_run_folder(path: &Path) -> PathBuf {
    let run =
        path.ancestors().find(|folder| folder.file_name().and_then(OsStr::to_str).is_some_and(Store::is_run));
    run.and_then(|run| path.strip_prefix(run.parent()?).ok()).unwrap_or(path).into()
}

fn difference_card(one: &ProfileDifference, embedded: bool) -> Markup {
    let difference = &one.difference;
    let title = format!("{}: from base to head", one.name);
    html! {
        article.card.wide {
            h3 { (title) }
            p.about {
                @match difference.measured {
                    ComparedCost::NsPerCommit => { "CPU time per commit. " }
                    ComparedCost::Share => { "Shares of the CPU time, because a profile does not count commits. \
                                          " }
                }
                "Intervals cover sampling error, not differences between processes; \"?\" marks changes that may be \
                 chance."
            }
            @for note in &difference.notes { p.note { (note) } }
            (change_table(difference).scrolling(format!("Changes of the CPU time of {}", one.name)).html())
            @match (&one.graph, embedded) {
                (Ok(svg), true) => {
                    p.about { "Widths are taken from the head. Red frames grew and blue frames shrank." }
                    (sandboxed_frame(&title, svg))
                }
                (Ok(_), false) => { (too_large_note(&with_own_command("cargo consensus-bench profile diff"))) }
                (Err(why), _) => { p.warning { "No flame graph of the difference: " (why) } }
            }
        }
    }
}

/// Returns the table of changes: the total, each kind of work, and each crate.
fn change_table(difference: &Difference) -> Table {
    let measured = difference.measured;
    Table::new(&["CPU time", "base", "head", "change, 95 % interval", "verdict"])
        .with_rows(difference.total.iter().map(|total| row("total", total, measured)))
        .with_rows(largest_changes(&difference.kinds).map(|change| row(&change.of, change, measured)))
        .with_rows(
            largest_changes(&difference.crates)
                .map(|change| row(&format!("crate {}", change.of), change, measured)),
        )
}

/// Returns the largest changes among the items that were sampled at all.
fn largest_changes(changes: &[CostChange]) -> impl Iterator<Item = &CostChange> {
    changes.iter().filter(|change| change.is_seen()).take(MAX_ROWS)
}

fn row(name: &str, change: &CostChange, measured: ComparedCost) -> [Cell; 5] {
    let number = |value| measured.number(value);
    let signed = |value| measured.signed(value);
    let (word, class) = match change.is_certain() {
        false => ("?", "muted"),
        true if change.change.value > 0.0 => ("▲ grew", "bad"),
        true => ("▼ shrank", "good"),
    };
    let [value, lower, upper] = [change.change.value, change.change.lower, change.change.upper].map(signed);
    [
        name.into(),
        number(change.before.value).into(),
        number(change.after.value).into(),
        format!("{value} [{lower} to {upper}]").into(),
        Cell::from(word).on_page(html! { span class=(class) { (word) } }),
    ]
}

/// Renders a frame that is as high as its flame graph.
pub(crate) fn sandboxed_frame(title: &str, svg: &str) -> Markup {
    // A frame may start its script before it has a width, and Inferno would then set a negative one and divide by it.
    let svg = &svg.replace(INNER_WIDTH, &format!("Math.max({INNER_WIDTH}, 1)"));
    html! {
        iframe.flame sandbox="allow-scripts" title=(title) loading="lazy" height=(height_of(svg).unwrap_or(USUAL_HEIGHT))
            src={ "data:image/svg+xml;base64," (STANDARD.encode(svg)) } {}
    }
}

/// Returns the height of a picture in pixels, if its root element states one.
fn height_of(svg: &str) -> Option<u32> {
    let (root, _) = svg.split_once("<svg")?.1.split_once('>')?;
    root.split_once(" height=\"")?.1.split_once('"')?.0.parse().ok()
}

fn too_large_note(place: &str) -> Markup {
    html! { p.muted { "The flame graph would make this page too large; see " code { (place) } "." } }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples;

    #[test]
    fn a_frame_without_a_width_sets_no_negative_one() {
        let folder = tempfile::tempdir().unwrap();
        let frame = sandboxed_frame("t", &samples::profile(folder.path(), 30).svg).into_string();
        let encoded = frame.split_once("base64,").unwrap().1.split_once('"').unwrap().0;
        let svg = String::from_utf8(STANDARD.decode(encoded).unwrap()).unwrap();
        assert!(svg.contains("frames.attributes.width.value = Math.max("));
    }

    #[test]
    fn a_frame_is_as_high_as_its_flame_graph() {
        let folder = tempfile::tempdir().unwrap();
        let svg = samples::profile(folder.path(), 30).svg;
        let height = height_of(&svg).unwrap();
        assert!(height < USUAL_HEIGHT / 2, "two levels of frames take {height} pixels");
        assert!(sandboxed_frame("t", &svg).into_string().contains(&format!("height=\"{height}\"")));
    }
}
