//! Groups operations by the object that they act on.

use std::collections::BTreeMap;

use super::{Action, NIL, Operation, Outcome, Value, Values};

/// Groups the operations by key. If they have no `key` field, the key may precede the value, as in Jepsen's
/// `[key value]`.
pub(super) fn by_key(
    operations: Vec<Operation>,
    values: &mut Values,
) -> BTreeMap<Option<Value>, Vec<Operation>> {
    let mut has_keys_in_front =
        |operation: &Operation| operation.key.is_none() && key_and_value(operation, values).is_some();
    let in_front = operations.iter().all(&mut has_keys_in_front);
    let mut keys: BTreeMap<Option<Value>, Vec<Operation>> = BTreeMap::new();
    for mut operation in operations {
        if let Some((key, asked, outcome)) = key_and_value(&operation, values).filter(|_| in_front) {
            operation.key = Some(key).filter(|key| *key != NIL);
            (operation.asked, operation.outcome) = (Some(asked), outcome);
        }
        keys.entry(operation.key).or_default().push(operation);
    }
    keys.values_mut().for_each(|operations| without_versions(operations, values));
    keys
}

/// Strips versions from the values. Jepsen's etcd tests put a register's version before its value, with `nil` as the
/// version in invocations. The order of versions is not checked.
fn without_versions(operations: &mut [Operation], values: &mut Values) {
    let mut has_place_for_one = |operation: &Operation| {
        let asked = operation.asked.and_then(|asked| values.list(asked)?.first().copied());
        asked == Some(NIL) && key_and_value(operation, values).is_some()
    };
    if operations.iter().all(&mut has_place_for_one) {
        for operation in operations {
            if let Some((_, asked, outcome)) = key_and_value(operation, values) {
                (operation.asked, operation.outcome) = (Some(asked), outcome);
            }
        }
    }
}

/// Splits an operation into its key, its argument and its outcome, if the key precedes both the argument and the
/// result.
fn key_and_value(operation: &Operation, values: &mut Values) -> Option<(Value, Value, Outcome)> {
    let is_compare = operation.action == Action::Compare;
    let (key, asked) = apart(operation.asked?, is_compare, values)?;
    let outcome = match operation.outcome {
        // Other operations return only an acknowledgement, which may have any form.
        Outcome::Done(Some(value)) if operation.action.shows_value() => {
            Outcome::Done(Some(apart(value, is_compare, values)?.1))
        }
        other => other,
    };
    Some((key, asked, outcome))
}

/// Splits `[key value]`, or for a compare-and-set `[key [old new]]` or `[key old new]`, into the key and the rest.
fn apart(value: Value, is_compare: bool, values: &mut Values) -> Option<(Value, Value)> {
    match *values.list(value)? {
        [key, pair] if is_compare && values.list(pair).is_some() => Some((key, pair)),
        [key, old, new] if is_compare => Some((key, values.add_list(&[old, new]))),
        [key, value] if !is_compare && values.list(key).is_none() => Some((key, value)),
        _ => None,
    }
}
