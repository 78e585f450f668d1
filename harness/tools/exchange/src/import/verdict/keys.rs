//! Groups operations by the object that they act on.

use std::collections::BTreeMap;

use super::{NIL, Operation, OperationKind, OperationOutcome, ValueId, Values};

/// The operations of each object.
pub(super) struct Grouped {
    pub(super) keys: BTreeMap<Option<ValueId>, Vec<Operation>>,
    /// Whether versions were stripped from any values.
    pub(super) has_versions: bool,
}

/// Groups the operations by key. If they have no `key` field, the key may precede the value, as in Jepsen's
/// `[key value]`. Fails if a result is for another key than its invocation.
pub(super) fn group_by_key(operations: Vec<Operation>, values: &mut Values) -> Result<Grouped, String> {
    let mut has_keys_in_front =
        |operation: &Operation| operation.key.is_none() && split_operation(operation, values).is_some();
    let in_front = operations.iter().all(&mut has_keys_in_front);
    let mut keys: BTreeMap<Option<ValueId>, Vec<Operation>> = BTreeMap::new();
    let mut has_versions = false;
    for mut operation in operations {
        if let Some((key, argument, outcome)) = split_operation(&operation, values).filter(|_| in_front) {
            let answer = operation.answer().filter(|_| operation.action.returns_content());
            let answered = answer.and_then(|answer| values.as_list(answer)?.first().copied());
            if let Some(other) = answered.filter(|other| key != NIL && *other != key) {
                let location = operation.location;
                let key = values.format(key);
                let other = values.format(other);
                return Err(format!(
                    "the operation in {location} asks for key {key}, but returns key {other}"
                ));
            }
            // `nil` is not a key, but the place of a version.
            has_versions |= key == NIL;
            operation.key = Some(key).filter(|key| *key != NIL);
            operation.argument = Some(argument);
            operation.outcome = outcome;
        }
        keys.entry(operation.key).or_default().push(operation);
    }
    for operations in keys.values_mut() {
        has_versions |= strip_versions(operations, values);
    }
    Ok(Grouped { keys, has_versions })
}

/// Strips versions from the values, and returns whether there were any. Jepsen's etcd tests put a register's version
/// before its value, with `nil` as the version in invocations. The order of versions is not checked.
fn strip_versions(operations: &mut [Operation], values: &mut Values) -> bool {
    let mut has_place_for_one = |operation: &Operation| {
        let argument = operation.argument.and_then(|argument| values.as_list(argument)?.first().copied());
        argument == Some(NIL) && split_operation(operation, values).is_some()
    };
    if !operations.iter().all(&mut has_place_for_one) {
        return false;
    }
    for operation in operations {
        if let Some((_, argument, outcome)) = split_operation(operation, values) {
            operation.argument = Some(argument);
            operation.outcome = outcome;
        }
    }
    true
}

/// Splits an operation into its key, its argument and its outcome, if the key precedes both the argument and the
/// result.
fn split_operation(
    operation: &Operation,
    values: &mut Values,
) -> Option<(ValueId, ValueId, OperationOutcome)> {
    let is_compare = operation.action == OperationKind::Compare;
    let (key, argument) = split_key(operation.argument?, is_compare, values)?;
    let outcome = match operation.outcome {
        // Other operations return only an acknowledgement, which may have any form.
        OperationOutcome::Done(Some(value)) if operation.action.returns_content() => {
            OperationOutcome::Done(Some(split_key(value, is_compare, values)?.1))
        }
        other => other,
    };
    Some((key, argument, outcome))
}

/// Splits `[key value]`, or for a compare-and-set `[key [old new]]` or `[key old new]`, into the key and the rest.
fn split_key(value: ValueId, is_compare: bool, values: &mut Values) -> Option<(ValueId, ValueId)> {
    match *values.as_list(value)? {
        [key, pair] if is_compare && values.as_list(pair).is_some() => Some((key, pair)),
        [key, old, new] if is_compare => Some((key, values.add_list(&[old, new]))),
        [key, value] if !is_compare && values.as_list(key).is_none() => Some((key, value)),
        _ => None,
    }
}
