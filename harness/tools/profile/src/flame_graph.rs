//! Flame graphs as SVG: of one profile, and of the difference of two.

use inferno::differential;
use inferno::flamegraph::color::{BackgroundColor, Color, PaletteMap};
use inferno::flamegraph::{self, Options};
use thiserror::Error;

use super::FoldedStacks;
use super::outline::Outline;
use super::owners::{Owner, Owners};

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
pub fn flame_graph(outline: &Outline, labels: &Labels<'_>) -> Result<Vec<u8>, FlameGraphError> {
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
    let mut svg = Vec::new();
    flamegraph::from_reader(&mut options, outline.folded.text().as_bytes(), &mut svg)?;
    Ok(svg)
}

/// Returns the shares of the owners, each with its colour.
pub fn legend(owners: &Owners) -> String {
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
pub fn difference_graph(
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
    let mut svg = Vec::new();
    flamegraph::from_reader(&mut options(labels), &lines[..], &mut svg)?;
    Ok(svg)
}

fn options<'a>(labels: &Labels<'_>) -> Options<'a> {
    let mut options = Options::default();
    options.title = labels.title.into();
    options.subtitle = Some(labels.subtitle.into());
    options.count_name = labels.unit.into();
    // The same stacks give the same picture.
    options.deterministic = true;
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
}
