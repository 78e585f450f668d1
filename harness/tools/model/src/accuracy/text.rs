//! The table of all checks.

use consensus_bench_load::quantity::share;
use consensus_bench_table::Table;
use consensus_bench_table::quantity::NOTHING;

use super::answer::Truth;
use super::check::{Check, Finding, Report};

/// Formats a line for each check, followed by the disturbances and by the experiments that did not hold.
pub(crate) fn format_reports(reports: &[Report]) -> String {
    let heads = ["quantity", "true", "measured", "measured ÷ true", "tolerance", "verdict"];
    let mut table = Table::new(&heads).right_aligned(&[1, 2, 3, 4]);
    for report in reports {
        table.add_heading(&report.experiment);
        table.add_rows(report.checks.iter().map(cells));
    }

    let mut lines = vec![table.compact().terminal()];
    for Report { experiment, disturbed, .. } in reports {
        lines.extend(disturbed.iter().map(|reason| format!("* {experiment}: {reason}")));
    }
    lines.push(
        "Times include the instrument's floor, so a planted time near the floor is overestimated.".into(),
    );

    for report in reports.iter().filter(|report| report.finding() == Finding::Wrong) {
        let wrong = report.checks.iter().filter(|check| check.finding() == Finding::Wrong);
        let what: Vec<&str> = report
            .problems
            .iter()
            .map(String::as_str)
            .chain(wrong.map(|check| check.answer.key.name()))
            .collect();
        lines.push(format!("WRONG: {}: {}", report.experiment, what.join(", ")));
    }

    let findings: Vec<Finding> =
        reports.iter().flat_map(|report| &report.checks).map(Check::finding).collect();
    let [hold, marked, wrong] = [Finding::Holds, Finding::Marked, Finding::Wrong]
        .map(|finding| findings.iter().filter(|one| **one == finding).count());
    lines.push(format!(
        "experiments: {}; answers: {hold} hold, {marked} marked, {wrong} wrong",
        reports.len()
    ));
    lines.join("\n")
}

fn cells(check: &Check) -> [String; 6] {
    let Check { answer, tolerance, measured, is_disturbed } = check;
    let quantity = answer.key.quantity();
    let text = |value| quantity.text(value, quantity.unit);

    let truth = match answer.truth {
        Truth::Value(value) => text(value),
        Truth::AtLeast(value) => format!("≥ {}", text(value)),
        Truth::AtMost(value) => format!("< {}", text(value)),
        Truth::Negligible(whole) => format!("0 of {}", text(whole)),
        Truth::Floor => NOTHING.into(),
    };
    let mark = if *is_disturbed { " *" } else { "" };
    let ratio =
        measured.as_ref().zip(answer.truth.value()).map(|(number, truth)| number.metric.value / truth);
    let verdict = match check.finding() {
        Finding::Holds if answer.truth == Truth::Floor => "floor",
        Finding::Holds => "holds",
        Finding::Marked => "marked",
        Finding::Wrong => "WRONG",
    };

    [
        quantity.name.into(),
        truth,
        measured.as_ref().map_or(NOTHING.into(), |number| number.value_text() + mark),
        ratio.filter(|ratio| ratio.is_finite()).map_or(NOTHING.into(), |ratio| format!("{ratio:.3}")),
        if answer.truth == Truth::Floor { NOTHING.into() } else { share(*tolerance) },
        verdict.into(),
    ]
}
