//! Histories of operations, as recorded by Jepsen and similar tools: each client's invocations and responses, with
//! their times.

use std::cmp::Ordering;
use std::collections::HashMap;

use super::clock::{ClockCandidates, TimeField, Timestamp};
use super::histograms::{empty_histogram, percentiles};
use super::lines::{self, NEMESIS};
use super::notation::{Entries, EntryResult, ParsedValue};
use super::operation::{Operation, OperationKind, OperationOutcome};
use super::place::Location;
use super::runs::Indexes;
use super::values::{ValueId, Values};
use super::verdict::{HistoryVerdict, check_history};
use super::{ImportedRow, Options, ParsedFile};

#[derive(Clone, Copy, Debug, PartialEq)]
enum EntryType {
    Invoke,
    Ok,
    Fail,
    Info,
}

struct HistoryEntry {
    location: Location,
    is_final: bool,
    process: Option<ValueId>,
    kind: EntryType,
    what: ValueId,
    action: OperationKind,
    key: Option<ValueId>,
    value: Option<ValueId>,
    at: Option<Timestamp>,
}

/// The usual fields of an entry. A value counts as an entry if it has at least two of them.
const FIELDS: [&str; 4] = ["process", "type", "f", "value"];
/// The number of leading characters that are searched to recognise a damaged history.
const SNIFFED_CHARS: usize = 1_000;

pub(super) fn read(text: &str, options: &Options) -> Option<Result<ParsedFile, String>> {
    let is_history = match Entries::new(text).next()? {
        Ok((_, form)) => is_entry(&form),
        Err(_) => {
            let begins: String = text.trim_start().chars().take(SNIFFED_CHARS).collect();
            begins.starts_with(['{', '[', '('])
                && [":type", "\"process\""].iter().any(|name| begins.contains(name))
        }
    };
    is_history.then(|| parse_and_check(Entries::new(text), options))
}

fn is_entry(form: &ParsedValue) -> bool {
    FIELDS.iter().filter(|name| form.field(name).is_some()).count() >= 2
}

/// Returns whether a text begins with a map in EDN, whose keys are keywords.
pub(super) fn is_edn_map(text: &str) -> bool {
    text.trim_start().strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with(':'))
}

/// Returns whether a text is Jepsen's `results.edn`. It may quote operations, but is none.
pub(super) fn is_verdict_of_jepsen(text: &str) -> bool {
    is_edn_map(text)
        && !matches!(Entries::new(text).next(), Some(Ok((_, form))) if is_entry(&form))
        && text.contains(":valid?")
}

/// Reads a history with one entry in each line.
pub(super) fn read_lines(text: &str, options: &Options) -> Option<Result<ParsedFile, String>> {
    lines::entries(text).map(|entries| parse_and_check(entries, options))
}

/// Returns whether a line holds a client's invocation as a map. Jepsen's logs quote such maps only within other text.
pub(super) fn is_result(line: &str) -> bool {
    let is_map =
        line.trim_start_matches('[').starts_with('{') && line.trim_end_matches([',', ']']).ends_with('}');
    line.contains("\"invoke\"") || is_map && line.contains(":invoke") && line.contains(":process")
}

fn parse_and_check<'a>(
    forms: impl Iterator<Item = EntryResult<'a>>,
    options: &Options,
) -> Result<ParsedFile, String> {
    let mut values = Values::new();
    let mut entries: Vec<HistoryEntry> = Vec::new();
    let mut clock = None;
    let mut candidates = ClockCandidates::default();
    let mut location = Location::default();
    let mut indexes = Indexes::default();
    for form in forms {
        let (line, form) = form?;
        location = location.next(line);
        let entry = parse_entry(location, &form, &mut values)?;
        indexes.add(location, &form, entry.as_ref().and_then(|entry| entry.process))?;
        let Some(mut entry) = entry else { continue };
        let clock = clock.get_or_insert_with(|| TimeField::detect(&form, options.ns_per_time));
        entry.at = clock.time_of(entry.location, &form)?;
        if entry.at.is_none() {
            candidates.add(&form, entry.process, entry.kind == EntryType::Invoke);
        }
        entries.push(entry);
    }
    let field = clock.map(|clock| clock.field).unwrap_or_default();
    let length_s = order_by_time(&mut entries, &field)?.map(|ns| ns as f64 / 1e9);
    let is_order_certain = overlap_ties(&mut entries);
    let ordered = pair_into_operations(&entries, &values)?;
    let rows = rows(&ordered, length_s, &values);
    if let Some(doubt) = candidates.reason_to_distrust_order() {
        let operations = ordered.iter().filter(|operation| operation.is_done()).count() as u64;
        let verdict = HistoryVerdict { operations, undecided: vec![doubt], ..HistoryVerdict::default() };
        return Ok(ParsedFile { rows, verdict: Some(verdict), findings: Vec::new() });
    }
    let (mut verdict, mut findings, values) = check_history(ordered, options, values);
    if !verdict.violations.is_empty() && !is_order_certain {
        // A violation counts only if no reordering of entries with equal timestamps removes it.
        let mut overlapping = pair_into_operations(&entries, &values)?;
        widen_to_ticks(&mut overlapping, &entries);
        (verdict, findings, _) = check_history(overlapping, options, values);
        if verdict.violations.is_empty() {
            verdict.undecided.push(format!(
                "the history: its verdict depends on the order of entries with equal times. Record finer times, or remove \
                 `{field}` if the file has the true order"
            ));
        }
    }
    Ok(ParsedFile { rows, verdict: Some(verdict), findings })
}

fn parse_entry_type(form: &ParsedValue) -> Option<EntryType> {
    let ParsedValue::Text(name) = form else { return None };
    match name.trim().trim_start_matches(':').to_ascii_lowercase().as_str() {
        "invoke" => Some(EntryType::Invoke),
        "ok" => Some(EntryType::Ok),
        "fail" => Some(EntryType::Fail),
        "info" => Some(EntryType::Info),
        _ => None,
    }
}

/// Parses an entry without its time. Returns `None` if it belongs to the fault injector rather than to a client.
fn parse_entry(
    location: Location,
    form: &ParsedValue,
    values: &mut Values,
) -> Result<Option<HistoryEntry>, String> {
    let ParsedValue::Map(_) = form else { return Err(format!("{location} is not an operation")) };
    let process = form.field("process").filter(|process| **process != ParsedValue::Nil);
    if matches!(process, Some(ParsedValue::Text(name)) if name.trim_start_matches(':').eq_ignore_ascii_case(NEMESIS))
    {
        return Ok(None);
    }
    let kind = form.field("type").ok_or(format!("{location} has no `type`"))?;
    let kind =
        parse_entry_type(kind).ok_or(format!("{location}: its `type` is not invoke, ok, fail or info"))?;
    let value = form.field("value");
    let what = match form.field("f") {
        Some(ParsedValue::Text(name)) => name.trim().trim_start_matches(':').to_ascii_lowercase(),
        // Elle's files contain only transactions, so they may omit `f`.
        None | Some(ParsedValue::Nil) if value.is_some_and(is_list_of_lists) => "txn".into(),
        _ => return Err(format!("{location} has no `f`, which names the operation")),
    };
    Ok(Some(HistoryEntry {
        location,
        is_final: matches!(form.field("final?").or(form.field("final")), Some(ParsedValue::Text(word)) if word == "true"),
        process: process.map(|process| values.add(process)),
        kind,
        action: OperationKind::from_name(&what),
        what: values.add_text(&what),
        key: form.field("key").filter(|key| **key != ParsedValue::Nil).map(|key| values.add(key)),
        value: value.map(|value| values.add(value)),
        at: None,
    }))
}

fn is_list_of_lists(form: &ParsedValue) -> bool {
    matches!(form, ParsedValue::List(steps) if steps.iter().all(|step| matches!(step, ParsedValue::List(_))))
}

/// Sorts the entries by time, if they have times, and returns the history's duration in nanoseconds.
fn order_by_time(entries: &mut [HistoryEntry], field: &str) -> Result<Option<i64>, String> {
    if entries.iter().all(|entry| entry.at.is_none()) {
        return Ok(None);
    }
    if let Some(entry) = entries.iter().find(|entry| entry.at.is_none()) {
        return Err(format!(
            "{} has no `{field}`, but other entries do: add it to all entries or to none",
            entry.location
        ));
    }
    entries.sort_by_key(|entry| entry.at);
    let at = |entry: Option<&HistoryEntry>| Some(entry?.at?.ns);
    let length =
        at(entries.last()).zip(at(entries.first())).and_then(|(last, first)| last.checked_sub(first));
    Ok(length.filter(|ns| *ns > 0))
}

fn is_same_tick(one: &HistoryEntry, other: &HistoryEntry) -> bool {
    one.at.is_some() && one.at == other.at
}

/// Reorders entries with equal timestamps so that their operations overlap, because the true order is unknown. Within a
/// clock tick, invocations move to the front and completions to the back, as far as the order within each process
/// allows.
///
/// Returns whether no other order makes more operations overlap. That is the case unless several processes each
/// complete one operation and invoke the next within one tick.
fn overlap_ties(entries: &mut [HistoryEntry]) -> bool {
    let mut is_certain = true;
    for tick in entries.chunk_by_mut(is_same_tick).filter(|tick| tick.len() > 1) {
        // The locations of each process's first and last entry in this tick.
        let mut ends: HashMap<Option<ValueId>, (Location, Location)> = HashMap::new();
        for entry in &*tick {
            ends.entry(entry.process).or_insert((entry.location, entry.location)).1 = entry.location;
        }
        let side = |entry: &HistoryEntry| match (entry.kind == EntryType::Invoke, ends[&entry.process]) {
            (true, (first, _)) if first == entry.location => Ordering::Less,
            (false, (_, last)) if last == entry.location => Ordering::Greater,
            _ => Ordering::Equal,
        };
        tick.sort_by_key(side);
        let mut chained = tick.iter().filter(|entry| side(entry).is_eq()).map(|entry| entry.process);
        let first = chained.next();
        is_certain &= chained.all(|process| Some(process) == first);
    }
    is_certain
}

/// Moves all invocations of a clock tick before all its completions, even within one process.
fn widen_to_ticks(operations: &mut [Operation], entries: &[HistoryEntry]) {
    let mut order: Vec<_> = (0..entries.len()).collect();
    order.sort_by_key(|&index| (entries[index].at, entries[index].kind != EntryType::Invoke));
    let mut moved = vec![0; entries.len()];
    order.into_iter().enumerate().for_each(|(new, old)| moved[old] = new);
    for operation in operations {
        (operation.began, operation.ended) = (moved[operation.began], operation.ended.map(|old| moved[old]));
    }
}

fn pair_into_operations(entries: &[HistoryEntry], values: &Values) -> Result<Vec<Operation>, String> {
    // Completions alone are enough to check transactions, although they do not show when each one began.
    let has_answers_only = entries
        .iter()
        .all(|entry| entry.kind != EntryType::Invoke && entry.action == OperationKind::Transact);
    let mut operations: Vec<Operation> = Vec::with_capacity(entries.len() / 2);
    // The open operation of each process: its index, its start time and its location in the file.
    let mut open: HashMap<Option<ValueId>, (usize, Option<i64>, Location)> = HashMap::new();
    for (position, entry) in entries.iter().enumerate() {
        let &HistoryEntry { location, is_final, process, kind, what, action, key, value, at } = entry;
        let at_ns = at.map(|at| at.ns);
        if kind == EntryType::Invoke || has_answers_only {
            let known = open.insert(process, (operations.len(), at_ns, location));
            if let Some((.., before)) = known.filter(|_| !has_answers_only) {
                let name = describe_process(process, location, values)?;
                return Err(format!(
                    "{location}: {name} invokes another operation before the one in {before} has completed"
                ));
            }
            let outcome = OperationOutcome::Unknown;
            let ended = None;
            let ns = None;
            operations.push(Operation {
                location,
                process,
                is_final,
                what,
                action,
                key,
                argument: value,
                outcome,
                began: position,
                ended,
                ns,
            });
            if kind == EntryType::Invoke {
                continue;
            }
        }
        let Some((index, began_ns, _)) = open.remove(&process) else {
            return Err(missing_invocation_error(
                entries,
                entry,
                &describe_process(process, location, values)?,
            ));
        };
        let operation = &mut operations[index];
        check_completion(operation, entry, values)?;
        operation.key = operation.key.or(key);
        operation.is_final |= is_final;
        if !has_answers_only {
            operation.ns = at_ns.zip(began_ns).map(|(ended, began)| ended.saturating_sub(began));
        }
        operation.outcome = match kind {
            EntryType::Ok => OperationOutcome::Done(value),
            EntryType::Fail => OperationOutcome::Refused,
            EntryType::Info | EntryType::Invoke => continue,
        };
        if !has_answers_only {
            operation.ended = Some(position);
        }
    }
    Ok(operations)
}

/// Fails if a completion names another operation or key than its invocation, because then entries are missing.
fn check_completion(operation: &Operation, completion: &HistoryEntry, values: &Values) -> Result<(), String> {
    let is_other = operation.action != completion.action && completion.action != OperationKind::Other;
    let names = is_other.then_some(("f", (operation.what, completion.what)));
    let keys = operation.key.zip(completion.key).filter(|(asked, answered)| asked != answered);
    let Some((field, (asked, answered))) = names.or(keys.map(|keys| ("key", keys))) else { return Ok(()) };
    Err(format!(
        "{} has the `{field}` {}, but completes the operation in {}, which has {}: are entries missing?",
        completion.location,
        values.format(answered),
        operation.location,
        values.format(asked)
    ))
}

fn describe_process(process: Option<ValueId>, location: Location, values: &Values) -> Result<String, String> {
    let process = process.ok_or(format!("{location} has no `process`, which identifies the client"))?;
    Ok(format!("process {}", values.format(process)))
}

/// Returns the error message for a completion without a preceding invocation.
fn missing_invocation_error(entries: &[HistoryEntry], answer: &HistoryEntry, name: &str) -> String {
    let location = answer.location;
    // Look for an invocation that precedes the completion in the file but has a later time.
    let mut later = entries.iter().filter(|entry| entry.at > answer.at && entry.location < location);
    match later.find(|entry| entry.process == answer.process && entry.kind == EntryType::Invoke) {
        Some(invocation) => format!(
            "{location} completes the operation of {}, but has an earlier time: the clock was set back, or the times come \
             from two clocks. Without `time`, the order in the file is used",
            invocation.location
        ),
        None => {
            format!(
                "{location}: {name} completes an operation that it never invoked: is the beginning missing?"
            )
        }
    }
}

/// Returns a row for each kind of operation.
fn rows(operations: &[Operation], length_s: Option<f64>, values: &Values) -> Vec<ImportedRow> {
    let mut kinds: HashMap<ValueId, Vec<&Operation>> = HashMap::new();
    operations.iter().for_each(|operation| kinds.entry(operation.what).or_default().push(operation));
    let mut rows: Vec<ImportedRow> =
        kinds.into_iter().map(|(what, operations)| row(values.format(what), &operations, length_s)).collect();
    rows.sort_by(|a, b| a.requests.cmp(&b.requests));
    rows
}

/// Returns the row of one kind of operation. A refusal, such as a failed comparison, is an answer but has no part in the
/// times. An operation without an answer counts as slower than every answer, or with its wait if that was longer.
fn row(requests: String, operations: &[&Operation], length_s: Option<f64>) -> ImportedRow {
    let done: Vec<&Operation> = operations.iter().copied().filter(|operation| operation.is_done()).collect();
    let mut times = empty_histogram();
    for ns in done.iter().filter_map(|operation| operation.ns) {
        times.record(ns as u64).unwrap_or_default();
    }

    let slowest_ns = done.iter().filter_map(|operation| operation.ns).max();
    let mut unanswered = 0;
    for operation in operations.iter().filter(|one| matches!(one.outcome, OperationOutcome::Unknown)) {
        unanswered += 1;
        if let Some(ns) = operation.ns.max(slowest_ns) {
            times.record(ns as u64).unwrap_or_default();
        }
    }

    let timed = done.len() + unanswered;
    ImportedRow {
        requests,
        with_waiting: Some(false),
        per_s: length_s.map(|length_s| done.len() as f64 / length_s),
        success: Some(done.len() as f64 / operations.len() as f64),
        ns: percentiles(&times, 1.0),
        answered: if timed > 0 { Some(done.len() as f64 / timed as f64) } else { None },
    }
}
