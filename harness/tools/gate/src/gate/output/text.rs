//! Renders a report for a terminal: first the verdict, then the tiers, the changes, the inconclusive findings and the
//! command to reproduce it.

use consensus_bench_table::{NO_BREAK, Table, wrapped};

use super::causes::{ALONE, causes, command_of_worst_path};
use super::wording;
use crate::report::{Finding, GateReport, TierReport};

/// The assumed width of the terminal, in columns.
const WIDTH: u16 = 100;

/// Renders the verdict and its causes on one screen.
pub(super) fn summary(report: &GateReport) -> String {
    let causes = causes(report);
    let mut parts = vec![format!(
        "{}\n{}",
        wording::short_headline(report),
        paragraph(&wording::describe_sides(report), "")
    )];
    parts.extend(
        (!causes.is_empty())
            .then(|| causes.iter().map(|cause| paragraph(cause, "")).collect::<Vec<_>>().join("\n")),
    );
    parts.extend(stories(report));
    parts.push(tiers(report));
    let controls = report.tiers.iter().filter_map(wording::control_of).map(wording::describe_control);
    parts.extend(controls.map(|control| paragraph(&control, "")).chain(notes(report)));
    let has_values = report.tiers.iter().any(|tier| !tier.findings.is_empty());
    let details = if has_values { " (`--verbose` shows every value)" } else { "" };
    parts.push(format!("To reproduce{details}:\n  {}", wording::reproduce_command(report)));
    parts.extend(path_command(report));
    parts.join("\n\n")
}

pub(super) fn text(report: &GateReport) -> String {
    let mut parts = vec![
        format!("{}\n{}", wording::headline(report), paragraph(&wording::describe_sides(report), "")),
        tiers(report),
    ];
    for tier in &report.tiers {
        parts.extend(changes(tier));
        let control = wording::control_of(tier).map(wording::describe_control);
        parts.extend(control.map(|control| paragraph(&format!("{}: {control}", tier.tier), "")));
    }
    parts.extend(stories(report));
    parts.extend(inconclusive(report));
    parts.extend(notes(report));
    // Unwrapped, so that it can be copied.
    parts.push(format!("To reproduce:\n  {}", wording::reproduce_command(report)));
    parts.extend(path_command(report));
    parts.join("\n\n")
}

fn path_command(report: &GateReport) -> Option<String> {
    command_of_worst_path(report).map(|command| format!("{ALONE}\n  {command}"))
}

/// Returns the paragraphs of the notes. An entry is not wrapped, so that it can be copied.
fn notes(report: &GateReport) -> impl Iterator<Item = String> {
    wording::notes(report)
        .map(|(note, entry)| [paragraph(&note, "")].into_iter().chain(entry).collect::<Vec<_>>().join("\n"))
}

fn stories(report: &GateReport) -> impl Iterator<Item = String> {
    wording::stories(report).map(|(name, lines)| format!("What happened in {name}:\n{}", lines.join("\n")))
}

/// Renders a line for each tier, and the reasons why any did not run.
fn tiers(report: &GateReport) -> String {
    let mut table = Table::new(&["tier", "outcome", "judged", "seconds"]);
    for tier in &report.tiers {
        table.add_row([
            wording::tier_name(tier.tier),
            wording::status(tier).into(),
            tier.judged.to_string(),
            wording::format_seconds(tier),
        ]);
    }
    let said = report.tiers.iter().flat_map(|tier| {
        let notes = tier.notes.iter().map(|note| wording::sanitize(note));
        wording::not_run_reason(tier).into_iter().chain(notes).map(|line| (tier.tier.to_string(), line))
    });
    [table.terminal()].into_iter().chain(merge_remarks(said)).collect::<Vec<_>>().join("\n")
}

/// Renders a table of the paired measurements, and a table for each other row with changes.
fn changes(tier: &TierReport) -> Option<String> {
    let (measured, counted): (Vec<&Finding>, Vec<&Finding>) =
        wording::table_findings(tier).into_iter().partition(|finding| finding.shift.is_some());
    let mut rows: Vec<&str> = Vec::new();
    for finding in &counted {
        if !rows.contains(&finding.row.as_str()) {
            rows.push(&finding.row);
        }
    }
    let of_row = |row: &&str| {
        let own: Vec<&Finding> = counted.iter().copied().filter(|finding| finding.row == **row).collect();
        format!("{}: {}\n{}", tier.tier, wording::sanitize(row), render_row(tier, &own))
    };
    let pairs = (!measured.is_empty()).then(|| render_paired(tier, &measured));
    let shown: Vec<String> = pairs.into_iter().chain(rows.iter().map(of_row)).collect();
    (!shown.is_empty()).then(|| shown.join("\n\n"))
}

fn render_row(tier: &TierReport, found: &[&Finding]) -> String {
    let (whole, metrics): (Vec<&Finding>, Vec<&Finding>) =
        found.iter().partition(|finding| finding.metric.is_empty());
    let mut lines: Vec<String> =
        whole.iter().map(|finding| paragraph(&wording::sentence(tier.tier, finding), "  ")).collect();
    if !metrics.is_empty() {
        if wording::has_base(tier.tier) {
            let heads = ["metric", "base", "head", "change", "verdict"];
            lines.push(table(&heads, metrics.iter().map(|finding| counted_row(tier, finding))));
        } else {
            let rows = metrics.iter().map(|finding| {
                let [metric, _, head, _, verdict] = counted_row(tier, finding);
                vec![metric, head, verdict]
            });
            lines.push(table(&["metric", "measured", "verdict"], rows));
        }
    }
    lines.extend(remarks(&metrics, |finding| wording::sanitize(&finding.metric)));
    lines.join("\n")
}

fn render_paired(tier: &TierReport, found: &[&Finding]) -> String {
    let heads = [
        "benchmark",
        "base",
        "head",
        "change",
        "95 % interval",
        "toler-\nance",
        "pairs",
        "detect-\nable",
        "verdict",
    ];
    let mut lines = vec![table(&heads, found.iter().map(|finding| measured_row(tier, finding)))];
    lines.extend(remarks(found, wording::finding_name));
    lines.join("\n")
}

/// Renders the remarks on findings, merging equal ones.
fn remarks(found: &[&Finding], name: impl Fn(&Finding) -> String) -> Vec<String> {
    merge_remarks(found.iter().map(|finding| (name(finding), wording::remark(finding))))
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

fn table(heads: &[&str], rows: impl Iterator<Item = impl IntoIterator<Item = String>>) -> String {
    Table::new(heads).wrapped_at(WIDTH).with_rows(rows).terminal()
}

fn counted_row(tier: &TierReport, finding: &Finding) -> [String; 5] {
    [
        wording::sanitize(&finding.metric),
        wording::format_value(tier.tier, finding, finding.base),
        wording::format_head(tier.tier, finding),
        wording::format_change(finding),
        // Put the text in parentheses on a second line, to leave room for the metric's name.
        wording::verdict(finding).replace(" (", "\n("),
    ]
}

fn measured_row(tier: &TierReport, finding: &Finding) -> Vec<String> {
    let mut row = counted_row(tier, finding).to_vec();
    row[0] = format!("{}\n{}", wording::sanitize(&finding.row), wording::sanitize(&finding.metric));
    let of_shift = finding.shift.iter().flat_map(|shift| {
        [
            wording::format_interval(shift),
            wording::format_fraction(finding.tolerance),
            shift.pairs.to_string(),
            wording::format_fraction(shift.detectable),
        ]
    });
    row.splice(4..4, of_shift);
    row
}

fn inconclusive(report: &GateReport) -> Option<String> {
    let of_tier = |tier: &TierReport| {
        let line = |finding| {
            let about =
                format!("{}: {}", wording::finding_name(finding), wording::sentence(tier.tier, finding));
            paragraph(&format!("{}: {about}", tier.tier), "  ")
        };
        wording::inconclusive(tier).map(line).collect::<Vec<_>>()
    };
    let lines: Vec<String> = report.tiers.iter().flat_map(of_tier).collect();
    (!lines.is_empty()).then(|| format!("Inconclusive:\n{}", lines.join("\n")))
}

/// Wraps text to the terminal's width, as far as its words allow.
fn paragraph(text: &str, indent: &str) -> String {
    // Keep a number and its percent sign on one line.
    wrapped(&text.replace(" %", &format!("{NO_BREAK}%")), indent, WIDTH.into()).join("\n")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::gate::output::samples;

    #[test]
    fn a_change_is_told_with_all_that_led_to_the_verdict() {
        let shown = text(&samples::everything());
        assert!(shown.lines().all(|line| line.chars().count() <= usize::from(WIDTH)), "{shown}");
        insta::assert_snapshot!(shown);
    }

    #[test]
    fn a_summary_has_a_line_for_each_cause() {
        insta::assert_snapshot!(summary(&samples::everything()));
    }

    #[test]
    fn a_pass_is_short() {
        insta::assert_snapshot!(text(&samples::pass()));
    }

    #[test]
    fn a_report_without_tiers_renders() {
        let mut report = samples::pass();
        report.tiers.clear();
        assert!(text(&report).starts_with("pass: 0 metrics judged\n"));
    }

    proptest! {
        #[test]
        fn no_text_moves_the_cursor(report in samples::any_report()) {
            let shown = text(&report) + &summary(&report);
            prop_assert!(!shown.chars().any(|c| c.is_control() && c != '\n'), "{shown:?}");
            for finding in report.tiers.iter().flat_map(wording::table_findings) {
                if let Some(reason) = &finding.reason {
                    let reason = wording::sanitize(reason);
                    let words = reason.split(' ').next().unwrap_or_default();
                    prop_assert!(shown.contains(words), "{shown}");
                }
            }
        }
    }
}
