//! Transactions that append to lists and read them.
//!
//! Each level also prohibits what the levels above it do.
//!
//! | level | what it prohibits |
//! |---|---|
//! | read committed | impossible reads, and cycles of write-write and write-read dependencies (G0, G1) |
//! | snapshot isolation | lost updates, and cycles that never have two anti-dependencies in a row |
//! | serializable | any cycle of dependencies and anti-dependencies |
//! | strict serializable | any cycle once the order in real time is added |

use std::collections::BTreeSet;

use consensus_bench_run::safety::transactions::{
    Anomaly, AppendedTwice, DependencyKind, IsolationLevel, Link, Transaction, TransactionOutcome,
    TransactionStep, check as check_all,
};

use super::initial::remove_earlier_elements;
use super::{
    HistoryChecker, Location, NIL, Operation, OperationKind, OperationOutcome, UnexplainedResult, ValueId,
    Values,
};

pub(super) fn check(checker: &mut HistoryChecker, operations: &[Operation], promise: IsolationLevel) {
    let leave = |checker: &mut HistoryChecker, why: String| {
        checker.mark_unchecked(format!("the transactions: {why}"))
    };
    // Completions without invocations do not show which transactions ended before others began.
    let knows_times = operations.iter().any(|operation| operation.ended.is_some());
    let (promise, because) = match promise {
        IsolationLevel::StrictlySerializable if !knows_times => {
            (IsolationLevel::Serializable, "; the file does not record when transactions began")
        }
        _ => (promise, ""),
    };
    checker.verdict.checked = "list".into();
    checker.verdict.promise = format!("{}{because}", isolation_level_name(promise));
    let transactions: Result<Vec<Transaction>, String> =
        operations.iter().map(|operation| parse_transaction(operation, &checker.values)).collect();
    let mut transactions = match transactions {
        Ok(transactions) => transactions,
        Err(why) => return leave(checker, why),
    };
    for key in remove_earlier_elements(&mut transactions) {
        let key = checker.values.format(ValueId::from_number(key));
        checker.mark_unchecked(format!(
            "list {key}: its reads are wrong unless it had elements before the history, so record one that begins with empty lists"
        ));
    }
    let steps = || transactions.iter().flat_map(|transaction| &transaction.steps);
    checker.verdict.keys = steps().map(TransactionStep::key).collect::<BTreeSet<_>>().len() as u64;
    let committed =
        transactions.iter().filter(|transaction| transaction.fate == TransactionOutcome::Committed);
    if !committed
        .flat_map(|transaction| &transaction.steps)
        .any(|step| matches!(step, TransactionStep::Read(..)))
    {
        return leave(checker, "no successful transaction read anything, so nothing could be checked".into());
    }
    match check_all(&transactions) {
        Ok(anomalies) => {
            for anomaly in anomalies.iter().filter(|anomaly| anomaly.breaks() <= promise) {
                let named = involved_transactions(anomaly).into_iter().map(|one| operations[one].location);
                checker.record_violation(
                    UnexplainedResult::new(describe_anomaly(anomaly, operations, &checker.values), named),
                    operations,
                );
            }
        }
        Err(AppendedTwice { key, element }) => {
            let [key, element] = [key, element].map(|one| checker.values.format(ValueId::from_number(one)));
            leave(
                checker,
                format!("{element} was appended to {key} twice, so a read does not show which append it saw"),
            );
        }
    }
}

fn parse_transaction(operation: &Operation, values: &Values) -> Result<Transaction, String> {
    let (fate, steps) = match operation.outcome {
        OperationOutcome::Done(steps) => (TransactionOutcome::Committed, steps),
        OperationOutcome::Refused => (TransactionOutcome::Aborted, operation.argument),
        OperationOutcome::Unknown => (TransactionOutcome::Unknown, operation.argument),
    };
    let steps = steps.and_then(|steps| values.as_list(steps));
    let steps = steps.ok_or_else(|| {
        format!("the transaction invoked in {} has no `value` that lists its operations", operation.location)
    })?;
    let step = |step: &ValueId| {
        let understood = values.as_list(*step).and_then(|words| parse_step(words, values));
        understood.ok_or_else(|| {
            let entry = operation.location;
            format!("`{}` in {entry} is neither an append nor a read of a list", values.format(*step))
        })
    };
    let steps = steps.iter().map(step).collect::<Result<_, _>>()?;
    Ok(Transaction { steps, fate, began: operation.began, ended: operation.ended })
}

fn parse_step(words: &[ValueId], values: &Values) -> Option<TransactionStep> {
    let [what, key, value @ ..] = words else { return None };
    match (values.as_text(*what)?.to_ascii_lowercase().as_str(), value) {
        ("append", [element]) => Some(TransactionStep::Append(key.number(), element.number())),
        (what, value) if OperationKind::from_name(what) == OperationKind::Read => {
            let elements = match value {
                [] | [NIL] => &[],
                [value] => values.as_list(*value)?,
                _ => return None,
            };
            Some(TransactionStep::Read(
                key.number(),
                elements.iter().map(|element| element.number()).collect(),
            ))
        }
        _ => None,
    }
}

fn isolation_level_name(promise: IsolationLevel) -> &'static str {
    match promise {
        IsolationLevel::ReadCommitted => "read committed",
        IsolationLevel::SnapshotIsolation => "snapshot isolation",
        IsolationLevel::Serializable => "serializable",
        IsolationLevel::StrictlySerializable => "strictly serializable",
    }
}

/// Returns the transactions involved in an anomaly.
fn involved_transactions(anomaly: &Anomaly) -> Vec<usize> {
    match anomaly {
        Anomaly::NeverAppended { reader, .. }
        | Anomaly::Repeated { reader, .. }
        | Anomaly::NotItsOwn { reader, .. } => vec![*reader],
        Anomaly::Half { reader, writer, .. } => vec![*reader, *writer],
        Anomaly::Disagree { readers, .. } => readers.to_vec(),
        Anomaly::Cycle { links, .. } => links.iter().map(|link| link.from).collect(),
    }
}

/// Describes an anomaly, with the locations of its transactions.
fn describe_anomaly(anomaly: &Anomaly, operations: &[Operation], values: &Values) -> String {
    let entry = |one: &usize| operations[*one].location;
    let value = |number: &u64| values.format(ValueId::from_number(*number));
    match anomaly {
        Anomaly::NeverAppended { reader, key, element } => format!(
            "the transaction of {} read {} in {}, which no committed transaction had appended",
            entry(reader),
            value(element),
            value(key)
        ),
        Anomaly::Repeated { reader, key, element } => {
            format!("the transaction of {} read {} twice in {}", entry(reader), value(element), value(key))
        }
        Anomaly::Half { reader, key, writer } => format!(
            "the transaction of {} read an intermediate state of {} from the transaction of {}",
            entry(reader),
            value(key),
            entry(writer)
        ),
        Anomaly::NotItsOwn { reader, key } => format!(
            "the transaction of {} did not see what it had appended to {} itself",
            entry(reader),
            value(key)
        ),
        Anomaly::Disagree { readers: [one, other], key } => format!(
            "the transactions of {} and {} saw {} in different orders",
            entry(one),
            entry(other),
            value(key)
        ),
        Anomaly::Cycle { links, breaks } => match &links[..] {
            [Link { from, to, why: DependencyKind::SeenBy(key) }] if from == to => format!(
                "the transaction of {} read an element of {} that it appended only later",
                entry(from),
                value(key)
            ),
            links => {
                let links: Vec<String> = links.iter().map(|link| describe_link(link, entry, value)).collect();
                format!(
                    "not {} (transactions named by where they start): {}",
                    isolation_level_name(*breaks),
                    links.join(", ")
                )
            }
        },
    }
}

fn describe_link(link: &Link, entry: impl Fn(&usize) -> Location, value: impl Fn(&u64) -> String) -> String {
    let from = entry(&link.from);
    let to = entry(&link.to);
    match &link.why {
        DependencyKind::AppendedBefore(key) => format!("{from} appended to {} before {to}", value(key)),
        DependencyKind::SeenBy(key) => format!("{to} saw what {from} appended to {}", value(key)),
        DependencyKind::Missed(key) => format!("{from} did not see what {to} appended to {}", value(key)),
        DependencyKind::Ended => format!("{from} had ended before {to} began"),
    }
}
