//! The notes below a scenario's table, which list whatever disturbed, invalidated or changed its rows.

use consensus_bench_data::metric::{self, Key};
use consensus_bench_data::results::{
    NO_OP, OF_PROGRAMS, Outcome, RegisterCheck, ScenarioResult, excludes_power_failures, guarantee_in_words,
    quorums_in_words, verdict_of,
};

use super::quantity::{self, NOTHING};
use super::timeline::{describe_timeline, timeline_departures};
use super::{RowNames, legend, missing_numbers, omission_reason, response_notes, shown_rows};

const CPU_PER_COMMIT_NOTE: &str = "CPU time per commit holds at this rate only: it is mostly wake-ups at a low rate, and 1 ÷ rate on a saturated core.";

/// Returns the notes for a table of these rows.
pub(super) fn notes(rows: &[&ScenarioResult]) -> String {
    let mut notes = String::new();
    let mut note = |line: String| notes += &format!("\n{line}");
    let loads = rows[0].scenario.work.needs_phases() && !rows[0].scenario.phases.is_empty();
    let shown: Vec<_> = shown_rows(rows).collect();
    let numbers = shown.iter().flat_map(|row| row.sound_metrics().map(row.classifier()));
    legend(&numbers.collect::<Vec<_>>()).into_iter().for_each(&mut note);
    if loads && !shown.is_empty() {
        note("Times are response times; - means not measured.".into());
        if shown.iter().any(|row| row.metric(metric::CPU_NS_PER_COMMIT).is_some()) {
            note(CPU_PER_COMMIT_NOTE.into());
        }
        response_notes(&shown).into_iter().for_each(&mut note);
        let batches: Vec<String> = rows.iter().filter_map(|result| format_batch_sizes(result)).collect();
        if !batches.is_empty() {
            note(format!("Commands per proposal, messages per wake-up: {}", batches.join("; ")));
        }
    }
    if loads || rows.iter().any(|result| !result.faults.is_empty()) {
        timing_notes(rows).into_iter().for_each(&mut note);
    }
    read_notes(&shown).into_iter().for_each(&mut note);
    crate::machines_note(rows[0]).into_iter().for_each(&mut note);
    for result in rows {
        let name = result.row_name();
        describe_timeline(result).into_iter().chain(timeline_departures(result)).for_each(&mut note);
        if !result.disturbed.is_empty() {
            note(format!("* {name}: disturbed: {}", result.disturbed.join("; ")));
        }
        if result.outcome == Outcome::Interrupted {
            note(format!("~ {name}: interrupted: the numbers cover the part that ran"));
        }
        if result.metric(metric::THROUGH_PIPE).is_some() {
            note(format!("{name}: {OF_PROGRAMS}"));
        }
        if let Some(fsync) = &result.fsync {
            let time = |nanos: u64| quantity::in_unit(nanos as f64, "ns");
            note(format!(
                "{name}: one append with fdatasync takes {} here, with a p99 of {}",
                time(fsync.p50_ns),
                time(fsync.p99_ns)
            ));
        }
        if let Some(share) = result.left_out_share() {
            note(format!(
                "{name}: response times exclude {} of the requests, which were in flight while the machine \
                 was stalled",
                quantity::share(share)
            ));
        }
        if let Some(share) = result.throttled_share() {
            note(format!("{name}: {}", held_back(share)));
        }
        if let Some(reason) = missing_numbers(result) {
            note(format!("{name}: {reason}"));
            result.safety.violations.iter().for_each(|broken| note(format!("  - {broken}")));
        }
        let verdict = verdict_of(result);
        if verdict.broke_promise() || verdict.source().is_some() {
            note(format!("{name}: {verdict}"));
        }
        if verdict.is_documented_loss() && result.outcome != Outcome::Unsafe {
            note(format!("{name}: its outages and response times count the lost writes as served"));
        }
        if let Some(registers) = &result.safety.registers {
            note(format!("{name}: {}", describe_linearizability(registers)));
        }
        if !result.settings.is_empty() {
            let settings: Vec<String> =
                result.settings.iter().map(|(name, value)| format!("{name} = {value}")).collect();
            note(format!("{name}: settings: {}", settings.join(", ")));
        }
    }
    for line in quorum_notes(rows) {
        note(line);
    }
    guarantee_notes(rows).into_iter().for_each(&mut note);
    notes
}

/// Returns a note on the protocols whose guarantee excludes crashes of machines, if there are any.
pub fn note_on_power_failures(rows: &[&ScenarioResult]) -> Option<String> {
    let weaker = rows.iter().filter(|row| excludes_power_failures(&row.promise));
    let names: std::collections::BTreeSet<_> = weaker.map(|row| row.protocol.as_str()).collect();
    let names: Vec<_> = names.into_iter().collect();
    (!names.is_empty())
        .then(|| format!("{}: survives crashes of processes, but not of machines", names.join(", ")))
}

/// Returns notes on the rows' guarantees and on their definitions of a commit, where these differ. Adapters describe a
/// commit in their own words, so only the guarantee determines whether rows can be ranked together.
pub(super) fn guarantee_notes(rows: &[&ScenarioResult]) -> Vec<String> {
    let promise = |row: &ScenarioResult| {
        (!row.promise.is_empty() && row.protocol != NO_OP).then(|| guarantee_in_words(&row.promise))
    };
    let commit = |row: &ScenarioResult| Some(guarantee_in_words(&row.commit_means));
    let lists = [
        ("These rows have different guarantees", group_by_text(rows, promise)),
        ("A commit means", group_by_text(rows, commit)),
    ];
    let mut notes = Vec::from_iter(note_on_power_failures(rows));
    for (heading, said) in lists.into_iter().filter(|(_, said)| said.len() > 1) {
        notes.push(heading.into());
        notes.extend(said.into_iter().map(|(words, names)| format!("  - {names}: {words}")));
    }
    notes
}

/// Formats a row's election timeout, which determines most outages. Returns `None` for protocols without elections.
pub fn election_time_out(row: &ScenarioResult) -> Option<String> {
    let ends = row.election_window_ms();
    let elects = row.quorums.iter().all(|quorums| !quorums.steps.contains_key("write"));
    (ends[1] > 0.0 && elects && row.family != "gossip").then(|| format_range_ms(ends))
}

/// Returns notes on the rows that count reads as commits, with one line for each share of reads. This matters because a
/// read costs less than a write.
pub fn read_notes(rows: &[&ScenarioResult]) -> Vec<String> {
    let percent = |row: &ScenarioResult| {
        let mut of_faults = row.faults.iter().flat_map(|fault| &fault.metrics);
        let counted = match of_faults.any(|metric| metric.key == metric::READS_UNAVAILABILITY_NS) {
            true => "; outages refer to writes",
            false => ", which count as commits",
        };
        Some(format!("{} % of the requests are reads{counted}", row.read_percent()?))
    };
    let groups = group_by_text(rows, percent);
    let is_general =
        groups.len() == 1 && rows.len() > 2 && rows.iter().all(|row| row.read_percent().is_some());
    let line =
        |(said, names)| if is_general { format!("In every row, {said}") } else { format!("{names}: {said}") };
    groups.into_iter().map(line).collect()
}

/// Describes the throttling of a run that used up its CPU quota in this share of the quota's periods.
pub fn held_back(share: f64) -> String {
    format!(
        "the CPU quota was used up in {} of its periods; response times include throttling and machine stalls",
        quantity::share(share)
    )
}

/// Returns notes on the quorum size of each step. Protocols with the same quorums share a line.
pub(super) fn quorum_notes(rows: &[&ScenarioResult]) -> Vec<String> {
    let words = |row: &ScenarioResult| (!row.quorums.is_empty()).then(|| quorums_in_words(&row.quorums));
    let said = group_by_text(rows, words).into_iter();
    said.map(|(words, names)| format!("Quorums of {names}, in replicas: {words}")).collect()
}

/// Returns notes on heartbeat intervals and election timeouts. These may differ between rows, because servers have
/// their own.
fn timing_notes(rows: &[&ScenarioResult]) -> Vec<String> {
    let words = |row: &ScenarioResult| {
        let elections = election_time_out(row).map(|span| format!(", elections after {span} of silence"));
        Some(format!("heartbeats every {} ms{}", row.timing.heartbeat_ms, elections.unwrap_or_default()))
    };
    let said = group_by_text(rows, words);
    if let [(words, _)] = &said[..] {
        return vec![format!("Failure detection: {words}")];
    }
    said.into_iter().map(|(words, names)| format!("Failure detection of {names}: {words}")).collect()
}

/// Groups rows by the text that `words` returns for them, and returns each text with the rows' names. A protocol's name
/// stands for all its rows if they have the same text.
pub(crate) fn group_by_text(
    rows: &[&ScenarioResult],
    words: impl Fn(&ScenarioResult) -> Option<String>,
) -> Vec<(String, String)> {
    let texts: Vec<_> = rows.iter().map(|row| words(row)).collect();
    let names = RowNames::among(rows.iter().copied());
    let mut said: Vec<(&String, Vec<String>)> = Vec::new();
    for (row, text) in rows.iter().zip(&texts) {
        let Some(words) = text else { continue };
        let is_shared =
            rows.iter().zip(&texts).all(|(other, its)| other.protocol != row.protocol || its == text);
        let name = if is_shared { row.protocol.clone() } else { names.of(row) };
        match said.iter_mut().find(|(known, _)| *known == words) {
            Some((_, names)) if names.contains(&name) => {}
            Some((_, names)) => names.push(name),
            None => said.push((words, vec![name])),
        }
    }
    said.into_iter().map(|(words, names)| (words.clone(), names.join(", "))).collect()
}

fn format_range_ms(ends_ms: [f64; 2]) -> String {
    // Round to whole nanoseconds, because stored milliseconds may have a rounding error.
    let [shortest, longest] = ends_ms.map(|ms| (ms * 1e6).round() / 1e6);
    if shortest == longest { format!("{longest} ms") } else { format!("{shortest} to {longest} ms") }
}

/// Describes the result of the registers' linearizability check.
fn describe_linearizability(found: &RegisterCheck) -> String {
    let RegisterCheck { linearizable, operations, keys, violated_keys, stale_reads } = found;
    match (violated_keys, linearizable) {
        (0, true) => format!("linearizable: yes ({operations} operations on {keys} keys)"),
        (0, false) => {
            format!("linearizable: not guaranteed, but true here ({operations} operations on {keys} keys)")
        }
        (_, true) => format!("linearizable: NO ({violated_keys} of {keys} keys violated)"),
        (_, false) => format!(
            "linearizable: no, and not guaranteed ({violated_keys} of {keys} keys violated; at least \
             {stale_reads} of {operations} operations were stale reads)"
        ),
    }
}

/// Formats a row's commands per proposal and messages per wake-up. A library with its own runtime reports only the
/// former.
fn format_batch_sizes(row: &ScenarioResult) -> Option<String> {
    let shown = |key: &Key| row.metric(key).map(|metric| quantity::count(metric.value));
    let commands = shown(metric::COMMANDS_PER_PROPOSAL).filter(|_| omission_reason(row).is_none())?;
    let messages = shown(metric::MESSAGES_PER_WAKE_UP).unwrap_or_else(|| NOTHING.into());
    Some(format!("{} {commands}, {messages}", row.protocol))
}

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::TimingUsed;

    use super::*;

    #[test]
    fn a_time_out_has_no_rounding_error() {
        assert_eq!(format_range_ms([0.25, 8.059 * 1e3]), "0.25 to 8059 ms");
    }

    #[test]
    fn linearizability_note_states_result_and_guarantee() {
        let shown = |linearizable, violated_keys| {
            let check =
                RegisterCheck { linearizable, operations: 90, keys: 7, violated_keys, stale_reads: 5 };
            describe_linearizability(&check)
        };
        assert_eq!(shown(true, 0), "linearizable: yes (90 operations on 7 keys)");
        assert_eq!(shown(true, 2), "linearizable: NO (2 of 7 keys violated)");
        assert!(shown(false, 0).contains("not guaranteed, but true here"));
        assert!(shown(false, 3).contains("no, and not guaranteed (3 of 7 keys violated; at least 5 of 90"));
    }

    #[test]
    fn rows_with_reads_note_their_read_share() {
        let log = crate::samples::rows().remove(0);
        let mut abd = log.clone();
        abd.protocol = "abd".into();
        abd.family = "quorum".into();
        abd.safety.registers = Some(RegisterCheck {
            linearizable: true,
            operations: 90,
            keys: 7,
            violated_keys: 0,
            stale_reads: 0,
        });
        let with = |row: &ScenarioResult, percent| {
            let mut row = row.clone();
            row.settings = [("read_percent".to_string(), percent)].into();
            row
        };
        let said = read_notes(&[&abd, &with(&log, 95.0)]);
        assert!(said[0].starts_with("abd: 50 % ") && said[1].starts_with("raft-rs: 95 % "), "{said:?}");
        assert!(read_notes(&[&log, &with(&abd, 0.0)]).is_empty());
    }

    #[test]
    fn differing_timeouts_are_listed_by_protocol() {
        let results = crate::samples::rows();
        let one = results[0].clone();
        let mut other = one.clone();
        other.protocol = "etcd".into();
        let shared = timing_notes(&[&one, &other]);
        assert_eq!(shared.len(), 1);
        assert!(shared[0].starts_with("Failure detection: heartbeats every"), "{shared:?}");
        other.timing = TimingUsed { heartbeat_ms: 100.0, election_min_ms: 1_000.0, election_max_ms: 1_000.0 };
        let own = timing_notes(&[&one, &other]);
        let expected =
            "Failure detection of etcd: heartbeats every 100 ms, elections after 1000 ms of silence";
        assert_eq!(own[1], expected);
    }
}
