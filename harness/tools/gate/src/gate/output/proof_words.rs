//! The sentences of a proof, written for readers who have never seen one.

use consensus_bench_data::metric::{self, Key, Kind};
use consensus_bench_data::results::Better;
use consensus_bench_table::quantity;

use super::causes::describe_finding;
use super::wording::sanitize;
use crate::gate::prove::{ChangedCount, Proof, ProofVerdict, Role};
use crate::report::{Finding, FindingVerdict, Tier};

/// The most failed tests that are listed. One is enough to refuse a change.
const MAX_FAILED_TESTS: usize = 3;
/// The most files that are named.
const MAX_FILES: usize = 5;
/// The most changed counts in a sentence. The table has all of them.
const MAX_COUNTS: usize = 6;

/// Returns the verdict in a few words.
pub(super) fn headline(proof: &Proof) -> String {
    let gain = proof.cpu_time().map(|(_, shift)| format_percent(shift.relative)).unwrap_or_default();
    match proof.verdict {
        ProofVerdict::Proven => format!(
            "{gain} less CPU time per commit, and no violation in {} schedules",
            format_thousands(proof.schedules)
        ),
        ProofVerdict::Unsafe => "it violates a guarantee".into(),
        ProofVerdict::Undecided if proof.same_program => "no executable code has changed".into(),
        ProofVerdict::Undecided if proof.is_faster() => "faster, but not all checks were run".into(),
        ProofVerdict::Undecided => "not shown to be faster".into(),
        ProofVerdict::Worse if proof.is_faster() => "faster, but something else got worse".into(),
        ProofVerdict::Worse => "it costs more".into(),
    }
}

/// Returns a sentence for each result.
pub(super) fn sentences(proof: &Proof) -> Vec<String> {
    if proof.same_program {
        return vec!["Both sides build the same program, so there is nothing to measure.".into()];
    }
    [
        describe_cause(proof),
        describe_speed(proof),
        describe_counts(proof),
        describe_schedules(proof),
        describe_conformance(proof),
        describe_judging_files(proof),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// Describes the count or measured value that refuses the change, if any. Tests and schedules have their own sentences.
fn describe_cause(proof: &Proof) -> Option<String> {
    let counted = proof.worse_count().map(|worse| match worse.base.or(worse.head) {
        Some(_) => format!("{} ({})", describe_count(&worse), sanitize(&worse.location)),
        None => describe_count(&worse),
    });
    let cause =
        counted.or_else(|| Some(sanitize(&describe_finding(Tier::Paired, proof.worse_measurement()?))))?;
    Some(format!("Reason: {cause}."))
}

fn describe_speed(proof: &Proof) -> Option<String> {
    let speed = proof.speed.as_ref()?;
    let Some((_, shift)) = proof.cpu_time() else {
        return Some("CPU time per commit could not be measured.".into());
    };
    let noise = speed.control.as_ref().map_or(0.0, |control| control.largest_shift.abs());
    let pairs = format!("{} pairs of runs", shift.pairs);
    let between = |least: f64, most: f64| {
        format!("95 % interval {} to {}; {pairs}", format_percent(least), format_percent(most))
    };
    let by = format_percent(shift.relative);
    let mut sentence = if proof.is_faster() {
        format!("With the change a commit takes {by} less CPU time ({})", between(shift.upper, shift.lower))
    } else if shift.lower > 0.0 {
        format!("With the change a commit takes {by} more CPU time ({})", between(shift.lower, shift.upper))
    } else {
        format!(
            "CPU time per commit changed by {} (95 % interval {} to {}; {pairs}), which may be chance",
            format_signed_percent(shift.relative),
            format_signed_percent(shift.lower),
            format_signed_percent(shift.upper)
        )
    };
    if !proof.is_faster() && shift.upper < 0.0 && noise >= -shift.upper {
        sentence += &format!(": two copies of the same program differed by {} here", format_percent(noise));
    }
    let others = speed.findings.iter().filter_map(|finding| {
        let shift = finding.shift.filter(|_| {
            finding.better == Better::Higher || Key::parse(&finding.metric).quantity().kind == Kind::Response
        })?;
        Some(format!("{} {}", measured_name(finding), format_signed_percent(shift.relative)))
    });
    let others: Vec<String> = others.collect();
    Some(match others.is_empty() {
        true => format!(
            "{sentence}; throughput and latency were not judged, as other programs kept the machine busy."
        ),
        false => format!("{sentence}; {}.", others.join(", ")),
    })
}

/// Returns the plain name of a paired metric.
pub(super) fn measured_name(finding: &Finding) -> String {
    let labels = [
        (metric::CPU_NS_PER_COMMIT, "CPU time per commit"),
        (metric::THROUGHPUT_PER_S, "throughput"),
        (metric::RESPONSE_NS_P50, "median latency"),
        (metric::RESPONSE_NS_P99, "p99 latency"),
    ];
    let found = labels.into_iter().find(|(key, _)| key.name() == finding.metric);
    found.map_or_else(|| sanitize(&finding.metric), |(_, label)| label.into())
}

fn describe_counts(proof: &Proof) -> Option<String> {
    let judged = proof.counts.as_ref()?.judged;
    let changed = proof.changed_counts();
    if changed.is_empty() {
        return Some(format!(
            "All {} counts are equal, among them messages, bytes, rounds, flushes, signatures and allocations per \
             commit.",
            format_thousands(judged as u64)
        ));
    }
    let told: Vec<String> = changed.iter().take(MAX_COUNTS).map(describe_count).collect();
    let left = changed.len() - told.len();
    let more = if left > 0 { format!("; {left} other kinds") } else { String::new() };
    let fewer: Vec<&str> =
        changed.iter().filter(|count| may_weaken_guarantee(count)).map(|count| count.name.as_str()).collect();
    let warning = match fewer.is_empty() {
        true => String::new(),
        false => format!(
            " Fewer {} may mean that a guarantee was weakened: the tests and the fault schedules checked for this.",
            fewer.join(" and ")
        ),
    };
    Some(format!("Per commit, these counts changed: {}{more}.{warning}", told.join("; ")))
}

fn describe_count(count: &ChangedCount) -> String {
    let reason = count.reason.as_ref().map(|reason| sanitize(reason));
    match (count.base.or(count.head), reason) {
        (Some(_), None) => format!("{} {}", count.name, format_values(count)),
        (Some(_), Some(reason)) => format!("{} {}, and {reason}", count.name, format_values(count)),
        (None, reason) => {
            format!("{} ({}): {}", count.name, sanitize(&count.location), reason.unwrap_or_default())
        }
    }
}

/// Formats the values before and after the change.
pub(super) fn format_values(count: &ChangedCount) -> String {
    let value = |value: Option<f64>| {
        value.map_or_else(
            || quantity::NOTHING.into(),
            |value| quantity::distinctly(value, count.base, count.head),
        )
    };
    format!("{} → {}", value(count.base), value(count.head))
}

/// Returns whether a count that the protocol's guarantee depends on has fallen.
pub(super) fn may_weaken_guarantee(count: &ChangedCount) -> bool {
    count.role == Role::Guarantee && count.verdict == FindingVerdict::Improved
}

fn describe_schedules(proof: &Proof) -> Option<String> {
    let safety = proof.safety.as_ref()?;
    let (run, asked) = (format_thousands(safety.judged as u64), format_thousands(proof.schedules));
    if let Some(first) = safety.findings.iter().find(|found| found.verdict == FindingVerdict::Unsafe) {
        let reason = sanitize(first.reason.as_deref().unwrap_or_default());
        return Some(format!("Under random faults it violates a guarantee: {reason}."));
    }
    Some(match (safety.judged as u64) < proof.schedules {
        true => format!(
            "Only {run} of {asked} random fault schedules reached a verdict{}.",
            safety
                .findings
                .first()
                .and_then(|open| open.reason.as_ref())
                .map_or(String::new(), |why| format!(" ({})", sanitize(why)))
        ),
        false => format!(
            "There was no violation in {run} random schedules of crashes, partitions, pauses and disk faults, on clusters of \
             several sizes and settings. Schedules can find a bug, but cannot show that there is none."
        ),
    })
}

fn describe_conformance(proof: &Proof) -> Option<String> {
    let tests = proof.conformance.as_ref()?;
    let packages = tests.packages.join(", ");
    if tests.failed.is_empty() {
        return Some(format!("All {} tests of {packages} passed.", tests.passed));
    }
    let told = tests.failed.iter().take(MAX_FAILED_TESTS);
    let told: Vec<String> = told.map(|test| format!("`{}`: {}", test.name, sanitize(&test.reason))).collect();
    let failed = quantity::counted(tests.failed.len(), "test");
    Some(format!("{failed} of {packages} failed: {}.", told.join("; ")))
}

fn describe_judging_files(proof: &Proof) -> Option<String> {
    let changed = &proof.conformance.as_ref()?.changed;
    let told: Vec<String> =
        changed.iter().take(MAX_FILES).map(|file| format!("`{}`", sanitize(file))).collect();
    let left = changed.len() - told.len();
    let more = if left > 0 { format!(" and {left} more") } else { String::new() };
    (!told.is_empty()).then(|| {
        format!(
            "The change edits files that are used to judge it, so review these first: {}{more}.",
            told.join(", ")
        )
    })
}

/// Formats a relative change with its sign, to 0.1 %, the precision that proofs need.
pub(super) fn format_signed_percent(relative: f64) -> String {
    format!("{:+.1} %", 100.0 * relative)
}

/// Formats a relative change without its sign.
pub(super) fn format_percent(relative: f64) -> String {
    format!("{:.1} %", 100.0 * relative.abs())
}

/// Formats a number with commas between thousands.
pub(super) fn format_thousands(number: u64) -> String {
    let digits = number.to_string();
    let mut shown = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            shown.push(',');
        }
        shown.push(digit);
    }
    shown
}
