//! Groups operations by the object that they act on.

use std::collections::BTreeMap;

use super::{Action, NIL, Operation, Outcome, ValueId, Values};

/// Groups the operations by key. If they have no `key` field, the key may precede the value, as in Jepsen's
/// `[key value]`.
pub(super) fn group_by_key(
    operations: Vec<Operation>,
    values: &mut Values,
) -> BTreeMap<Option<ValueId>, Vec<Operation>> {
    let mut has_keys_in_front =
        |operation: &Operation| operation.key.is_none() && split_operation(operation, values).is_some();
    let in_front = operations.iter().all(&mut has_keys_in_front);
    let mut keys: BTreeMap<Option<ValueId>, Vec<Operation>> = BTreeMap::new();
    for mut operation in operations {
        if let Some((key, argument, outcome)) = split_operation(&operation, values).filter(|_| in_front) {
            operation.key = Some(key).filter(|key| *key != NIL);
            (operation.argument, operation.outcome) = (Some(argument), outcome);
        }
        keys.entry(operation.key).or_default().push(operation);
    }
    keys.values_mut().for_each(|operations| strip_versions(operations, values));
    keys
}

/// Strips versions from the values. Jepsen's etcd tests put a register's version before its value, with `nil` as the
/// version in invocations. The order of versions is not checked.
fn strip_versions(operations: &mut [Operation], values: &mut Values) {
    let mut has_place_for_one = |operation: &Operation| {
        let argument = operation.argument.and_then(|argument| values.as_list(argument)?.first().copied());
        argument == Some(NIL) && split_operation(operation, values).is_some()
    };
    if operations.iter().all(&mut has_place_for_one) {
        for operation in operations {
            if let Some((_, argument, outcome)) = split_operation(operation, values) {
                (operation.argument, operation.outcome) = (Some(argument), outcome);
            }
        }
    }
}

/// Splits an operation into its key, its argument and its outcome, if the key precedes both the argument and the
/// result.
fn split_operation(operation: &Operation, values: &mut Values) -> Option<(ValueId, ValueId, Outcome)> {
    let is_compare = operation.action == Action::Compare;
    let (key, argument) = split_key(operation.argument?, is_compare, values)?;
    let outcome = match operation.outcome {
        // Other operations return only an acknowledgement, which may have any form.
        Outcome::Done(Some(value)) if operation.action.returns_content() => {
            Outcome::Done(Some(split_key(value, is_compare, values)?.1))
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
