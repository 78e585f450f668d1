//! The sentences of a proof, written for readers who have never seen one.

use consensus_bench_compare::view::words::sanitize;
use consensus_bench_compare::view::{Value, decision};
use consensus_bench_table::quantity;

use super::{ChangedCount, Proof, ProofVerdict, Role};
use consensus_bench_compare::verdict::{Finding, FindingVerdict, Tier, size_of_change};

/// The most failed tests that are listed. One is enough to refuse a change.
const MAX_FAILED_TESTS: usize = 3;
/// The most files that are named.
const MAX_FILES: usize = 5;
/// The most changed counts and timings in a sentence. The tables have all of them.
const MAX_COUNTS: usize = 6;
const MAX_TIMINGS: usize = 3;

/// Returns the decision. A change that the policy blocks has the words of every other command.
pub(super) fn headline(proof: &Proof) -> String {
    let of_report = decision(&proof.report());
    let describe = |gain: &Finding| {
        let change = Value { tier: Tier::Paired, finding: gain }.change().unwrap_or_default();
        format!("{} ({})", measured_name(gain), format_signed_percent(change))
    };
    let gain = proof.gain().map(describe).unwrap_or_default();
    let protocol = sanitize(&proof.protocol);
    let reason = match proof.verdict {
        ProofVerdict::Proven => {
            let schedules = format_thousands(proof.schedules);
            return format!(
                "Proven: {protocol} is better in {gain}, with no loss, and no violation in {schedules} schedules"
            );
        }
        ProofVerdict::Unsafe if proof.conformance.as_ref().is_some_and(|tests| !tests.failed.is_empty()) => {
            return format!("Blocked: {protocol} fails its conformance tests");
        }
        ProofVerdict::Unsafe | ProofVerdict::Worse if of_report.is_against_change => return of_report.line,
        ProofVerdict::Unsafe => return format!("Blocked: {protocol} violates a guarantee"),
        ProofVerdict::Worse => return format!("Blocked: {protocol} is worse"),
        ProofVerdict::Undecided if proof.same_program => "has the same executable code as before",
        ProofVerdict::Undecided if !proof.is_faster() => "is not shown to be better",
        ProofVerdict::Undecided if proof.possible_loss().is_some() => {
            "is better, but a loss is not ruled out"
        }
        ProofVerdict::Undecided => "is better, but not all checks were run",
    };
    format!("Not proven: {protocol} {reason}")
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
    let counted = proof.worse_count().map(|worse| match worse.values {
        Some(_) => format!("in {}, {}", worse.location, describe_count(&worse)),
        None => describe_count(&worse),
    });
    let cause = counted.or_else(|| {
        let value =
            Value { tier: Tier::Paired, finding: proof.worse_measurement().or(proof.possible_loss())? };
        let remark = Some(value.remark()).filter(|remark| !remark.is_empty());
        Some([value.describe()].into_iter().chain(remark).collect::<Vec<_>>().join("; "))
    })?;
    Some(format!("Reason: {cause}."))
}

/// Describes the timings that changed most, or else the CPU time per commit.
fn describe_speed(proof: &Proof) -> Option<String> {
    let speed = proof.speed.as_ref()?;
    let describe = |finding: &Finding| {
        let shift = finding.shift?;
        let [by, lower, upper] = [shift.relative, shift.lower, shift.upper].map(format_signed_percent);
        Some(format!("{} {by} (95 % interval {lower} to {upper})", measured_name(finding)))
    };
    let is_change =
        |one: &&Finding| matches!(one.verdict, FindingVerdict::Improved | FindingVerdict::Regressed);
    let mut changed: Vec<&Finding> = speed.findings.iter().filter(is_change).collect();
    changed.sort_by(|a, b| size_of_change(b).total_cmp(&size_of_change(a)));
    let told: Vec<String> = changed.iter().copied().filter_map(describe).take(MAX_TIMINGS).collect();
    let all = quantity::counted(speed.judged, "timing");
    Some(match (told.is_empty(), proof.cpu_time().and_then(describe)) {
        (false, _) if told.len() < changed.len() => {
            format!("Of {all}, {} changed, among them {}.", changed.len(), told.join("; "))
        }
        (false, _) => format!("Of {all}, {} changed: {}.", changed.len(), told.join("; ")),
        (true, Some(cpu)) => format!("None of {all} was shown to change by more than its tolerance; {cpu}."),
        (true, None) => "CPU time per commit could not be measured.".into(),
    })
}

/// Returns the word for a cost, with its row.
pub(super) fn measured_name(finding: &Finding) -> String {
    let value = Value { tier: Tier::Paired, finding };
    format!("{} of {}", value.cost(), value.place())
}

fn describe_counts(proof: &Proof) -> Option<String> {
    let judged = proof.counts.as_ref()?.judged;
    let changed = proof.changed_counts();
    if changed.is_empty() {
        return Some(format!(
            "None of {} counts changed by more than its tolerance, among them messages, bytes, flushes and allocations.",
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
    Some(format!("These counts changed: {}{more}.{warning}", told.join("; ")))
}

fn describe_count(count: &ChangedCount) -> String {
    let reason = count.reason.as_ref().map(|reason| sanitize(reason));
    match (&count.values, reason) {
        (Some(values), None) => format!("{} {values}", count.name),
        (Some(values), Some(reason)) => format!("{} {values}, and {reason}", count.name),
        (None, reason) => {
            format!("{} ({}): {}", count.name, sanitize(&count.location), reason.unwrap_or_default())
        }
    }
}

/// Returns whether a count that the protocol's guarantee depends on has fallen.
pub(super) fn may_weaken_guarantee(count: &ChangedCount) -> bool {
    count.role == Role::Guarantee && count.verdict == FindingVerdict::Improved
}

fn describe_schedules(proof: &Proof) -> Option<String> {
    let safety = proof.safety.as_ref()?;
    let run = format_thousands(safety.judged as u64);
    let asked = format_thousands(proof.schedules);
    if let Some(first) = safety.findings.iter().find(|found| found.verdict == FindingVerdict::Unsafe) {
        let reason = sanitize(&first.details().unwrap_or_default());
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
