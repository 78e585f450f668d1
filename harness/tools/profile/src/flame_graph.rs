//! Flame graphs as SVG: of one profile, and of the difference of two.

use inferno::differential;
use inferno::flamegraph::color::{BackgroundColor, Color, PaletteMap};
use inferno::flamegraph::{self, Options, TextTruncateDirection};
use thiserror::Error;

use super::FoldedStacks;
use super::outline::Outline;
use super::owners::{Owner, Owners};

/// The minimum number of letters of a label that is cut off.
const MIN_LABEL_LETTERS: usize = 5;
const STUB_SCRIPT: &str = include_str!("flame_graph.js");

/// An error while drawing a flame graph.
#[derive(Debug, Error)]
#[error("no flame graph: {0}")]
pub struct FlameGraphError(#[from] std::io::Error);

/// The labels of a graph.
pub struct Labels<'a> {
    /// The title above the graph.
    pub title: &'a str,
    /// The line below the title.
    pub subtitle: &'a str,
    /// The unit of a function's width.
    pub unit: &'a str,
}

/// Draws a flame graph in the colours of the owners.
pub(crate) fn flame_graph(outline: &Outline, labels: &Labels<'_>) -> Result<Vec<u8>, FlameGraphError> {
    let mut colours = PaletteMap::default();
    for (name, owner) in &outline.owners {
        // Neighbours differ in their shade.
        let shade = name.bytes().fold(0, u8::wrapping_add) % 32;
        colours.insert(name, Color::from(colour_of(*owner).1.map(|channel| channel - shade)));
    }
    // This is the box below all stacks.
    colours.insert("", Color::from(colour_of(None).1));
    let mut options = options(labels);
    options.bgcolors = Some(BackgroundColor::Flat(Color::from([255; 3])));
    options.palette_map = Some(&mut colours);
    draw(options, outline.folded.text().as_bytes())
}

/// Returns the shares of the owners, each with its colour.
pub(crate) fn legend(owners: &Owners) -> String {
    if owners.samples.is_empty() {
        return "the owners are unknown without line tables".into();
    }
    let shares = Owner::ALL.map(|owner| format!("{} ({})", owners.describe(owner), colour_of(Some(owner)).0));
    format!("{}; {} counts for its caller", shares.join(", "), colour_of(None).0)
}

fn colour_of(owner: Option<Owner>) -> (&'static str, [u8; 3]) {
    match owner {
        Some(Owner::Library) => ("orange", [255, 165, 70]),
        Some(Owner::Adapter) => ("blue", [135, 195, 255]),
        Some(Owner::Harness) => ("grey", [210, 210, 210]),
        None => ("yellow", [255, 245, 175]),
    }
}

/// Draws the stacks of `after`, red where they grew and blue where they shrank since `before`. Both must be weighted in
/// the same unit.
pub(crate) fn difference_graph(
    before: &FoldedStacks,
    after: &FoldedStacks,
    labels: &Labels<'_>,
) -> Result<Vec<u8>, FlameGraphError> {
    let mut lines = Vec::new();
    let before = before.text();
    let after = after.text();
    differential::from_readers(
        differential::Options::default(),
        before.as_bytes(),
        after.as_bytes(),
        &mut lines,
    )?;
    draw(options(labels), &lines)
}

fn draw(mut options: Options<'_>, stacks: &[u8]) -> Result<Vec<u8>, FlameGraphError> {
    let mut svg = Vec::new();
    flamegraph::from_reader(&mut options, stacks, &mut svg)?;
    Ok(without_stubs(&String::from_utf8_lossy(&svg)).into_bytes())
}

/// Removes the labels of which too few letters fit to be recognised. Inferno's script sets all labels again at each
/// zoom and each change of the width, so a second script rewrites them there.
fn without_stubs(svg: &str) -> String {
    let without_stub =
        |part: &str| match part.strip_suffix("..</text>").and_then(|start| start.rsplit_once('>')) {
            Some((before, label)) if label.chars().count() < MIN_LABEL_LETTERS => format!("{before}></text>"),
            _ => part.into(),
        };
    let svg: String = svg.split_inclusive("</text>").map(without_stub).collect();
    let (picture, end) = svg.split_at(svg.rfind("</svg>").unwrap_or(svg.len()));
    format!(
        "{picture}<script><![CDATA[const fewest_letters = {MIN_LABEL_LETTERS};\n{STUB_SCRIPT}]]></script>{end}"
    )
}

fn options<'a>(labels: &Labels<'_>) -> Options<'a> {
    let mut options = Options::default();
    options.title = labels.title.into();
    options.subtitle = Some(labels.subtitle.into());
    options.count_name = labels.unit.into();
    // The same stacks give the same picture.
    options.deterministic = true;
    options.text_truncate_direction = TextTruncateDirection::Right;
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    const LABELS: Labels<'_> = Labels { title: "cost/raft-rs", subtitle: "A < B", unit: "samples" };

    #[test]
    fn a_flame_graph_holds_every_function_with_its_weight() {
        let folded = FoldedStacks::parse("cluster;outer;Vec<T>::push 30\ncluster;other 10\n").unwrap();
        let outline = Outline { folded, owners: [("other".into(), Some(Owner::Library))].into() };
        let svg = String::from_utf8(flame_graph(&outline, &LABELS).unwrap()).unwrap();
        for part in [
            "cost/raft-rs",
            "A &lt; B",
            "rgb(253,163,68)",
            "Vec&lt;T&gt;::push (30 samples, 75.00%)",
            "other (10 samples, 25.00%)",
        ] {
            assert!(svg.contains(part), "{part}");
        }
        assert_eq!(svg.as_bytes(), flame_graph(&outline, &LABELS).unwrap());
    }

    #[test]
    fn a_difference_says_what_grew() {
        let before = FoldedStacks::parse("t;a 100\nt;b 100\n").unwrap();
        let after = FoldedStacks::parse("t;a 100\nt;b 300\n").unwrap();
        let svg = String::from_utf8(difference_graph(&before, &after, &LABELS).unwrap()).unwrap();
        assert!(svg.contains("b (300 samples, 75.00%; +50.00%)"), "{svg}");
    }

    #[test]
    fn a_label_keeps_its_beginning_or_is_left_out() {
        let stacks = "t;apply_committed_entries 30\nt;broadcast_the_appended_entries 100\nt;rest 870\n";
        let outline = Outline { folded: FoldedStacks::parse(stacks).unwrap(), ..Outline::default() };
        let svg = String::from_utf8(flame_graph(&outline, &LABELS).unwrap()).unwrap();
        let cut: Vec<_> =
            svg.split("</text>").filter_map(|part| part.strip_suffix("..")?.rsplit('>').next()).collect();
        assert!(matches!(cut[..], [label] if label.starts_with("broadcast")), "{cut:?}");
        assert!(svg.contains("apply_committed_entries (30 samples"), "its tooltip stays");
        assert!(
            svg.contains("truncate_text_right = true") && svg.contains("function update_text_for_elements(")
        );
    }
}
