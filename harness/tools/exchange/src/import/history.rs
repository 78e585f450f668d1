//! Histories of operations, as recorded by Jepsen and similar tools: each client's invocations and responses, with
//! their times.

use std::cmp::Ordering;
use std::collections::HashMap;

use super::clock::{Clock, Suspects, Time};
use super::histograms::{no_times, percentiles};
use super::lines::{self, FAULTS};
use super::notation::{Entries, Form, InLine};
use super::operation::{Action, Operation, Outcome};
use super::place::Place;
use super::values::{Value, Values};
use super::verdict::{Verdict, judge};
use super::{Found, Options, Row};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Invoke,
    Ok,
    Fail,
    Info,
}

struct Entry {
    place: Place,
    is_final: bool,
    process: Option<Value>,
    kind: Kind,
    what: Value,
    action: Action,
    key: Option<Value>,
    value: Option<Value>,
    at: Option<Time>,
}

/// The usual fields of an entry. A value counts as an entry if it has at least two of them.
const FIELDS: [&str; 4] = ["process", "type", "f", "value"];
/// The number of leading characters that are searched to recognise a damaged history.
const BEGINNING: usize = 1_000;

pub(super) fn read(text: &str, options: &Options) -> Option<Result<Found, String>> {
    let is_entry = match Entries::new(text).next()? {
        Ok((_, form)) => FIELDS.iter().filter(|name| form.field(name).is_some()).count() >= 2,
        Err(_) => {
            let begins: String = text.trim_start().chars().take(BEGINNING).collect();
            begins.starts_with(['{', '[', '('])
                && [":type", "\"process\""].iter().any(|name| begins.contains(name))
        }
    };
    if is_entry {
        return Some(found(Entries::new(text), options));
    }
    lines::entries(text).map(|entries| found(entries, options))
}

fn found<'a>(forms: impl Iterator<Item = InLine<'a>>, options: &Options) -> Result<Found, String> {
    let mut values = Values::new();
    let mut entries: Vec<Entry> = Vec::new();
    let (mut clock, mut suspects) = (None, Suspects::default());
    let mut place = Place::default();
    for form in forms {
        let (line, form) = form?;
        place = place.next(line);
        let Some(mut entry) = entry(place, &form, &mut values)? else { continue };
        let clock = clock.get_or_insert_with(|| Clock::of(&form, options.ns_per_time));
        entry.at = clock.time_of(entry.place, &form)?;
        if entry.at.is_none() {
            suspects.add(&form, entry.process, entry.kind == Kind::Invoke);
        }
        entries.push(entry);
    }
    let field = clock.map(|clock| clock.field).unwrap_or_default();
    let length_s = order_by_time(&mut entries, &field)?.map(|ns| ns as f64 / 1e9);
    let is_order_certain = overlap_ties(&mut entries);
    let ordered = operations(&entries, &values)?;
    let rows = rows(&ordered, length_s, &values);
    if let Some(doubt) = suspects.doubt() {
        let operations = ordered.iter().filter(|operation| operation.is_done()).count() as u64;
        let verdict = Verdict { operations, undecided: vec![doubt], ..Verdict::default() };
        return Ok(Found { rows, verdict: Some(verdict), findings: Vec::new() });
    }
    let (mut verdict, mut findings, values) = judge(ordered, options, values);
    if !verdict.violations.is_empty() && !is_order_certain {
        // A violation counts only if no reordering of entries with equal timestamps removes it.
        let mut overlapping = operations(&entries, &values)?;
        widen_to_ticks(&mut overlapping, &entries);
        (verdict, findings, _) = judge(overlapping, options, values);
        if verdict.violations.is_empty() {
            verdict.undecided.push(format!(
                "the history: its verdict depends on the order of entries with equal times. Record finer times, or remove \
                 `{field}` if the file has the true order"
            ));
        }
    }
    Ok(Found { rows, verdict: Some(verdict), findings })
}

fn kind_of(form: &Form) -> Option<Kind> {
    let Form::Text(name) = form else { return None };
    match name.trim().trim_start_matches(':').to_ascii_lowercase().as_str() {
        "invoke" => Some(Kind::Invoke),
        "ok" => Some(Kind::Ok),
        "fail" => Some(Kind::Fail),
        "info" => Some(Kind::Info),
        _ => None,
    }
}

/// Parses an entry without its time. Returns `None` if it belongs to the fault injector rather than to a client.
fn entry(place: Place, form: &Form, values: &mut Values) -> Result<Option<Entry>, String> {
    let Form::Map(_) = form else { return Err(format!("{place} is not an operation")) };
    let process = form.field("process").filter(|process| **process != Form::Nil);
    if matches!(process, Some(Form::Text(name)) if name.trim_start_matches(':').eq_ignore_ascii_case(FAULTS))
    {
        return Ok(None);
    }
    let kind = form.field("type").ok_or(format!("{place} has no `type`"))?;
    let kind = kind_of(kind).ok_or(format!("{place}: its `type` is none of invoke, ok, fail and info"))?;
    let value = form.field("value");
    let what = match form.field("f") {
        Some(Form::Text(name)) => name.trim().trim_start_matches(':').to_ascii_lowercase(),
        // Elle's files contain only transactions, so they may omit `f`.
        None | Some(Form::Nil) if value.is_some_and(is_list_of_lists) => "txn".into(),
        _ => return Err(format!("{place} has no `f`, which names the operation")),
    };
    Ok(Some(Entry {
        place,
        is_final: matches!(form.field("final?").or(form.field("final")), Some(Form::Text(word)) if word == "true"),
        process: process.map(|process| values.add(process)),
        kind,
        action: Action::of(&what),
        what: values.add_text(&what),
        key: form.field("key").filter(|key| **key != Form::Nil).map(|key| values.add(key)),
        value: value.map(|value| values.add(value)),
        at: None,
    }))
}

fn is_list_of_lists(form: &Form) -> bool {
    matches!(form, Form::List(steps) if steps.iter().all(|step| matches!(step, Form::List(_))))
}

/// Sorts the entries by time, if they have times, and returns the history's duration in nanoseconds.
fn order_by_time(entries: &mut [Entry], field: &str) -> Result<Option<i64>, String> {
    if entries.iter().all(|entry| entry.at.is_none()) {
        return Ok(None);
    }
    if let Some(entry) = entries.iter().find(|entry| entry.at.is_none()) {
        return Err(format!(
            "{} has no `{field}`, but other entries do: add it to all entries or to none",
            entry.place
        ));
    }
    entries.sort_by_key(|entry| entry.at);
    let at = |entry: Option<&Entry>| Some(entry?.at?.ns);
    let length =
        at(entries.last()).zip(at(entries.first())).and_then(|(last, first)| last.checked_sub(first));
    Ok(length.filter(|ns| *ns > 0))
}

fn is_same_tick(one: &Entry, other: &Entry) -> bool {
    one.at.is_some() && one.at == other.at
}

/// Reorders entries with equal timestamps so that their operations overlap, because the true order is unknown. Within a
/// clock tick, invocations move to the front and completions to the back, as far as the order within each process
/// allows.
///
/// Returns whether no other order makes more operations overlap. That is the case unless several processes each
/// complete one operation and invoke the next within one tick.
fn overlap_ties(entries: &mut [Entry]) -> bool {
    let mut is_certain = true;
    for tick in entries.chunk_by_mut(is_same_tick).filter(|tick| tick.len() > 1) {
        // The locations of each process's first and last entry in this tick.
        let mut ends: HashMap<Option<Value>, (Place, Place)> = HashMap::new();
        for entry in &*tick {
            ends.entry(entry.process).or_insert((entry.place, entry.place)).1 = entry.place;
        }
        let side = |entry: &Entry| match (entry.kind == Kind::Invoke, ends[&entry.process]) {
            (true, (first, _)) if first == entry.place => Ordering::Less,
            (false, (_, last)) if last == entry.place => Ordering::Greater,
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
fn widen_to_ticks(operations: &mut [Operation], entries: &[Entry]) {
    let mut order = Vec::from_iter(0..entries.len());
    order.sort_by_key(|&place| (entries[place].at, entries[place].kind != Kind::Invoke));
    let mut moved = vec![0; entries.len()];
    order.into_iter().enumerate().for_each(|(new, old)| moved[old] = new);
    for operation in operations {
        (operation.began, operation.ended) = (moved[operation.began], operation.ended.map(|old| moved[old]));
    }
}

fn operations(entries: &[Entry], values: &Values) -> Result<Vec<Operation>, String> {
    // Completions alone are enough to check transactions, although they do not show when each one began.
    let has_answers_only =
        entries.iter().all(|entry| entry.kind != Kind::Invoke && entry.action == Action::Transact);
    let mut operations: Vec<Operation> = Vec::with_capacity(entries.len() / 2);
    // The open operation of each process: its index, its start time and its location in the file.
    let mut open: HashMap<Option<Value>, (usize, Option<i64>, Place)> = HashMap::new();
    for (position, entry) in entries.iter().enumerate() {
        let &Entry { place, is_final, process, kind, what, action, key, value, at } = entry;
        let at_ns = at.map(|at| at.ns);
        if kind == Kind::Invoke || has_answers_only {
            let known = open.insert(process, (operations.len(), at_ns, place));
            if let Some((.., before)) = known.filter(|_| !has_answers_only) {
                let name = name_of(process, place, values)?;
                return Err(format!(
                    "{place}: {name} invokes another operation before that of {before} has completed"
                ));
            }
            let (outcome, ended, ns) = (Outcome::Unknown, None, None);
            operations.push(Operation {
                entry: place,
                process,
                is_final,
                what,
                action,
                key,
                asked: value,
                outcome,
                began: position,
                ended,
                ns,
            });
            if kind == Kind::Invoke {
                continue;
            }
        }
        let Some((index, began_ns, _)) = open.remove(&process) else {
            return Err(without_question(entries, entry, &name_of(process, place, values)?));
        };
        let operation = &mut operations[index];
        operation.is_final |= is_final;
        operation.outcome = match kind {
            Kind::Ok => Outcome::Done(value),
            Kind::Fail => Outcome::Refused,
            Kind::Info | Kind::Invoke => continue,
        };
        if !has_answers_only {
            operation.ended = Some(position);
            operation.ns = at_ns.zip(began_ns).map(|(ended, began)| ended.saturating_sub(began));
        }
    }
    Ok(operations)
}

fn name_of(process: Option<Value>, place: Place, values: &Values) -> Result<String, String> {
    let process = process.ok_or(format!("{place} has no `process`, which identifies the client"))?;
    Ok(format!("process {}", values.name(process)))
}

/// Returns the error message for a completion without a preceding invocation.
fn without_question(entries: &[Entry], answer: &Entry, name: &str) -> String {
    let place = answer.place;
    // Look for an invocation that precedes the completion in the file but has a later time.
    let mut later = entries.iter().filter(|entry| entry.at > answer.at && entry.place < place);
    match later.find(|entry| entry.process == answer.process && entry.kind == Kind::Invoke) {
        Some(question) => format!(
            "{place} completes the operation of {}, but has an earlier time: the clock was set back, or the times come \
             from two clocks. Without `time`, the order in the file is used",
            question.place
        ),
        None => {
            format!("{place}: {name} completes an operation that it never invoked: is the beginning missing?")
        }
    }
}

/// Returns a row for each kind of operation.
fn rows(operations: &[Operation], length_s: Option<f64>, values: &Values) -> Vec<Row> {
    let mut kinds: HashMap<Value, Vec<&Operation>> = HashMap::new();
    operations.iter().for_each(|operation| kinds.entry(operation.what).or_default().push(operation));
    let row = |(what, operations): (Value, Vec<&Operation>)| {
        let done: Vec<&&Operation> = operations.iter().filter(|operation| operation.is_done()).collect();
        let mut times = no_times();
        done.iter()
            .filter_map(|operation| operation.ns)
            .for_each(|ns| times.record(ns as u64).unwrap_or_default());
        Row {
            requests: values.name(what),
            with_waiting: Some(false),
            per_s: length_s.map(|length_s| done.len() as f64 / length_s),
            success: Some(done.len() as f64 / operations.len() as f64),
            ns: percentiles(&times, 1.0),
        }
    };
    let mut rows: Vec<Row> = kinds.into_iter().map(row).collect();
    rows.sort_by(|a, b| a.requests.cmp(&b.requests));
    rows
}
