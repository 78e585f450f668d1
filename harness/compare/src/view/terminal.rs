//! Renders a report for a terminal.

use crate::verdict::{Omission, Report, Scope, TierReport};
use consensus_bench_data::escape::printable;
use consensus_bench_table::{NO_BREAK, Table, distinct, wrapped};

use super::causes::causes;
use super::details::{Listing, listings};
use super::grid::{grid, legend};
use super::headline::headline;
use super::next_step::{Paste, Step, next_steps, pasted, trouble};
use super::words::{
    TIER_HEADS, describe_machine, describe_sides, not_run_reason, sanitize, tier_cells, tiers_left_out,
};

/// The assumed width of the terminal, in columns.
const WIDTH: u16 = 100;

/// Renders the decision, its causes and the next step on one screen.
pub fn screen(report: &Report) -> String {
    render(report, false)
}

/// Renders the screen with every value and every note, however long it gets.
pub fn full_text(report: &Report) -> String {
    render(report, true)
}

fn render(report: &Report, is_whole: bool) -> String {
    let is_gate = report.scope == Scope::Gate;
    let machine = if is_gate { format!(", on {}", describe_machine(report)) } else { String::new() };
    let sides =
        (report.scope != Scope::Protocols).then(|| paragraph(&(describe_sides(report) + &machine), ""));
    let causes = causes(report, is_whole);
    let mut parts: Vec<Vec<String>> = vec![
        [headline(report).line].into_iter().chain(sides).collect(),
        causes
            .iter()
            .flat_map(|cause| {
                [paragraph(&cause.heading, "")]
                    .into_iter()
                    .chain(cause.effects.iter().map(|effect| paragraph(effect, "  ")))
            })
            .collect(),
    ];
    parts[1].extend(tiers_left_out(report, true).map(|line| paragraph(&line, "")));
    let stories = causes.iter().flat_map(|cause| cause.stories());
    parts.extend(stories.map(|(row, steps)| [vec![format!("What happened in {row}:")], steps].concat()));
    let of_step = |step: Step| {
        // A text to paste is not wrapped, and a command is indented.
        let paste = step.paste.map(|paste| match paste {
            Paste::Commands(commands) => format!("  {}", commands.replace('\n', "\n  ")),
            Paste::Acceptance(entries) => entries,
        });
        [paragraph(&step.text, "")].into_iter().chain(paste)
    };
    parts.push(next_steps(report).into_iter().flat_map(of_step).collect());
    parts.extend(trouble(report).map(|trouble| vec![trouble.to_string()]));
    parts.push(if is_gate { tiers(report, is_whole) } else { grid_with_notes(report, is_whole) });
    if is_whole {
        parts.extend(listings(report).map(|listing| every_value(&listing)));
    }
    let notes = report.notes.iter().map(|note| paragraph(note, ""));
    if is_gate {
        parts.push(notes.collect());
        let has_more = !is_whole && report.findings().next().is_some();
        let details = if has_more { " (`--verbose` shows every value)" } else { "" };
        parts.push(vec![format!("To reproduce{details}:\n  {}", pasted(report, &report.reproduce))]);
    } else {
        parts.last_mut().into_iter().for_each(|last| last.extend(notes.clone()));
    }
    if report.scope == Scope::Proof {
        parts.push(vec![format!("To repeat:\n  {}", printable(&report.reproduce))]);
    }
    parts.retain(|lines| !lines.is_empty());
    parts.iter().map(|lines| lines.join("\n")).collect::<Vec<_>>().join("\n\n")
}

fn notes_of(tier: &TierReport, is_whole: bool) -> impl Iterator<Item = String> {
    let notes = tier.notes.iter().chain(tier.fine_print.iter().filter(move |_| is_whole));
    // The causes have the reason of a tier that objects.
    not_run_reason(tier)
        .filter(|_| tier.omission().is_some_and(Omission::is_excused))
        .into_iter()
        .chain(notes.cloned())
}

/// Renders a line for each tier, and their notes.
fn tiers(report: &Report, is_whole: bool) -> Vec<String> {
    let table = Table::new(&TIER_HEADS).with_rows(report.tiers.iter().map(tier_cells));
    let notes = report
        .tiers
        .iter()
        .flat_map(|tier| notes_of(tier, is_whole).map(|note| (tier.tier.to_string(), note)));
    [table.terminal()].into_iter().chain(merge_remarks(notes)).collect()
}

fn grid_with_notes(report: &Report, is_whole: bool) -> Vec<String> {
    let grid = grid(report, "", |lines| {
        lines.iter().map(|(_, text)| text.as_str()).collect::<Vec<_>>().join("\n").into()
    });
    let mut notes: Vec<String> = report.tiers.iter().flat_map(|tier| notes_of(tier, is_whole)).collect();
    notes.insert(0, legend(report));
    let notes = distinct(
        notes.iter().filter(|note| !note.is_empty() && !report.notes.contains(note)).map(String::as_str),
    );
    let grid = (!grid.is_empty()).then(|| grid.compact().wrapped_at(WIDTH).terminal());
    grid.into_iter().chain(notes.into_iter().map(|note| paragraph(note, ""))).collect()
}

/// Renders a tier's values, and then the remarks on them.
fn every_value(listing: &Listing<'_>) -> Vec<String> {
    if listing.lines.is_empty() {
        return Vec::new();
    }
    // The metric stands below its row, to leave room for the numbers.
    let heads: Vec<&str> = listing.heads.iter().map(String::as_str).collect();
    let names = 1 + usize::from(heads.contains(&"metric"));
    let stacked = |cells: &[&str]| -> Vec<String> {
        let name = cells[..names].join("\n").trim_end().into();
        [name].into_iter().chain(cells[names..].iter().map(|cell| cell.replace(" (", "\n("))).collect()
    };
    let rows =
        listing.lines.iter().map(|(_, cells)| stacked(&cells.iter().map(String::as_str).collect::<Vec<_>>()));
    let table = Table::with_heads(stacked(&heads).into_iter().map(Into::into)).compact().wrapped_at(WIDTH);
    let remarks = listing
        .lines
        .iter()
        .map(|(value, cells)| (cells[..names].join(" ").trim_end().into(), value.remark()));
    [format!("{}:", listing.tier.tier), table.with_rows(rows).terminal()]
        .into_iter()
        .chain(merge_remarks(remarks))
        .collect()
}

/// Returns a paragraph for each distinct remark, preceded by all names that it applies to.
fn merge_remarks(remarks: impl Iterator<Item = (String, String)>) -> Vec<String> {
    let mut all: Vec<(String, Vec<String>)> = Vec::new();
    for (name, remark) in remarks.filter(|(_, remark)| !remark.is_empty()) {
        match all.iter_mut().find(|(said, _)| *said == remark) {
            Some((_, names)) => names.push(name),
            None => all.push((remark, vec![name])),
        }
    }
    all.into_iter()
        .map(|(remark, names)| paragraph(&format!("{}: {remark}", names.join(", ")), "  "))
        .collect()
}

/// Wraps text to the terminal's width, as far as its words allow.
fn paragraph(text: &str, indent: &str) -> String {
    // Keep a number and its percent sign on one line.
    wrapped(&sanitize(text).replace(" %", &format!("{NO_BREAK}%")), indent, WIDTH.into()).join("\n")
}
