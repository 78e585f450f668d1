//! The notes below a scenario's table, which list whatever disturbed, invalidated or changed its rows.

use consensus_bench_data::metric::{self, Variant};
use consensus_bench_data::results::{
    NO_OP, Number, OF_PROGRAMS, Outcome, RegisterCheck, ScenarioResult, excludes_power_failures,
    guarantee_in_words, quorums_in_words, verdict_of,
};

use crate::faults::faults_not_measured;
use crate::machines::machines_note;
use crate::quantity::{self, in_unit};
use crate::reasons::merge_reasons;
use crate::timeline::timeline_departures;
use crate::{RowNames, Rows, missing_numbers};

const NAME_CLASH_WARNING: &str = "An earlier table has the same scenario name but a different kind of measurement or different events, so don't compare the two";

/// Returns the notes on the rows of an answer with these numbers, one line each.
pub(crate) fn row_notes<'a>(
    rows: &Rows,
    mut numbers: impl Iterator<Item = &'a Number>,
    is_detailed: bool,
) -> Vec<String> {
    let names: Vec<_> = rows.all.iter().map(|row| rows.name_of(row)).collect();
    let named = || rows.all.iter().zip(names.iter().map(String::as_str));
    let named_shown = || named().filter(|(row, _)| crate::shows_numbers(row));
    // Merging turns the numbers of several rows into a range.
    let merged = |said: Vec<(_, String)>| match is_detailed {
        true => said.into_iter().map(|(name, reason)| (vec![name], reason)).collect(),
        false => merge_reasons(said),
    };
    let disturbed =
        named_shown().flat_map(|(row, name)| row.disturbed.iter().map(move |reason| (name, reason.clone())));
    let line = |(names, reason): (Vec<&str>, String)| match names.len() {
        1 => format!("* {} was disturbed: {reason}", names[0]),
        count if count == rows.shown().count() => format!("* Every row was disturbed: {reason}"),
        _ => format!("* {} were disturbed: {reason}", names.join(", ")),
    };
    let mut notes: Vec<String> = merged(disturbed.collect()).into_iter().map(line).collect();
    if rows.shown().any(|result| result.outcome == Outcome::Interrupted) {
        notes.push("† marks an interrupted row: its numbers cover what ran until then".into());
    }
    let piped = rows.shown().filter(|result| result.is_piped());
    notes.extend(piped.map(|result| format!("{}: {OF_PROGRAMS}", result.protocol)));
    let left_out = rows.shown().filter_map(|row| row.left_out_share()).max_by(f64::total_cmp);
    let excludes = numbers.any(|number| number.metric.key.variant() == Variant::OutsideStalls);
    if let Some(share) = left_out.filter(|_| excludes) {
        notes.push(format!(
            "Response times exclude requests that were in flight while the machine was stalled: {} at most",
            quantity::share(share)
        ));
    }
    notes.extend(read_notes(&rows.shown().collect::<Vec<_>>()));
    notes.extend(rows.shown().next().and_then(machines_note));
    notes.extend(rows.shown().flat_map(faults_not_measured));
    notes.extend(rows.all.iter().flat_map(|row| timeline_departures(row)));
    let held_back = named_shown().filter_map(|(row, name)| Some((name, held_back(row.throttled_share()?))));
    let said = held_back.chain(named().filter_map(|(row, name)| Some((name, missing_numbers(row)?))));
    notes.extend(
        merged(said.collect()).into_iter().map(|(names, reason)| format!("{}: {reason}", names.join(", "))),
    );
    notes.extend(rows.reuses_scenario_name().then(|| NAME_CLASH_WARNING.into()));
    if is_detailed {
        for (row, name) in named() {
            notes.extend(row_details(row).into_iter().map(|note| format!("{name}: {note}")));
        }
        if rows.all.iter().any(|row| !row.phases.is_empty() || !row.faults.is_empty()) {
            notes.extend(timing_notes(&rows.all));
        }
        notes.extend(quorum_notes(&rows.all));
        notes.extend(guarantee_notes(&rows.all));
    }
    notes
}

/// Returns the details on a row's disk, its machine and its safety check.
fn row_details(row: &ScenarioResult) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(fsync) = &row.fsync {
        let [p50, p99] = [fsync.p50_ns, fsync.p99_ns].map(|ns| in_unit(ns as f64, "ns"));
        notes.push(format!("one append with fdatasync takes {p50} here, with a p99 of {p99}"));
    }
    if let Some(share) = row.left_out_share() {
        notes.push(format!(
            "{} of the requests were in flight while the machine was stalled",
            quantity::share(share)
        ));
    }
    notes.extend(row.safety.violations.iter().cloned());
    let verdict = verdict_of(row);
    if verdict.broke_promise() || verdict.source().is_some() {
        notes.push(verdict.to_string());
    }
    notes.extend(row.safety.registers.iter().map(describe_linearizability));
    notes
}

/// Returns a note on the protocols whose guarantee excludes crashes of machines, if there are any.
pub fn note_on_power_failures(rows: &[&ScenarioResult]) -> Option<String> {
    let weaker = rows.iter().filter(|row| excludes_power_failures(&row.promise));
    let names: std::collections::BTreeSet<_> = weaker.map(|row| row.protocol.as_str()).collect();
    let names: Vec<_> = names.into_iter().collect();
    (!names.is_empty()).then(|| {
        format!("For {}, commits survive crashes of processes, but not of machines", names.join(", "))
    })
}

/// Returns notes on the rows' guarantees and on their definitions of a commit, where these differ. Adapters describe a
/// commit in their own words, so only the guarantee determines whether rows can be ranked together.
fn guarantee_notes(rows: &[&ScenarioResult]) -> Vec<String> {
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
    let line = |(said, names)| {
        if is_general { format!("In every row, {said}") } else { format!("For {names}, {said}") }
    };
    groups.into_iter().map(line).collect()
}

/// Describes the throttling of a run that used up its CPU quota in this share of the quota's periods.
fn held_back(share: f64) -> String {
    format!(
        "the CPU quota was used up in {} of its periods; response times include throttling and machine stalls",
        quantity::share(share)
    )
}

/// Returns notes on the quorum size of each step. Protocols with the same quorums share a line.
fn quorum_notes(rows: &[&ScenarioResult]) -> Vec<String> {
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

#[cfg(test)]
mod tests {
    use consensus_bench_data::results::{ClusterQuorums, Metric, TimingUsed};

    use super::*;

    #[test]
    fn guarantee_note_ignores_how_commits_are_described() {
        let said = |promises: [&str; 2], commits: [&str; 2]| {
            let mut rows = crate::samples::rows();
            for (row, (promise, commit)) in rows.iter_mut().zip(promises.into_iter().zip(commits)) {
                row.promise = promise.into();
                row.commit_means = commit.into();
            }
            guarantee_notes(&[&rows[0], &rows[1]])
        };
        let commits = ["A commit means", "  - raft-rs: at a majority", "  - openraft: at a quorum"];
        assert_eq!(said(["one order"; 2], ["at a majority", "at a quorum"]), commits);
        let promises =
            ["These rows have different guarantees", "  - raft-rs: one order", "  - openraft: stale reads"];
        assert_eq!(said(["one order", "stale reads"], ["at a majority"; 2]), promises);
        assert_eq!(said(["one order", ""], ["at a majority"; 2]), [""; 0], "older results have no promise");
    }

    #[test]
    fn rows_without_spinning_get_a_note() {
        let mut rows = crate::samples::rows();
        let said = |rows: &[ScenarioResult]| crate::numbers::response_notes(&[&rows[0], &rows[1]]).join("\n");
        let spun = Metric::measured(metric::SPIN_CPU_NS_PER_REQUEST, 9e4, None, 1);
        rows[0].metrics.push(spun.clone());
        assert!(said(&rows).contains("For openraft, threads slept"), "{}", said(&rows));
        rows[1].metrics.push(spun);
        assert!(!said(&rows).contains("threads slept"), "{}", said(&rows));
    }

    #[test]
    fn protocols_of_the_same_quorums_share_a_line() {
        let quorums = |commit| {
            let steps = [("commit".to_string(), commit)].into();
            vec![ClusterQuorums { replicas: 3, steps }]
        };
        let said = |rows: &[ScenarioResult]| quorum_notes(&rows.iter().collect::<Vec<_>>());
        let mut rows = crate::samples::rows();
        assert_eq!(said(&rows), [""; 0], "older results have none");
        rows.push(rows[0].clone());
        rows.iter_mut().for_each(|result| result.quorums = quorums(2));
        assert_eq!(said(&rows), ["Quorums of raft-rs, openraft, in replicas: of 3: commit 2"]);
        rows[1].quorums = quorums(3);
        let apart = [
            "Quorums of raft-rs, in replicas: of 3: commit 2",
            "Quorums of openraft, in replicas: of 3: commit 3",
        ];
        assert_eq!(said(&rows), apart);
        assert!(crate::full_tables(&rows).contains(&apart.join("\n")));
    }

    #[test]
    fn library_specific_election_timeouts_get_a_note() {
        let mut rows = crate::samples::rows();
        assert!(!crate::full_tables(&rows).contains("Failure detection of"));
        for (key, value) in [(metric::ELECTION_WINDOW_NS_MIN, 201e6), (metric::ELECTION_WINDOW_NS_MAX, 300e6)]
        {
            let like = rows[1].metrics[0].clone();
            rows[1].metrics.push(Metric { key: key.clone(), value, ..like });
        }
        let line =
            "Failure detection of openraft: heartbeats every 50 ms, elections after 201 to 300 ms of silence";
        assert!(
            crate::full_tables(&rows).lines().any(|shown| shown == line),
            "{}",
            crate::full_tables(&rows)
        );
    }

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
        assert!(
            said[0].starts_with("For abd, 50 % ") && said[1].starts_with("For raft-rs, 95 % "),
            "{said:?}"
        );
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
